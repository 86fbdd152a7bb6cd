"""Derives the state of a cluster and its members from an observation.

The answers in an observation may contradict each other. A member that is cut off reports an old member list. Another
etcd may answer at a member's address. A host that was down during a recovery may start the replaced cluster again. This
module decides once which answers count, so that all planners and checks see the same `ClusterState`.

The invariant: the member list only comes from an endpoint that has answered a linearizable read, which needs a quorum.
A member is healthy if it has answered such a read and knows a leader. If the list is known, the member must also have
answered with the cluster ID and the member ID that the list has for its peer URL.

For example, node-3 was wiped, and now runs a cluster of its own:

    host     linearizable read   cluster ID   member list
    node-1   succeeds            a1           node-1, node-2, node-3
    node-2   succeeds            a1           node-1, node-2, node-3
    node-3   succeeds            b2           node-3

`member_list` is the list of cluster a1, because most endpoints report that cluster. `healthy` has only node-1 and
node-2, although etcdctl would call node-3 healthy too. `list_disagreement` describes the conflict, and `outsiders`
returns node-3, because its cluster began empty.

Begin with `cluster_state`.
"""

from collections.abc import Collection, Container, Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Literal

from nornir_etcd.etcd.answers import MemberInfo, MemberList
from nornir_etcd.etcd.urls import has_url
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.definition import FirstStart
from nornir_etcd.model.denial import Denial
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.ids import cluster_id, hexadecimal, member_id
from nornir_etcd.model.member_state import NOT_QUERIED, MemberState, known_status
from nornir_etcd.model.observation import ClusterObservation, EndpointObservation, HostObservation
from nornir_etcd.model.own_urls import peer_urls
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.split import members_outside_majority, older_data_fault, two_clusters_fault
from nornir_etcd.unknown import Unknown

ClusterPhase = Literal["new", "starting", "live", "down"]
"""The phase that a cluster is in.

- new: no member has data or a definition.
- starting: a bootstrap has begun, but not every member has written data.
- live: etcd answers with a quorum.
- down: every member has data, but no quorum answers.
"""


@dataclass(frozen=True)
class ClusterState:
    """A cluster's observed state. All decisions about a cluster use this value."""

    cluster: Cluster
    observation: ClusterObservation
    members: tuple[MemberState, ...]
    leaving: tuple[MemberState, ...]  # the observed hosts that must no longer be members
    member_list: MemberList | None  # the member list, if a quorum answers
    healthy: frozenset[str]  # the hosts that answered a linearizable read with the IDs in the member list
    restarting: frozenset[str]  # hosts whose kubelet may be about to replace a running container

    @property
    def name(self) -> str:
        """The cluster's name."""
        return self.cluster.name

    @property
    def cluster_id(self) -> int:
        """The cluster ID that its members agree on; 0 without a quorum."""
        return self.member_list.cluster_id if self.member_list is not None else 0

    @property
    def listed(self) -> tuple[MemberInfo, ...]:
        """The entries of etcd's member list; empty without a quorum."""
        return self.member_list.members if self.member_list is not None else ()

    @property
    def voters(self) -> list[MemberInfo]:
        """The entries of etcd's member list that are not learners."""
        return [info for info in self.listed if not info.is_learner]

    @property
    def database_bytes(self) -> int:
        """The size of the largest database that a member reports, or 0 if none answers."""
        return max((member.database_bytes for member in self.hosts), default=0)

    def on(self, hosts: Container[str]) -> list[MemberState]:
        """Return the members on these hosts, in inventory order."""
        return [member for member in self.members if member.name in hosts]

    def member(self, name: str) -> MemberState:
        """Return the member or the leaving host with this name."""
        return next(host for host in self.hosts if host.name == name)

    def owner_of_data(self, member: MemberState) -> MemberInfo | None:
        """Return the entry in etcd's member list to which the data on a host belongs; None if there is none.

        It is identified by the IDs in the data, because a peer URL may change and a name proves nothing.
        """
        data = member.host.data
        if isinstance(data, Unknown) or data.cluster_id != self.cluster_id:
            return None
        return next((info for info in self.listed if info.id == data.node_id), None)

    @cached_property
    def phase(self) -> ClusterPhase:
        """The cluster's phase: new, starting, live or down."""
        if self.member_list is not None:
            return "live"
        if all(member.has_data for member in self.members):
            return "down"
        return "starting" if any(member.has_data or member.has_definition for member in self.members) else "new"

    @cached_property
    def leader(self) -> str:
        """The leader's host; empty if unknown."""
        leaders = reported_leaders(self.observation.endpoints.values())
        names = [member.name for member in self.members if member.status and member.status.member_id in leaders]
        return names[0] if len(names) == 1 else ""

    @property
    def user_refusal(self) -> Denial | None:
        """The denial if etcd's authentication has rejected any of the controller's calls; otherwise None."""
        refusals = filter(None, (member.endpoint.refusal for member in self.members))
        return next((refusal for refusal in refusals if refusal.is_about_user), None)

    @property
    def hosts(self) -> tuple[MemberState, ...]:
        """The members, and the observed hosts that must no longer be members."""
        return (*self.members, *self.leaving)

    @property
    def apiserver_hosts(self) -> tuple[MemberState, ...]:
        """The hosts whose API server counts as this cluster's. A host that has left may belong to another by now."""
        return (*self.members, *(host for host in self.leaving if host.entry is not None or host.is_marked))

    @property
    def serving_hosts(self) -> list[MemberState]:
        """The healthy members. While all hosts are being replaced and no new one serves, the healthy leaving hosts."""
        return self.on(self.healthy) or [host for host in self.leaving if is_healthy(host.endpoint)]

    @cached_property
    def by_id(self) -> dict[int, MemberState]:
        """The inventory's members that are in etcd's member list, by member ID."""
        return {member.entry.id: member for member in self.members if member.entry is not None}


