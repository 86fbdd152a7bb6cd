"""Describes `upgrade` to the engine, with its readings and its preflight check."""

from dataclasses import replace

from nornir_etcd.checks import SUBJECTS
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.upgrade import upgrade_findings, upgrade_refusals
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.comparison import compare_before_change
from nornir_etcd.engine.inventory import clusters_in
from nornir_etcd.engine.lineage import read_backup_times
from nornir_etcd.engine.preflight import Preflight, Readiness, check_ready_to_start
from nornir_etcd.engine.situation import Situation
from nornir_etcd.etcd.versions import find_bad_release, version_or_none
from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.unfinished import SHORT_STOPS
from nornir_etcd.observe.disks import observe_v2store
from nornir_etcd.plan import guards
from nornir_etcd.plan.apiserver.endpoints import EndpointOptions
from nornir_etcd.plan.apiserver.planner import KubeadmConfig, with_kubeadm_servers
from nornir_etcd.plan.data.backup import with_backup_first
from nornir_etcd.plan.data.backup_reason import OwnBackups
from nornir_etcd.plan.deployment.other_tools import with_kubeadm_config
from nornir_etcd.plan.deployment.releases import running_releases, tag_of
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.hashes import is_left_out
from nornir_etcd.plan.instructions.deployment import upgrade_instructions
from nornir_etcd.plan.planner import Planner
from nornir_etcd.plan.step import Plan
from nornir_etcd.plan.upgrade.facts import path_text
from nornir_etcd.plan.upgrade.planner import (
    evaluate_upgrade,
    implicit_downgrade_refusals,
    plan_upgrade,
    unfinished_upgrades,
)
from nornir_etcd.plan.upgrade.rehearsal import Rehearsal
from nornir_etcd.plan.upgrade.tags import with_running_tags
from nornir_etcd.runbooks.commands.apiservers import offer_all_members
from nornir_etcd.runbooks.commands.other_tools import read_kubeadm_config, read_kubeadm_if_needed


def upgrade_command(
    *, to: str | None, update_kubeadm_config: bool, rehearse_only: bool, skip_rehearsal: bool
) -> Command:
    """Return the `Command` that describes `upgrade` with these arguments."""
    if rehearse_only and (skip_rehearsal or update_kubeadm_config):
        other = argument("skip_rehearsal" if skip_rehearsal else "update_kubeadm_config")
        raise InventoryError(f"{argument('rehearse_only')}: cannot be used with {other}")
    planner = Planner(
        needs=Fact.HOST | Fact.DEEP,
        continues={*SHORT_STOPS, "upgrade"},
        independent_of={"rotation", "apiservers"},
        refuses=(guards.uneditable_release, *guards.UNCLEAR_CLUSTER),
        decides=plan_upgrade,
        completes=(guards.with_other_tool_notes, with_kubeadm_servers, with_backup_first, with_kubeadm_config),
    )
    upgrading = Command(
        implies={} if to is None else {"overrides": {"etcd_version": to}},
        inputs=(
            Rehearsal("skip" if skip_rehearsal else "first"),
            KubeadmConfig(gets_version=update_kubeadm_config),
            EndpointOptions(),
        ),
        reads=(
            expect_running_tag_style,
            read_recent_backups,
            expect_next_stage,
            compare_before_upgrade,
            read_kubeadm_version,
            read_v2_store,
        ),
        plans=planner,
        preflight=Preflight(checks=(check_ready_to_start, check_ready_to_upgrade)),
        asks=(offer_all_members,),
        locks=Locks(),
        checks=SUBJECTS,
        instead=upgrade_instructions,
    )
    if not rehearse_only:
        return upgrading
    return upgrading._replace(
        inputs=(Rehearsal("only"), KubeadmConfig(), EndpointOptions()),
        plans=planner._replace(continues={"upgrade"}, completes=()),
        locks=Locks(respects_hold=False),
        instead=None,
        checks=(),  # The checks would report that the members still run the previous release.
    )


def expect_running_tag_style(situation: Situation) -> Situation:
    """Rewrite a version that the operator has passed in the style of the image tag that the members run."""
    if not situation.desired.names_version:
        return situation
    cluster = with_running_tags(situation.given, situation.observation)
    return situation if cluster is situation.given else situation.expecting(cluster)


def expect_next_stage(situation: Situation) -> Situation:
    """If an upgrade spans several minor versions, expect only the next release: each run is one stage."""
    situation = replace(situation, keeps_releases=True)  # Members that are not upgraded yet cause no finding.
    if implicit_downgrade_refusals(situation.desired, situation.state):
        return situation
    stages = evaluate_upgrade(situation.desired, situation.state).stages
    bad = find_bad_release(stages[-1]) if stages else None
    if len(stages) <= 2 or (bad and bad.is_refused):  # noqa: PLR2004 - the first and the last, which may be refused
        return situation
    tag = tag_of(situation.state, stages[1])
    overrides = {**(situation.run.options.overrides or {}), "etcd_version": tag}
    try:
        # Other variables may depend on the version, for example the image's name.
        (cluster,), _ = clusters_in(situation.nr.inventory, overrides)
    except InventoryError as error:
        name = situation.cluster.name
        stage = f"upgrade stage {tag}"
        blocked = tuple(refusal.under(name, stage) for refusal in Refusal.all_of("upgrade.stage", error))
        return replace(situation, blocked=blocked)
    note = f"stage 1 of {len(stages) - 1}: {path_text(stages)}; run the same command again for the next one"
    return replace(situation.expecting(cluster), notes=(*situation.notes, note))


def compare_before_upgrade(situation: Situation) -> Situation:
    """Compare the members' snapshots if an upgrade is about to begin, and no other hashes are known."""
    state = situation.state
    releases = set(running_releases(state).values())
    is_due = len(releases) == 1 and version_or_none(state.members[0].settings.etcd_version) not in releases
    return compare_before_change(situation, is_needed=is_due and is_left_out(state) and not situation.run.dry_run)


def read_recent_backups(situation: Situation) -> Situation:
    """Read the times of the cluster's backups, because an upgrade saves no backup if a recent one exists.

    Raises:
        BackupError: the backup store cannot be read.
    """
    return situation.with_inputs(OwnBackups(read_backup_times(situation.state, situation.run.stores)))


def read_kubeadm_version(situation: Situation) -> Situation:
    """Read kubeadm's configuration if it may have an image tag, or if the operator wants the version written there."""
    desired = situation.desired
    is_kubeadms = situation.cluster.declared and situation.cluster.members[0].settings.etcd_preset == "kubeadm"
    if desired.get(KubeadmConfig).gets_version or (is_kubeadms and desired.get(Rehearsal).mode != "only"):
        return read_kubeadm_config(situation)
    return read_kubeadm_if_needed(situation)


def read_v2_store(situation: Situation) -> Situation:
    """Read whether the members have data of etcd v2, with which 3.6 does not start."""
    clean = observe_v2store(situation.nr, situation.cluster, situation.observation)
    return replace(situation, observation=replace(situation.observation, v2_clean=clean))


def check_ready_to_upgrade(facts: ClusterFacts, desired: DesiredState, plan: Plan) -> Readiness:
    """Check members, consensus, data and alarms before an upgrade, unless the plan is empty."""
    if not plan.steps and not plan.refusals:
        return Readiness((), ())
    begun = unfinished_upgrades(desired, facts.state)
    has_started = evaluate_upgrade(desired, facts.state, begun).started
    findings = list(upgrade_findings(facts, begun, started=has_started))
    return Readiness(findings, upgrade_refusals(findings))
