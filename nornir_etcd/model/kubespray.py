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
"""Shell patterns that together match all names that do not end in `-key`, so that no private key is read."""


def certificate_patterns(served: str) -> tuple[str, ...]:
    """Return shell patterns for kubespray's certificates beside `served`; empty if that is not kubespray's."""
    if not host_of(served, served):
        return ()
    return tuple(f"{posixpath.dirname(served)}/{kind}-{name}.pem" for kind in KINDS for name in _NO_KEY)


def host_of(path: str, served: str) -> str:
    """Return the host name in the file name of a kubespray certificate; empty if `path` is no such certificate.

    `served` is the path of the member's own certificate. It must be kubespray's too, and in the same folder.
    """
    folder, file = posixpath.split(served)
    match = re.fullmatch(rf"{re.escape(folder)}/(?:{'|'.join(KINDS)})-([A-Za-z0-9._-]+)(?<!-key)\.pem", path)
    return match[1] if match and file.startswith("member-") else ""


def leftover_certificates(state: ClusterState) -> frozenset[str]:
    """Return the paths of kubespray's certificates for hosts that have left the cluster, or are leaving it.

    Only etcd hosts get a `member-` certificate, so one for an unknown host is left over. That does not hold while the
    cluster has a member that is not in the inventory, because the certificate may belong to that member.
    """
    hosts = {
        path: host
        for member in state.members
        for path in member.paths.client_certificates
        if (host := host_of(path, member.paths.certificate))
    }
    departed = {host.name for host in state.cluster.leaving}
    peer_urls = {host.peer_url for host in state.cluster.hosts}
    if all(peer_urls.intersection(info.peer_urls) for info in state.listed):
        departed |= {host for path, host in hosts.items() if path.endswith(f"/member-{host}.pem")}
    departed -= {host_of(member.paths.certificate, member.paths.certificate) for member in state.members}
    return frozenset(path for path, host in hosts.items() if host in departed)