def cluster_state(cluster: Cluster, observation: ClusterObservation) -> ClusterState:
    """Combine the inventory's cluster with an observation into the state that planners and checks use."""
    member_list = quorum_member_list(observation)
    replaced = replaced_clusters(observation.hosts)

    def member_state(member: Member) -> MemberState:
        endpoint = observation.endpoints.get(member.name, NOT_QUERIED)
        host = observation.hosts[member.name]
        entry = _find_entry(cluster, member, endpoint, member_list) if member_list else None
        replaced_id = endpoint.replaced_cluster or (_replaced_id_on_disk(host, replaced) if host.is_idle else 0)
        return MemberState(**vars(member), host=host, endpoint=endpoint, entry=entry, replaced_cluster=replaced_id)

    members = tuple(map(member_state, cluster.members))
    healthy = [
        member
        for member in members
        if is_healthy(member.endpoint) and (not member_list or answers_as_listed(member, member_list))
    ]
    return ClusterState(
        cluster,
        observation,
        members,
        leaving=tuple(member_state(member) for member in cluster.leaving if member.name in observation.hosts),
        member_list=member_list,
        healthy=frozenset(member.name for member in healthy),
        restarting=frozenset(member.name for member in members if member.is_restarting),
    )


def replaced_clusters(hosts: Mapping[str, HostObservation]) -> dict[int, set[int]]:
    """Map the ID of each cluster that a restore or recovery has replaced to the IDs of its members with kept data.

    The replaced data stays on the hosts, beside the new cluster's data. So every controller can recognise a replaced
    cluster for as long as one such folder exists. If two clusters have replaced each other, neither is returned,
    because it is unclear which one is right.
    """
    directories = [host.data for host in hosts.values() if not isinstance(host.data, Unknown) and host.data.cluster_id]
    pairs = {(old_cluster_id, data.cluster_id) for data in directories for _, old_cluster_id in data.former}
    replaced: dict[int, set[int]] = {}
    for data in directories:
        for old_member_id, old_cluster_id in data.former:
            if old_cluster_id != data.cluster_id and (data.cluster_id, old_cluster_id) not in pairs:
                replaced.setdefault(old_cluster_id, set()).add(old_member_id)
    return replaced


def discard_replaced_answers(
    hosts: Mapping[str, HostObservation], endpoints: Mapping[str, EndpointObservation]
) -> dict[str, EndpointObservation]:
    """Return the endpoints' answers, but discard those from a replaced cluster that has started again.

    Data that was set aside is not enough evidence, because a host may just have left a cluster that still runs. So the
    replaced cluster must also list a member whose data was set aside, or serve nobody. Until it has a leader, a started
    etcd accepts connections, but does not complete their TLS handshake.
    """
    replaced = replaced_clusters(hosts)
    current = dict(endpoints)
    for name, endpoint in endpoints.items():
        status = known_status(endpoint)
        listed = () if isinstance(endpoint.members, Unknown) else endpoint.members.members
        if status is None:
            if endpoint.client_port is True and isinstance(endpoint.served_client, Unknown):
                current[name] = endpoint._replace(replaced_cluster=_replaced_id_on_disk(hosts[name], replaced))
        elif replaced.get(status.cluster_id, set()) & {info.id for info in listed}:
            reason = Unknown(f"it runs cluster {hexadecimal(status.cluster_id)}, which was replaced")
            current[name] = endpoint._replace(
                status=reason, members=reason, alarms=reason, read_seconds=reason, replaced_cluster=status.cluster_id
            )
    return current


