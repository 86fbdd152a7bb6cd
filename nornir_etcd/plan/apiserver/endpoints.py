"""Finds API servers on the members' hosts whose etcd endpoints must change with the membership.

These are the rules for an API server's --etcd-servers:

- A list with a single member of the inventory gets the other members only if the operator asks for that. That member
  may be on the same host (as in kubeadm's stacked topology, at a loopback address or its own) or on another host.
- A list with several endpoints is rewritten if it lacks a member or has an outdated endpoint. It gets the member on the
  API server's host first, then the rest in inventory order. A different order alone is no reason for a restart, because
  the client uses all endpoints in turn (round_robin in client/v3/internal/resolver/resolver.go of etcd).
- An endpoint that belongs to no member may be a load balancer if it has a DNS name, another port or no TLS. It is kept
  after the members, and reported.
- An IP address with etcd's port, in a list that also has members, counts as a previous member's and is removed.
  Otherwise the API server would write to any etcd with the same CA that is started there later. If it is a load
  balancer after all, the plan shows its removal first, and the members behind it are in the list.
- A list without any member belongs to another etcd, or has only a load balancer. It stays unchanged, unless it has the
  address of a previous member, as listed in the members' --initial-cluster.

A learner cannot be an endpoint, because it refuses most requests (https://etcd.io/docs/v3.5/learning/design-learner/).
Nor can a member that has yet to join: the task refuses to add it. `plan.members.apiservers` orders the steps.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from nornir_etcd.deployment.files.pod_edit import edited_manifest
from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.definition import definition_diff
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import FileState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.owners import (
    EndpointOwners,
    EndpointsByOwner,
    endpoint_owners,
    group_by_owner,
    parse_endpoint,
)
from nornir_etcd.plan.apiserver.reliance import apiserver_on, unknown_apiserver_reason
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Step, Waves
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.unknown import Maybe, Unknown

FLAG = "etcd-servers"


class EndpointOptions(NamedTuple):
    """The operator's options for the etcd endpoints of the API servers on the hosts.

    Attributes:
        update_apiserver: whether to update outdated endpoints; None to do so only when the members change.
        all_members: whether to give every API server all members, even if it now has only one.
        follows_members: whether the command updates the endpoints when it changes the members.
    """

    update_apiserver: bool | None = None
    all_members: bool = False
    follows_members: bool = False


class StaleClient(NamedTuple):
    """An API server whose endpoints differ from the members.

    Attributes:
        host: the API server's host.
        gone: its endpoints that belong to no live and no expected member.
        leaving: its endpoints for members that leave.
        missing: client URLs of expected members that it lacks.
        expected: the endpoints that it should have.
    """

    host: str
    gone: tuple[str, ...]
    leaving: tuple[str, ...]
    missing: tuple[str, ...]
    expected: tuple[str, ...]

    @property
    def reason(self) -> str:
        """A one-line description of the API server's outdated and missing endpoints."""
        faults = (
            (self.gone, "belongs to no member", "belong to no member"),
            (self.leaving, "belongs to a member that leaves", "belong to members that leave"),
            (self.missing, "is missing", "are missing"),
        )
        texts = ((urls, singular if len(urls) == 1 else plural) for urls, singular, plural in faults if urls)
        return "; ".join(f"{', '.join(urls)} {text}" for urls, text in texts)


def uses_this_cluster(member: Member, apiserver: ApiServer, state: ClusterState) -> bool:
    """Whether the API server on a member's host has a member in its --etcd-servers, or names no endpoint at all."""
    ownership = endpoint_owners(state.cluster, (), state.observation.hosts)
    return not apiserver.etcd_servers or bool(group_by_owner(member, apiserver.etcd_servers, ownership).hosts_by_url)


def should_use_all_members(member: Member, *, requested: bool = False) -> bool:
    """Whether the API server on a member's host should use all members.

    It should if etcd_apiserver_endpoints is `all`, or if the operator has `requested` it and the setting is not `keep`.
    """
    setting = member.settings.etcd_apiserver_endpoints
    return setting == "all" or (requested and setting != "keep")


