"""Describes `maintain` to the engine, with its readings, and reports what had filled a full database."""

from dataclasses import replace

from nornir_etcd.apply.trial_start.run import try_starts
from nornir_etcd.checks.data import database
from nornir_etcd.checks.members import consensus, data, reachability
from nornir_etcd.engine.command import Command, Locks, has_quorum
from nornir_etcd.engine.context import never_interrupted
from nornir_etcd.engine.one_cluster import run_command
from nornir_etcd.engine.preflight import Preflight
from nornir_etcd.engine.situation import Situation
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.state import ClusterState
from nornir_etcd.model.unfinished import ROLLOUTS, SHORT_STOPS
from nornir_etcd.observe.apiserver import is_compacted_by_clients
from nornir_etcd.observe.offline_tool import find_tool
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.plan import guards
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.compaction import is_near_quota
from nornir_etcd.plan.data.maintenance import Maintenance, hosts_to_stop, plan_maintenance
from nornir_etcd.plan.planner import Planner
from nornir_etcd.plan.space import nospace_alarms
from nornir_etcd.plan.start.verdict import needed_trial
from nornir_etcd.report.model import ClusterReport
from nornir_etcd.report.usage.text import usage_sentence
from nornir_etcd.runbooks.commands.live_usage import live_usage_command
from nornir_etcd.runbooks.commands.move_leader import choose_leaders
from nornir_etcd.runbooks.commands.other_tools import read_backups_if_unmanaged
from nornir_etcd.runbooks.commands.saved_usage import backup_usage_command


def maintain_command(maintenance: Maintenance) -> Command:
    """Return the `Command` that describes `maintain` with these arguments."""
    return Command(
        inputs=(maintenance,),
        surveys=choose_leaders,
        reads=(expect_maintenance, read_client_compaction, read_backups_if_unmanaged, read_offline_readiness),
        plans=Planner(
            plan_maintenance,
            needs=Fact.GATE | Fact.DEEP,
            continues=SHORT_STOPS,
            independent_of=ROLLOUTS,
            refuses=(guards.other_etcd, *guards.UNCLEAR_CLUSTER),
            needs_hosts=False,
        ),
        preflight=Preflight(without_tls=None),
        locks=Locks(etcd=accepts_writes),
        checks=(reachability.check, data.check, database.check, consensus.check),
        adds_to_report=with_usage_if_full,
    )


def expect_maintenance(situation: Situation) -> Situation:
    """Keep the checks from advising the command that has just run."""
    return replace(situation, is_maintained=True)


def read_client_compaction(situation: Situation) -> Situation:
    """Read whether clients compact the cluster, if its database is near the quota."""
    by_clients = is_near_quota(situation.state) and is_compacted_by_clients(situation.nr, situation.state)
    return situation.with_inputs(situation.desired.get(Maintenance)._replace(is_compacted_by_clients=by_clients))


def read_offline_readiness(situation: Situation) -> Situation:
    """Look for the offline tool and run a trial start on each host whose member must stop to be defragmented.

    The plan, and so a dry run, can then show what prevents the defragmentation.
    """
    unread = situation.desired.get(Maintenance)._replace(tools={}, trials={})
    hosts = hosts_to_stop(situation.desired.with_inputs(unread), situation.state)
    state = situation.state
    tools = run_on_hosts(situation.nr, find_tool, hosts=hosts, state=state)
    starts = [start for member in state.on(hosts) if (start := needed_trial(member, state, "offline"))]
    return situation.with_inputs(unread._replace(tools=tools, trials=try_starts(situation.nr, starts)))


def accepts_writes(state: ClusterState) -> bool:
    """Whether the lock can be written to etcd, which requires a quorum and a database that is not full."""
    return has_quorum(state) and not nospace_alarms(state)


def with_usage_if_full(report: ClusterReport, situation: Situation) -> ClusterReport:
    """Add to the report which keys had filled the database, if it was full or nearly full.

    Counting comes last so that it does not delay the repair. It uses this run's backup, which still has the compacted
    revisions. If there is no backup, or no key to decrypt it, the cluster's current keys are counted.
    """
    run = situation.run
    was_full = any(step.action in (Action.COMPACT, Action.DISARM_NOSPACE) for step in report.plan)
    if not was_full or run.dry_run:
        return report
    sources = [(live_usage_command(run.name), "the database now has")]
    if report.backup:
        sources.insert(0, (backup_usage_command(run.name, report.backup.id), "the database was filled by"))
    run = run._replace(interrupted=never_interrupted)  # The repair is complete, so a signal leaves no work undone.
    nr = situation.nr
    leaving = tuple(host for host in situation.given.leaving if host.name in nr.inventory.hosts)
    cluster = replace(situation.given, leaving=leaving)
    for counting, subject in sources:
        counted = run_command(counting, nr, nr.inventory, cluster, run)
        if counted.usage:
            note = f"{subject}: {usage_sentence(counted.usage)}"
            return report.model_copy(update={"usage": counted.usage, "notes": [*report.notes, note]})
    return report.model_copy(
        update={"notes": [*report.notes, f"what fills the database is not known: {counted.error}"]}
    )
