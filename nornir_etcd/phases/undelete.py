"""What `undelete` reads: the deleted objects, and what the cluster has of those that they refer to."""

from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, field, replace
from functools import cache, partial
from pathlib import Path

from nornir.core import Nornir
from nornir.core.inventory import Host, Inventory

from nornir_etcd.apply.data.objects import Undeletion
from nornir_etcd.connect.route import etcd_client
from nornir_etcd.exceptions import BackupError, NornirEtcdError, StepFailed, argument
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.objects import NAMESPACES, ObjectId, metadata
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import no_quorum
from nornir_etcd.objects import history, present
from nornir_etcd.objects.api import Api
from nornir_etcd.objects.control_plane import DEFAULT_PREFIX, ControlPlane, find_control_plane
from nornir_etcd.objects.decoder import Decoder, started_decoder
from nornir_etcd.objects.finding import MOST_BACKUPS, Opener, find_objects
from nornir_etcd.objects.history import History
from nornir_etcd.objects.listing import MOST_LISTED, deleted_objects
from nornir_etcd.objects.reader import Reader
from nornir_etcd.objects.saved import chosen_backups, opened_source
from nornir_etcd.objects.search import Search
from nornir_etcd.objects.source import Source
from nornir_etcd.objects.terminating import terminating_namespaces
from nornir_etcd.observe.apiserver import with_readiness
from nornir_etcd.phases.usage import PAGE_TIMEOUT_FACTOR, progress_callback, reading_member
from nornir_etcd.plan.objects.choice import Item
from nornir_etcd.plan.objects.planner import Choice
from nornir_etcd.plan.objects.request import Request
from nornir_etcd.report.data.objects import ObjectReport
from nornir_etcd.report.model import ClusterReport
from nornir_etcd.run.command import Command
from nornir_etcd.run.context import RunContext
from nornir_etcd.run.isolation import isolated
from nornir_etcd.run.one_cluster import run_alone
from nornir_etcd.run.situation import Situation
from nornir_etcd.ssh.tunnel import Tunnel

KEEP_HISTORY = "API servers compact etcd's history every 5 minutes; `nornir-etcd backup create` keeps it"
LISTED = (
    "Pods, ReplicaSets and other objects that controllers make are not listed; "
    "`nornir-etcd undelete NAMESPACE --dry-run` also finds what existed only for some minutes"
)


@dataclass
class Session:
    """What a run keeps between its readings, and for its report.

    Attributes:
        opened: closes the connections when the run ends.
        via: the host of the API server, if the operator has named one.
        listed: the objects of a run without targets.
        undeletion: those of a run with targets.
    """

    opened: ExitStack
    via: Host | None = None
    listed: list[ObjectReport] = field(default_factory=list, repr=False)
    undeletion: Undeletion | None = None


def run_undelete(
    command: Command, nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext
) -> ClusterReport:
    """Run the command, and add each object to its report."""
    (request,) = (value for value in command.inputs if isinstance(value, Request))
    if request.folder is not None and len(run.clusters) > 1:
        request = request._replace(folder=request.folder / cluster.name)
    if request.via and request.via not in inventory.hosts:
        raise StepFailed(argument("via"), expected="a host of the inventory", found=repr(request.via))
    with ExitStack() as opened:
        session = Session(opened)
        if request.via and request.via not in {member.name for member in cluster.members}:
            others = opened.enter_context(isolated(nr, [inventory.hosts[request.via]], dry_run=run.dry_run))
            session.via = others.inventory.hosts[request.via]
        reads = (partial(_read, session),)
        report = run_alone(command._replace(inputs=(request,), reads=reads), nr, inventory, cluster, run)
    objects = list(map(_row, session.undeletion.items.values())) if session.undeletion else session.listed
    return report.model_copy(update={"objects": objects})


def _row(item: Item) -> ObjectReport:
    return ObjectReport(
        **item.id._asdict(),
        state=item.state,
        source=item.source,
        reason=item.reason,
        remedy=item.remedy,
        differences=list(item.differences),
    )


def _read(session: Session, situation: Situation) -> Situation:
    """Read the objects, once for a run: the history may be compacted while the operator confirms the plan."""
    if situation.desired.find(Choice):
        return situation
    if not situation.desired.get(Request).targets:
        return _with_list(session, situation)
    if situation.state.life != "live":
        return replace(situation, blocked=(no_quorum(situation.state, "make a majority of its members healthy first"),))
    try:
        return _with_objects(session, situation)
    except NornirEtcdError as error:
        return replace(situation, blocked=(Refusal.of("undelete.source", error, situation.cluster.name),))


