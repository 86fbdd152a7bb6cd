"""Plans the command `apiservers`, which lists all members in each API server and in kubeadm's configuration."""

from collections.abc import Iterator
from typing import NamedTuple

from nornir_etcd.exceptions import argument
from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.definition import definition_diff
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.kubeadm_config import NAME, etcd_servers, has_metrics_address, image_tag, with_etcd_servers
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, no_quorum_refusal
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver import endpoints, owners, reliance
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.quorum import HEALTHY_FIRST
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.unknown import Maybe, Unknown

COMMAND = "nornir-etcd apiservers"
NOT_BUILT_BY_KUBEADM = Fault("kubeadm did not build this cluster", "leave the option out")


class KubeadmConfig(NamedTuple):
    """Kubeadm's configuration, and the values that the operator wants written into it.

    Attributes:
        gets_servers: whether to write the members as the endpoints of API servers.
        gets_version: whether to write the release of etcd.
        text: the current configuration; None unless this run may change it.
        gets_metrics: whether to write the address of the members' metrics.
    """

    gets_servers: bool = False
    gets_version: bool = False
    text: Maybe[str] | None = None
    gets_metrics: bool = False

    @property
    def image_tag(self) -> str:
        """The tag to which the configuration pins etcd; empty if it has none, or was not read."""
        return image_tag(self.text) if isinstance(self.text, str) else ""

    @property
    def has_metrics(self) -> bool:
        """Whether the configuration is known to have its own address for the members' metrics."""
        return isinstance(self.text, str) and has_metrics_address(self.text)


def plan_apiservers(desired: DesiredState, state: ClusterState, _store: StoreContent) -> Plan:
    """Plan to give each API server all members, one API server at a time.

    The plan is refused without a quorum. If an API server must change, it is also refused if any member is unhealthy or
    the API server's manifest cannot be edited.
    """
    if state.member_list is None:
        return Plan(refusals=(no_quorum_refusal(state, HEALTHY_FIRST),), final=True)
    hosts = endpoints.hosts_to_update(desired, state)
    stale_servers = [stale for stale in endpoints.stale_clients(state, all_members=True) if stale.host in hosts]
    refusals = []
    for stale in stale_servers:
        if isinstance(diff := endpoints.servers_diff(state, stale), Unknown):
            flag = f"--{endpoints.FLAG}={','.join(stale.expected)}"
            refusals.append(Refusal("file.uneditable", stale.host, diff.reason, remedy=f"set {flag} in it by hand"))
    if stale_servers and (unhealthy := [member.name for member in state.members if member.name not in state.healthy]):
        refusals.append(
            Refusal(
                "member.unhealthy",
                state.name,
                f"not all members are healthy: {', '.join(unhealthy)}",
                remedy=HEALTHY_FIRST,
            )
        )
    if refusals:
        return Plan(refusals=tuple(refusals))
    return Plan(
        endpoints.plan_endpoint_updates(state, hosts, all_members=True), notes=tuple(_unchanged_notes(desired, state))
    )


def _unchanged_notes(desired: DesiredState, state: ClusterState) -> Iterator[str]:
    """Yield which API servers keep their endpoints, and why."""
    by_host = reliance.endpoints_by_host(state)
    for member in state.on(desired.scope):
        subject = f"{member.name}: the API server is left unchanged"
        present = by_host.get(member.name)
        if isinstance(apiserver := reliance.apiserver_on(member), Unknown):
            yield f"{subject}: {reliance.unknown_apiserver_reason(member, apiserver)}"
        elif present and not endpoints.should_use_all_members(member, requested=True):
            yield f"{subject}: etcd_apiserver_endpoints is keep"
        elif present and not (present.hosts_by_url or present.gone or present.leaving):
            yield f"{subject}: it uses another etcd or a load balancer ({', '.join(present.unknown)})"
    if all(reliance.apiserver_on(member) is None for member in state.members):
        yield f"{state.name}: no API server runs as a static Pod on the members' hosts"


def apiserver_downtime_warning(planned: Plan, state: ClusterState) -> str:
    """Return a warning about the API servers whose only member the plan restarts; empty if there are none."""
    restarted = {step.host for step in planned.steps if step.disruptive and step.action.touches == "manifest"}
    changed = {step.host for step in planned.steps if step.action is Action.REPLACE_ETCD_SERVERS}
    sole_members = {
        host: name
        for host, name in reliance.single_member_apiservers(state).items()
        if name in restarted and host not in changed
    }
    remedy = f"with all members as endpoints, an API server keeps answering: run `{COMMAND}` first"
    return f"{reliance.downtime_sentence(state, sole_members)}; {remedy}" if sole_members else ""


