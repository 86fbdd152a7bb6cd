"""These helpers build the members that `adopt` finds in a kubespray cluster, and their inventory."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from nornir_etcd.adoption.host_facts import UNIT, EtcdProcess, HostFacts
from nornir_etcd.adoption.members import ClusterMember, by_host_name, inventory_of
from nornir_etcd.adoption.origin import Origin
from nornir_etcd.ansible.connection import Connection
from nornir_etcd.etcd.answers import MemberInfo

if TYPE_CHECKING:
    from nornir_etcd.ansible.members import ConvertedInventory

KUBESPRAY = Origin("kubespray (host)", "its files", "found", "systemd")
SSL = "/etc/ssl/etcd/ssl"
SERVICE = f"### {UNIT}\n[Service]\nExecStart=/usr/local/bin/etcd\n### /usr/local/bin/etcd\netcd Version: 3.5.16\n"


def member(number: int, url: str = "") -> MemberInfo:
    return MemberInfo(number, f"etcd{number}", (url or f"https://10.0.0.{number}:2380",), (), is_learner=False)


def flags_of(number: int) -> dict[str, str]:
    pair = {"cert-file": f"{SSL}/member-node{number}.pem", "key-file": f"{SSL}/member-node{number}-key.pem"}
    return {
        "name": f"etcd{number}",
        "data-dir": "/var/lib/etcd",
        "listen-client-urls": f"https://10.0.0.{number}:2379",
        "listen-peer-urls": f"https://10.0.0.{number}:2380",
        "heartbeat-interval": "250",
        "election-timeout": "5000",
        "snapshot-count": "10000",
        "trusted-ca-file": f"{SSL}/ca.pem",
        "peer-trusted-ca-file": f"{SSL}/ca.pem",
        **pair,
        **{f"peer-{name}": path for name, path in pair.items()},
    }


def found(number: int, **changes: Any) -> ClusterMember:
    """Return a member of a cluster of kubespray's, whose SSH goes to another address."""
    process = EtcdProcess(flags_of(number) | changes, "root", UNIT, "3.5.16", text=SERVICE)
    stems = [f"{SSL}/{kind}-node{number}" for kind in ("admin", "member", "node")]
    host = HostFacts(
        f"host-{number}",
        frozenset({f"10.0.0.{number}"}),
        processes=(process,),
        certificates={f"{stem}.pem": b"" for stem in stems} | {f"{SSL}/ca.pem": b""},
        keys=frozenset(f"{stem}-key.pem" for stem in stems),
    )
    return ClusterMember(f"192.0.2.{number}", member(number), Connection(f"192.0.2.{number}", username="root"), host)


def inventory(*members: ClusterMember, origin: Origin = KUBESPRAY) -> ConvertedInventory:
    return inventory_of("prod", by_host_name(members), origin)
