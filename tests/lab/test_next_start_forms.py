"""The next start is proven or tried however etcd is started, and a trial leaves the member and its host alone."""

from __future__ import annotations

import os
import signal
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.testing import lab_for_tests
from tests.contract.releases import older_minor
from tests.faults.faults import wait_for
from tests.lab import in_place, ways_to_start
from tests.lab.trials import BROKEN, ask, leftovers, without_trials
from tests.lab.workspace import Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

NODE = "node-2"
START = "/etc/etcd/start"
BAD_VALUES = {
    "yaml": f"echo 'quota-backend-bytes: 8GB' >>{START}",
    "json": f"""sed -i '1a "quota-backend-bytes": "8GB",' {START}""",
    "shell": f"echo ETCD_QUOTA_BACKEND_BYTES=8GB >>{START}",
    "default-data": f"echo ETCD_QUOTA_BACKEND_BYTES=8GB >>{START}",
}


def answers(workspace: Workspace, command: str, code: int, cause: str = "") -> None:
    workspace.lab.run(NODE, command)
    answer = ask(workspace, NODE)
    assert (answer.code, cause.lower() in answer.out.lower()) == (code, True), answer.out + answer.err


@pytest.mark.parametrize("name", ways_to_start.WAYS)
def test_each_way_to_start_a_service(systemd_lab: Lab, tmp_path: Path, name: str) -> None:
    workspace, _ = ways_to_start.adopted(
        systemd_lab, ways_to_start.WAYS[name], tmp_path, {"wal-dir": "/var/lib/etcd/log"}
    )
    state = "pgrep -x etcd; find /var/lib/etcd -type d -printf '%p %C@\\n'"
    before = systemd_lab.run(NODE, state).stdout
    with without_trials(systemd_lab):
        answers(workspace, "touch /etc/etcd/pki/*", 0)
    answers(workspace, "touch /usr/local/bin/etcd", 4 if name == "supervisor" else 0)
    if name in BAD_VALUES:
        answers(workspace, f"touch {START}", 0)
        answers(workspace, BAD_VALUES[name], 1, "quota")
        answers(workspace, f"sed -i /8GB/d {START}; sed -i '/wal.dir/Id' {START}", 1, "--wal-dir")
    elif name == "script":
        answers(workspace, f"touch {START}", 4, f"{START} has changed")
        answers(workspace, f"sed -i 's/--name=/--force-new-cluster &/' {START}", 1, "--force-new-cluster")
    assert systemd_lab.run(NODE, state).stdout == before
    assert not leftovers(systemd_lab, NODE)


def test_the_oldest_release_and_a_controller_that_is_killed(systemd_lab: Lab, tmp_path: Path) -> None:
    lab = systemd_lab
    unit = "/etc/systemd/system/etcd.service"
    workspace = in_place.adopted(lab, "systemd", tmp_path, version=older_minor())
    answers(workspace, f"touch {unit}", 0)
    answers(workspace, f"sed -i 's/--name=/--heartbeat-interval=900 &/' {unit}", 1, "at least as 5 times")

    # etcd waits forever for a key that is a named pipe, so this trial can be looked at.
    token = "--auth-token=jwt,sign-method=RS256,priv-key=etc/etcd/pipe"  # noqa: S105 - only a path
    lab.run(
        NODE,
        f"mkfifo -m 666 /etc/etcd/pipe; sed -i 's|--heartbeat-interval=900|{token}|' {unit}",
    )
    asking = workspace.start("safe-to-stop", NODE)
    find = "pgrep -f '^/usr/local/bin/etcd .*/dev/shm/data'"
    wait_for(lambda: not lab.run(NODE, find, check=False).returncode, "the trial runs", 60)
    pid = lab.run(NODE, find).stdout.strip()
    assert lab.run(NODE, f"stat -c %U /proc/{pid}").stdout == "etcd\n"
    assert lab.run(NODE, f"nsenter -t {pid} -n ip -o address | grep -v ' lo '", check=False).stdout == ""
    assert lab.run(NODE, f"nsenter -t {pid} -m ls /var/lib/etcd/member").stdout == ""
    assert "Read-only" in lab.run(NODE, f"nsenter -t {pid} -m touch /var/lib/etcd/x 2>&1", check=False).stdout
    os.killpg(asking.pid, signal.SIGKILL)
    asking.wait()
    wait_for(lambda: not leftovers(lab, NODE), "the trial is gone", 20)


@pytest.mark.parametrize("docker", [0, 3])
def test_static_pods(tmp_path: Path, docker: int) -> None:
    pki = "/etc/kubernetes/pki/etcd"
    with lab_for_tests("-trial", docker=docker) as lab:
        workspace = in_place.adopted(lab, "kubeadm", tmp_path)
        process = lab.run(NODE, "pgrep -x etcd").stdout
        with without_trials(lab):
            answers(workspace, f"touch {pki}/*", 0)
        answers(workspace, f"cp -a {pki} /root/pki; cat {pki}/server.key >{pki}/peer.key", 1, "does not match")
        answers(workspace, f"cp /root/pki/* {pki}; mv {pki} {pki}.old", 1, "is missing")
        answers(workspace, f"mv {pki}.old {pki}; chmod 600 /etc/kubernetes/manifests/etcd.yaml", 0)
        run = workspace.deploy("--hosts", NODE, "--set", 'etcd_extra_args={"no-such-flag": "1"}', code=3)
        assert "no-such-flag" in run.steps("replace-manifest")[0]["error"]
        with without_trials(lab, BROKEN):
            assert "context canceled" in workspace.deploy("--hosts", NODE, "--set", "etcd_snapshot_count=7", code=3).out
        for log in ("/nowhere/etcd.log", "/var/lib/etcd/nowhere/etcd.log"):
            run = workspace.deploy("--hosts", NODE, "--set", f'etcd_extra_args={{"log-outputs": "{log}"}}', code=3)
            assert run.steps("replace-manifest")[0]["error"] == Mentions("a trial start failed", log)
        image = lab.run(NODE, "sed -n 's/^ *image: //p' /etc/kubernetes/manifests/etcd.yaml").stdout.strip()
        older = image.replace(DEFAULT_VERSION, older_minor())
        pull, tag = ("docker pull", "docker tag") if docker else ("crictl pull", "ctr -n k8s.io images tag --force")
        answers(workspace, f"{pull} {older} && {tag} {older} {image}", 1, "it would start as etcd 3.4.")
        assert lab.run(NODE, "pgrep -x etcd").stdout == process
        assert not leftovers(lab, NODE)


def test_the_log_of_a_pod_with_a_read_only_image(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory()
    workspace.deployed()
    containers = workspace.containers()

    def log_to(path: str, code: int) -> str:
        setting = f'etcd_extra_args={{"log-outputs": "stderr,{path}"}}'
        return workspace.deploy("--hosts", NODE, "--set", setting, code=code).out

    assert log_to("/etcd.log", 3) == Mentions("a trial start failed", "read-only file system")
    assert log_to("/etc/kubernetes/pki/etcd/etcd.log", 3) == Mentions("a trial start failed", "read-only volume")
    assert workspace.containers() == containers
    assert "trial start" not in log_to("/var/lib/etcd/etcd.log", 0)
