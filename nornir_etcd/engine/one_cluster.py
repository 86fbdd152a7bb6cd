"""Runs a command on one cluster: observe, plan, apply, check, report."""

import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.apply.stops import run_to_end
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.isolation import isolated_nornir
from nornir_etcd.engine.leaving import leaving_hosts_to_read
from nornir_etcd.engine.outcome import cluster_report
from nornir_etcd.engine.reading import read_for_checks
from nornir_etcd.engine.situation import ClusterProgress
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.state import cluster_state
from nornir_etcd.model.unfinished import REPLACEMENTS
from nornir_etcd.observe.cluster import observe
from nornir_etcd.plan.members.absence import is_retired
from nornir_etcd.plan.members.retired_data import retired_data_notes
from nornir_etcd.report.members import member_reports
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.unknown import NOT_ASKED

logger = logging.getLogger(__name__)


def run_command(command: Command, nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext) -> ClusterReport:
    """Run a command on one cluster, and return the cluster's report. Errors go into the report and are not raised."""
    if run.interrupted():  # The interrupt came while the cluster was waiting for a thread.
        return unfinished_report(cluster, f"{cluster.name}: not started: the run was interrupted")
    command = command.for_cluster(cluster)
    sequence = _run_unless_retired if _skips_retired(command, cluster) else command.sequence or run_default_sequence
    return run_and_report_errors(command, cluster, lambda: sequence(command, nr, inventory, cluster, run))


def _skips_retired(command: Command, cluster: Cluster) -> bool:
    """Whether the command leaves a retired cluster alone. A restore must not succeed by doing nothing."""
    replaces = command.plans is not None and not REPLACEMENTS.isdisjoint(command.plans.continues)
    return cluster.is_retiring and command.hosts != "none" and command.retires is None and not replaces


def _run_unless_retired(
    command: Command, nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext
) -> ClusterReport:
    """Run a command on a cluster whose members are all absent, if any is left: it still needs backups and checks."""
    with nornir_of(command, nr, inventory, cluster, run) as limited:
        state = cluster_state(cluster, observe(limited, cluster, ssh=run.options.ssh))
    if is_retired(state):
        outcome = Outcome.UNCHANGED if command.changes_hosts else Outcome.CHECKED
        notes = retired_data_notes(state)
        return ClusterReport(name=cluster.name, outcome=outcome, members=[], notes=notes, is_retired=True)
    return (command.sequence or run_default_sequence)(command, nr, inventory, cluster, run)


def run_default_sequence(
    command: Command, nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext
) -> ClusterReport:
    """Observe, plan, apply and check one cluster. This ignores `Command.sequence`, so a sequence may call it.

    Raises:
        NornirEtcdError: the cluster could not be processed at all.
    """
    with nornir_of(command, nr, inventory, cluster, run) as limited:
        return run_cluster(command, limited, cluster, run)


@contextmanager
def nornir_of(
    command: Command, nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext
) -> Iterator[Nornir]:
    """Yield Nornir with exactly those hosts of the cluster that the command reads."""
    members = command.hosts_in(cluster)
    if command.hosts in {"members", "with running former"}:
        members += leaving_hosts_to_read(
            nr, inventory, cluster, all_running=command.hosts != "members" and run.options.ssh
        )
    if run.shared and run.shared.has_hosts(member.name for member in members):
        yield run.shared.nr
        return
    with isolated_nornir(nr, [inventory.hosts[member.name] for member in members], dry_run=run.dry_run) as limited:
        yield limited


def run_cluster(command: Command, nr: Nornir, cluster: Cluster, run: RunContext) -> ClusterReport:
    """Run a command and return the cluster's report. `nr` must have exactly the hosts of the cluster."""
    if command.plans is not None:
        # `verify` does without the planners and actions, whose import would add a third to its start.
        from nornir_etcd.engine.changes import ChangeRunner  # noqa: PLC0415 - see above

        progress = ChangeRunner(command, command.plans).run(nr, cluster, run)
    else:
        progress = ClusterProgress(run_to_end(read_for_checks(command, nr, cluster, run)))
    return cluster_report(command, progress)


def run_and_report_errors(command: Command, cluster: Cluster, work: Callable[[], ClusterReport]) -> ClusterReport:
    """Call `work` and return its report. If it raises an error, return a failed report with that error."""
    try:
        return work()
    except NornirEtcdError as error:
        report = unfinished_report(cluster, str(error))
        return report if command.hosts_in(cluster) else report.model_copy(update={"members": []})
    except Exception as error:  # A bug must not prevent the reports of the other clusters.
        logger.exception("cluster %s", cluster.name)
        return unfinished_report(
            cluster, f"{cluster.name}: internal error: {type(error).__name__}: {error}; see the log"
        )


def unfinished_report(cluster: Cluster, reason: str, outcome: Outcome = Outcome.FAILED) -> ClusterReport:
    """Return the report of a cluster whose run has not started or has no result, with the reason."""
    members = member_reports(cluster, None, changed=(), now=datetime.now(tz=UTC), error=NOT_ASKED)
    return ClusterReport(name=cluster.name, outcome=outcome, members=members, error=reason)
