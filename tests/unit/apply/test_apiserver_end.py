"""Which containers a restore kills, and when. The scripts run in this machine's shell, beside a fake runtime."""

from __future__ import annotations

import json
import os
import socket
import subprocess
from types import SimpleNamespace
from typing import TYPE_CHECKING, cast

import pytest

from nornir_etcd.apply.apiserver import end
from tests.unit.builders import make_cluster

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Task

pytestmark = pytest.mark.costly

NAMES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
STATIC = [f"static-{name}" for name in NAMES]
UIDS = {"static": "0b6f5c1e7a524c1b9d0e3f8a2b4c6d7e", "namesake": "0b6f5c1e-7a52-4c1b-9d0e-3f8a2b4c6d7e"}
CLIENT = """#!/bin/sh
case $* in
*kill*) for id; do :; done; echo "$id" >>killed; exit 1 ;;
*io.kubernetes.pod.uid=*) echo '"kubernetes.io/config.source": "api"' ;;
*) for name in kube-*; do case $* in *"$name"*) cat "$name/${0##*/}" ;; esac; done ;;
esac
"""
"""crictl, ctr and docker. Each kill fails, as for a container that has exited, which must not spare the next one."""


def write_runtime(folder: Path) -> None:
    """Write the clients of a runtime that has each container twice: in a static Pod, and in a Pod from the API."""
    for name in NAMES:
        (folder / name).mkdir()
        listed = [{"id": f"{kind}-{name}", "labels": {"io.kubernetes.pod.uid": uid}} for kind, uid in UIDS.items()]
        (folder / name / "crictl").write_text(json.dumps({"containers": listed}, indent=2))
        (folder / name / "docker").write_text("".join(f"{kind}-{name} {uid}\n" for kind, uid in UIDS.items()))
    for client in ("crictl", "ctr", "docker"):
        (folder / client).write_text(CLIENT)
        (folder / client).chmod(0o755)
    (folder / "killed").touch()


@pytest.mark.parametrize("runtime", ["containerd", "docker"])
@pytest.mark.parametrize(
    ("listens", "has_etcd", "expected"),
    [(False, True, STATIC), (True, True, []), (True, False, STATIC)],
    ids=["closed port", "it still serves", "without etcd"],
)
def test_only_static_pods_are_killed_and_only_once_the_api_server_serves_nobody(  # noqa: PLR0913 - the cases
    runtime: str, expected: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, listens: bool, has_etcd: bool
) -> None:
    def run_here(_host: object, _config: object, script: str, *, check: bool, **_: object) -> object:
        variables = {"PATH": f"{tmp_path}:{os.defpath}"}
        argv = ["/bin/sh", "-c", script]
        return subprocess.run(argv, cwd=tmp_path, env=variables, capture_output=True, timeout=30, check=check)  # noqa: S603 - our own script

    write_runtime(tmp_path)
    monkeypatch.setattr(end, "run_script", run_here)
    monkeypatch.setattr(end, "GRACE_SECONDS", 0)
    monkeypatch.setattr(end, "NOTICE_SECONDS", 0)
    task = cast("Task", SimpleNamespace(host=None, nornir=SimpleNamespace(config=None)))
    member = make_cluster(container_runtime=runtime).members[0]
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        if listens:
            server.listen()
        end.kill_stopping_apiserver(task, member, server.getsockname()[1], has_etcd=has_etcd)
    assert (tmp_path / "killed").read_text().split() == expected
