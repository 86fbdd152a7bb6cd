"""The actions for the member list and the leader."""

from nornir.core.task import Result, Task

from nornir_etcd.apply.actions.certificates import place_member_files, prepare_member
from nornir_etcd.apply.actions.deployment import start_member
from nornir_etcd.apply.actions.work import StepWork, carries_out
from nornir_etcd.apply.data import restore
from nornir_etcd.apply.data.last_backup import save_last_backup
from nornir_etcd.apply.members import change
from nornir_etcd.apply.members.clear import clear_member
from nornir_etcd.apply.members.keep_urls import keep_listed_urls
from nornir_etcd.apply.members.leader import make_leader, move_leader
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import cluster_state, joining_start, quorum_member_list
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.members.planner import Removal


@carries_out(
    Action.MOVE_LEADER,
    needs="another voter has caught up",
    proof="another member leads",
    undo="none needed: any member may lead",
)
def _move_leader(task: Task, work: StepWork) -> Result:
    """Move leadership away from the step's member, to another voter that has caught up."""
    return move_leader(task, work.cluster, work.observation, member_id=work.step.member_id)


@carries_out(
    Action.ADD_LEARNER,
    needs="the member list has no learner, and the host's data directory is absent or empty",
    proof="the member list has it as a learner",
    undo="remove the learner; it has no vote",
)
def _add_learner(task: Task, work: StepWork) -> Result:
    """Add a learner to the member list."""
    return change.add_learner(task, work.cluster, peer_url=work.peer_urls)


@carries_out(
    Action.START_LEARNER,
    needs="the member list has it as a learner, and its data directory is its own or prepared for it",
    proof="etcd runs, and the learner answers and knows the leader",
    undo="remove the learner; it has no vote",
)
def _start_learner(task: Task, work: StepWork) -> Result:
    """Start a learner that is already in the member list, and wait until it answers and knows the leader.

    The learner's definition lists the members of the observation, so the observation must be up to date.
    """
    member = work.cluster.member(task.host.name)
    live = quorum_member_list(work.observation)
    first_start = joining_start(member, live) if live else None
    if first_start is None:
        urls = sorted(url for info in live.members for url in info.peer_urls) if live else []
        raise StepFailed(
            "the learner was not started",
            host=member.name,
            expected=f"{member.peer_url} in the member list",
            found=", ".join(urls) or "no list",
            remedy="run the same command again",
        )
    if not MemberState.of(member, work.observation.hosts[member.name]).has_data:
        task.run(task=prepare_member, work=work)
    return start_member(task, work, first_start)


@carries_out(
    Action.PROMOTE_MEMBER,
    needs="the learner has started and has caught up with the leader",
    proof="the member list has it as a voter",
    undo="remove the member",
)
def _promote_member(task: Task, work: StepWork) -> Result:
    """Make a learner a voter, once it has caught up with the leader."""
    return change.promote_member(task, work.cluster, member_id=work.step.member_id)


@carries_out(
    Action.REMOVE_MEMBER,
    needs="the members that stay are a quorum; leadership is elsewhere",
    proof="its ID is not in the member list",
    undo="add a member on an empty data directory; the removed ID never comes back",
)
def _remove_member(task: Task, work: StepWork) -> Result:
    """Remove a member from the member list."""
    return change.remove_member(task, work.cluster, member_id=work.step.member_id)


@carries_out(
    Action.CLEAR_MEMBER,
    needs="the member list does not have it",
    proof="no etcd runs; its manifest or unit, certificates and data directory are gone",
    undo="the data directory is kept beside it under another name; the rest is written again",
)
def _clear_member(task: Task, work: StepWork) -> Result:
    """Delete a removed member's definition and certificates. Rename its data directory, or delete it with `purge`."""
    purge = work.desired.get(Removal, default=Removal()).purge
    return clear_member(task, work.cluster, work.observation, certificates=True, purge=purge)


@carries_out(
    Action.SAVE_LAST_BACKUP,
    needs="all members are stopped, and the store can be written",
    proof="the members' raft logs have no acknowledged write that the database lacks; the store has the whole backup",
    undo="start all members again, on their data",
)
def _save_last_backup(task: Task, work: StepWork) -> Result:
    """Save the last backup of a cluster that ends, from the database of a stopped member."""
    saved = save_last_backup(task, cluster_state(work.cluster, work.observation), work.hosts, work.report_progress)
    work.outcome.notes = saved.result.lines
    work.outcome.backup = saved.result.report
    return saved


@carries_out(
    Action.RETIRE_MEMBER,
    needs="all members are absent in the inventory, and no API server uses the cluster",
    proof="no etcd runs; its manifest or unit, certificates and data directory are gone",
    undo="set etcd_member to present, and restore the last backup; the data directory is kept under another name",
)
def _retire_member(task: Task, work: StepWork) -> Result:
    """Stop the member of a cluster that ends. Delete its definition and certificates, and rename its data directory."""
    return clear_member(task, work.cluster, work.observation, certificates=True)


@carries_out(
    Action.SET_DATA_ASIDE,
    needs="the other members are a quorum",
    proof="no etcd runs, and the data directory is gone from its place",
    undo="the data directory is kept beside it under another name",
)
def _set_data_aside(task: Task, work: StepWork) -> Result:
    """Remove the member's definition but not its certificates. Rename its data directory, or delete it with `purge`."""
    keep_listed_urls(task, cluster_state(work.cluster, work.observation))
    purge = work.desired.get(Removal, default=Removal()).purge
    return clear_member(task, work.cluster, work.observation, purge=purge)


@carries_out(
    Action.UPDATE_PEER_URL,
    needs="the other members are a quorum; leadership is elsewhere",
    proof="the member list has the new peer URL",
    undo="update it to the former peer URL",
)
def _update_peer_url(task: Task, work: StepWork) -> Result:
    """Change the peer URL of a member in the member list."""
    return change.update_peer_url(task, work.cluster, member_id=work.step.member_id, peer_url=work.peer_urls)


@carries_out(
    Action.READDRESS_MEMBER,
    needs="the member list has the new peer URL",
    proof="a new etcd process runs, and the member answers a linearizable read",
    undo="write the former manifest or unit again",
)
def _readdress_member(task: Task, work: StepWork) -> Result:
    """Write the certificates and the definition for the member's new address, and wait for a linearizable read."""
    task.run(task=place_member_files, work=work)
    return start_member(task, work)


@carries_out(
    Action.DISARM_ALARM,
    needs="no member of the member list is known to be corrupt",
    proof="etcd no longer reports the alarm",
    undo="none needed: a member that is corrupt raises its own",
)
def _disarm_alarm(task: Task, work: StepWork) -> Result:
    """Disarm the alarms of removed members or, if the step has no member ID, the CORRUPT alarm that names no member."""
    if work.step.member_id:
        return restore.disarm_alarms_of_former_members(task, work.cluster)
    return change.disarm_corrupt_alarm(task, work.cluster, member_id=0)


@carries_out(
    Action.MAKE_LEADER,
    needs="the member is a healthy voter, and the leader answers",
    proof="the member reports that it leads",
    undo="none needed: any member may lead",
)
def _make_leader(task: Task, work: StepWork) -> Result:
    """Transfer leadership to the member."""
    return make_leader(task, cluster_state(work.cluster, work.observation), work.hosts)