def stale_client(
    member: Member,
    servers: Sequence[str],
    ownership: EndpointOwners,
    *,
    all_members: bool = False,
    usable: Collection[str] | None = None,
) -> StaleClient | None:
    """Return how the endpoints of the API server on a member's host differ from the members; None if they stay.

    Args:
        member: the member on its host.
        servers: its endpoints.
        ownership: the known owners of endpoints.
        all_members: whether the operator has asked for all members for this run.
        usable: the hosts whose members may be added; None for all.
    """
    endpoints = group_by_owner(member, servers, ownership)
    used_members = set(endpoints.hosts_by_url.values())
    listed = [peer for peer in ownership.cluster.members if usable is None or peer.name in {*usable, *used_members}]
    client_urls = {peer.name: peer.client_url for peer in listed}
    missing = tuple(url for name, url in client_urls.items() if name not in used_members)
    needs_all_members = len(used_members) > 1 or (
        bool(used_members) and should_use_all_members(member, requested=all_members)
    )
    if not endpoints.gone and not endpoints.leaving and not (needs_all_members and missing):
        return None
    loopback_urls = (
        url for url in endpoints.hosts_by_url if (place := parse_endpoint(url)) and is_loopback(place.host)
    )
    local = [next(loopback_urls, member.client_url)] if member.name in client_urls else []
    expected = (*local, *(url for name, url in client_urls.items() if name != member.name), *endpoints.unknown)
    return StaleClient(member.name, endpoints.gone, endpoints.leaving, missing, expected)


def manifest_with_endpoints(text: str, servers: Iterable[str]) -> str:
    """Return an API server's manifest with new endpoints. Every other byte stays the same.

    Raises:
        ValueError: the manifest is written in a way that cannot be edited; the message has one line.
    """
    return edited_manifest(text, flags={FLAG: ",".join(servers)}, annotations={})


def stale_clients(
    state: ClusterState, *, all_members: bool = False, usable: Collection[str] | None = None
) -> tuple[StaleClient, ...]:
    """Return the API servers whose endpoints differ from the members, in inventory order.

    The result is empty without a quorum, because the member list may then be outdated.
    """
    if state.member_list is None:
        return ()
    ownership = endpoint_owners(state.cluster, (state.member_list,), state.observation.hosts)
    apiservers = [(member, apiserver_on(member)) for member in state.apiserver_hosts]
    stale = (
        stale_client(member, apiserver.etcd_servers, ownership, all_members=all_members, usable=usable)
        for member, apiserver in apiservers
        if isinstance(apiserver, ApiServer)
    )
    return tuple(filter(None, stale))


def is_update_requested(member: Member, options: EndpointOptions) -> bool:
    """Whether an option or etcd_apiserver_endpoints asks for new endpoints on a host, even if no member changes."""
    if options.update_apiserver is not None:
        return options.update_apiserver
    return should_use_all_members(member, requested=options.all_members)


def hosts_to_update(desired: DesiredState, state: ClusterState, *, changes_members: bool = False) -> frozenset[str]:
    """Return the selected hosts whose API server gets new endpoints if they are outdated.

    Unless that is requested, it takes a change of members: in this plan, or in an earlier run that marked the host.
    """
    options = desired.get(EndpointOptions)
    follows = options.follows_members and options.update_apiserver is None
    return desired.scope.intersection(
        host.name
        for host in state.apiserver_hosts
        if is_update_requested(host, options)
        or (follows and (changes_members or host.is_marked) and host.settings.etcd_apiserver_endpoints != "keep")
    )


def plan_endpoint_updates(
    state: ClusterState, scope: Collection[str], *, all_members: bool = False, usable: Collection[str] | None = None
) -> Waves:
    """Return the steps that update the API servers' endpoints, one per wave, so that the others keep serving.

    The members in `usable`, by default all, must vote by then. If a manifest cannot be edited, there is no step, but
    `apiserver_lines` shows it. API servers that have no member at all come first.
    """
    outdated = [stale for stale in stale_clients(state, all_members=all_members, usable=usable) if stale.host in scope]
    members = tuple(sorted(usable or ()))
    reason = f"the API server's --{FLAG}"
    return tuple(
        (Step(stale.host, Action.REPLACE_ETCD_SERVERS, f"{reason}: {stale.reason}", diff=diff, members=members),)
        for stale in sorted(outdated, key=lambda stale: len(stale.missing) < len(usable or state.members))
        if not isinstance(diff := servers_diff(state, stale), Unknown)
    )


