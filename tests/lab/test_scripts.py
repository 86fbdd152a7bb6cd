"""Scripts on lab hosts: from another directory, after their own tasks, and with hosts that come and go."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from nornir_netmiko.tasks import netmiko_send_command

from nornir_etcd import backup, certs_renew, load_workspace, member_log, verify
from nornir_etcd.ssh.session import connect
from nornir_etcd.tasks import etcd_status
from tests.lab.workspace import ETCDCTL, MANIFEST, OF_ANY_LAB, Workspace

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir.core import Nornir

    from nornir_etcd import Report
    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Workspace:
    """A healthy cluster. The working directory is an empty folder beside its workspace."""
    made = Workspace(fresh_lab, tmp_path / "etcd")
    made.inventory()
    made.deployed()
    paths = "{host_file: hosts.yaml, group_file: groups.yaml}"
    (made.directory / "config.yaml").write_text(f"inventory: {{options: {paths}}}\nlogging: {{enabled: false}}\n")
    (tmp_path / "elsewhere").mkdir()
    monkeypatch.chdir(tmp_path / "elsewhere")
    return made


@pytest.fixture
def nr(workspace: Workspace) -> Iterator[Nornir]:
    loaded = load_workspace(workspace.directory)
    yield loaded
    loaded.close_connections(on_failed=True)


def causes(report: Report) -> list[tuple[str, str]]:
    return [(cause.code, cause.subject) for cause in report.causes if cause.code not in OF_ANY_LAB]


def test_what_earlier_tasks_have_left_changes_no_verification(nr: Nornir, workspace: Workspace) -> None:
    hosts = nr.inventory.hosts
    lab = workspace.lab
    sessions = {name: connect(host, nr.config) for name, host in hosts.items()}
    client = hosts["node-1"].get_connection("etcd", nr.config)
    lab.kill("node-3")
    lab.run("node-1", f"until {ETCDCTL} endpoint health; do sleep 0.2; done")
    assert list(nr.run(task=etcd_status).failed_hosts) == ["node-3"]
    assert causes(verify(nr)) == [("host.unreachable", "node-3")]

    lab.start("node-3")
    lab.run("node-1", f"until {ETCDCTL} endpoint health --cluster; do sleep 0.2; done", timeout=90)
    assert verify(nr).exit_code == 0
    client.put("/still", "open")
    assert hosts["node-1"].connections["etcd_ssh"].connection is sessions["node-1"]
    shell = nr.filter(name="node-1").run(task=netmiko_send_command, command_string="uname -n")
    assert shell["node-1"].result.strip() == "node-1"


def test_a_script_elsewhere_changes_hosts_saves_a_backup_and_reads_a_crash(nr: Nornir, workspace: Workspace) -> None:
    renewed = certs_renew(nr, hosts=nr.inventory.hosts["node-2"], force=True)
    assert (renewed.changed, [member.name for member in renewed.members if member.changed]) == (True, ["node-2"])
    report = backup(nr.filter(name="node-1"))
    saved = report.clusters[0].backup
    assert not report.changed
    assert saved.path == f"{workspace.directory}/backups/example/{saved.id}.tar.zst"
    assert Path(saved.path).stat().st_size == saved.size

    workspace.lab.run("node-3", f"sed -i 's/--name=/--no-such-flag=/' {MANIFEST}")
    exited = "crictl logs $(crictl ps -a -q --name '^etcd$' | head -n 1) 2>&1 | grep -q 'not defined'"
    workspace.lab.run("node-3", f"until {exited}; do sleep 0.2; done", timeout=60)
    report = verify(nr)
    assert report.clusters[0].backup == saved
    log = member_log(nr, report.causes[0])
    assert (log.member, log[-1]["message"]) == ("node-3", "flag provided but not defined: -no-such-flag")
    assert list(Path.cwd().iterdir()) == []
