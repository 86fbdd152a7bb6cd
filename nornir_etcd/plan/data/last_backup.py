"""Plans a backup after which no write is acknowledged, and proves that it has every write that was.

A running cluster may acknowledge a write at any moment, and a single member always has a quorum. So all members stop
first, and the backup is the database file of one of them, the sender. The order of the stops leaves it with all writes:

1. The other members stop. Only the leader and the sender are left, so nothing is committed without the sender.
2. The leader stops, unless it is the sender. It answers its last requests, and reports to the sender what is committed.
3. The sender stops, and writes all that it has applied to its database.

The order alone is no proof, because the leader may have changed, or a member may have been killed. So `missing_writes`
compares the raft logs on the disks afterwards.
"""

from collections.abc import Mapping

from nornir_etcd.etcd.raft_log import RaftLog
from nornir_etcd.model.cluster import quorum
from nornir_etcd.model.own_keys import uncommitted_writes
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.backup import snapshot_sender
from nornir_etcd.plan.data.exchange import settle_steps
from nornir_etcd.plan.data.progress import may_run
from nornir_etcd.plan.step import Step, Waves, steps
from nornir_etcd.unknown import Maybe, Unknown


def last_backup_waves(state: ClusterState) -> Waves:
    """Return the waves that stop all members and save their last backup; none if no member can send it."""
    if state.phase != "live":
        return ()
    # The leader is preferred, because it is the first to know that a write is committed.
    sender = snapshot_sender(state, {state.leader}) or snapshot_sender(state, state.healthy)
    if not sender:
        return ()
    others = [member for member in state.members if may_run(member) and member.name not in {sender, state.leader}]
    waves = (
        settle_steps(state),
        steps(others, Action.STOP_MEMBER, "so that no write can follow the last backup"),
        steps(state.on({state.leader} - {sender}), Action.STOP_MEMBER, "the leader stops after its followers"),
        (Step(sender, Action.STOP_MEMBER, "it stops last, so its database has every acknowledged write"),),
        (Step(sender, Action.SAVE_LAST_BACKUP, "the cluster's last backup"),),
    )
    return tuple(filter(None, waves))


def missing_writes(before: ClusterState, sender: str, logs: Mapping[str, Maybe[RaftLog]]) -> str:
    """Return why the sender's database may lack an acknowledged write; empty if it has them all.

    Args:
        before: the cluster's state before its members were stopped.
        sender: the host whose database becomes the backup.
        logs: the raft logs of the stopped members, by host.
    """
    own = logs[sender]
    status = before.member(sender).status
    if isinstance(own, Unknown):
        return f"its raft log cannot be read: {own.reason}"
    if status is None:
        return "it did not answer before it was stopped"
    # etcd 3.4 does not record a request that changes nothing as applied. So its status counts as well as its database.
    if own.keys_written > status.raft_applied_index:
        return f"the committed entry {own.keys_written} is only in its raft log"
    readable = {host: log for host, log in logs.items() if not isinstance(log, Unknown)}
    unread = sorted(before.healthy - readable.keys())
    majority = quorum(len(before.voters))
    if len(unread) >= majority:
        return f"the raft logs of {', '.join(unread)} cannot be read"
    for host, log in readable.items():
        if log.commit > own.commit:
            return f"{host} has committed entry {log.commit}, and {sender} only entry {own.commit}"
    # A member that is killed may not have recorded its last commits, so an entry in most logs may be committed. That is
    # excluded for the term in which the sender has led: its quorum had ended well before it was stopped.
    own_term = status.raft_term if before.leader == sender and majority > 1 else None
    holders: dict[tuple[int, int], int] = {}
    for entry in (entry for log in readable.values() for entry in uncommitted_writes(log)):
        if entry.write and entry.write.keys and entry.index > own.commit and entry.term != own_term:
            holders[entry.term, entry.index] = holders.get((entry.term, entry.index), len(unread)) + 1
    undecided = [index for (_, index), count in holders.items() if count >= majority]
    return f"entry {max(undecided)} may be committed, but is only in the raft logs" if undecided else ""
