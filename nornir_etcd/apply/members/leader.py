"""Moves leadership: away from a member before it is stopped, or to a chosen member."""

from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from typing import TYPE_CHECKING

from nornir.core.inventory import Host
from nornir.core.task import Result, Task

from nornir_etcd.apply.task_host import poll_until_ok
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.exceptions import EtcdError, StepFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import known_status
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import ClusterState, cluster_state, is_healthy, quorum_member_list
from nornir_etcd.observe.cluster import observe_from_one_host
from nornir_etcd.observe.peers import route_by_entry
from nornir_etcd.plan.gate.links import successors
from nornir_etcd.plan.gate.question import Question
from nornir_etcd.plan.member_data import suspects

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

MOVE_TIMEOUT_SECONDS = 10.0
"""Timeout of a leadership transfer. With default settings, etcd itself gives up after 7 s (Config.ReqTimeout)."""


def move_leader(
    task: Task,
    cluster: Cluster,
    observation: ClusterObservation | None = None,
    *,
    member_id: int = 0,
    dry_run: bool | None = None,
) -> Result:
    """Move leadership to the voter with the longest log, if the host's member is the leader.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the members; if not given, the other voters are tried in the order of the member
            list.
        member_id: the leader's ID; 0 for the host's member.
        dry_run: overrides Nornir's setting.

    Returns:
        changed if leadership was moved.

    Raises:
        EtcdError: no other voter could become the leader.
    """
    if task.is_dry_run(dry_run):
        return Result(task.host, changed=True, diff="another member leads\n")
    failure: EtcdError | None = None
    with _leader_client(task, cluster, observation, member_id) as client:
        for candidate_id in leader_candidates(task, cluster, observation, member_id):
            try:
                return Result(
                    task.host, changed=rpc.transfer_leadership(client, to=candidate_id, timeout=MOVE_TIMEOUT_SECONDS)
                )
            except EtcdError as error:
                failure = error
    if failure is not None:
        raise failure
    return Result(task.host)


def make_leader(task: Task, state: ClusterState, hosts: Mapping[str, Host]) -> Result:
    """Make the host's member the leader. The current leader is looked up again, because it may have changed.

    Raises:
        EtcdError: the member or the leader does not answer.
        StepFailed: the member did not become the leader in time.
    """
    member = state.member(task.host.name)
    config = task.nornir.config

    def try_transfer() -> str:
        status = rpc.member_status(etcd_client(task.host, config, member), timeout=member.settings.etcd_timeout)
        if status.leader == status.member_id:
            return ""
        if (leader := state.by_id.get(status.leader)) is None:
            return "no member of the inventory is the leader"
        client = etcd_client(hosts[leader.name], config, leader)
        rpc.transfer_leadership(client, to=status.member_id, timeout=MOVE_TIMEOUT_SECONDS)
        return f"{leader.name} is the leader"

    if problem := poll_until_ok(try_transfer, 2 * MOVE_TIMEOUT_SECONDS, rpc.ELECTION_PAUSE_SECONDS):
        remedy = "see its log, and `nornir-etcd verify`"
        raise StepFailed("the member did not become the leader", host=member.name, found=problem, remedy=remedy)
    return Result(task.host, changed=True)


@contextmanager
def _leader_client(
    task: Task, cluster: Cluster, observation: ClusterObservation | None, leader: int
) -> Iterator["MultiEndpointEtcd3Client"]:
    """Yield a connection to the leader, because no other member accepts the request to transfer the leadership.

    If the inventory has the leader at a new address, it may answer only at a client URL in the member list.
    """
    member = cluster.member(task.host.name)
    route = None
    if observation and leader in observation.unlisted and known_status(observation.endpoints[member.name]) is None:
        member_list = quorum_member_list(observation)
        entry = next((info for info in member_list.members if info.id == leader), None) if member_list else None
        route = route_by_entry(task.nornir, member, entry, member_list.cluster_id) if member_list and entry else None
    if route is None:
        yield etcd_client(task.host, task.nornir.config, member)
    else:
        with closing(route.open_plugin()) as plugin:
            yield plugin.connection


def leader_candidates(task: Task, cluster: Cluster, observation: ClusterObservation | None, leader: int) -> list[int]:
    """Return the IDs of the voters that may lead, starting with the one that has applied the most of the log.

    In a run, the gate has made sure that at least one of these voters reaches all other members. A member whose data
    is wrong, or may be, is never among them.
    """
    name = task.host.name
    observation = observation or observe_from_one_host(task, cluster)
    status = known_status(observation.endpoints[name])
    member_list = quorum_member_list(observation)
    leader = leader or (status.member_id if status else 0)
    if not leader or member_list is None:
        return []
    endpoints = filter(is_healthy, observation.endpoints.values())
    applied_indexes = {status.member_id: status.raft_applied_index for status in map(known_status, endpoints) if status}
    voters = [info.id for info in member_list.members if info.id != leader and not info.is_learner and info.started]
    healthy = [voter_id for voter_id in voters if voter_id in applied_indexes]
    candidates = healthy or voters
    if all(member.name in observation.hosts for member in cluster.members):
        state = cluster_state(cluster, observation)
        objections = successors(Question("hand-over", state, name, leader))
        unfit = {host.entry.id for host in map(state.member, suspects(state)) if host.entry}
        reaching = [voter_id for voter_id, objection in objections.items() if objection is None]
        candidates = reaching or [voter_id for voter_id in candidates if voter_id not in unfit]
    return sorted(candidates, key=lambda voter_id: -applied_indexes.get(voter_id, 0))
