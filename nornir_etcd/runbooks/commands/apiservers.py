"""Describes `apiservers` to the engine, and offers its change during commands that restart members."""

from dataclasses import replace

from nornir_etcd.checks.deployment import apiserver
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.situation import Situation
from nornir_etcd.model.unfinished import ROLLOUTS
from nornir_etcd.plan.apiserver.endpoints import EndpointOptions
from nornir_etcd.plan.apiserver.planner import (
    KubeadmConfig,
    apiserver_downtime_warning,
    plan_apiservers,
    with_kubeadm_servers,
)
from nornir_etcd.plan.apiserver.reliance import single_member_apiservers
from nornir_etcd.plan.data.backup import with_backup_first
from nornir_etcd.plan.gate import apiservers
from nornir_etcd.plan.instructions.deployment import apiserver_instructions
from nornir_etcd.plan.members.apiservers import with_marks_removed
from nornir_etcd.plan.planner import Planner
from nornir_etcd.plan.step import Plan
from nornir_etcd.runbooks.commands.other_tools import read_backups_if_unmanaged, read_kubeadm_if_needed


def apiservers_command(*, update_kubeadm_config: bool) -> Command:
    """Return the `Command` that describes `apiservers` with these arguments."""
    return Command(
        inputs=(EndpointOptions(all_members=True), KubeadmConfig(gets_servers=update_kubeadm_config)),
        reads=(read_backups_if_unmanaged, read_kubeadm_if_needed),
        plans=Planner(
            plan_apiservers,
            continues={"apiservers"},
            independent_of=ROLLOUTS,
            completes=(with_kubeadm_servers, with_marks_removed, with_backup_first),
        ),
        checks=(apiserver.check,),
        instead=apiserver_instructions,
    )


def offer_all_members(planned: Plan, situation: Situation) -> Situation:
    """Warn if API servers would stop with their only member, and offer to point them at all members first."""
    state = situation.state
    options = situation.desired.get(EndpointOptions)
    notice = apiserver_downtime_warning(planned, state)
    can_avert = bool(single_member_apiservers(state)) and len(state.healthy) == len(state.members)
    refusals = [str(refusal) for refusal in planned.refusals if refusal.code == apiservers.CODE and can_avert]
    offer = situation.run.options.confirmations.offer if options.update_apiserver is None else None
    if not situation.run.dry_run and (notice or (refusals and offer)):
        situation.announce("notice", text=notice or refusals[0])
        if offer and offer(f"{situation.cluster.name}: give the API servers all members now? Each restarts once."):
            return situation.with_inputs(options._replace(all_members=True))
    return replace(situation, notes=(*situation.notes, notice)) if notice else situation
