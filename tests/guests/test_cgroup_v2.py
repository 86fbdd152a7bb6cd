"""The lab on a machine with cgroup v2. That machine is a guest, with a copy of this checkout and of its Python."""

from __future__ import annotations

import re
import sys
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab import debian
from tests.guests.lab import guests_for_tests
from tests.needs import kubernetes_programs
from tests.unit.program import ROOT

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

pytestmark = pytest.mark.lab

SECONDS = 3600
"""A guest has one core, and its system calls are slow."""
DEPLOY = "cd $(mktemp -d) && nornir-etcd lab up --inventory . {} && nornir-etcd deploy"
KINDS = {
    "systemd": DEPLOY.format("--systemd"),
    "docker": DEPLOY.format("--hosts 1 --docker 1"),
    "systemd and docker": DEPLOY.format("--hosts 1 --docker 1 --systemd"),
    "kubespray": "nornir-etcd lab up --hosts 1 --as kubespray",
    "kubernetes": "nornir-etcd lab up --hosts 1 --kubernetes && nornir-etcd lab ssh node-1 kubectl get --raw /readyz",
}
KUBELET = """#!/bin/sh
printf 'processor : 0\\ncpu MHz : 2000.0\\n' >/run/cpuinfo && mount --bind /run/cpuinfo /proc/cpuinfo
exec /opt/kubelet "$@"
"""
"""The kubelet does not start without "cpu MHz", which User-Mode Linux lacks."""
LEFT = "ls -d /sys/fs/cgroup/nornir-etcd-lab /run/nornir-etcd-lab/*/ /sys/class/net/nel* 2>/dev/null"


@contextmanager
def many_mappings() -> Iterator[None]:
    """User-Mode Linux may map each page by itself. At the usual limit, a guest's process of 256 MiB spins forever."""
    limit = Path("/proc/sys/vm/max_map_count")
    former = limit.read_text()
    limit.write_text(str(max(int(former), 2**20)))
    try:
        yield
    finally:
        limit.write_text(former)


@pytest.fixture(scope="module")
def typed() -> Iterator[Callable[[str], str]]:
    """Type a command in the guest's checkout, hold that it succeeds, and return its output."""
    listed = re.search(r'(?m)^lab="([^"]*)"', (ROOT / ".ci/packages").read_text())
    packages = f"{listed[1].replace(chr(92), '')} docker.io docker-cli git make"
    kubernetes = kubernetes_programs().folder
    pythons = dict.fromkeys([Path(sys.prefix), Path(sys.base_prefix), Path(sys.base_prefix).resolve()])
    folders = [ROOT, *pythons, debian.ready_build().storage.parent, kubernetes]
    copied = " ".join(str(folder) for folder in folders if folder != Path("/usr") and ROOT not in folder.parents)
    with guests_for_tests(1, memory="9G", packages=packages) as lab, many_mappings():
        (machine,) = lab.nodes
        machine.kill()
        machine.edit_disk(f"""
            cp -a --parents {copied} .
            rm etc/sysctl.d/lab.conf
            mv .{kubernetes}/kubelet opt/kubelet
            systemctl --quiet --root=. disable containerd docker docker.socket docker-registry kubelet gateway""")
        machine.boot()
        machine.wait(for_runtime=False)
        machine.write(f"{kubernetes}/kubelet", KUBELET, 0o755)
        assert machine.run("stat -f -c %T /sys/fs/cgroup").stdout == "cgroup2fs\n"
        cache = debian.build_directory().parents[2]
        environment = f"PATH=$PATH:{sys.prefix}/bin XDG_CACHE_HOME={cache} LAB_KUBERNETES={kubernetes} LANG=C.UTF-8"

        def run(command: str) -> str:
            script = f"export {environment}; cd {ROOT}; ({command}) 2>&1; code=$?; nornir-etcd lab down; exit $code"
            done = machine.run(script, check=False, timeout=SECONDS)
            assert done.returncode == 0, done.stdout + done.stderr
            assert machine.run(LEFT, check=False).stdout == ""
            return done.stdout

        yield run


def test_make_demo(typed: Callable[[str], str]) -> None:
    assert "3 of 3 members healthy" in typed("rm -rf demo && make demo && make demo-down")


@pytest.mark.parametrize("kind", KINDS)
def test_a_lab_of_each_kind(typed: Callable[[str], str], kind: str) -> None:
    typed(KINDS[kind])


def test_make_test(typed: Callable[[str], str]) -> None:
    """On the guest's one slow core, the test on hosts would run out of time beside the unit tests."""
    assert "passed" in typed("CI=true PYTEST_ADDOPTS=--maxprocesses=1 make test")
