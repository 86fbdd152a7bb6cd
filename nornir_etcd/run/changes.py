"""Plans the changes of a runbook on one cluster, and carries them out. Runbooks that change nothing do not load it."""

import time
from collections.abc import Callable, Sequence
from dataclasses import replace

from nornir.core import Nornir

from nornir_etcd.apply.applied import Applied
from nornir_etcd.apply.data.restore_data import discard_backup
from nornir_etcd.apply.deployment.writable import write_refusals
from nornir_etcd.apply.kubeadm_config import observe_kubeadm_config
from nornir_etcd.apply.locks.cluster import ClusterLocks, cluster_locks, hold_refusal
from nornir_etcd.apply.steps import Context, step_report
from nornir_etcd.apply.waves import JOINS, RESTARTS, apply, undo
from nornir_etcd.etcd.versions import known_bad
from nornir_etcd.exceptions import InventoryError, LocksRefused
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.apiserver import is_compacted_by_clients
from nornir_etcd.observe.containers import observe_registry
from nornir_etcd.observe.disks import observe_v2store
from nornir_etcd.plan.access import tls_refusal
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.endpoints import followers
from nornir_etcd.plan.apiserver.planner import config_host, stopping_apiservers
from nornir_etcd.plan.data.compaction import is_crowded
from nornir_etcd.plan.data.space import nospace_alarms
from nornir_etcd.plan.deployment.releases import tag_of
from nornir_etcd.plan.desired import Restoration
from nornir_etcd.plan.outcome import harm, is_repeated, standstill
from nornir_etcd.plan.planner import plan
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.plan.upgrade.facts import path_text
from nornir_etcd.plan.upgrade.planner import judge_upgrade, unasked_downgrade
from nornir_etcd.plan.upgrade.rollback import by_hand
from nornir_etcd.report.model import Finding
from nornir_etcd.run.inventory import clusters_in
from nornir_etcd.run.line import guarded, own_backups, record_start
from nornir_etcd.run.look import Look, Progress, desired_state, look_at, with_host_details
from nornir_etcd.run.offline import with_starts
from nornir_etcd.run.preflight import preflighted
from nornir_etcd.run.runbook import Run
from nornir_etcd.run.sources import with_backup, with_disks
from nornir_etcd.signers.content import StoreContent

LOCK_PAUSE = 3.0
"""Seconds between two attempts of a run that waits for locks."""
SETTLES = 3.0
"""Seconds after which the effect of a step shows, or an election is over."""


def change(nr: Nornir, cluster: Cluster, run: Run) -> Progress:
    """Observe a cluster, plan, and carry out the plan unless this is a dry run.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster as defined in the inventory.
        run: the data that all clusters of the run share.

    Returns:
        The progress. Unless this is a dry run, it has everything that the runbook's checks need.
    """
    if refusal := tls_refusal(cluster, run.runbook.changes, run.runbook.name):
        look = look_at(nr, cluster, run, deep=False)
        return Progress(_without_checks(look), Plan(refusals=(refusal,), final=True))
    end = time.monotonic() + run.options.lock_seconds
    while (progress := _change(nr, cluster, run)).is_locked_out and time.monotonic() < end and not run.interrupted():
        time.sleep(LOCK_PAUSE)
    return progress


def _without_checks(look: Look) -> Look:
    """Return a look whose run ends without its checks and notes, so that its refusal is all that is reported."""
    runbook = look.run.runbook._replace(checks=(), notes=())
    return replace(look, run=look.run._replace(runbook=runbook))


