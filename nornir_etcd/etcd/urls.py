"""Members' ports, and addresses in URLs."""

import ipaddress
from functools import lru_cache

CLIENT_PORT = 2379
PEER_PORT = 2380
METRICS_PORT = 2381


@lru_cache(maxsize=1024)
def url_host(address: str) -> str:
    """Return an address for use in a URL: an IPv6 address in brackets, anything else unchanged."""
    try:
        return f"[{address}]" if ipaddress.ip_address(address).version == 6 else address  # noqa: PLR2004 - IPv6
    except ValueError:
        return address
