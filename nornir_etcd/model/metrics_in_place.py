"""Gives etcd_metrics_address to a member that others built, unless that breaks what it has."""

from collections.abc import Iterator, Mapping

from nornir_etcd.etcd.urls import METRICS_PORT, normal_host, urls_in
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.metrics_urls import ALL, FLAG, LOOPBACK, has_metrics_port, metrics_address, metrics_urls
from nornir_etcd.model.own_urls import URLS
from nornir_etcd.model.uneditable import Uneditable
from nornir_etcd.settings.addresses import is_loopback

_REMOVE = "remove etcd_metrics_address for this host"
_REACHED = {ALL: LOOPBACK, "localhost": LOOPBACK, "::": "::1"}
"""Where a connection to these hosts arrives. kubeadm's probes have the host of the first URL, whichever it is."""


def metrics_flag(member: MemberState, text: str, flags: Mapping[str, str]) -> dict[str, str]:
    """Return the flag for the metrics if it has to change; otherwise nothing.

    Args:
        member: the member.
        text: the text that starts it.
        flags: the flags with which this text starts it.

    Raises:
        Uneditable: the member, its probes or those who scrape it would stop working.
    """
    address = metrics_address(member.settings)
    if not address:
        return {}
    present = flags.get(FLAG, "")
    if metrics_urls(address, present) == present:
        return {}
    probed = [_REACHED.get(host, host) for host in map(normal_host, member.form.probed_hosts(text, METRICS_PORT))]
    if fault := next(_faults(member, text, flags, probed), None):
        raise Uneditable(member.name, fault.within(member.paths.definition))
    return {FLAG: metrics_urls(address, present, filter(is_loopback, probed))}


def _faults(member: MemberState, text: str, flags: Mapping[str, str], probed: list[str]) -> Iterator[Fault]:
    address = metrics_address(member.settings)
    if not member.form.has_host_network(text):
        yield Fault("etcd does not use the host's network, so it cannot listen at the host's addresses", _REMOVE)
    for name in URLS:
        if name != FLAG and any(map(has_metrics_port, urls_in(flags.get(name, "")))):
            yield Fault(f"--{name} has port {METRICS_PORT}, which etcd_metrics_address needs", _REMOVE)
    for url in urls_in(flags.get(FLAG, "")):
        if "$" in url:
            yield Fault(f"--{FLAG} has a variable in {url}, which cannot be edited", _REMOVE)
        if has_metrics_port(url) and not url.lower().startswith("http://"):
            yield Fault(f"--{FLAG} has {url}, and etcd_metrics_address would replace it with plain HTTP", _REMOVE)
    for host in probed:
        if address not in (ALL, host) and not is_loopback(host):
            where = host or "the node's address"
            reason = f"the kubelet probes port {METRICS_PORT} at {where}, where etcd might no longer listen"
            yield Fault(reason, f"set `host: {LOOPBACK}` in its probes, or set etcd_metrics_address to all")
