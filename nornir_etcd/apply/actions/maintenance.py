"""The actions for maintenance."""

from nornir.core.task import Result, Task

from nornir_etcd.apply.actions.work import StepWork, carries_out
from nornir_etcd.apply.data import maintenance, offline
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.space import nospace_alarms


@carries_out(
    Action.COMPACT,
    needs="every member is healthy and has the same data, and a backup was saved",
    proof="the member has removed the former revisions",
    undo="none: only the backup has the former revisions",
)
def _compact(task: Task, work: StepWork) -> Result:
    """Compact etcd's history up to the step's revision."""
    member = cluster_state(work.cluster, work.observation).member(task.host.name)
    return maintenance.compact(task, member, work.step.revision)


@carries_out(
    Action.DEFRAGMENT,
    needs="every member is healthy and has the same data; the release is safe, and the disk has space for a new file",
    proof="the member answers a linearizable read again",
    undo="none needed: the data is the same",
)
def _defragment(task: Task, work: StepWork) -> Result:
    """Release the free space in the database of a member while it runs."""
    member = cluster_state(work.cluster, work.observation).member(task.host.name)
    return _with_pause(work, maintenance.defragment(task, member, work.step.revision, divert=work.step.diverts))


@carries_out(
    Action.DEFRAGMENT_OFFLINE,
    needs="every member is healthy and has the same data; this one would start again; its host has the tool and space",
    proof="it has started again, and answers a linearizable read",
    undo="none needed: the data is the same, and the host starts the member however the step ends",
)
def _defragment_offline(task: Task, work: StepWork) -> Result:
    """Stop the member, release the free space in its database, and start it again."""
    state = cluster_state(work.cluster, work.observation)
    return _with_pause(work, offline.defragment_offline(task, state, work.step.revision))


def _with_pause(work: StepWork, defragmented: Result) -> Result:
    """Report how long a defragmentation has paused the member, and return its result."""
    work.outcome.notes = (defragmented.result.line,)
    work.outcome.pause_seconds = defragmented.result.pause_seconds
    return defragmented


@carries_out(
    Action.FINISH_DEFRAGMENTATION,
    needs="the script of the interrupted run has ended",
    proof="the member answers a linearizable read",
    undo="none needed: the member runs as before",
)
def _finish_defragmentation(task: Task, work: StepWork) -> Result:
    """Start a member that an interrupted offline defragmentation has left stopped."""
    return offline.finish_defragmentation(task, cluster_state(work.cluster, work.observation))


@carries_out(
    Action.DISARM_NOSPACE,
    needs="every member is healthy, and no database is full",
    proof="etcd has confirmed it",
    undo="none needed: a member whose database is full raises the alarm again",
)
def _disarm_nospace(task: Task, work: StepWork) -> Result:
    """Disarm the NOSPACE alarms, so that the cluster accepts writes again."""
    alarms = nospace_alarms(cluster_state(work.cluster, work.observation))
    return maintenance.disarm_nospace(task, work.cluster.member(task.host.name), alarms)
