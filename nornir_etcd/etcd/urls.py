"""etcd's default ports, and functions that parse and compare its URLs.

etcd stores a URL as it was written. Different spellings of an IPv6 address or of a name are still the same URL.
"""

import ipaddress
import re
from collections.abc import Iterable, Mapping
from functools import lru_cache

CLIENT_PORT = 2379
PEER_PORT = 2380
METRICS_PORT = 2381
PORTS = (CLIENT_PORT, PEER_PORT, METRICS_PORT)
"""All ports on which a member listens."""
TEMPORARY_PEER_URL = "unix://localhost:2"
"""The peer URL of a temporary etcd. It is a Unix socket in the working directory, so no peer can connect."""

HOST = r"(?<=://)(?:\[[^\]\s]+\]|[\w.-]+)"
"""A pattern for the host in a URL."""
WILDCARDS = ("", "0.0.0.0", "::")  # noqa: S104 - not bound to, but compared
"""The results of `host_in` for a URL that listens on all addresses."""


@lru_cache(maxsize=1024)
def url_host(address: str) -> str:
    """Return an address for use in a URL: an IPv6 address in brackets, anything else unchanged."""
    try:
        return f"[{address}]" if ipaddress.ip_address(address).version == 6 else address  # noqa: PLR2004 - IPv6
    except ValueError:
        return address


def normal_host(host: str) -> str:
    """Return a host as the inventory spells it: an IP address in its shortest form, or a name in lower case."""
    address = host.strip("[]")
    try:
        return str(ipaddress.ip_address(address))
    except ValueError:
        return address.lower().removesuffix(".")


def host_in(url: str) -> str:
    """Return the normalised host of a URL; empty if it has none."""
    host = re.search(HOST, url)
    return normal_host(host[0]) if host else ""


def port_in(url: str) -> int:
    """Return the TCP port in a URL; 0 if it has none."""
    match = re.fullmatch(r"(?i)https?://.*:([0-9]{1,5})/?", url.strip())
    return int(match[1]) if match and int(match[1]) < 2**16 else 0


@lru_cache(maxsize=1024)
def normal_url(url: str) -> str:
    """Return a URL normalised for comparison: lower case, shortest IP address, and no trailing slash."""
    return re.sub(HOST, lambda host: url_host(normal_host(host[0])), url.lower(), count=1).removesuffix("/")


def urls_in(value: str) -> tuple[str, ...]:
    """Return the URLs in a flag's comma-separated value, in their original spelling and without duplicates."""
    urls: dict[str, str] = {}
    for url in filter(None, map(str.strip, value.split(","))):
        urls.setdefault(normal_url(url), url)
    return tuple(urls.values())


def has_url(urls: Iterable[str], url: str) -> bool:
    """Return whether `urls` contains `url`, in any spelling."""
    return normal_url(url) in map(normal_url, urls)


def replace_url_hosts(text: str, addresses: Mapping[str, str]) -> str:
    """Return a text with the hosts in its URLs replaced. `addresses` maps each old, normalised host to a new host."""

    def replacement(host: re.Match[str]) -> str:
        address = addresses.get(normal_host(host[0]))
        return url_host(address) if address else host[0]

    return re.sub(HOST, replacement, text)
