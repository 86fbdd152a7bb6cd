"""The host shows why a running member does not answer, and whether a new one would start."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.lab.clusters.hand_made import CLIENT
from tests.contract.releases import programs
from tests.faults.advice import follow, problems
from tests.faults.faults import Faults, wait_for
from tests.lab.in_place import adopted, vary_group
from tests.lab.membership import members, voters, want
from tests.lab.slowness.cgroups import IS_V2, own_cgroup, setting
from tests.lab.slowness.stage import etcd_pid
from tests.lab.test_own_disk import DISK, hosts  # noqa: F401 - a fixture
from tests.lab.workspace import Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

NODE = "node-1"
UNIT = "/etc/systemd/system/etcd.service"
LEAK = """
import socket, ssl, sys, time
pki = "/etc/etcd/pki"
tls = ssl.create_default_context(cafile=f"{pki}/ca.crt")
tls.verify_flags &= ~ssl.VERIFY_X509_STRICT  # etcd's clients need no key identifiers
tls.load_cert_chain(f"{pki}/healthcheck-client.crt", f"{pki}/healthcheck-client.key")
kept = []
for address in sys.argv[1:]:
    for _ in range(300):
        try:
            kept.append(tls.wrap_socket(socket.create_connection((address, 2379), 3), server_hostname="localhost"))
            kept[-1].sendall(b"GET /version HTTP/1.1\\r\\nHost: x\\r\\n\\r\\n")
            kept[-1].recv(999)
        except OSError:
            break
open("/run/leaked", "w").close()
time.sleep(300)
"""


def with_setting(lab: Lab, tmp_path: Path, line: str) -> Workspace:
    """Return the workspace of a single member, whose unit gets a further setting for its next start."""
    workspace = adopted(lab, "systemd", tmp_path, size=1)
    vary_group(workspace, etcd_timeout=2)
    lab.run(NODE, f"sed -i '/^LimitNOFILE/d; s,^\\[Service\\],&\\n{line},' {UNIT}")
    return workspace


def only_problem(workspace: Workspace) -> str:
    run = workspace.run("verify")
    (problem,) = (one for one in problems(run) if one["code"] != "host.boot")
    assert problem["code"] == "member.stuck", run.out
    return f"{run.out.splitlines()[0]} {problem['remedy']}"


def test_the_client_that_has_used_up_the_open_files_is_named(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = with_setting(systemd_lab, tmp_path, "LimitNOFILE=256")
    systemd_lab.run(NODE, "systemctl daemon-reload; systemctl restart etcd")
    systemd_lab.node(NODE).write("/run/leak.py", LEAK)
    leak = Faults(systemd_lab).background(NODE, f"python3 /run/leak.py 127.0.0.1 {systemd_lab.node(NODE).address}")
    wait_for((systemd_lab.root(NODE) / "run/leaked").exists, "the client has its connections", 90)

    told = Mentions("accepts no new connection", "at most 256 files", f"python3 (pid {leak})", without=["no quorum"])
    assert only_problem(workspace) == told
    diagnosis = workspace.run("diagnose", "--duration", "5")
    assert (diagnosis.out, diagnosis.cluster["diagnosis"]["verdict"]) == (told, "explained")
    systemd_lab.run(NODE, f"kill {leak}")
    assert problems(workspace.run("verify")) == []


def test_a_log_that_nothing_reads_is_named(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = with_setting(
        systemd_lab, tmp_path, "StandardError=file:/run/log.pipe\\nEnvironment=ETCD_LOG_LEVEL=debug"
    )
    systemd_lab.run(NODE, "mkfifo /run/log.pipe")
    reader = Faults(systemd_lab).background(NODE, "sh -c 'exec cat 0<>/run/log.pipe'")
    systemd_lab.run(NODE, "systemctl daemon-reload; systemctl restart etcd")
    systemd_lab.run(NODE, f"kill -STOP {reader}; timeout 2 cat /dev/zero >/run/log.pipe || :")

    assert only_problem(workspace) == Mentions("cannot write its log", "/run/log.pipe")
    systemd_lab.run(NODE, f"kill -CONT {reader}")
    assert problems(workspace.run("verify")) == []


def test_a_file_system_that_is_frozen_is_named(hosts: Lab, tmp_path: Path) -> None:  # noqa: F811 - the fixture
    workspace = with_setting(hosts, tmp_path, "")
    disk = f"mkfs.ext4 -q {DISK} && cp -a /var/lib/etcd /var/lib/etcd.old && mount {DISK} /var/lib/etcd"
    copy = "cp -a /var/lib/etcd.old/. /var/lib/etcd"
    hosts.run(NODE, f"systemctl stop etcd && {disk} && {copy} && systemctl daemon-reload && systemctl start etcd")
    try:
        hosts.run(NODE, f"{CLIENT.etcdctl} --command-timeout=30s get a && fsfreeze -f /var/lib/etcd", timeout=60)
        hosts.run(NODE, f"{CLIENT.etcdctl} --command-timeout=2s put a b || :")
        assert only_problem(workspace) == Mentions("waits for a disk", "/var/lib/etcd/member/")
    finally:
        hosts.run(NODE, "fsfreeze -u /var/lib/etcd; systemctl stop etcd; umount /var/lib/etcd", check=False)


def test_a_frozen_cgroup_is_named(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = with_setting(systemd_lab, tmp_path, "")
    file, value = ("cgroup.freeze", 1) if IS_V2 else ("freezer.state", "FROZEN")
    with own_cgroup(etcd_pid(systemd_lab, NODE), "freezer") as cgroup, setting(cgroup / file, value):
        assert only_problem(workspace) == Mentions("frozen")


def test_a_folder_that_etcds_user_cannot_enter_is_named_before_any_change(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(systemd_lab, tmp_path)
    binaries = str(programs(DEFAULT_VERSION, tmp_path / "programs"))
    workspace.inventory(data={"etcd_deploy_mode": "systemd", "etcd_programs": binaries})
    systemd_lab.run("node-2", "chmod 750 /etc/kubernetes")

    run = workspace.deploy(code=3)
    assert run.cluster["refusals"] == [Mentions("node-2", "the user etcd cannot enter /etc/kubernetes")]
    assert not systemd_lab.root("node-2").joinpath("var/lib/etcd").exists()
    assert follow(workspace, run) == ["chmod o+x /etc/kubernetes", "nornir-etcd deploy"]


def test_a_new_member_that_fails_its_trial_start_does_not_join(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    want(workspace, 1, 2)
    workspace.deployed()
    workspace.inventory(hosts={"node-3": {"etcd_extra_args": {"auth-token": "jwt,pub-key=/none"}}})

    run = workspace.run("members", "apply", "--accept-no-margin")
    (step,) = run.steps("add-learner")
    assert step["error"] == Mentions("node-3", "a trial start failed", "invalid auth options"), run.out
    assert members(workspace) == voters(1, 2)
    want(workspace, 1, 2, 3)
    assert workspace.run("members", "apply", "--accept-no-margin").code == 0
    assert members(workspace) == voters(1, 2, 3)