def _change(nr: Nornir, cluster: Cluster, run: Run) -> Progress:
    deep = run.runbook.deep
    # A dry run does not check at its end. Plans for a new version or membership need all available information.
    look = look_for_changes(nr, cluster, run, deep=deep and (not run.dry_run or _needs_all(run)))
    planned, preflight = planned_for(look)
    stops = planned.steps and _stops_something(run) and look.state.life == "live"
    if stops and (refusal := hold_refusal(look.nr, look.cluster, look.state.healthy)):  # also shown by a dry run
        planned = Plan(refusals=(refusal,))
    if notice := stopping_apiservers(planned, look.state):
        look = _offered(look, notice)
    if run.dry_run:
        return Progress(look, planned, preflight, Applied([step_report(step) for step in planned.steps]))
    confirmed: set[tuple[str, str]] = set()
    progress = Progress(look, _with_consent(run, planned, confirmed), preflight)
    if progress.plan.steps and "backup" in run.runbook.changes:
        # It changes nothing on the hosts. Two backups at once are harmless: the store never replaces one by another.
        applied = apply(_context(look, lambda: ""), progress.plan, look.observation)
        return replace(progress, applied=applied, notes=applied.notes)
    if progress.plan.steps:
        progress = _apply(progress, confirmed)
    if deep and not progress.look.deep:  # another run has made the planned changes in the meantime
        progress = replace(progress, look=look_again(progress.look, deep=True))
    restarted = [step.host for step in progress.applied.steps if step.action in RESTARTS and step.status == "done"]
    if restarted and not progress.applied.failed and (rollback := by_hand(progress.look.state, restarted)):
        progress = replace(progress, notes=(*progress.notes, rollback))
    return progress


def _stops_something(run: Run) -> bool:
    """Whether a run may stop or pause members or API servers, or choose a leader. Then it respects a hold."""
    changes = {"manifests", "members", "apiservers", "space", "leader"} & run.runbook.changes
    return bool(changes) and run.options.rehearsal != "only"


def _offered(look: Look, notice: str) -> Look:
    """Report that API servers would stop, and offer to give them all members first. Return the look for the run."""
    run = look.run
    offer = look.run.options.confirmations.offer
    if run.runbook.name not in {"deploy", "upgrade"}:
        return look
    if not run.dry_run:
        look.announce("notice", text=notice)
        if offer and offer(f"{look.cluster.name}: give the API servers all members now? Each restarts once."):
            return replace(look, run=run._replace(options=run.options._replace(all_members=True)))
    return replace(look, notes=(*look.notes, notice))


def _needs_all(run: Run) -> bool:
    return bool({"version", "members", "quorum", "space"} & run.runbook.changes)


def look_for_changes(  # noqa: PLR0913 - the run, and how much to read
    nr: Nornir,
    cluster: Cluster,
    run: Run,
    *,
    deep: bool,
    host_details: bool = True,
    restoration: Restoration | None = None,
) -> Look:
    """Observe a cluster. An upgrade over several minor versions expects only the next release.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster as defined in the inventory.
        run: the data that all clusters of the run share.
        deep: read everything that the checks need.
        host_details: also read what preflight needs.
        restoration: what this run restores, if it was chosen before.

    Raises:
        BackupError: the store of the backups cannot be read.
    """
    look = look_at(nr, cluster, run, deep=deep, host_details=host_details)
    changes = run.runbook.changes
    if "data" in changes:
        return with_backup(look, restoration)
    if "quorum" in changes:
        return with_disks(look)
    if "space" in changes and is_crowded(look.state):
        look = replace(
            look, desired=look.desired._replace(is_compacted_by_clients=is_compacted_by_clients(nr, look.state))
        )
    if "space" in changes:
        look = with_starts(look)
    if "version" not in changes and (cluster.managed or not cluster.declared):
        return look
    look = replace(look, desired=look.desired._replace(backups=own_backups(look.state)))
    if "version" in changes:
        look = _at_next_stage(look)
    if _may_change_kubeadm_config(look):
        config = observe_kubeadm_config(nr, cluster, config_host(look.state))
        look = replace(look, desired=look.desired._replace(kubeadm_config=config))
    if "version" not in changes:
        return look
    clean = observe_v2store(nr, look.cluster, look.observation)
    return replace(look, observation=replace(look.observation, v2_clean=clean))


