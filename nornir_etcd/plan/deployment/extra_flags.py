"""Refuses to start a member with flags from etcd_extra_args that its release rejects.

The validation of the settings catches flags that no release accepts. The other flags are checked here, because if
another tool built the cluster, only the hosts show the release and the remaining flags.
"""

from collections import defaultdict

from nornir_etcd.etcd.flag_values import value_faults
from nornir_etcd.etcd.flags import FlagFault, flag_faults
from nornir_etcd.etcd.http_ports import HTTP_URLS
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.model.definition import command_flags
from nornir_etcd.model.own_urls import addresses_in
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Plan


def flag_refusal(fault: FlagFault, hosts: list[str]) -> Refusal:
    """Return the refusal for a flag with which etcd would not start on these hosts."""
    return Refusal("flag.rejected", ", ".join(hosts), f"--{fault.flag}", fault.expected, fault.found, fault.remedy)


def flag_refusals(desired: DesiredState, plan: Plan) -> list[Refusal]:
    """Return why members whose manifest the plan changes would not start, one line for each flag."""
    changed = {step.host for step in plan.steps if step.action.touches == "manifest"}
    hosts = defaultdict[FlagFault, list[str]](list)
    for member in desired.cluster.members:
        extra = member.settings.etcd_extra_args
        if not extra or member.name not in changed or not desired.definitions.get(member.name):
            continue
        version = parse_version(member.settings.etcd_version)
        flags = command_flags(desired.definitions[member.name])  # An upgrade may have translated the extra flags.
        faults = [*flag_faults({name: value for name, value in flags.items() if name in extra}, version)]
        faults += [fault for fault in value_faults(flags, version) if fault.flag in extra]
        peer_addresses = {other.address for other in desired.cluster.members} - {member.address}
        for address in sorted(peer_addresses.intersection(addresses_in(extra, [HTTP_URLS]))):
            remedy = "write 127.0.0.1 or 0.0.0.0, or set etcd_extra_args for each host"
            faults.append(FlagFault(HTTP_URLS, "the host's own address", f"{address}, that of another member", remedy))
        for fault in faults:
            hosts[fault].append(member.name)
    return [flag_refusal(fault, names) for fault, names in hosts.items()]
