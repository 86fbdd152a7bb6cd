"""Checks that etcd can listen on etcd_metrics_address, and plans to record the address in kubeadm's configuration."""

from collections.abc import Iterator
from ipaddress import ip_address

from nornir_etcd.etcd.urls import METRICS_PORT, PEER_PORT
from nornir_etcd.model.definition import definition_diff
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.kubeadm_config import NAME, shared_metrics_address, with_metrics_address
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.metrics_urls import ALL_ADDRESSES, FLAG, bound_address, bound_addresses, metrics_address
from nornir_etcd.model.observation import Listener
from nornir_etcd.model.own_urls import absent_addresses, url_flags
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.planner import NOT_BUILT_BY_KUBEADM, KubeadmConfig, config_host, option_refusal
from nornir_etcd.plan.deployment.origin import listening_process
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.ports import conflicts
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.unknown import Maybe, Unknown


def metrics_refusals(desired: DesiredState, state: ClusterState, planned: Plan) -> Iterator[Refusal]:
    """Yield a refusal for each member that the plan starts and that could not bind its metrics port, so would exit."""
    started = {step.host for step in planned.steps if step.action.starts or step.action.touches == "manifest"}
    for member in state.members:
        address = metrics_address(member.settings)
        if not address or member.name not in started:
            continue
        listeners = _metrics_listeners(member)
        # The kernel may allow etcd to listen on an address that the host lacks (ip_nonlocal_bind).
        is_bindable = address in (ALL_ADDRESSES, member.address, *map(_address, listeners)) or is_loopback(address)
        if not is_bindable and absent_addresses([address], member):
            reason = f"etcd_metrics_address is {address}, which is not an address of this host"
            yield Refusal(
                "metrics.address", member.name, reason, remedy="set it to member, or to an address of each host"
            )
        expected = bound_addresses(url_flags(desired.definitions.get(member.name)).get(FLAG, ""))
        for listener in listeners:
            bound = _address(listener)
            if (
                expected
                and (ALL_ADDRESSES in (bound, *expected) or bound in expected)
                and not _belongs_to_member(listener, member)
            ):
                reason = f"port {METRICS_PORT} at {listener.address} is taken by {listening_process(listener)}"
                remedy = "let it listen on another port, or change etcd_metrics_address"
                yield Refusal("metrics.address", member.name, reason, remedy=remedy)


def _metrics_listeners(member: MemberState) -> list[Listener]:
    listeners = member.host.listeners
    return (
        [] if isinstance(listeners, Unknown) else [listener for listener in listeners if listener.port == METRICS_PORT]
    )


def _address(listener: Listener) -> str:
    address = ip_address(listener.address)
    return bound_address(str(getattr(address, "ipv4_mapped", None) or address))


def _belongs_to_member(listener: Listener, member: MemberState) -> bool:
    """Whether a socket belongs to the member: its process has the peer port too, or the definition has its address."""
    listeners = () if isinstance(member.host.listeners, Unknown) else conflicts(member.host.listeners, member)
    if listener.pid and any((socket.port, socket.pid) == (PEER_PORT, listener.pid) for socket in listeners):
        return True
    return listener.process in {"", "etcd"} and _address(listener) in bound_addresses(member.written_flag(FLAG))


def is_for_all_hosts(member: MemberState) -> bool:
    """Whether a member's address for metrics is valid on every host, as kubeadm's configuration requires."""
    address = metrics_address(member.settings)
    return address == ALL_ADDRESSES or is_loopback(address)


def changes_metrics(desired: DesiredState, state: ClusterState) -> bool:
    """Whether etcd_metrics_address gives a selected member other URLs than it has."""
    members = [member for member in state.on(desired.scope) if member.settings.etcd_metrics_address]
    return any(
        url_flags(desired.definitions.get(member.name)).get(FLAG, "") != member.written_flag(FLAG) for member in members
    )


def kubeadm_note(member: MemberState) -> str:
    """Return advice on how to keep the metrics address through a `kubeadm upgrade`.

    All hosts share kubeadm's configuration, so the address of a single host must not be written there.
    """
    why = f"the next `kubeadm upgrade` reverts --{FLAG}"
    command = "run `nornir-etcd deploy --update-kubeadm-config`"
    if is_for_all_hosts(member):
        return f"{why}: to keep it, {command}"
    return f"{why}: run `nornir-etcd deploy` after it, or set etcd_metrics_address to all and {command}"


def with_kubeadm_metrics(planned: Plan, desired: DesiredState, state: ClusterState) -> Plan:
    """Return the plan with a step that writes the address into kubeadm's configuration.

    If the operator has asked for that, it is the last step. An address that the configuration already has is updated
    before the first member changes, because a later run could not tell that it is outdated by this one.
    """
    config = desired.get(KubeadmConfig)
    diff = _config_diff(config.text, state)
    if isinstance(diff, Fault):
        return Plan(refusals=(option_refusal(state, diff),)) if config.gets_metrics else planned
    step = Step(config_host(state), Action.UPDATE_KUBEADM_METRICS, "so that kubeadm keeps this address", diff=diff)
    if diff and config.gets_metrics and not planned.again:  # Only the last plan of a run gets this step.
        return planned._replace(waves=(*planned.waves, (step,)))
    is_rolling = planned.steps and planned.horizon is None and changes_metrics(desired, state)
    if diff and not config.gets_metrics and config.has_metrics and is_rolling:
        return planned._replace(waves=((step,), *planned.waves))
    return planned


def _config_diff(config: Maybe[str] | None, state: ClusterState) -> str | Fault:
    """Return what changes in kubeadm's configuration, or why it cannot get the address."""
    if config is None:  # The configuration is only read in a kubeadm cluster.
        return NOT_BUILT_BY_KUBEADM
    try:
        address = shared_metrics_address(member.settings for member in state.members)
    except ValueError as error:
        return Fault(str(error), "set it to all for the whole cluster, or leave the option out")
    if isinstance(config, Unknown):
        return Fault(config.reason, "leave the option out, or make kubectl work there")
    try:
        return definition_diff(config, with_metrics_address(config, address), NAME)
    except ValueError as error:
        return Fault(str(error), "leave the option out")
