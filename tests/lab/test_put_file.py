"""`put_file` in a runbook, as a user whose sudo needs a password."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

import pytest
from nornir_netmiko.tasks import netmiko_send_command

from nornir_etcd.tasks import put_file, shell
from tests.lab.users import NODES, PASSWORD, USER
from tests.mentions import Mentions

if TYPE_CHECKING:
    from tests.lab.users import Users
    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab

RUNBOOK = """
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import etcd_status, put_file, shell

@runbook
def tune(run: Run) -> None:
    run.read(task=etcd_status)
    run.on_all_hosts(task=put_file, path="/etc/tune/token", file="token", secret=True, owner="nobody")
    for member in run.one_at_a_time():
        member.read(task=shell, command="df -h /var")
        if member.run(task=put_file, path="/etc/tune/config", template="config.j2").changed:
            member.run(task=shell, name="reload", command="echo reloaded")

if __name__ == "__main__":
    script(tune)
"""


def log_in_with_sudo(users: Users, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LAB_SUDO_PASSWORD", PASSWORD)
    for node in NODES:
        users.add(node, sudo="ALL")
    users.inventory(data={"etcd_sudo_password_env": "LAB_SUDO_PASSWORD"})


def test_files_are_planned_and_written_once_and_no_secret_is_shown(
    users: Users, monkeypatch: pytest.MonkeyPatch
) -> None:
    workspace = users.workspace
    workspace.inventory()
    workspace.deployed()
    log_in_with_sudo(users, monkeypatch)
    (workspace.directory / "tune.py").write_text(RUNBOOK)
    (workspace.directory / "token").write_text("new-s3cret")
    (workspace.directory / "config.j2").write_text(
        "{{ etcd_name }} {{ cluster.members | length }} {{ etcd_start_timeout }}\n"
    )
    users.lab.run(
        "node-1", "mkdir /etc/tune; echo old-s3cret >/etc/tune/token; echo old >/etc/tune/config; chmod 644 /etc/tune/*"
    )

    def tune(*words: str, code: int = 0) -> Run:
        options = ("--set", "etcd_start_timeout=99", "--output", "report.json")
        run = workspace.finish(workspace.launch(sys.executable, "tune.py", *options, *words))
        assert run.code == code, run.out + run.err
        assert "s3cret" not in users.told(run)
        return run

    assert tune("--dry-run", "--output", "plan.json").out == Mentions("-old", "+node-1 3 99", "reload")
    (workspace.directory / "token").write_text("other-s3cret")
    assert tune("--plan", "plan.json", code=3).out == Mentions("/etc/tune/token", "plan")
    (workspace.directory / "token").write_text("new-s3cret")
    assert users.lab.run("node-1", "cat /etc/tune/config").stdout == "old\n"
    assert len(tune("--processes", "1").out.splitlines()) < 35
    written = users.lab.run("node-2", "cd /etc/tune; stat -c '%a %U' . *; cat *").stdout
    assert written == "755 root\n644 root\n600 nobody\nnode-2 3 99\nnew-s3cret"
    again = tune("-v", "--hosts", "node-1")
    assert [step["changed"] for step in again.steps("task")] == [False] * 4
    assert "df -h /var" in again.out


def test_a_full_disk_keeps_the_file_and_netmiko_is_not_root(users: Users, monkeypatch: pytest.MonkeyPatch) -> None:
    log_in_with_sudo(users, monkeypatch)
    with users.workspace.nornir().filter(name="node-1") as nr:
        nr.run(shell, command="mkdir /run/small; mount -t tmpfs -o size=8m none /run/small").raise_on_error()
        nr.run(put_file, path="/run/small/a", text=b"a" * 6_000_000).raise_on_error()
        full = nr.run(put_file, path="/run/small/a", text=b"b" * 6_000_000)["node-1"]
        nr.data.reset_failed_hosts()
        left = nr.run(shell, command="ls -A /run/small; tail -c 3 /run/small/a; umount /run/small")["node-1"]
        assert (full.result, left.result) == (Mentions("/run/small/a", "no space", lines=1), "a\naaa")

        denied = nr.run(netmiko_send_command, command_string="id -un; touch /etc/denied")["node-1"]
        assert (denied.failed, denied.result) == (False, Mentions(USER, "Permission denied"))
        assert nr.run(netmiko_send_command, command_string="id -un", enable=True).failed
