"""Counts what fills the database of a running cluster."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from functools import partial
from typing import TYPE_CHECKING

from nornir.core import Nornir
from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_etcd.backups.contents import PassingContents
from nornir_etcd.engine.absence import read_absence
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.one_cluster import nornir_of
from nornir_etcd.engine.outcome import cluster_report
from nornir_etcd.engine.progress import progress_callback
from nornir_etcd.engine.reading import read_cluster
from nornir_etcd.engine.situation import ClusterProgress, Situation
from nornir_etcd.etcd.answers import MemberStatus, Scrape
from nornir_etcd.etcd_client.errors import refusal_cause
from nornir_etcd.etcd_client.lease import count_leases
from nornir_etcd.etcd_client.route import Route, etcd_client
from nornir_etcd.etcd_client.rpc import member_status
from nornir_etcd.etcd_client.scan import KeyScan
from nornir_etcd.etcd_client.snapshot import snapshot_chunks
from nornir_etcd.exceptions import EtcdRefused, EtcdUnreachable, NornirEtcdError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState, denial_hiding_quorum
from nornir_etcd.observe.metrics import scrape
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.plan.data.backup import snapshot_sender
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.report.usage.advice import with_advice
from nornir_etcd.report.usage.clients import member_usage
from nornir_etcd.report.usage.model import MemberUsage, UsageReport
from nornir_etcd.report.usage.tally import UsageTally
from nornir_etcd.runbooks.commands.saved_usage import count_contents
from nornir_etcd.ssh.tunnel import existing_tunnel
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

PAGE_TIMEOUT_FACTOR = 10
"""The timeout for one page of keys, in multiples of etcd_timeout. The member may read large values from disk."""


def count_live(command: Command, nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext) -> ClusterReport:
    """Count the keys of a running cluster, and return its report with the result or the error."""
    with nornir_of(command, nr, inventory, cluster, run) as limited:
        situation = read_cluster(command, limited, cluster, run, Fact.NONE)
        report = cluster_report(command, ClusterProgress(situation))
        try:
            return report.model_copy(update={"usage": _live_usage(situation)})
        except NornirEtcdError as error:
            return report.model_copy(update={"outcome": Outcome.FAILED, "error": str(error)})


def live_usage_command(name: str) -> Command:
    """Return the command that counts the keys of a running cluster."""
    return Command(name, locks=None, sequence=count_live)


def _live_usage(situation: Situation) -> UsageReport:
    """Read all keys from one of the selected members, a follower if possible, and return what fills its database.

    Raises:
        EtcdError: no member answers, or the one that is read stops answering or refuses.
        BackupError: its database is damaged, or TMPDIR is full.
        StepFailed: the run was interrupted.
        PkiError: the controller has no client certificate.
        RemoteError: the tunnel to the member cannot be opened.
    """
    member = member_to_read(situation.state, situation.run.scope)
    now = datetime.now(tz=UTC)
    client = etcd_client(situation.nr.inventory.hosts[member.name], situation.nr.config, member)
    timeout = member.settings.etcd_timeout * PAGE_TIMEOUT_FACTOR
    status = member_status(client, timeout=timeout)
    begin = partial(progress_callback, situation.announce, member.name, interrupted=situation.run.interrupted)
    source = {
        "source": f"member {member.name}",
        "live": True,
        "taken_at": now,
        "db_size_in_use": status.db_size_in_use,
        # The members' memory is measured first, because reading the keys increases it.
        "members": _member_usages(situation),
    }
    try:
        return _count_snapshot(client, member, status, begin(status.db_size), source)
    except EtcdRefused as error:
        if refusal_cause(error) != "no role":
            raise
    return _count_ranges(client, member, status, begin(status.db_size_in_use), source)


def _count_snapshot(
    client: MultiEndpointEtcd3Client,
    member: MemberState,
    status: MemberStatus,
    report_progress: Callable[[int], None],
    source: Mapping[str, object],
) -> UsageReport:
    """Count the keys in the member's snapshot while it passes by. No client of the member waits for that."""
    snapshot = snapshot_chunks(
        client,
        timeout=member.settings.etcd_snapshot_timeout,
        db_size=status.db_size,
        report_progress=lambda done, _total: report_progress(done),
    )
    with snapshot as (size, chunks):
        return count_contents(PassingContents(member.name, size, chunks), is_live_snapshot=True, **source)


def _count_ranges(
    client: MultiEndpointEtcd3Client,
    member: MemberState,
    status: MemberStatus,
    report_progress: Callable[[int], None],
    source: Mapping[str, object],
) -> UsageReport:
    """Count the keys page by page, for a user who may read them all, but lacks the role root that a snapshot needs."""
    timeout = member.settings.etcd_timeout
    leases = read_or_unknown(lambda: count_leases(client, timeout=timeout))
    lease_count, is_estimated = (None, False) if isinstance(leases, Unknown) else leases
    scan = KeyScan(client, timeout=timeout * PAGE_TIMEOUT_FACTOR, report_progress=report_progress)
    compact_revision = scan.compact_revision
    usage = UsageTally(scan, scan.prefixes).report(
        revision=scan.revision,
        last_revision=scan.last_revision,
        compact_revision=compact_revision,
        db_size=status.db_size,
        lease_count=lease_count,
        is_lease_count_estimated=is_estimated,
        **source,
    )
    return with_advice(usage)


def _member_usages(situation: Situation) -> list[MemberUsage]:
    """Read each member's number of watchers and memory use. Members that returned no status are not asked."""

    def read_metrics(task: Task) -> Maybe[Scrape]:
        route = Route(
            task.host, task.nornir.config, situation.cluster.member(task.host.name), existing_tunnel(task.host)
        )
        return read_or_unknown(lambda: scrape(route))

    answering = [member.name for member in situation.state.members if member.status]
    scrapes = run_on_hosts(situation.nr, read_metrics, hosts=answering)
    successful = {name: result for name, result in scrapes.items() if isinstance(result, Scrape)}
    return [member_usage(member.name, successful.get(member.name)) for member in situation.state.members]


def member_to_read(state: ClusterState, scope: frozenset[str]) -> MemberState:
    """Return the member from which to read the keys. Without a quorum, any selected member that answers will do."""
    selected = state.on(scope)
    # The observation is not deep, so it shows missing permissions only if etcd has denied a key or the status.
    if refusal := state.user_refusal or denial_hiding_quorum(state):
        raise EtcdRefused(refusal.fault.reason, host=state.name, remedy=refusal.fault.remedy)
    if absence := read_absence(state):
        raise EtcdUnreachable(absence.problem, host=state.name, remedy=absence.remedy)
    if name := snapshot_sender(state, scope) or next((member.name for member in selected if member.status), ""):
        return state.member(name)
    reasons = (member.endpoint.status.reason for member in selected if isinstance(member.endpoint.status, Unknown))
    problem = f"no member answers ({next(reasons, 'none is selected')})"
    remedy = "start one, or count a backup"
    raise EtcdUnreachable(problem, host=state.name, remedy=remedy)
