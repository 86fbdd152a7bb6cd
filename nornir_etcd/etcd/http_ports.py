"""Works out from etcd's flags at which ports it serves /metrics, /version and its probes.

Usually the client port serves them. With --listen-client-http-urls, that port serves only gRPC (serve in
server/embed/serve.go). The URLs of --listen-metrics-urls serve all paths but /version, and ignore --host-whitelist.
"""

import re
from collections.abc import Mapping
from typing import NamedTuple

from nornir_etcd.etcd.transport import is_local, is_plain
from nornir_etcd.etcd.urls import WILDCARDS, host_in, port_in, url_host, urls_in
from nornir_etcd.unknown import Unknown

HTTP_URLS = "listen-client-http-urls"
METRICS_URLS = "listen-metrics-urls"
WHITELIST = "host-whitelist"


class NoHttp(Unknown):
    """An unknown value of a member that answers gRPC, but whose HTTP port or host name could not be used."""


class HttpPort(NamedTuple):
    """A TCP port that serves HTTP, as the member's host sees it."""

    address: str
    number: int
    has_tls: bool

    @property
    def url(self) -> str:
        """The port's URL, without a path."""
        return f"{'https' if self.has_tls else 'http'}://{url_host(self.address)}:{self.number}"


def separate_ports(flags: Mapping[str, str], address: str) -> list[HttpPort]:
    """Return the ports that serve HTTP instead of the client port, best first. Unix sockets are not among them.

    Args:
        flags: the member's flags.
        address: the member's address, which replaces a wildcard.
    """
    ports = []
    for name in (HTTP_URLS, METRICS_URLS) if flags.get(HTTP_URLS) else ():
        for url in sorted(filter(port_in, urls_in(flags.get(name, ""))), key=is_local):
            host = host_in(url)
            ports.append(HttpPort(address if host in WILDCARDS else host, port_in(url), not is_plain(url)))
    return ports


def whitelisted_host(flags: Mapping[str, str]) -> str:
    """Return a value for the header Host that etcd accepts without TLS; empty if it accepts any.

    etcd compares the text, and makes no exception for its own addresses. It removes the brackets of an IPv6 address
    only together with a port (IsHostWhitelisted and GetHostname), whose number it ignores.
    """
    names = flags.get(WHITELIST, "").split(",")
    usable = [name for name in names if re.fullmatch(r"(?a)[\w.-]+|\[[\w:.]+\]", url_host(name))]
    if "*" in names or not usable:
        return ""
    name = usable[0]
    return name if url_host(name) == name else f"{url_host(name)}:80"