def _may_change_kubeadm_config(look: Look) -> bool:
    """Whether the operator has asked for it, or the API servers' endpoints in it may have to follow the members."""
    is_kubeadms = look.cluster.members[0].settings.etcd_preset == "kubeadm"
    lists = bool({"members", "apiservers"} & look.run.runbook.changes and followers(look.desired, look.state))
    return look.run.options.update_kubeadm_config or (is_kubeadms and lists)


def look_again(before: Look, *, deep: bool, host_details: bool = True) -> Look:
    """Observe again. An upgrade stays at its stage."""
    restoration = before.desired.restoration
    look = look_for_changes(
        before.nr, before.cluster, before.run, deep=deep, host_details=host_details, restoration=restoration
    )
    if "quorum" in before.run.runbook.changes:  # once the new cluster runs, the disks no longer show what was there
        return replace(look, notes=before.notes) if before.notes and look.state.live is not None else look
    return replace(look, notes=before.notes + look.notes)


def _at_next_stage(look: Look) -> Look:
    """If an upgrade spans several minor versions, expect only the next release: each run is one stage."""
    if unasked_downgrade(look.desired, look.state):
        return look
    stages = judge_upgrade(look.desired, look.state).stages
    bad = known_bad(stages[-1]) if stages else None
    if len(stages) <= 2 or (bad and bad.refused):  # noqa: PLR2004 - the first and the last, which may be refused
        return look
    tag = tag_of(look.state, stages[1])
    try:
        # Other variables may depend on the version, for example the image's name.
        (cluster,), _ = clusters_in(look.nr.inventory, {**(look.run.options.overrides or {}), "etcd_version": tag})
    except InventoryError as error:
        name = look.cluster.name
        return replace(look, blocked=tuple(f"{name}: upgrade stage {tag}: {problem}" for problem in error.problems))
    desired = desired_state(
        look.nr, with_host_details(cluster, look.observation), look.run, look.content, look.observation
    )
    desired = desired._replace(backups=look.desired.backups)
    note = f"stage 1 of {len(stages) - 1}: {path_text(stages)}; run the same command again for the next one"
    return replace(look, desired=desired, notes=(note,))


def planned_for(look: Look) -> tuple[Plan, list[Finding]]:
    """Return the plan for an observed cluster, and the findings of preflight."""
    planned = Plan(refusals=look.blocked) if look.blocked else plan(look.desired, look.observation, look.content)
    observation = look.observation
    pods = {member.name for member in look.cluster.members if not member.form.has_programs}
    if pulling := pods & {step.host for step in planned.steps if step.action is Action.PULL_IMAGE}:
        observation = observe_registry(look.nr, look.cluster, observation, pulling)
    planned, findings = preflighted(look.desired, observation, planned)
    if refusals := write_refusals(look.nr, look.state, planned, look.desired.manifests):
        planned = Plan(refusals=tuple(refusals), notes=planned.notes)
    planned = guarded(planned, look)
    steps = () if planned.again and planned.horizon is None else tuple(step.id for step in planned.steps)
    look.announce("planned", status="refused" if planned.refusals else "", steps=steps)
    return planned, findings


def _with_consent(run: Run, planned: Plan, confirmed: set[tuple[str, str]]) -> Plan:
    """Return the plan. It is refused if the operator does not confirm it.

    Args:
        run: what the operator has confirmed in advance, and how to ask.
        planned: the plan.
        confirmed: kind and subject of previous confirmations, which are not requested again; new ones are added.
    """
    refusals = []
    for consent in planned.consents if planned.steps else ():
        if (consent.kind, consent.subject) in confirmed:
            continue
        if refusal := run.options.confirmations.refusal(consent):
            refusals.append(refusal)
        else:
            confirmed.add((consent.kind, consent.subject))
    return Plan(refusals=tuple(refusals), notes=planned.notes) if refusals else planned


