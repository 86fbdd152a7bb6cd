"""Describes `undelete` to the engine, and reads the deleted objects and the existing objects that they refer to."""

import shutil
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cache, partial
from pathlib import Path

from nornir.core import Nornir
from nornir.core.inventory import Host, Inventory

from nornir_etcd.apply.undelete.api import KubernetesClient
from nornir_etcd.apply.undelete.search import history, present
from nornir_etcd.apply.undelete.search.all_sources import MAX_BACKUPS, SearchResult, find_objects
from nornir_etcd.apply.undelete.search.control_plane import DEFAULT_PREFIX, ControlPlane, find_control_plane
from nornir_etcd.apply.undelete.search.decoder import start_decoder
from nornir_etcd.apply.undelete.search.decoding import Decoder
from nornir_etcd.apply.undelete.search.history import open_history
from nornir_etcd.apply.undelete.search.listing import list_deleted
from nornir_etcd.apply.undelete.search.reader import ObjectReader
from nornir_etcd.apply.undelete.search.rows import listed_row, object_rows, search_notes
from nornir_etcd.apply.undelete.search.saved import ProgressStarter, chosen_backups, open_saved_source
from nornir_etcd.apply.undelete.search.source import ObjectSource
from nornir_etcd.apply.undelete.search.terminating import terminating_namespaces
from nornir_etcd.apply.undelete.search.timeline import Opener
from nornir_etcd.apply.undelete.undeletion import Undeletion
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.isolation import isolated_nornir
from nornir_etcd.engine.one_cluster import run_default_sequence
from nornir_etcd.engine.preflight import Preflight
from nornir_etcd.engine.progress import progress_callback
from nornir_etcd.engine.situation import Situation
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.etcd_client.rpc import linearizable_read
from nornir_etcd.exceptions import InventoryError, NornirEtcdError, StepFailed, argument
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.objects import NAMESPACES, ObjectId, metadata
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import no_quorum_refusal
from nornir_etcd.model.unfinished import ROLLOUTS, SHORT_STOPS
from nornir_etcd.observe.apiserver import observe_readiness
from nornir_etcd.plan import guards
from nornir_etcd.plan.planner import Planner
from nornir_etcd.plan.step import Plan
from nornir_etcd.plan.undelete.planner import ChosenObjects, plan_undelete
from nornir_etcd.plan.undelete.request import (
    UndeleteRequest,
    apply_exclusions,
    chosen_time,
    parse_exclusions,
    parse_targets,
)
from nornir_etcd.report.advised_commands import UNDELETE_COMMAND, with_options
from nornir_etcd.report.commands import WRAP_COLUMNS
from nornir_etcd.report.model import ClusterReport, ObjectReport, Outcome
from nornir_etcd.report.undelete.console import question_text
from nornir_etcd.runbooks.arguments import names_backup
from nornir_etcd.runbooks.commands.live_usage import PAGE_TIMEOUT_FACTOR, member_to_read
from nornir_etcd.ssh.tunnel import Tunnel

KEEP_HISTORY = "API servers compact etcd's history every 5 minutes; `nornir-etcd backup create` keeps it"
LISTED = "finished Jobs, and Pods and other objects that controllers make, are not listed"


@dataclass
class UndeleteSession:
    """The state that `undelete` keeps for one cluster between its readings, and for its report.

    Attributes:
        opened: the stack that closes the connections when the run ends.
        via: the host of the API server, if the operator has named one.
        listed: the deleted objects, if the run only lists them.
        findings: the result of the search, if the operator has named objects to bring back.
        undeletion: the status of each object to bring back.
    """

    opened: ExitStack
    via: Host | None = None
    listed: list[ObjectReport] = field(default_factory=list, repr=False)
    findings: SearchResult | None = field(default=None, repr=False)
    undeletion: Undeletion | None = None

    def rows(self) -> list[ObjectReport]:
        """Return a row of the report for each object, with the object's current status."""
        if self.undeletion and self.findings:
            return object_rows(self.undeletion.items.values(), self.findings)
        return self.listed


def undelete_command(
    *,
    objects: str | Iterable[str] | None,
    namespace: str,
    source: str | Path | None,
    at: str | datetime | None,
    exclude: str | Iterable[str] | None,
    to_folder: str | Path | None,
    via: str,
) -> Command:
    """Return the `Command` that describes `undelete` with these arguments."""
    targets = parse_targets(objects, namespace or "")
    for name, value in {"to_folder": to_folder, "at": at, "exclude": exclude}.items():
        if value and not targets:
            raise InventoryError(f"{argument(name)}: name the namespace or the objects to bring back")
    time = chosen_time(at, datetime.now(UTC))
    saved = Path(source).expanduser() if source and not names_backup(source) else source or None
    folder = Path(to_folder).expanduser() if to_folder else None
    planner = Planner(
        plan_undelete, independent_of=SHORT_STOPS | ROLLOUTS, refuses=guards.UNCLEAR_CLUSTER, needs_hosts=False
    )
    return Command(
        inputs=(UndeleteRequest(targets, namespace or "", saved, folder, via or "", time, parse_exclusions(exclude)),),
        plans=planner if targets else None,
        preflight=Preflight(without_tls=None, access=None, checks=()),
        # A hold does not matter, because `undelete` disturbs no member.
        locks=Locks(respects_hold=False) if targets and folder is None else None,
        sequence=run_undelete,
    )


