"""Describes `recover` to the engine, and reads the raft logs from which the newest data is chosen."""

from dataclasses import replace
from functools import partial

from nornir.core import Nornir
from nornir.core.inventory import Host

from nornir_etcd.checks import SUBJECTS
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.inventory import host_names, one_host
from nornir_etcd.engine.preflight import Preflight
from nornir_etcd.engine.situation import Situation
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.unfinished import ALL_WORK
from nornir_etcd.observe.disks import observe_raft_logs, read_stored_version
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.observe.v2_keys import observe_v2_keys
from nornir_etcd.plan import guards
from nornir_etcd.plan.access import access_refusal
from nornir_etcd.plan.apiserver.endpoints import EndpointOptions
from nornir_etcd.plan.data.disks import Recovery, disk_lines, newest_disk
from nornir_etcd.plan.data.present_release import KeptRelease, is_release_known, with_release
from nornir_etcd.plan.data.recovery import plan_recovery, rebuilt_member
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.data.v2_loss import v2_losses
from nornir_etcd.plan.deployment import releases
from nornir_etcd.plan.deployment.images import pull_steps
from nornir_etcd.plan.instructions.data import recovery_instructions
from nornir_etcd.plan.members.planner import Removal
from nornir_etcd.plan.planner import MANY_ROUNDS, Planner
from nornir_etcd.runbooks.commands.prerequisites import (
    expecting_installed_release,
    expecting_present_images,
    with_prerequisites,
)
from nornir_etcd.runbooks.commands.recover_without import (
    check_needed_hosts,
    unknown_start_of_needed_hosts,
    with_way_past_hosts,
)
from nornir_etcd.unknown import Unknown


def recover_command(recovery: Recovery, nr: Nornir, keep: str | Host | None, hosts: object) -> Command:
    """Return the `Command` that describes `recover` with these arguments."""
    recovery = recovery._replace(lost=frozenset(host_names(recovery.lost, "lost")), keep=one_host(nr, keep, "keep"))
    selection = {"hosts": (recovery.keep,)} if recovery.keep and hosts is None else {}
    planner = Planner(
        needs=Fact.HOST | Fact.DEEP,
        continues={"recovery"},
        independent_of=ALL_WORK,
        refuses=(unknown_start_of_needed_hosts, *guards.UNCLEAR_CLUSTER, guards.newer_data),
        decides=plan_recovery,
        needs_hosts=False,
        covers_cluster=True,
        rounds=MANY_ROUNDS,
    )
    preflight = Preflight(access=partial(access_refusal, replaces_data=True), checks=(check_needed_hosts,))
    return Command(
        implies={"accept_no_margin": True, **selection},  # The new cluster grows from a single member.
        inputs=(recovery, EndpointOptions(), Removal()),
        hosts="with former",
        keeps_modes=True,
        reads=(read_recovery_sources, find_programs),
        plans=planner,
        preflight=preflight,
        locks=Locks(respects_hold=False),
        concludes=partial(with_way_past_hosts, planner, preflight),
        checks=SUBJECTS,
        instead=recovery_instructions,
    )


def read_recovery_sources(situation: Situation) -> Situation:
    """Read the end of the raft log on each host, if the quorum is lost or a recovery is still in progress."""
    is_live = situation.state.member_list is not None
    if is_live and rebuilt_member(situation.state) is None:
        return situation
    recovery = situation.desired.get(Recovery)
    if recovery.keep not in {member.name for member in situation.cluster.members}:  # It is in another cluster.
        recovery = recovery._replace(keep="")
        situation = situation.with_inputs(recovery)
    disks = observe_raft_logs(situation.nr, situation.cluster, situation.observation)
    situation = replace(situation, observation=replace(situation.observation, disks=disks))
    source = newest_disk(situation.state, recovery)
    if source is not None:
        # Only the plan that stops the members asks for consent. After it, none of them answers.
        is_asked = not is_live and not any(member.is_stopped for member in situation.state.members)
        losses = v2_losses(observe_v2_keys(situation.nr, situation.state)) if is_asked else ()
        name = f"the data of {source.member.name}"
        situation = situation.with_inputs(Restoration(name, source.token, 0, "", losses=losses))
    if is_live and situation.notes:  # The first notes stay, because the disks have changed once the new cluster runs.
        return situation
    return replace(situation, notes=tuple(disk_lines(situation.state, recovery)))


def find_programs(situation: Situation) -> Situation:
    """Add the release that has written the data, and the programs that the hosts have of it."""
    state = situation.state
    if state.member_list is not None and all(member.entry in state.voters for member in state.members):
        return situation
    situation = expecting_present_images(_keeping_release(situation))
    source = newest_disk(situation.state, situation.desired.get(Recovery))
    if state.member_list is not None or source is None:
        lacking = pull_steps(situation.state, frozenset(member.name for member in state.members))
        return with_prerequisites(situation, (), is_used_after_stop=True) if lacking else situation
    name = source.member.name
    situation = with_prerequisites(situation, [name], is_used_after_stop=True)
    if is_release_known(situation.state):
        return situation
    stored = run_on_hosts(situation.nr, read_stored_version, hosts=[name], cluster=situation.cluster)[name]
    return expecting_installed_release(situation, None if isinstance(stored, Unknown) else version_or_none(stored))


def _keeping_release(situation: Situation) -> Situation:
    """Expect the release of the data, if the inventory's is newer. An upgrade needs checks that a recovery lacks."""
    state = situation.state
    present = releases.newest_release(state)
    expected = releases.expected_release(state)
    # A member that another tool has set up starts as it did before, whatever release the operator passes.
    is_chosen = situation.desired.names_version and state.cluster.managed
    if present is not None and present < expected and not is_chosen:
        situation = situation.expecting(with_release(state, present))
        if state.members[0].is_prescribed("etcd_version"):
            situation = situation.with_inputs(KeptRelease(present, expected))
    kept = situation.desired.find(KeptRelease)
    if kept is None or str(kept) in situation.notes:
        return situation
    return replace(situation, notes=(*situation.notes, str(kept)))
