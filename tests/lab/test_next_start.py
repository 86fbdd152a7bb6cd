"""A yes of `safe-to-stop` means that the service comes back, and a no that it does not: each case restarts it."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters.hand_made import CLIENT, PKI
from nornir_etcd.lab.reset import wipe_hosts
from tests.contract.releases import older_minor, programs
from tests.lab import in_place
from tests.lab.trials import BROKEN, ask, leftovers, without_trials

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Workspace

pytestmark = pytest.mark.lab

NODE = "node-2"
UNIT = "/etc/systemd/system/etcd.service"
PROGRAM = "/usr/local/bin/etcd"
QUOTA = ("--set", "etcd_quota_backend_bytes=3Gi")
SAVED = f"{UNIT} {PKI} {PROGRAM} /etc/passwd"
NEW_CA = f"openssl req -x509 -newkey rsa:2048 -nodes -keyout /dev/null -subj /CN=other -out {PKI}/ca.crt"


def flag(text: str) -> str:
    return f"sed -i 's|--name=|{text} &|' {UNIT}"


def drop_in(lines: str, section: str = "Service") -> str:
    return f"mkdir -p {UNIT}.d && echo '[{section}]\n{lines}' >{UNIT}.d/own.conf"


BREAKING = {
    "older program": (f"cp --remove-destination /root/older {PROGRAM}", "may not work with the data of"),
    "truncated program": (f"rm {PROGRAM}; head -c 9999 /root/older >{PROGRAM}; chmod 755 {PROGRAM}", "trial start"),
    "program not executable": (f"chmod 644 {PROGRAM}", "Permission denied"),
    "missing CA": (f"rm {PKI}/ca.crt", "ca.crt is missing"),
    "another CA": (NEW_CA, "has signed the certificates of its peers"),
    "empty certificate": (f": >{PKI}/peer.crt", "peer.crt is empty"),
    "another key": (f"cat {PKI}/peer.key >{PKI}/server.key", "does not match"),
    "key of root": (f"chown root:root {PKI}/peer.key", "can no longer open"),
    "database of root": ("chown root /var/lib/etcd/member/snap/db", "can no longer write"),
    "deleted user": ("sed -i /^etcd:/d /etc/passwd", "user credentials"),
    "rejected value": (flag("--quota-backend-bytes=8GB"), "8GB"),
    "rejected times": (flag("--heartbeat-interval=900"), "at least as 5 times"),
    "log in no folder": (flag("--log-outputs=/nowhere/etcd.log"), "cannot write to /nowhere"),
    "another WAL": (flag("--wal-dir=/var/lib/etcd/wal"), "correct --wal-dir"),
    "other data": (f"sed -i 's|data-dir=/var/lib/etcd|&/new|' {UNIT}", "correct --data-dir"),
    "no such address": (f"sed -i 's|listen-client-urls=|&https://192.0.2.1:2379,|' {UNIT}", "cannot assign"),
    "peers on loopback": (
        f"sed -i 's|listen-peer-urls=https://[0-9.]*|listen-peer-urls=https://127.0.0.1|' {UNIT}",
        "peers",
    ),
    "variable and flag": (drop_in("Environment=ETCD_DATA_DIR=/var/lib/etcd"), "conflicting environment variable"),
    "missing variables": (drop_in("EnvironmentFile=/etc/nowhere"), "environment files"),
    "read-only data": (drop_in("ProtectSystem=strict"), "cannot write to /var/lib/etcd"),
    "hidden keys": (drop_in(f"InaccessiblePaths={PKI}"), "permission denied"),
    "second command": (drop_in(f"ExecStart={PROGRAM}"), "it would not come back"),
    "missing hook": (drop_in("ExecStartPre=/opt/prepare"), "/opt/prepare is missing"),
    "unmet condition": (drop_in("ConditionPathExists=/etc/nowhere", "Unit"), "ConditionPathExists"),
    "missing unit": (drop_in("Requires=gone.service", "Unit"), "requires gone.service"),
    "loaded after a restart": (
        f"{flag('--no-such-flag')}; sleep 0.2; systemctl restart etcd; systemctl daemon-reload",
        "no-such-flag",
    ),
}
"""What is done on the host while etcd runs, and what the answer names."""
HALF_BACK = ("peers on loopback",)
"""Such a member answers through the connections that it opens itself."""
HARMLESS = {
    "same program": f"cp {PROGRAM} {PROGRAM}.new && mv {PROGRAM}.new {PROGRAM}",
    "same files": f"touch {UNIT} {PKI}/*",
    "quiet log": flag("--log-level error --log-outputs=/var/lib/etcd/log --election-timeout=5000"),
    "hardened": drop_in(
        "ProtectSystem=strict\nReadWritePaths=/var/lib/etcd\nPrivateTmp=yes\nProtectFuture=yes\nMemoryMax=1G"
    ),
}


def comes_back(lab: Lab, seconds: int) -> bool:
    restart = "systemctl stop etcd; systemctl daemon-reload; systemctl reset-failed; systemctl --no-block start etcd"
    read = f"until {CLIENT.etcdctl} --command-timeout=2s get key; do sleep 0.2; done"
    return not lab.run(NODE, f"{restart}; timeout {seconds} sh -c '{read}'", check=False).returncode


@pytest.fixture(scope="module")
def adopted(etcd_lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Workspace:
    lab = wipe_hosts(etcd_lab)
    folder = tmp_path_factory.mktemp("next-start")
    workspace = in_place.adopted(lab, "systemd", folder)
    lab.node(NODE).write("/root/older", (programs(older_minor(), folder / "older") / "etcd").read_bytes(), 0o755)
    lab.run(NODE, f"tar -cPf /root/saved.tar {SAVED}")
    return workspace


@pytest.fixture
def workspace(adopted: Workspace) -> Iterator[Workspace]:
    yield adopted
    adopted.lab.run(NODE, f"rm -rf {UNIT}.d; tar --numeric-owner -xPf /root/saved.tar; chown -R etcd /var/lib/etcd")
    assert comes_back(adopted.lab, 50)
    assert not leftovers(adopted.lab, NODE)


@pytest.mark.parametrize("case", BREAKING)
def test_a_service_that_would_not_come_back_gets_a_no(workspace: Workspace, case: str) -> None:
    harm, cause = BREAKING[case]
    workspace.lab.run(NODE, harm)
    process = workspace.lab.run(NODE, "pgrep -x etcd").stdout
    answer = ask(workspace, NODE)
    assert (answer.code, cause in answer.out) == (1, True), answer.out + answer.err
    assert workspace.lab.run(NODE, "pgrep -x etcd").stdout == process
    assert case in HALF_BACK or not comes_back(workspace.lab, 5)


def test_a_member_whose_database_was_replaced_gets_a_no(workspace: Workspace) -> None:
    database = "/var/lib/etcd/member/snap/db"
    workspace.lab.run(NODE, f"mv {database} {database}.used && cp -p {database}.used {database}")
    try:
        answer = ask(workspace, NODE)
    finally:
        workspace.lab.run(NODE, f"mv {database}.used {database}")
    assert (answer.code, f"{database} is no longer" in answer.out) == (1, True), answer.out + answer.err


@pytest.mark.parametrize("case", HARMLESS)
def test_a_harmless_change_gets_a_yes_only_by_a_trial(workspace: Workspace, case: str) -> None:
    workspace.lab.run(NODE, HARMLESS[case])
    with without_trials(workspace.lab):
        assert ask(workspace, NODE).code == 4
    answer = ask(workspace, NODE)
    assert answer.code == 0, answer.out + answer.err
    assert comes_back(workspace.lab, 50)


def test_without_a_trial_only_what_differs_is_not_known(workspace: Workspace) -> None:
    with without_trials(workspace.lab):
        assert ask(workspace, NODE).code == 0
        workspace.lab.run(NODE, f"touch {PKI}/*")
        answer = ask(workspace, NODE)
        assert answer.code == 0, answer.out
        workspace.lab.run(NODE, f"touch {UNIT}")
        assert "no trial start was possible" in ask(workspace, NODE).out
        assert ask(workspace, NODE, "--accept-unknown").code == 0
        assert ask(workspace, NODE, "--no-ssh").code == 0
        run = workspace.deploy("--hosts", NODE, *QUOTA)
    assert any("no trial start was possible" in note for note in run.cluster["notes"]), run.out


def test_no_member_is_stopped_after_a_trial_that_broke(workspace: Workspace) -> None:
    process = workspace.lab.run(NODE, "pgrep -x etcd").stdout
    with without_trials(workspace.lab, BROKEN):
        assert "Connection reset by peer" in workspace.deploy("--hosts", NODE, *QUOTA, code=3).out
        workspace.lab.run(NODE, f"touch {UNIT}")
        assert ask(workspace, NODE, "--accept-unknown").code == 4
    assert workspace.lab.run(NODE, "pgrep -x etcd").stdout == process


def test_a_command_that_may_do_anything_is_not_run(workspace: Workspace) -> None:
    workspace.lab.run(NODE, drop_in("ExecStartPre=/bin/touch /var/lib/etcd/ran"))
    answer = ask(workspace, NODE)
    assert (answer.code, "ExecStartPre=" in answer.out) == (4, True), answer.out
    workspace.lab.run(NODE, "test ! -e /var/lib/etcd/ran")


def test_the_step_that_repairs_a_fault_passes_and_another_one_does_not(workspace: Workspace) -> None:
    workspace.lab.run(NODE, flag("--quota-backend-bytes=8GB"))
    process = workspace.lab.run(NODE, "pgrep -x etcd").stdout
    run = workspace.deploy("--hosts", NODE, "--set", "etcd_snapshot_count=20000", code=3)
    assert "8GB" in run.out
    assert workspace.lab.run(NODE, "pgrep -x etcd").stdout == process
    run = workspace.deploy("--hosts", NODE, *QUOTA)
    assert "trial" not in run.out


def test_a_flag_from_a_rescue_forbids_every_start_until_systemd_has_forgotten_it(workspace: Workspace) -> None:
    lab = workspace.lab
    lab.run(NODE, f"{flag('--force-new-cluster')}; systemctl daemon-reload")
    (finding,) = workspace.verify(code=1).findings("flags.force_new_cluster", "critical")
    assert UNIT in finding["remedy"]
    assert ask(workspace, NODE).code == 1
    assert workspace.deploy(*QUOTA, code=3).cluster["plan"] == []
    lab.run(NODE, f"sed -i 's/--force-new-cluster //' {UNIT}")
    assert "daemon-reload" in ask(workspace, NODE).out
    lab.run(NODE, f"{flag('--force-new-cluster')}; systemctl stop etcd")
    assert ask(workspace, NODE).code == 1
    assert "--force-new-cluster" in workspace.deploy(code=3).out


def test_a_host_that_is_done_and_would_not_come_back_keeps_the_others_from_their_turn(workspace: Workspace) -> None:
    workspace.lab.run(NODE, flag("--no-such-flag"))
    commands = ("--refresh", "true", "--pending", f"grep -q no-such-flag {UNIT} || exit 100", "--install", "false")
    run = workspace.finish(workspace.launch(sys.executable, "runbooks/patch.py", *commands))
    assert (run.code, f"{NODE}: it counts as done" in run.out) == (3, True), run.out
