"""Hosts that an Ansible inventory names keep these names."""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from nornir_etcd.adoption import search
from nornir_etcd.adoption.members import by_host_name
from nornir_etcd.ansible.connection import Connection
from nornir_etcd.etcd.answers import MemberInfo

if TYPE_CHECKING:
    import pytest

    from nornir_etcd.adoption.session import Sessions


def test_a_member_has_the_name_of_its_host_in_ansible(monkeypatch: pytest.MonkeyPatch) -> None:
    """SSH goes to another address than etcd listens on."""
    monkeypatch.setattr(search, "read_hosts", lambda _, hosts: {name: search.ReadHost(hosts[name]) for name in hosts})
    infos = [MemberInfo(n, f"etcd{n}", (f"https://10.0.0.{n}:2380",), (), is_learner=False) for n in (1, 2)]
    host = search.AnsibleHost("db-1", Connection("192.0.2.1"), frozenset({"192.0.2.1", "10.0.0.1"}), is_etcd=True)
    members = search.read_member_hosts(cast("Sessions", None), infos, {}, [host], Connection("10.0.0.9"))
    assert {name: one.connection.hostname for name, one in by_host_name(members).items()} == {
        "db-1": "192.0.2.1",
        "etcd2": "10.0.0.2",
    }