def run_undelete(
    command: Command, nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext
) -> ClusterReport:
    """Run the command, and add each object to its report."""
    (request,) = (value for value in command.inputs if isinstance(value, UndeleteRequest))
    if request.folder is not None and len(run.clusters) > 1:
        request = request._replace(folder=request.folder / cluster.name)
    if request.via and request.via not in inventory.hosts:
        raise StepFailed(argument("via"), expected="a host of the inventory", found=repr(request.via))
    with ExitStack() as opened:
        session = UndeleteSession(opened)
        if request.via and request.via not in {member.name for member in cluster.members}:
            via_nr = opened.enter_context(isolated_nornir(nr, [inventory.hosts[request.via]], dry_run=run.dry_run))
            session.via = via_nr.inventory.hosts[request.via]
        command, run = with_plan_in_question(command, run, session.rows)
        reads = (partial(_read_once, session),)
        report = run_default_sequence(command._replace(inputs=(request,), reads=reads), nr, inventory, cluster, run)
    report = report.model_copy(update={"objects": session.rows()})
    return with_options(report, UNDELETE_COMMAND, _suggested_options(request, inventory, cluster))


def with_plan_in_question(
    command: Command, run: RunContext, rows: Callable[[], list[ObjectReport]]
) -> tuple[Command, RunContext]:
    """Return copies of the command and the run whose confirmation prompt begins with the planned objects and notes.

    Plan and prompt are one text, so that another cluster's plan cannot be printed between them.

    Args:
        command: the command for one cluster.
        run: the run's context. It is returned unchanged if there is no prompt.
        rows: a function that returns the objects after they have been read.
    """
    confirm = run.options.confirmations.confirm
    if not callable(confirm):
        return command, run
    notes: list[str] = []

    def keep_notes(plan: Plan, situation: Situation) -> Situation:
        notes[:] = [*situation.notes, *plan.notes]
        return situation

    def ask(question: str) -> str:
        planned = ClusterReport(name="", outcome=Outcome.PLANNED, members=[], objects=rows(), notes=notes)
        return confirm(
            question_text(planned, question, shutil.get_terminal_size((WRAP_COLUMNS, 0)).columns or WRAP_COLUMNS)
        )

    options = run.options._replace(confirmations=run.options.confirmations._replace(confirm=ask))
    return command._replace(asks=(*command.asks, keep_notes)), run._replace(options=options)


def _suggested_options(request: UndeleteRequest, inventory: Inventory, cluster: Cluster) -> list[str]:
    """Return the options that a suggested `undelete` command needs to use the same cluster and the same source."""
    members = [member.name for member in cluster.members]
    has_other_hosts = inventory.hosts.keys() - {*members, request.via}
    options = {"--hosts": has_other_hosts and ",".join(members), "--via": request.via, "--from": request.source}
    return [word for name, value in options.items() if value for word in (name, str(value))]


def _read_once(session: UndeleteSession, situation: Situation) -> Situation:
    """Read the deleted objects, only once in a run: etcd may be compacted while the operator confirms the plan."""
    if situation.desired.find(ChosenObjects):
        return situation
    if not situation.desired.get(UndeleteRequest).targets:
        return _list_objects(session, situation)
    if situation.state.phase != "live":
        return replace(
            situation, blocked=(no_quorum_refusal(situation.state, "make a majority of its members healthy first"),)
        )
    try:
        return _read_objects(session, situation)
    except NornirEtcdError as error:
        return replace(situation, blocked=(Refusal.of("undelete.source", error, situation.cluster.name),))


def _read_objects(session: UndeleteSession, situation: Situation) -> Situation:
    request = situation.desired.get(UndeleteRequest)
    check = partial(_check_interrupt, situation.run)
    kubeconfig = f"{situation.cluster.members[0].settings.kube_base_dir}/admin.conf"
    plane = _control_plane(session, situation, kubeconfig)
    tunnel = session.opened.enter_context(closing(Tunnel(plane.host, situation.nr.config)))
    api = session.opened.enter_context(closing(KubernetesClient(plane.server(), tunnel)))
    catalogue = api.catalogue()
    with ExitStack() as temporary:
        cluster = temporary.enter_context(_open_history(situation, plane.prefix))
        _check_same_cluster(api, cluster)
        reader = ObjectReader(catalogue, cache(partial(_start_decoder, temporary, situation, plane)), check)
        findings = find_objects(cluster, reader, request, partial(_openers, situation, plane.prefix))
    session.findings = findings._replace(objects=apply_exclusions(findings.objects, request.exclusions, catalogue))
    objects = [deleted.stored for deleted in session.findings.objects.values()]
    names = [stored.id for stored in objects if not stored.skipped]
    namespaces = {name.name if name.resource == NAMESPACES else name.namespace for name in names} - {""}
    items, existing = present.read_items(api, catalogue, objects, creates=request.folder is None)
    session.undeletion = Undeletion(api, {item.id: item for item in items}, dict(existing.uids), check)
    choice = ChosenObjects(items, plane.host.name, terminating_namespaces(api, catalogue, namespaces))
    notes = search_notes(items, session.findings)
    if situation.run.dry_run and any(item.source == history.NAME and item.state == "planned" for item in items):
        notes.append(KEEP_HISTORY)
    return replace(situation.with_inputs(choice, session.undeletion), notes=(*situation.notes, *notes))


