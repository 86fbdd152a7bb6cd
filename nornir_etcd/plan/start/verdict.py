"""Combines the rules and the trial start into the decision whether a member would start again."""

from __future__ import annotations

import shlex
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.deployment.files.service import release_of
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.model import commands
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.start import NEVER_STARTED, LastStart
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.boot import boot_fault
from nornir_etcd.plan.pod_start import sandbox_fault
from nornir_etcd.plan.start import certificates, pod, rules, service
from nornir_etcd.plan.start.change import MemberChange
from nornir_etcd.plan.start.differences import differences
from nornir_etcd.plan.start.next_start import NextStart
from nornir_etcd.plan.start.serving import serving_faults
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from nornir_etcd.model.state import ClusterState
    from nornir_etcd.plan.actions import Disturbance
    from nornir_etcd.plan.step import Step

VERIFY_REMEDY = "see `nornir-etcd verify`"


class TrialResult(NamedTuple):
    """The result of a trial start.

    Attributes:
        failure: why etcd did not start; empty if it served clients.
        release: the release that it has reported; empty if it has not.
    """

    failure: str = ""
    release: str = ""


@dataclass(frozen=True)
class BrokenTrial(Unknown):
    """A trial start that should have worked, and has ended without a result.

    A plain `Unknown` is a trial that is impossible for a known reason. What has broken a trial may also keep the member
    from starting, so no member is stopped after one.
    """


def start_fault(
    member: MemberState,
    state: ClusterState,
    stop: Disturbance,
    planned: str = "",
    trial: Maybe[TrialResult] | None = None,
) -> Maybe[Fault | None]:
    """Return why a member would not come back after a stop; None if it would.

    Args:
        member: the member, from an observation with host details.
        state: its cluster.
        stop: how it stops: "restart", "offline" or "machine".
        planned: the definition that is written before it starts; empty if its files stay as they are.
        trial: the result of the trial that `needed_trial` asks for; None if none was made.
    """
    doubts = []
    for finding in _findings(member, state, stop, planned, trial):
        if isinstance(finding, Fault):
            return finding
        doubts += [finding] if finding else []
    return min(doubts, key=lambda doubt: not isinstance(doubt, BrokenTrial), default=None)


def needed_trial(member: MemberState, state: ClusterState, stop: Disturbance, planned: str = "") -> NextStart | None:
    """Return the start that needs a trial; None if nothing differs, or if a rule has already found a fault.

    `start_fault` explains the arguments.
    """
    start = _next_start(member, planned)
    if start is None or not _has_something_to_lose(member, state, planned) or not differences(start):
        return None
    return None if isinstance(start_fault(member, state, stop, planned), Fault) else start


def first_starts(wave: Sequence[Step], state: ClusterState, definitions: Mapping[str, str]) -> list[NextStart]:
    """Return the starts of the members that a wave adds to a cluster, or starts for the first time."""
    joining = {step.host for step in wave if step.action is Action.ADD_LEARNER}
    written = {step.host for step in wave if step.action is Action.START_MEMBER and step.creates_definition}
    new = [member for member in state.on(joining | written) if member.name in joining or not member.has_data]
    return [NextStart(member, NEVER_STARTED, definitions[member.name]) for member in new if member.name in definitions]


def _has_something_to_lose(member: MemberState, state: ClusterState, planned: str) -> bool:
    """Whether a stop could leave the member worse off. A new definition for an unhealthy member is a repair."""
    return member.name in state.healthy or not (planned or member.is_surely_down or _is_stopped(member))


def _is_stopped(member: MemberState) -> bool:
    """Whether no process works on the member's data. Another cluster may listen on etcd's ports, at another address."""
    has_process = isinstance(member.host.last_start, LastStart)
    return member.status is None and member.has_data and member.host.is_idle and not has_process


def _is_in_other_deploy_mode(member: MemberState) -> bool:
    """Whether the member has yet to move to the inventory's deploy mode, for which its host was observed."""
    return member.is_moving and member.lacks_definition


def _next_start(member: MemberState, planned: str) -> NextStart | None:
    last = member.host.last_start
    if not isinstance(last, LastStart) or (_is_in_other_deploy_mode(member) and not planned):
        return None
    container = member.host.container
    if container is not None and container.running and container.created_ns:
        # If the clock was set forward, the process looks younger than it is. systemd reports only whole seconds.
        last = last._replace(started_at=min(last.started_at, container.created_ns / 1e9 + 1))
    return NextStart(member, last, planned)