def _replaced_id_on_disk(host: HostObservation, replaced: Container[int]) -> int:
    """Return the ID of the replaced cluster whose data is in use on a host; 0 if there is none."""
    return 0 if isinstance(host.data, Unknown) or host.data.cluster_id not in replaced else host.data.cluster_id


def _find_entry(
    cluster: Cluster, member: Member, endpoint: EndpointObservation, member_list: MemberList
) -> MemberInfo | None:
    """Return a member's entry in etcd's member list, found by its exact peer URL.

    If only endpoints are known, there is no peer URL. The entry is then found by the member ID that answers, or by the
    client URL.
    """
    if cluster.declared:
        return next((info for info in member_list.members if member.peer_url in info.peer_urls), None)
    status = known_status(endpoint)
    if status is not None:
        ids = status.cluster_id, status.member_id
        return next((info for info in member_list.members if (member_list.cluster_id, info.id) == ids), None)
    return next((info for info in member_list.members if has_url(info.client_urls, member.client_url)), None)


def is_healthy(endpoint: EndpointObservation) -> bool:
    """Whether the endpoint answered a linearizable read and knows a leader, which is etcdctl's definition of health.

    Alarms do not matter: neither NOSPACE nor CORRUPT prevents reads. A member asks the quorum (ReadIndex) and then
    reads its own store. This bypasses the applier that refuses with "etcdserver: corrupt cluster" (Range in
    server/etcdserver/v3_server.go, 3.4 to 3.6, and applierV3Corrupt in corrupt.go).
    """
    status = known_status(endpoint)
    return not isinstance(endpoint.read_seconds, Unknown) and status is not None and status.leader != 0


def reported_leaders(endpoints: Collection[EndpointObservation]) -> set[int]:
    """Return the IDs of the leaders that the members report for the newest raft term; empty if they know no leader.

    If any members are healthy, only they count. A member that is cut off knows no leader, and may keep raising its
    term.
    """
    statuses = list(filter(None, map(known_status, list(filter(is_healthy, endpoints)) or endpoints)))
    newest = max((status.raft_term for status in statuses), default=0)
    return {status.leader for status in statuses if status.raft_term == newest} - {0}


def answers_as_listed(member: MemberState, member_list: MemberList | None) -> bool:
    """Whether the etcd at a member's address answers with the IDs that the member list has for this member."""
    if member_list is None or member.status is None or member.entry is None:
        return False
    return (member.status.cluster_id, member.status.member_id) == (member_list.cluster_id, member.entry.id)


def is_blind(endpoint: EndpointObservation) -> bool:
    """Whether the controller cannot query an endpoint although its member may be healthy, as after a TLS error."""
    return endpoint.blind is not None and (endpoint.client_port is True or endpoint.via == "ssh")


def outsiders(state: ClusterState) -> list[MemberState]:
    """Return the members whose hosts run a different cluster, if the healthy majority's is known to be right."""
    has_majority = (
        state.cluster.declared and state.member_list is not None and len(state.healthy) >= state.cluster.quorum
    )
    return members_outside_majority(state.members, state.cluster_id) if has_majority else []


def list_disagreement(state: ClusterState) -> Fault | None:
    """Return a fault if the members that count, normally the healthy ones, report different lists; otherwise None.

    One of these members then belongs to another cluster, or has outdated data. So neither list can be trusted.

    If the cluster that serves has only a minority of the members, another cluster counts even without a quorum, and so
    does older data on a disk. With kubeadm's flags, a first member that has lost its data begins a cluster of its own,
    and the others may have the only copy of the data.
    """
    is_minority = state.cluster.declared and 0 < len(state.listed) < state.cluster.quorum
    reports: dict[object, tuple[MemberList, list[str]]] = {}  # each list, and who reports it
    for name, endpoint in state.observation.endpoints.items():
        if isinstance(members := endpoint.members, Unknown):
            continue
        if is_healthy(endpoint) or (is_minority and members.cluster_id != state.cluster_id):
            entries = frozenset((info.id, frozenset(info.peer_urls), info.is_learner) for info in members.members)
            reports.setdefault((members.cluster_id, entries), (members, []))[1].append(name)
    if len(reports) < 2:  # noqa: PLR2004 - one list, or none
        return older_data_fault(state.members, state.on(state.healthy)) if is_minority else None
    lists = (
        f"{', '.join(names)}: cluster {members.cluster_id:x} with {', '.join(info.label for info in members.members)}"
        for members, names in reports.values()
    )
    fault = "healthy members have different member lists"
    remedy = "run this again; if they still differ, compare `etcdctl member list` on each member"
    if len({members.cluster_id for members, _ in reports.values()}) > 1:
        split = two_clusters_fault(state.members, state.healthy, outsiders(state))
        fault = split.problem
        remedy = split.remedy
    return Fault(f"{fault} ({' and '.join(lists)})", remedy)