def _apply(progress: Progress, confirmed: set[tuple[str, str]]) -> Progress:
    """Hold the cluster's locks, observe and plan again, and apply."""
    look = progress.look
    # A restore stops etcd, and a replaced cluster could answer for the lock.
    can_lock = look.state.life == "live" and "data" not in look.run.runbook.changes
    can_lock &= not any(member.endpoint.replaced_cluster for member in look.state.members)
    can_lock &= not ("space" in look.run.runbook.changes and nospace_alarms(look.state))  # it rejects the write
    hosts = [name for name, host in look.observation.hosts.items() if host.error is None]
    runbook = look.run.runbook.name
    beside_hold = not _stops_something(look.run)
    try:
        with cluster_locks(
            look.nr, look.cluster, runbook=runbook, etcd=can_lock, hosts=hosts, beside_hold=beside_hold
        ) as locks:
            look.announce("locked")
            progress = _rounds(look, locks, confirmed)
            return replace(progress, notes=(*locks.notes, *progress.notes))
    except LocksRefused as error:
        return replace(progress, plan=Plan(refusals=error.problems), is_locked_out=True)
    finally:
        if look.desired.restoration is not None:
            discard_backup(look.cluster)


def _rounds(before: Look, locks: ClusterLocks, confirmed: set[tuple[str, str]]) -> Progress:
    """Plan and apply until there are no differences, a step fails or the operator stops the run."""
    run = before.run
    deep = before.run.runbook.deep
    look = look_again(before, deep=_needs_all(run))  # others need less
    found = look.state
    applied = Applied()
    planned = Plan()
    preflight = list[Finding]()
    last_steps: tuple[Step, ...] = ()
    situations: list[tuple[Plan, StoreContent]] = []
    for _ in range(run.runbook.rounds):
        last_steps = planned.steps
        look, planned, preflight = _next_plan(look, situations)
        planned = _with_consent(run, planned, confirmed)
        if planned.steps:
            situations.append((planned, look.content))
            applied.notes += tuple(note for note in record_start(planned, look) if note not in applied.notes)
            applied.add(apply(_context(look, locks.lost), planned, look.observation))
            # This observation also includes what the final checks need, which saves another round trip to the hosts.
            look = look_again(look, deep=deep, host_details=planned.again or deep)
        if not planned.again or applied.failed or applied.stopped:
            break
    notes = list(applied.notes)
    joins = [step for step in last_steps if step.host == applied.learner and step.action in JOINS]
    if planned.refusals and joins:  # the learner that this run has added may not start, or may not become a voter
        if reason := locks.lost() or undo(_context(look, locks.lost), joins[0], applied):
            notes.append(f"{applied.learner}: its learner was not removed: {reason}")
        look = look_again(look, deep=deep)
    if applied.stopped:
        notes.append("stopped between two steps, as requested; run the same command again to continue")
    if applied.steps and not applied.failed:
        look = _settled(found, look)
    return Progress(
        look, planned, preflight, applied, tuple(notes), harm=harm(found, look.state) if applied.steps else ""
    )


def _next_plan(look: Look, situations: Sequence[tuple[Plan, StoreContent]]) -> tuple[Look, Plan, list[Finding]]:
    """Plan the next round. If the run has been in this situation before, also after a second look, refuse it."""
    planned, preflight = planned_for(look)
    if is_repeated(planned, look.content, situations):
        time.sleep(SETTLES)
        look = look_again(look, deep=look.deep)
        planned, preflight = planned_for(look)
    if is_repeated(planned, look.content, situations):
        planned = Plan(refusals=(standstill(planned, look.cluster.name),), notes=planned.notes)
    return look, planned, preflight


def _settled(found: ClusterState, look: Look) -> Look:
    """Return the last look of a run. If the cluster seems worse off, look once more: an election may be under way."""
    if not harm(found, look.state):
        return look
    time.sleep(SETTLES)
    return look_again(look, deep=look.deep, host_details=look.deep)


def _context(look: Look, lost: Callable[[], str]) -> Context:
    options = look.run.options
    ssh = options.ssh and look.cluster.declared
    waits = (options.pause, look.run.interrupted)
    return Context(look.nr, look.desired, look.announce, lost, *waits, purge=options.purge, ssh=ssh)