def _findings(
    member: MemberState, state: ClusterState, stop: Disturbance, planned: str, trial: Maybe[TrialResult] | None
) -> Iterator[Maybe[Fault | None]]:
    yield rules.force_new_cluster_fault(member, state, planned)
    if not _has_something_to_lose(member, state, planned):
        return
    if member.host.error is not None:
        yield member.host.error
        return
    if not planned:
        yield from _current_file_faults(member)
    start = _next_start(member, planned)
    yield from _stop_faults(member, stop, start)
    if start is not None:
        yield from rules.faults(start)
        yield from certificates.faults(start, state.on(state.healthy - {member.name}))
        if start.member.deploy_mode.is_run_by_kubelet:
            yield from pod.faults(start)
        elif start.member.deploy_mode.unit and start.definition:
            yield from service.faults(start)
        yield _serving_fault(start, state)
        yield _trial_fault(start, trial)
    elif isinstance(member.host.last_start, Unknown):
        yield member.host.last_start
    has_lost_data = not isinstance(member.host.data, Unknown) and not member.has_data
    if has_lost_data and member.flag("data-dir") == member.paths.data and not member.flag("wal-dir"):
        yield Fault(f"its data is no longer in {member.paths.data}", VERIFY_REMEDY)


def _serving_fault(start: NextStart, state: ClusterState) -> Fault | None:
    """Return a fault if the files on the host would start a member so that the cluster stops serving.

    A planned definition is judged with its whole plan.
    """
    if start.planned or not start.flags:
        return None
    member = start.member
    change = MemberChange(member, start.flags, start.running_flags or start.flags, "", member.database_bytes)
    return next((fault for _, fault in serving_faults([change], state)), None)


def _current_file_faults(member: MemberState) -> Iterator[Maybe[Fault | None]]:
    """Yield the faults of a member whose definition or binary was removed, masked or replaced while it runs."""
    paths = member.paths
    yield service.mask_fault(member)
    if _is_in_other_deploy_mode(member):
        yield Unknown(f"it is started by {paths.other_mode_definition}, which does not match etcd_deploy_mode")
    if member.lacks_definition and member.active_definition is None:
        missing = f"there is no {paths.definition}"
        # If the runtime does not list this etcd, something else has started it.
        yield Unknown(missing) if member.host.is_idle else Fault(missing, "put that file back")
    if member.other_release:
        on_disk = release_of(member.definition or "")
        yield rules.incompatible_release_fault(member, on_disk)
        if version_or_none(on_disk) is None:
            yield Fault(f"its program was replaced by an unknown release, {on_disk}", VERIFY_REMEDY)


def _stop_faults(member: MemberState, stop: Disturbance, start: NextStart | None) -> Iterator[Maybe[Fault | None]]:
    """Yield the faults that depend on how the member stops: by a restart, for offline work, or with its machine."""
    deploy_mode = member.deploy_mode
    if stop == "machine":
        yield boot_fault(member)
        if deploy_mode.is_run_by_kubelet and (registry := pod.pull_policy_fault(member)):
            yield Unknown(registry.reason)
    elif start is not None and (start.planned or stop == "offline") and not member.is_moving:
        yield sandbox_fault(member)  # The kubelet creates a new sandbox.
    if stop != "offline":
        return
    if not deploy_mode.can_start:
        yield Fault(f"it was started by {deploy_mode.starter}", _manual_defragmentation(member))
    if member.is_moving or member.starts_twice:
        yield Fault(
            f"{member.paths.other_mode_definition} also starts etcd, or a change of etcd_deploy_mode is unfinished",
            VERIFY_REMEDY,
        )
    if deploy_mode.is_run_by_kubelet:
        yield from pod.kubelet_faults(member)
        yield pod.pull_policy_fault(member)
    elif start is not None:
        yield from service.systemctl_faults(start)


def _manual_defragmentation(member: MemberState) -> str:
    """Return the manual steps of an offline defragmentation.

    The tool must run as etcd's user, who has to own the new database. etcd 3.4 has no etcdutl.
    """
    tool = "etcdctl" if member.status and member.status.version.startswith("3.4.") else "etcdutl"
    defragment = shlex.join([tool, "defrag", "--data-dir", member.paths.data])
    stop = f"when `nornir-etcd safe-to-stop {member.name}` allows it: {commands.stop_instruction(member)}"
    return f"{stop}; run `{defragment}` as etcd's user; {commands.start_instruction(member)}"


def _trial_fault(start: NextStart, trial: Maybe[TrialResult] | None) -> Maybe[Fault | None]:
    changes = differences(start)
    if changes and isinstance(trial, TrialResult):
        if not trial.failure:  # The upgrade policy has already checked a planned release.
            return None if start.planned else rules.incompatible_release_fault(start.member, trial.release)
        remedy = "correct that in the inventory or on the host" if start.planned else "correct that on the host"
        return Fault(f"{changes[0].text}, and a trial start failed: {trial.failure}", remedy)
    if changes and isinstance(trial, BrokenTrial):
        return BrokenTrial(f"{changes[0].text}, and its trial start broke: {trial.reason}")
    untried = next((difference.text for difference in changes if difference.needs_trial), "")
    if untried and isinstance(trial, Unknown):
        return Unknown(f"{untried}, and no trial start was possible: {trial.reason}")
    return Unknown(untried) if untried else None