def quorum_member_list(observation: ClusterObservation) -> MemberList | None:
    """Return the member list from an endpoint that answers with a quorum, or None.

    The endpoint must have answered a linearizable read. Otherwise its list may be outdated. If several clusters answer,
    it is the list of the one with the most endpoints.
    """
    answers = (endpoint.members for endpoint in observation.endpoints.values() if is_healthy(endpoint))
    lists = [members for members in answers if not isinstance(members, Unknown)]
    cluster_ids = [members.cluster_id for members in lists]
    return max(lists, key=lambda members: cluster_ids.count(members.cluster_id), default=None)


def quorum_answers(state: ClusterState) -> bool:
    """Whether a member answered a linearizable read. That needs a quorum, even if nothing else is known."""
    return any(not isinstance(member.endpoint.read_seconds, Unknown) for member in state.members)


def denial_hiding_quorum(state: ClusterState) -> Denial | None:
    """Return the denial that keeps the controller from seeing a quorum that may exist; otherwise None.

    A quorum exists if a linearizable read was answered, even with a denial: etcd checks the user only after the quorum
    has answered. A quorum may exist if enough members listen, but reject the controller before they ask the quorum.
    """
    endpoints = [member.endpoint for member in state.members]
    refusals = [endpoint.refusal for endpoint in endpoints if endpoint.refusal and endpoint.blind]
    if state.member_list is not None or not refusals:
        return None
    if quorum_answers(state):
        return min(refusals, key=lambda refusal: refusal.cause == "tls")
    listening = sum(endpoint.client_port is True for endpoint in endpoints)
    early = (refusal for refusal in refusals if not refusal.is_about_user)
    return next(early, None) if listening >= state.cluster.quorum or not state.cluster.declared else None


def no_quorum_refusal(state: ClusterState, remedy: str) -> Refusal:
    """Return the refusal for a cluster without a visible quorum. The cause may be only the controller's connection.

    Args:
        state: the state of a cluster whose live member list is not known.
        remedy: what to do if a member could be reached.
    """
    endpoints = state.observation.endpoints.values()
    refusal = denial_hiding_quorum(state)
    if refusal is not None and refusal.cause != "tls":
        return refusal.fault.refusal("etcd.denied", state.name)
    blind = [endpoint.blind for endpoint in endpoints if endpoint.blind is not None]
    if refusal is not None:
        blind = [Unknown(refusal.error)]
    elif quorum_answers(state):
        fault = "a quorum answers a read, but no member returns both its status and the member list"
        return Refusal("quorum.none", state.name, fault, remedy="run this again; if it stays so, look at their load")
    elif not blind or len(blind) < len(endpoints) or state.user_refusal:
        return Refusal("quorum.none", state.name, "the cluster does not answer with a quorum", remedy=remedy)
    return Refusal("etcd.unreachable", state.name, f"the controller cannot ask the members: {blind[0].reason}")


def joining_start(member: Member, member_list: MemberList) -> FirstStart | None:
    """Return the --initial-cluster flags for a learner from etcd's member list; None if the learner is not listed.

    etcd compares all peer URLs with those of the cluster that it joins (ValidateClusterAndAssignIDs in
    server/etcdserver/api/membership/cluster.go). The learner's own entry has no name yet. etcd does not compare the
    other members' names. If a name contains a separator, the member's ID replaces it.
    """
    entries = [
        f"{member.etcd_name if member.peer_url in info.peer_urls else _name_in_flag(info)}={url}"
        for info in member_list.members
        for url in info.spelled_peer_urls
    ]
    is_listed = any(member.peer_url in info.peer_urls for info in member_list.members)
    return FirstStart(",".join(entries), joining=True) if is_listed else None


def _name_in_flag(info: MemberInfo) -> str:
    return hexadecimal(info.id) if {",", "="} & set(info.name) else info.name


def initial_cluster(members: Iterable[MemberState]) -> str:
    """Return the value of --initial-cluster for restored data: each member with all its peer URLs."""
    return ",".join(f"{member.etcd_name}={url}" for member in members for url in peer_urls(member))


def restored_cluster_id(members: Iterable[MemberState], token: str) -> int:
    """Return the ID of the cluster that these members form with restored data."""
    return cluster_id([member_id(peer_urls(member), token) for member in members])
