"""Derives etcd's --listen-metrics-urls from the variable etcd_metrics_address.

The variable decides at which addresses etcd listens on port 2381, always including loopback. URLs with other ports
stay.
"""

from collections.abc import Iterable

from nornir_etcd.etcd.urls import METRICS_PORT, host_in, url_host, urls_in
from nornir_etcd.settings import Settings
from nornir_etcd.settings.addresses import is_loopback

FLAG = "listen-metrics-urls"
LOOPBACK = "127.0.0.1"
ALL_ADDRESSES = "0.0.0.0"  # noqa: S104 - only if the operator asks for it
"""The wildcard address. In Go, it covers IPv4 and IPv6 (https://pkg.go.dev/net#Listen). Unlike `::`, it also makes a
probe use IPv4.
"""

_NORMALISED_HOSTS = {"::": ALL_ADDRESSES, "localhost": LOOPBACK}


def metrics_address(settings: Settings) -> str:
    """Return the IP address at which a member is to serve its metrics; empty if the inventory names none."""
    value = settings.etcd_metrics_address or ""
    return {"member": settings.etcd_address, "all": ALL_ADDRESSES}.get(value, value)


def has_metrics_port(url: str) -> bool:
    """Whether a URL has port 2381."""
    return url.removesuffix("/").endswith(f":{METRICS_PORT}")


def bound_address(host: str) -> str:
    """Return the address that etcd binds for a URL's host, normalised: 0.0.0.0 for `::`, 127.0.0.1 for localhost."""
    return _NORMALISED_HOSTS.get(host, host)


def bound_addresses(urls: str) -> list[str]:
    """Return the addresses at which a comma-separated list of URLs binds port 2381, including duplicates."""
    return [bound_address(host_in(url)) for url in map(str.strip, urls.split(",")) if has_metrics_port(url)]


def metrics_urls(address: str, present: str = "", also: Iterable[str] = ()) -> str:
    """Return --listen-metrics-urls for an address. If `present` already binds the same sockets, it is kept as it is.

    Loopback comes first, because kubeadm probes the first URL (GetEtcdProbeEndpoint in util/staticpod/utils.go).

    Args:
        address: see `metrics_address`.
        present: the flag's value so far.
        also: further loopback addresses that must answer.
    """
    bound = bound_addresses(present)
    # A port that is bound on all addresses cannot be bound on one of them again.
    expected = [ALL_ADDRESSES] if address == ALL_ADDRESSES else [LOOPBACK, *filter(is_loopback, bound), *also, address]
    expected = list(dict.fromkeys(expected))
    if sorted(bound) == sorted(expected):
        return present
    new_urls = [f"http://{url_host(host)}:{METRICS_PORT}" for host in expected]
    kept_urls = [url for url in urls_in(present) if not has_metrics_port(url)]
    return ",".join(new_urls + kept_urls if bound else kept_urls + new_urls)