def _with_objects(session: Session, situation: Situation) -> Situation:
    request = situation.desired.get(Request)
    check = partial(_check_interrupt, situation.run)
    kubeconfig = f"{situation.cluster.members[0].settings.kube_base_dir}/admin.conf"
    plane = _control_plane(session, situation, kubeconfig)
    tunnel = session.opened.enter_context(closing(Tunnel(plane.host, situation.nr.config)))
    api = session.opened.enter_context(closing(Api(plane.server(), tunnel)))
    cluster = _history(situation)
    _check_same_cluster(api, cluster, plane.prefix)
    catalogue = api.catalogue()
    with ExitStack() as temporary:
        decoder = cache(partial(_decoder, temporary, situation, plane))
        reader = Reader(plane.prefix, catalogue, cluster, decoder, check)
        search = Search(reader, cluster, reads_existing=request.folder is not None)
        findings = find_objects(search, request, partial(_openers, situation))
    names = findings.objects.keys()
    namespaces = {name.name if name.resource == NAMESPACES else name.namespace for name in names} - {""}
    items, existing = present.read_items(
        api, catalogue, list(findings.objects.values()), creates=request.folder is None
    )
    session.undeletion = Undeletion(api, {item.id: item for item in items}, dict(existing.uids), check)
    choice = Choice(items, plane.host.name, terminating_namespaces(api, catalogue, namespaces))
    if situation.run.dry_run and any(item.source == history.NAME and item.state == "planned" for item in items):
        findings.notes.append(KEEP_HISTORY)
    return replace(situation.with_inputs(choice, session.undeletion), notes=(*situation.notes, *findings.notes))


def _check_same_cluster(api: Api, cluster: History, prefix: bytes) -> None:
    """Check that an API server stores its objects in this etcd.

    Raises:
        StepFailed: it does not.
    """
    name = ObjectId(NAMESPACES, "", "kube-system")
    served = metadata(api.find(name.url("v1")) or {})
    stored = cluster.version(name.key(prefix), cluster.revision)
    has_uid = stored and (stored.value.startswith(b"k8s:enc:") or str(served.get("uid")).encode() in stored.value)
    if not (stored and has_uid and str(stored.modified) == served.get("resourceVersion")):
        remedy = f"name a host of this cluster's control plane with {argument('via')}"
        raise StepFailed("its API server does not use this etcd", host=api.host, remedy=remedy)


def _with_list(session: Session, situation: Situation) -> Situation:
    request = situation.desired.get(Request)
    cluster = _history(situation)
    prefix = DEFAULT_PREFIX
    with suppress(NornirEtcdError):  # the list needs no API server
        prefix = _control_plane(session, situation, "").prefix
    sources: dict[ObjectId, str] = {}
    notes = []

    def compare(source: Source) -> None:
        notes.append(f"compared with {source.name}")
        for name in deleted_objects(source, cluster, prefix, request.namespace):
            _check_interrupt(situation.run)
            if len(sources) == MOST_LISTED:
                notes.append(f"only {MOST_LISTED:,} are listed: select a namespace with {argument('namespace')}")
                return
            sources.setdefault(name, source.name)

    if request.source is None:
        compare(cluster)
    try:
        for opened in _openers(situation)[:1]:
            with opened() as source:
                compare(source)
    except BackupError as error:
        if request.source is not None:
            raise
        notes.append(f"not compared with a backup: {error}")
    session.listed = [ObjectReport(**name._asdict(), state="deleted", source=sources[name]) for name in sorted(sources)]
    return replace(situation, notes=(*situation.notes, *notes, LISTED))


def _control_plane(session: Session, situation: Situation, kubeconfig: str) -> ControlPlane:
    via = situation.desired.get(Request).via
    state = situation.state
    ready = with_readiness(situation.nr, situation.observation).ready_apiservers if kubeconfig and not via else ()
    # Where readiness is not known, health tells: kubeadm gives each API server only the member of its own host.
    members = sorted(
        state.on({via} if via else situation.run.scope),
        key=lambda member: (member.name not in ready, member.name not in state.healthy, member.name == state.leader),
    )
    hosts = [situation.nr.inventory.hosts[member.name] for member in members if member.host.error is None or via]
    timeout = max(member.settings.etcd_host_timeout for member in situation.cluster.members)
    return find_control_plane([session.via] if session.via else hosts, situation.nr.config, kubeconfig, timeout)


def _history(situation: Situation) -> History:
    member = reading_member(situation.state, situation.run.scope)
    client = etcd_client(situation.nr.inventory.hosts[member.name], situation.nr.config, member)
    return History(client, member.settings.etcd_timeout * PAGE_TIMEOUT_FACTOR)


def _decoder(temporary: ExitStack, situation: Situation, plane: ControlPlane) -> Decoder:
    state = situation.state
    running = [member for member in state.on(state.healthy) if member.host.error is None]
    if not running:
        raise StepFailed("no host of a healthy member can be read", remedy="see `nornir-etcd verify`")
    member = next((member for member in running if member.name == plane.host.name), running[0])
    host = situation.nr.inventory.hosts[member.name]
    return temporary.enter_context(started_decoder(plane, host, member, situation.nr.config))


def _openers(situation: Situation) -> Sequence[Opener]:
    """Return a function for each backup or file that opens it, the newest first."""
    source = situation.desired.get(Request).source
    name = situation.cluster.name
    settings = situation.cluster.members[0].settings
    begin = partial(
        progress_callback, situation.announce, name, interrupted=situation.run.interrupted, step="read-backup"
    )
    saved = [source] if isinstance(source, Path) else chosen_backups(settings, name, source or "")[:MOST_BACKUPS]
    return [partial(opened_source, settings, backup, begin) for backup in saved]


def _check_interrupt(run: RunContext) -> None:
    if run.interrupted():
        raise StepFailed("undelete was interrupted", remedy="run the same command again")
