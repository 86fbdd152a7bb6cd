"""These helpers describe members that other tools built, and compare their texts."""

from __future__ import annotations

from difflib import ndiff
from typing import Any

from nornir_etcd.model.cluster import load_clusters
from nornir_etcd.model.in_place import settings_as_found
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.settings import HostVariables

SSL = "/etc/ssl/etcd/ssl"
SERVICE = {
    "etcd_preset": "found",
    "etcd_deploy_mode": "systemd",
    "etcd_server_certificate": f"{SSL}/member-{{{{ inventory_hostname }}}}.pem",
    "etcd_server_key": f"{SSL}/member-{{{{ inventory_hostname }}}}-key.pem",
    "etcd_peer_certificate": "{{ etcd_server_certificate }}",
    "etcd_peer_key": "{{ etcd_server_key }}",
    "etcd_client_certificates": [f"{SSL}/admin-{{{{ inventory_hostname }}}}.pem"],
}


def member(text: str, **data: Any) -> MemberState:
    """A member with this text, as an observation shows it."""
    data = {"etcd_preset": "kubeadm", **data}
    (cluster,), _ = load_clusters([HostVariables("cp1", "192.0.2.1", (("host cp1", data),))])
    (one,) = cluster.members
    settings = settings_as_found(one, text)
    state = MemberState.of(one, HostObservation("cp1"))
    found = MemberState(**{**vars(one), "settings": settings}, host=state.host)
    found.host.texts[found.paths.definition] = text
    return found


def changes(before: str, after: str) -> list[str]:
    """The lines that differ, with their signs."""
    return [line for line in ndiff(before.splitlines(), after.splitlines()) if line[0] in "+-"]
