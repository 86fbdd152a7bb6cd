"""These helpers let a runbook run on hosts in memory, which nothing connects to."""

from __future__ import annotations

import socket
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core import Nornir
from nornir.core.inventory import Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups
from nornir.plugins.runners import SerialRunner

from nornir_etcd import WholeInventory
from nornir_etcd.engine import changes, reading
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.plan.data.prerequisites import HostPrerequisites, Program
from nornir_etcd.plan.data.restoration import RestoreTarget
from nornir_etcd.signers.store import store_of
from tests.unit.builders import deployed

if TYPE_CHECKING:
    from pathlib import Path


def nornir(size: int = 3, **data: Any) -> Nornir:
    """Return Nornir with the hosts of such a world, which nobody is to reach."""
    etcd = Group("etcd", data=data)
    hosts = {
        f"master-{number}": Host(
            f"master-{number}", hostname=f"192.0.2.{10 + number}", groups=ParentGroups([etcd]), defaults=Defaults()
        )
        for number in range(1, size + 1)
    }
    return Nornir(Inventory(Hosts(hosts), Groups({"etcd": etcd}), Defaults()), runner=SerialRunner())


def whole(**data: Any) -> Nornir:
    nr = nornir(**data)
    nr.inventory = WholeInventory(nr.inventory.hosts, nr.inventory.groups, nr.inventory.defaults)
    return nr


@pytest.fixture(autouse=True)
def _hosts(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """A healthy cluster on hosts with the byte order of the sample."""
    world = deployed()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(reading, "observe", lambda *_, **__: world.observe())
    monkeypatch.setattr(type(store_of(world.cluster)), "read", lambda *_, **__: world.store)
    monkeypatch.setattr("nornir_etcd.engine.reading.observe_exposures", lambda *_, **__: {})
    monkeypatch.setattr("nornir_etcd.engine.outcome.observe_running_change", lambda *_: None)
    monkeypatch.setattr(changes, "observe_registry", lambda _nr, _cluster, observation, _hosts: observation)
    monkeypatch.setattr("nornir_etcd.runbooks.commands.upgrade.observe_v2store", lambda *_: {})
    monkeypatch.setattr(changes, "check_files_writable", lambda *_: [])
    monkeypatch.setattr("nornir_etcd.engine.consequences.observe_history", lambda *_: ([], []))
    release = parse_version(world.cluster.members[0].settings.etcd_version)
    programs = HostPrerequisites(programs=(Program("etcdutl", release, "etcdutl"),))
    monkeypatch.setattr("nornir_etcd.runbooks.commands.prerequisites.read_prerequisites", lambda *_, **__: programs)
    set_platform(monkeypatch, "linux/s390x")
    monkeypatch.setattr(Host, "open_connection", lambda *_, **__: pytest.fail("a host was contacted"))
    monkeypatch.setattr(socket.socket, "connect", lambda *_: pytest.fail("a host was contacted"))


def set_platform(monkeypatch: pytest.MonkeyPatch, platform: str) -> None:
    """Let a restore find hosts of this platform, with enough space."""
    target = RestoreTarget(
        platform, has_zstd=True, upload_folder="/up", free=2**40, uploaded=0, abandoned=0, is_on_data_disk=True
    )
    monkeypatch.setattr("nornir_etcd.runbooks.commands.restore.read_restore_target", lambda *_, **__: target)