def option_refusal(state: ClusterState, fault: Fault) -> Refusal:
    """Return why kubeadm's configuration cannot be updated."""
    return fault.within(argument("update_kubeadm_config")).refusal("kubeadm.config", state.name)


def config_host(state: ClusterState) -> str:
    """Return the host on which kubectl reads kubeadm's configuration: one with an API server, a healthy one if any."""
    hosts = [host for host in state.apiserver_hosts if isinstance(reliance.apiserver_on(host), ApiServer)]
    return min(hosts or state.members, key=lambda host: host.name not in state.healthy).name


def with_kubeadm_servers(planned: Plan, desired: DesiredState, state: ClusterState) -> Plan:
    """Return the plan with a last step that writes the members into kubeadm's configuration.

    The step is added if the operator asks for it. A list of members that the configuration already has is updated
    whenever the API servers' endpoints may be.
    """
    config = desired.get(KubeadmConfig)
    is_kubeadms = state.members[0].settings.etcd_preset == "kubeadm"
    changes_members = any(step.action.touches == "membership" for step in planned.steps)
    hosts = endpoints.hosts_to_update(desired, state, changes_members=changes_members)
    is_listed = _lists_members(config.text, state)
    diff = _servers_diff(config.text, state) if config.gets_servers or (is_listed and hosts) else ""
    if config.gets_servers and not is_kubeadms and not is_listed:
        return Plan(refusals=(option_refusal(state, NOT_BUILT_BY_KUBEADM),))
    if config.gets_servers and isinstance(diff, Unknown):
        return Plan(refusals=(option_refusal(state, Fault(diff.reason, "leave the option out")),))
    is_forecast = planned.again and planned.horizon is not None
    is_due = is_forecast or all(member.entry in state.voters for member in state.members)
    if diff and not isinstance(diff, Unknown) and is_due:
        reason = "so that kubeadm keeps these endpoints"
        step = Step(config_host(state), Action.UPDATE_KUBEADM_SERVERS, reason, diff=diff)
        return planned._replace(waves=(*planned.waves, (step,)))
    changes = [step for step in planned.steps if step.action is Action.REPLACE_ETCD_SERVERS]
    if is_listed and not isinstance(diff, Unknown):
        return planned
    return planned.noting(
        changes, _reset_notes(config.text, is_addable=is_kubeadms and not is_listed) if changes else ()
    )


def _reset_notes(config: Maybe[str] | None, *, is_addable: bool) -> Iterator[str]:
    """Yield that kubeadm would undo new endpoints which its configuration does not get."""
    why = f"`kubeadm upgrade` resets --{endpoints.FLAG} from the ConfigMap {NAME}"
    if is_addable:
        yield f"{why}: to keep all members, run `{COMMAND} --update-kubeadm-config`"
    elif isinstance(config, Unknown) or etcd_servers(config or ""):
        yield f"{why}: if kubeadm manages the API servers, change the list there too"


def listed_servers_diff(desired: DesiredState, state: ClusterState) -> str:
    """Return how a list of members in kubeadm's configuration must change; empty if there is none to change."""
    text = desired.get(KubeadmConfig, default=KubeadmConfig()).text
    diff = _servers_diff(text, state) if _lists_members(text, state) else ""
    return "" if isinstance(diff, Unknown) else diff


def _servers_diff(config: Maybe[str] | None, state: ClusterState) -> Maybe[str]:
    if not isinstance(config, str):
        return "" if config is None else config
    try:
        return definition_diff(config, with_etcd_servers(config, [member.client_url for member in state.members]), NAME)
    except ValueError as error:
        return Unknown(str(error))


def _lists_members(config: Maybe[str] | None, state: ClusterState) -> bool:
    """Whether kubeadm's configuration lists only current or previous members, and not just one that stays."""
    ownership = owners.endpoint_owners(
        state.cluster, (state.member_list,) if state.member_list else (), state.observation.hosts
    )
    servers = etcd_servers(config) if isinstance(config, str) else []
    listed = owners.group_by_owner(state.members[0], servers, ownership)
    has_only_members = set(listed.unknown) <= {host.client_url for host in state.cluster.leaving}
    return has_only_members and (len(servers) > 1 or len(servers) > len(listed.hosts_by_url))
