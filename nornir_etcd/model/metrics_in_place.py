"""Applies etcd_metrics_address to a member of an adopted cluster, unless that would break its listeners or probes."""

from collections.abc import Iterator, Mapping

from nornir_etcd.etcd.urls import METRICS_PORT, normal_host, urls_in
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.metrics_urls import (
    ALL_ADDRESSES,
    FLAG,
    LOOPBACK,
    has_metrics_port,
    metrics_address,
    metrics_urls,
)
from nornir_etcd.model.own_urls import URL_FLAGS
from nornir_etcd.model.uneditable import Uneditable
from nornir_etcd.settings.addresses import is_loopback

_REMOVE_REMEDY = "remove etcd_metrics_address for this host"
_REACHED_ADDRESSES = {ALL_ADDRESSES: LOOPBACK, "localhost": LOOPBACK, "::": "::1"}
"""The address that a connection to each of these hosts reaches. kubeadm's probes use the host of the first metrics URL,
even if that is a wildcard.
"""


def metrics_flag(member: MemberState, text: str, flags: Mapping[str, str]) -> dict[str, str]:
    """Return the change to --listen-metrics-urls that etcd_metrics_address requires; empty if none is needed.

    Args:
        member: the member.
        text: the member's definition.
        flags: the flags in that definition.

    Raises:
        Uneditable: the change would break the member, its probes, or the scraping of its metrics.
    """
    address = metrics_address(member.settings)
    if not address:
        return {}
    present = flags.get(FLAG, "")
    if metrics_urls(address, present) == present:
        return {}
    probed = [
        _REACHED_ADDRESSES.get(host, host)
        for host in map(normal_host, member.deploy_mode.probed_hosts(text, METRICS_PORT))
    ]
    if fault := next(_faults(member, text, flags, probed), None):
        raise Uneditable(member.name, fault.within(member.paths.definition))
    return {FLAG: metrics_urls(address, present, filter(is_loopback, probed))}


def _faults(member: MemberState, text: str, flags: Mapping[str, str], probed: list[str]) -> Iterator[Fault]:
    address = metrics_address(member.settings)
    if not member.deploy_mode.has_host_network(text):
        yield Fault("etcd does not use the host's network, so it cannot listen at the host's addresses", _REMOVE_REMEDY)
    for name in URL_FLAGS:
        if name != FLAG and any(map(has_metrics_port, urls_in(flags.get(name, "")))):
            yield Fault(f"--{name} has port {METRICS_PORT}, which etcd_metrics_address needs", _REMOVE_REMEDY)
    for url in urls_in(flags.get(FLAG, "")):
        if "$" in url:
            yield Fault(f"--{FLAG} has a variable in {url}, which cannot be edited", _REMOVE_REMEDY)
        if has_metrics_port(url) and not url.lower().startswith("http://"):
            yield Fault(
                f"--{FLAG} has {url}, and etcd_metrics_address would replace it with plain HTTP", _REMOVE_REMEDY
            )
    for host in probed:
        if address not in (ALL_ADDRESSES, host) and not is_loopback(host):
            where = host or "the node's address"
            reason = f"the kubelet probes port {METRICS_PORT} at {where}, where etcd might no longer listen"
            yield Fault(reason, f"set `host: {LOOPBACK}` in its probes, or set etcd_metrics_address to all")
