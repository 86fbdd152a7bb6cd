"""The actions for the start and restart of members."""

from collections.abc import Callable

from nornir.core.task import Result, Task

from nornir_etcd.apply.actions.work import StepWork, carries_out
from nornir_etcd.apply.data.programs import copy_programs
from nornir_etcd.apply.deployment.await_member import await_learner, await_member, await_restart, pull_image
from nornir_etcd.apply.deployment.move import move_back, move_member
from nornir_etcd.apply.deployment.take_out import put_manifest_back
from nornir_etcd.apply.deployment.write import write_manifest
from nornir_etcd.apply.restart import replace_manifest
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.model.definition import FirstStart
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.prerequisites import Prerequisites


@carries_out(
    Action.PULL_IMAGE,
    needs="the runtime answers",
    proof="the runtime lists the image",
    undo="none needed: an image that is not used does nothing",
)
def _pull_image(task: Task, work: StepWork) -> Result:
    """Pull the expected image. In a restore or recovery, a service gets the programs of another host that has them."""
    prerequisites = work.desired.get(Prerequisites, default=Prerequisites())
    if origin := prerequisites.host_with_programs(work.member, work.cluster.members):
        release = parse_version(work.member.settings.etcd_version)
        programs = prerequisites.of(work.cluster.member(origin)).programs_of(release)
        pulled = copy_programs(task, work.cluster, work.hosts[origin], programs.values())
    else:
        pulled = pull_image(task, work.cluster)
    work.outcome.image_digests = pulled.result
    return pulled


def _write_definition(task: Task, work: StepWork, first_start: FirstStart | None = None) -> Result:
    definition = {"first_start": first_start, "planned": work.definition}
    written = task.run(task=write_manifest, cluster=work.cluster, observation=work.observation, **definition)[0]
    work.outcome.is_restarted = written.changed
    return Result(task.host, changed=written.changed, diff=written.diff)


@carries_out(
    Action.START_MEMBER,
    needs="its data directory is this member's or prepared for its first start, and it serves no clients",
    proof="a new etcd process runs, and the member answers a linearizable read",
    undo="put the former manifest or unit back; after a first start, remove it: the data stays as it is",
    first=_write_definition,
)
def _await_start(task: Task, work: StepWork, wait: Callable[..., Result] = await_member) -> Result:
    """Write the manifest if it differs, and wait until the member answers.

    The answer is a linearizable read. If the definition has changed, it must come from a newly started etcd.
    """
    task.run(task=wait, cluster=work.cluster, observation=work.observation, restarted=work.outcome.is_restarted)
    return Result(task.host)


def start_member(task: Task, work: StepWork, first_start: FirstStart | None = None) -> Result:
    """Carry out both parts of `start-member` within another step. A learner only has to answer and know the leader."""
    written = _write_definition(task, work, first_start)
    _await_start(task, work, await_learner if first_start else await_member)
    return written


@carries_out(
    Action.REPLACE_MANIFEST,
    needs="a new check shows that the other voters are a quorum",
    proof="a new etcd process runs, and the member answers a linearizable read",
    undo="write the former manifest or unit again; the diff shows its text",
)
def _replace_manifest(task: Task, work: StepWork) -> Result:
    """Restart the member with its planned manifest or unit, and wait until it answers a linearizable read."""
    return replace_manifest(task, work.cluster, work.observation, planned=work.definition)


@carries_out(
    Action.PUT_MANIFEST_BACK,
    needs="the host has the member's data and no manifest",
    proof="the member answers a linearizable read; without a quorum, it has been started",
    undo="write the former manifest again, which is kept in the folder above",
)
def _put_manifest_back(task: Task, work: StepWork) -> Result:
    """Finish an interrupted restart by moving the manifest back into the kubelet's folder."""
    return put_manifest_back(task, work.cluster, work.observation)


@carries_out(
    Action.MOVE_MEMBER,
    needs="a new check shows that the other voters are a quorum",
    proof="the former form is stopped, a run of the new one has started, and the member answers a linearizable read",
    undo="`move-back` does it: the file that started the member is kept in the folder above until it answers",
)
def _move_member(task: Task, work: StepWork) -> Result:
    """Move the member to another deploy mode. The member keeps its data."""
    return move_member(task, work.cluster, work.observation, work.definition)


@carries_out(
    Action.MOVE_BACK,
    needs="the member does not answer in its new form",
    proof="a run of the former form has started, and the member answers a linearizable read",
    undo="run the same command again",
)
def _move_back(task: Task, work: StepWork) -> Result:
    """Roll the member back to its previous deploy mode after a failed move."""
    return move_back(task, work.cluster)


@carries_out(
    Action.AWAIT_MEMBER,
    needs="the manifest or unit is there",
    proof="the member answers a linearizable read",
    undo="none needed: nothing is changed",
)
def _await_member(task: Task, work: StepWork) -> Result:
    """Wait until the member answers a linearizable read, which needs a quorum and shows that it has caught up."""
    return await_member(task, work.cluster, work.observation)


@carries_out(
    Action.AWAIT_RESTART,
    needs="the manifest or unit is there",
    proof="a new etcd process runs, and the member answers a linearizable read",
    undo="none needed: nothing is changed",
)
def _await_restart(task: Task, work: StepWork) -> Result:
    """Wait for any restart that an already written manifest causes, and then for a linearizable read."""
    return await_restart(task, work.cluster, work.observation)