def _check_same_cluster(api: KubernetesClient, cluster: ObjectSource) -> None:
    """Check that an API server stores its objects in this etcd.

    Raises:
        StepFailed: the API server uses another etcd.
    """
    name = ObjectId(NAMESPACES, "", "kube-system")
    served = metadata(api.find(name.url("v1")) or {})
    stored = cluster.version(name)
    has_uid = stored and (stored.value.startswith(b"k8s:enc:") or str(served.get("uid")).encode() in stored.value)
    if not (stored and has_uid and str(stored.modified) == served.get("resourceVersion")):
        remedy = f"name a host of this cluster's control plane with {argument('via')}"
        raise StepFailed("its API server does not use this etcd", host=api.host, remedy=remedy)


def _list_objects(session: UndeleteSession, situation: Situation) -> Situation:
    request = situation.desired.get(UndeleteRequest)
    prefix = DEFAULT_PREFIX
    with suppress(NornirEtcdError):  # Listing works without an API server.
        prefix = _control_plane(session, situation, "").prefix
    with _open_history(situation, prefix) as cluster:
        check = partial(_check_interrupt, situation.run)
        missing, notes = list_deleted(cluster, request, partial(_openers, situation, prefix), check)
    session.listed = list(map(listed_row, missing))
    return replace(situation, notes=(*situation.notes, *notes, LISTED))


def _control_plane(session: UndeleteSession, situation: Situation, kubeconfig: str) -> ControlPlane:
    via = situation.desired.get(UndeleteRequest).via
    state = situation.state
    ready = observe_readiness(situation.nr, situation.observation).ready_apiservers if kubeconfig and not via else ()
    # If readiness is unknown, the member's health stands in for it: kubeadm's API servers use only the local member.
    members = sorted(
        state.on({via} if via else situation.run.scope),
        key=lambda member: (member.name not in ready, member.name not in state.healthy, member.name == state.leader),
    )
    hosts = [situation.nr.inventory.hosts[member.name] for member in members if member.host.error is None or via]
    timeout = max(member.settings.etcd_host_timeout for member in situation.cluster.members)
    return find_control_plane([session.via] if session.via else hosts, situation.nr.config, kubeconfig, timeout)


def _open_history(situation: Situation, prefix: bytes) -> AbstractContextManager[ObjectSource]:
    member = member_to_read(situation.state, situation.run.scope)
    client = etcd_client(situation.nr.inventory.hosts[member.name], situation.nr.config, member)
    if situation.state.phase == "live":  # After a linearizable read, even a follower has every confirmed deletion.
        linearizable_read(client, timeout=member.settings.etcd_timeout * PAGE_TIMEOUT_FACTOR)
    return open_history(client, member.settings.etcd_snapshot_timeout, prefix, _progress(situation, "read-history"))


def _start_decoder(temporary: ExitStack, situation: Situation, plane: ControlPlane) -> Decoder:
    state = situation.state
    running = [member for member in state.on(state.healthy) if member.host.error is None]
    if not running:
        raise StepFailed("no host of a healthy member can be read", remedy="see `nornir-etcd verify`")
    member = next((member for member in running if member.name == plane.host.name), running[0])
    host = situation.nr.inventory.hosts[member.name]
    return temporary.enter_context(start_decoder(plane, host, member, situation.nr.config))


def _openers(situation: Situation, prefix: bytes) -> Sequence[Opener]:
    """Return functions that each open one backup or file to search, beginning with the newest."""
    request = situation.desired.get(UndeleteRequest)
    settings = situation.cluster.members[0].settings
    begin = _progress(situation, "read-backup")
    if isinstance(request.source, Path):
        return [partial(open_saved_source, settings, request.source, prefix, begin)]
    backups = chosen_backups(settings, situation.cluster.name, request.source or "")
    # Only the first backup after the chosen time is searched, because later backups have less of what existed then.
    later = sum(backup.time > request.at for backup in backups) if request.at else 0
    backups = backups[max(0, later - 1) :][:MAX_BACKUPS]
    return [partial(open_saved_source, settings, backup, prefix, begin) for backup in backups]


def _progress(situation: Situation, step: str) -> ProgressStarter:
    name = situation.cluster.name
    return partial(progress_callback, situation.announce, name, interrupted=situation.run.interrupted, step=step)


def _check_interrupt(run: RunContext) -> None:
    if run.interrupted():
        raise StepFailed("undelete was interrupted", remedy="run the same command again")