def plan_updates_before_restarts(desired: DesiredState, state: ClusterState) -> Waves:
    """Return the steps that give API servers all members before a deploy or an upgrade restarts members.

    Steps are planned only for `hosts_to_update`, and not while a member has yet to join. An API server is
    skipped if the member on its host is unhealthy.
    """
    if not all(member.entry in state.voters for member in state.members):
        return ()
    all_members = desired.get(EndpointOptions).all_members
    return plan_endpoint_updates(state, hosts_to_update(desired, state) & state.healthy, all_members=all_members)


def apiserver_lines(state: ClusterState) -> Iterator[str]:
    """Yield a line for every API server on the hosts: its endpoints, their owners and the expected endpoints."""
    ownership = endpoint_owners(
        state.cluster, (state.member_list,) if state.member_list else (), state.observation.hosts
    )
    for member in state.members:
        apiserver = apiserver_on(member)
        client = f"client: {member.name}: kube-apiserver"
        if isinstance(apiserver, Unknown):
            yield f"{client}: {unknown_apiserver_reason(member, apiserver)}"
        if not isinstance(apiserver, ApiServer):
            continue
        endpoints = group_by_owner(member, apiserver.etcd_servers, ownership)
        prefix = f"{client} uses {', '.join(apiserver.etcd_servers) or f'(no --{FLAG})'}"
        if state.member_list is None:
            yield f"{prefix}: without a quorum, these cannot be compared with the member list"
            continue
        if stale := stale_client(member, apiserver.etcd_servers, ownership):
            command = "apiservers" if should_use_all_members(member) else "members apply --update-apiserver"
            diff = servers_diff(state, stale)
            remedy = f"run `nornir-etcd {command}`"
            if isinstance(diff, Unknown):
                remedy = f"set it by hand, since {diff.reason}"
            expected = f"expected --{FLAG}={','.join(stale.expected)}"
            yield f"{prefix}: {stale.reason}; {expected}; {remedy}"
        else:
            yield f"{prefix}: {_unchanged_reason(member, endpoints, state)}"
        if endpoints.unknown and endpoints.hosts_by_url:
            yield f"{client}: {', '.join(endpoints.unknown)}: not a known member; left unchanged"
        for resource, servers in apiserver.etcd_servers_overrides:
            overrides = group_by_owner(member, servers, ownership)
            if outdated_urls := (*overrides.gone, *overrides.leaving):
                fault = f"the inventory has no member at {', '.join(outdated_urls)}"
                yield f"{client}: --{FLAG}-overrides for {resource}: {fault}; set it by hand"


def _unchanged_reason(member: MemberState, endpoints: EndpointsByOwner, state: ClusterState) -> str:
    """Return why an API server's endpoints stay unchanged."""
    present = set(endpoints.hosts_by_url.values())
    if not present:
        return "no member of this cluster; another etcd or a load balancer, left unchanged"
    if len(present) > 1 or len(state.members) == 1:
        return "all members"
    if present != {member.name}:
        return f"only {present.pop()}; left unchanged"
    return f"only the etcd on its own host{'' if member.entry else ', which is not a member yet'}; left unchanged"


def servers_diff(state: ClusterState, stale: StaleClient) -> Maybe[str]:
    """Return the diff of an API server's manifest, or why it cannot be changed."""
    member = state.member(stale.host)
    path = member.paths.apiserver_manifest
    kind = member.host.files.get(path, FileState("absent")).kind
    text = member.host.texts.get(path, "")
    if kind != "file":
        return Unknown(f"{path}: expected a file, found {kind}")
    try:
        return definition_diff(text, manifest_with_endpoints(text, stale.expected), path)
    except ValueError as error:
        return Unknown(f"{path}: {error}")
