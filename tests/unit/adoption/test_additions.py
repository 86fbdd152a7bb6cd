"""`adopt` in an existing workspace adds what others have added to the cluster, and keeps all that is there."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from nornir import InitNornir

from nornir_etcd.adoption import additions
from nornir_etcd.adoption.members import ClusterMember
from nornir_etcd.ansible.connection import Connection
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.exceptions import InventoryError
from tests.mentions import Mentions
from tests.ports import free_port
from tests.unit.program import PROGRAM, run

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from nornir.core import Nornir

HOSTS = """\
# mine
node-1: {hostname: 198.51.100.1, username: core, groups: [etcd], data: {deploy_name: one, etcd_address: 192.0.2.1}}
node-2:  # with a comment
  hostname: 198.51.100.2
  groups: [etcd]
  data: {deploy_name: one, etcd_address: 192.0.2.2, etcd_heartbeat_interval: 100}
"""


def member(number: int, *, name: str = "", joins: bool = False) -> MemberInfo:
    client = () if joins else (f"https://192.0.2.{number}:2379",)
    return MemberInfo(number, name or f"node-{number}", (f"https://192.0.2.{number}:2380",), client, is_learner=False)


@pytest.fixture
def hosts(tmp_path: Path) -> Path:
    path = tmp_path / "hosts.yaml"
    path.write_text(HOSTS)
    return path


def found(hosts: Path, live: Sequence[MemberInfo], monkeypatch: pytest.MonkeyPatch) -> additions.Additions:
    """Return what a workspace lacks of a live list. SSH goes to 198.51.100.0/24."""

    def located(_: object, new: Sequence[MemberInfo], *__: object) -> list[ClusterMember]:
        return [ClusterMember(str(one.id), one, Connection(f"198.51.100.{one.id}", username="core")) for one in new]

    monkeypatch.setattr(additions, "_query_member_list", lambda *_: live)
    monkeypatch.setattr(additions, "read_member_hosts", located)
    return additions.find_additions(workspace(hosts, monkeypatch), hosts, {}, [], lambda _: True)


def workspace(hosts: Path, monkeypatch: pytest.MonkeyPatch) -> Nornir:
    (hosts.parent / "groups.yaml").write_text("etcd: {}\n")
    files = {"host_file": str(hosts), "group_file": str(hosts.parent / "groups.yaml")}
    monkeypatch.chdir(hosts.parent)
    return InitNornir(inventory={"plugin": "SimpleInventory", "options": files}, logging={"enabled": False})


@pytest.mark.costly
def test_a_new_member_is_appended_and_all_else_stays_to_the_byte(hosts: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    more = found(hosts, [member(1), member(2), member(3, name="etcd3")], monkeypatch)
    assert hosts.read_text() == HOSTS, "nothing is written before it is confirmed"
    monkeypatch.setattr(additions, "USER_KNOWN_HOSTS", hosts.parent / "known_hosts")
    additions.append_hosts(more._replace(texts={hosts: more.texts[hosts]}))
    assert hosts.read_text() == HOSTS + (
        "etcd3:\n  hostname: 198.51.100.3\n  username: core\n  groups:\n  - etcd\n"
        "  data:\n    deploy_name: one\n    etcd_address: 192.0.2.3\n"
    )
    assert not found(hosts, [member(1), member(2), member(3, name="etcd3")], monkeypatch).hosts


def test_a_member_that_joins_moves_or_was_removed_is_reported_and_not_added(
    hosts: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    more = found(hosts, [member(7, name="node-1"), member(8, joins=True)], monkeypatch)
    assert not more.hosts
    moved, joins, gone = more.notes
    assert moved == Mentions("node-1:", "https://192.0.2.7:2380", "address")
    assert joins == Mentions("joining", "wait")
    assert gone == Mentions("node-2:", "no longer", "`nornir-etcd members apply`")


@pytest.mark.parametrize("name", ["{{ deploy_name }}", "a b"])
def test_a_member_with_an_invalid_name_is_refused(name: str, hosts: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(InventoryError, match=r"^192-0-2-3: .*name.*63"):
        found(hosts, [member(1), member(2), member(3, name=name)], monkeypatch)


def test_an_inventory_of_another_form_is_not_damaged(hosts: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    hosts.write_text("{node-1: {hostname: 192.0.2.1, groups: [etcd]}}\n")
    more = found(hosts, [member(1), member(3)], monkeypatch)
    with pytest.raises(InventoryError, match="add this by hand"):
        additions.append_hosts(more._replace(texts={hosts: more.texts[hosts]}))
    assert hosts.read_text() == "{node-1: {hostname: 192.0.2.1, groups: [etcd]}}\n"


@pytest.mark.parametrize(
    ("target", "known"), [("192.0.2.1", True), ("198.51.100.2", True), ("192.0.2.9", True), ("203.0.113.1", False)]
)
def test_only_hosts_of_its_clusters_belong_to_a_workspace(
    target: str, *, known: bool, hosts: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(additions, "_query_member_list", lambda *_: [member(1), member(2), member(9)])
    assert additions.has_member(workspace(hosts, monkeypatch), {"new": Connection(target)}) == known


@pytest.mark.costly
@pytest.mark.parametrize(
    "inventory", ["{sw1: {}}\n", "{no: yaml\n", "{node-1: {hostname: 127.0.0.2, groups: [etcd]}}\n"]
)
def test_the_hosts_of_another_cluster_get_a_workspace_of_their_own_in_every_project(
    inventory: str, hosts: Path
) -> None:
    """Nobody listens at this port."""
    (hosts.parent / "inventory").mkdir()
    (hosts.parent / "inventory/hosts.yaml").write_text(inventory)
    (hosts.parent / "inventory/groups.yaml").write_text("etcd: {}\n")
    files = "{host_file: inventory/hosts.yaml, group_file: inventory/groups.yaml}"
    (hosts.parent / "config.yaml").write_text(f"inventory: {{plugin: SimpleInventory, options: {files}}}\n")
    port = free_port()
    done = run(PROGRAM, "adopt", "root@127.0.0.1", "--port", str(port), cwd=hosts.parent)
    assert done.code == 2
    assert f"no SSH session with 127.0.0.1:{port}" in done.err
