"""The names of kubespray's certificates (roles/etcd/templates/make-ssl-etcd.sh.j2).

They come and go with the hosts, so each observation looks for them beside the certificate that the member serves.
"""

from __future__ import annotations

import posixpath
import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from nornir_etcd.model.state import ClusterState

KINDS = ("admin", "member", "node")
_NO_KEY = ("*[!y]", "*[!e]y", "*[!k]ey", "*[!-]key")
"""Together, these patterns of a shell match the names that do not end in `-key`. So no private key is read."""


def certificate_patterns(served: str) -> tuple[str, ...]:
    """Return a shell's patterns for the certificates beside a member's own; none if that is not kubespray's."""
    if not host_of(served, served):
        return ()
    return tuple(f"{posixpath.dirname(served)}/{kind}-{name}.pem" for kind in KINDS for name in _NO_KEY)


def host_of(path: str, served: str) -> str:
    """Return the host that a certificate beside a member's own is for; empty if they are not kubespray's."""
    folder, file = posixpath.split(served)
    match = re.fullmatch(rf"{re.escape(folder)}/(?:{'|'.join(KINDS)})-([A-Za-z0-9._-]+)(?<!-key)\.pem", path)
    return match[1] if match and file.startswith("member-") else ""


def left_behind(state: ClusterState) -> frozenset[str]:
    """Return the paths of the certificates of hosts that have left the cluster, or are leaving it.

    Only etcd hosts get a `member-` certificate. While a live member is not in the inventory, any may be its own.
    """
    hosts = {
        path: host
        for member in state.members
        for path in member.paths.client_certificates
        if (host := host_of(path, member.paths.certificate))
    }
    former = {host.name for host in state.cluster.leaving}
    peer_urls = {host.peer_url for host in state.cluster.hosts}
    if all(peer_urls.intersection(info.peer_urls) for info in state.listed):
        former |= {host for path, host in hosts.items() if path.endswith(f"/member-{host}.pem")}
    former -= {host_of(member.paths.certificate, member.paths.certificate) for member in state.members}
    return frozenset(path for path, host in hosts.items() if host in former)
