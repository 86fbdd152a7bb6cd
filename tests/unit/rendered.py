"""The texts of members, for tests that have no inventory."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Host, Hosts, Inventory

from nornir_etcd.apply.deployment import render as expected
from nornir_etcd.apply.deployment import template

if TYPE_CHECKING:
    from nornir_etcd.model.cluster import Cluster, Member
    from nornir_etcd.model.member_state import MemberState

_CONFIG = Config()


def render(member: Member, cluster: Cluster, **arguments: Any) -> str:
    return template.render(_with_host(member), member, cluster, **arguments)


def expected_text(member: MemberState, cluster: Cluster, **arguments: Any) -> str:
    return expected.render_definition(_with_host(member), member, cluster, **arguments)


def _with_host(member: Member) -> Nornir:
    return Nornir(Inventory(Hosts({member.name: Host(member.name)})), _CONFIG)
