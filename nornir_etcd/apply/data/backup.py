"""Saves a backup of a cluster: a member's database and, always encrypted, the files to rebuild its hosts.

A backup that `upgrade` or another change saves also contains that run's lock, in keys below `nornir-etcd/`.
"""

import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager
from dataclasses import asdict, replace
from datetime import UTC, datetime
from pathlib import PurePosixPath
from typing import NamedTuple

from nornir.core.inventory import Host
from nornir.core.task import Result, Task

from nornir_etcd.apply.data.database import DatabaseStream, stream_database
from nornir_etcd.apply.data.private_content import (
    access_note,
    ca_key_notes,
    kubernetes_notes,
    read_private_content,
    with_private_content,
)
from nornir_etcd.apply.data.snapshot_facts import SnapshotFacts
from nornir_etcd.backups.archive import SourceFile, save_archive
from nornir_etcd.backups.catalogue import list_complete_backups, read_backup_history, save_record
from nornir_etcd.backups.retention import RetentionPolicy, prune_backups
from nornir_etcd.backups.store import Store, backup_store
from nornir_etcd.backups.taint import mark_tainted
from nornir_etcd.etcd.metrics import read_metrics
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.exceptions import BackupError, EtcdError
from nornir_etcd.model.backup_manifest import (
    DATABASE,
    V2_KEYS,
    BackedUpMember,
    Backup,
    BackupManifest,
    LineageBreak,
    MisdatedBackups,
)
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.divergence import Divergence
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.lineage import BackupHistory, break_remedy, break_text
from nornir_etcd.model.member_state import MemberState, known_status
from nornir_etcd.model.observation import ClusterObservation, EndpointObservation
from nornir_etcd.model.paths import KEY_MODE
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.cluster import observe_from_one_host
from nornir_etcd.observe.metrics import observe_metrics
from nornir_etcd.observe.snapshots import Digests
from nornir_etcd.observe.v2_keys import has_v2_keys, may_serve_v2
from nornir_etcd.plan.data.saved_cas import used_cas
from nornir_etcd.plan.sides import new_record
from nornir_etcd.report.figures import plural, size
from nornir_etcd.report.model import BackupReport
from nornir_etcd.ssh.tunnel import existing_tunnel
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util.threads import ThreadPool


class SavedBackup(NamedTuple):
    """A backup that was saved.

    Attributes:
        manifest: the description of the backup's content.
        place: folder or URL of its store.
        notes: remarks such as what the backup lacks, one line each.
        removed: files of older backups that were removed after it was saved, as paths in the store.
        has_mutual_tls: whether the cluster uses mutual TLS, which `restore` requires.
        problems: those of the notes that are about something that has failed.
    """

    manifest: BackupManifest
    place: str
    notes: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()
    has_mutual_tls: bool = True
    problems: tuple[str, ...] = ()

    @property
    def id(self) -> str:
        """The backup's ID, which you can pass to `restore`."""
        return self.manifest.backup.id

    @property
    def path(self) -> str:
        """The path or URL of the backup's archive."""
        return self.manifest.path_in(self.place)

    @property
    def size(self) -> int:
        """The size of the archive in bytes."""
        return self.manifest.archive.size if self.manifest.archive else 0

    @property
    def report(self) -> BackupReport:
        """The backup's entry for a report."""
        return BackupReport(
            newest_at=self.manifest.created_at,
            id=self.id,
            path=self.path,
            size=self.size,
            problems=list(self.problems),
            lacks=list(self.manifest.lacks),
        )

    @property
    def diff(self) -> str:
        """A diff that lists the new archive, and the files of older backups that were removed."""
        return "".join((f"+ {self.path} ({size(self.size)})\n", *(f"- {self.place}/{path}\n" for path in self.removed)))

    @property
    def lines(self) -> tuple[str, ...]:
        """The messages for the operator: what was saved, how to restore it, and any warnings."""
        saved = self.manifest
        name = self.manifest.cluster
        older = ", ".join(sorted({PurePosixPath(path).name.partition(".")[0] for path in self.removed}))
        archive = f"{self.path} ({size(self.size)})"
        lack = ", without the keys of the v2 API," if V2_KEYS in saved.lacks else ""
        command = f"`nornir-etcd restore --backup {self.id} --hosts {saved.member}`"
        advice = f"to restore it, run {command}, which restores all members of that host's cluster"
        if not self.has_mutual_tls:
            advice = "`nornir-etcd restore` needs a cluster with mutual TLS; for this one, use etcd's own tools"
        return (
            f"{name}: saved {plural(saved.keys, 'key')} at revision {saved.revision}{lack} in {archive}",
            f"{name}: {advice}",
            *((f"{name}: removed older backups: {older}",) if older else ()),
            *(f"{name}: {warning}" for warning in saved.warnings),
            *self.notes,
        )


def save_backup(  # noqa: PLR0913 - one keyword for each part
    task: Task,
    cluster: Cluster,
    observation: ClusterObservation | None = None,
    *,
    hosts: Mapping[str, Host] | None = None,
    tell: Callable[[int, int], None] = lambda _arrived, _total: None,
    accept_new_line: bool = False,
    compared: Digests | None = None,
    dry_run: bool | None = None,
) -> Result:
    """Save a backup of the cluster in the store of its settings (etcd_backup_store), from the host's member.

    The data goes to the store as it arrives. It has every write that was confirmed before, which requires a quorum and
    a member that votes. Nothing is changed on the hosts. Run it on one host of the cluster.

    It also has the CAs with their keys, the manifests, sa.key and the API servers' encryption configuration, unless
    etcd_backup_content is `database`. These files are always encrypted: without etcd_backup_recipients, for the
    workspace's key and the SSH login key.

    If the data does not descend from the earlier backups, the new backup records that break (`manifest.line.breaks`).

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts. Without it, only this host is read.
        hosts: the hosts from which to read these files, by name; if None, those of the task's inventory.
        tell: called with the bytes of the database that have arrived, and their total.
        accept_new_line: accept the current data as a new lineage, so that this backup closes all breaks.
        compared: the other members' snapshots, if `nightly` has read them. This one is compared with them.
        dry_run: overrides Nornir's setting.

    Returns:
        The result is a `SavedBackup` in this module, or None in a dry run. The diff names the new archive and
        the old ones that were removed.

    Raises:
        EtcdError: the member does not answer, there is no quorum, or the stream ended early.
        BackupError: the store does not work, or the member is known to have other data than the majority.
        PkiError: the controller has no client certificate, or its CAs cannot be read.
        RemoteError: the tunnel to the member cannot be opened.
    """
    settings = cluster.member(task.host.name).settings
    store = backup_store(settings)
    if task.is_dry_run(dry_run):
        return Result(task.host, changed=True, diff=f"+ {store.place}/{cluster.name}: a backup\n")
    observation = observation or observe_from_one_host(task, cluster)
    hosts = task.nornir.inventory.hosts if hosts is None else hosts
    job = BackupJob(task, cluster, observation, hosts, store, compared=compared)
    return store_backup(job, tell, accept_new_line=accept_new_line)


def store_backup(job: BackupJob, tell: Callable[[int, int], None], *, accept_new_line: bool = False) -> Result:
    """Save the backup, and remove the expired ones. The result and the errors are those of `save_backup`."""
    task, cluster, observation, _, store, _, compared = job
    settings = cluster.member(task.host.name).settings
    try:
        manifest, notes = _save(job, tell, accept_new_line=accept_new_line)
    except EtcdError as error:
        if (tunnel := existing_tunnel(task.host)) and (trouble := tunnel.last_error()):
            raise trouble from error
        raise
    policy = RetentionPolicy.from_settings(settings)
    state = cluster_state(cluster, compared.added_to(observation) if compared else observation)
    record = new_record(state, manifest.created_at)
    removed, problems = ((), ()) if cluster.is_retiring else _prune(store, cluster.name, policy, record)
    if removed and (note := store.space_note(removed[-1])):
        notes.append(f"{cluster.name}: {note}")
    saved = SavedBackup(manifest, store.place, (*notes, *problems), removed, cluster.has_mutual_tls, problems)
    return Result(task.host, changed=True, diff=saved.diff, result=saved)


class BackupJob(NamedTuple):
    """The arguments of `save_backup`, with the cluster's store."""

    task: Task
    cluster: Cluster
    observation: ClusterObservation
    hosts: Mapping[str, Host]
    store: Store
    database: AbstractContextManager[DatabaseStream] | None = None  # None asks the host's member for a snapshot.
    compared: Digests | None = None


def _save(
    job: BackupJob, report_progress: Callable[[int, int], None], *, accept_new_line: bool
) -> tuple[BackupManifest, list[str]]:
    """Stream the database of the task's host to the store. Return the manifest, and the notes about the backup."""
    task, cluster, observation, hosts, store, source, compared = job
    member = cluster.member(task.host.name)
    settings = member.settings
    with ThreadPool(1, "host files") as pool:
        reading = pool.submit(read_private_content, task, cluster, hosts)
        history = _read_history(store, cluster)
        source = source or stream_database(
            etcd_client(task.host, task.nornir.config, member),
            timeout=settings.etcd_snapshot_timeout,
            patience=settings.etcd_timeout,
            report_progress=report_progress,
        )
        state = _sender_state(task, cluster, observation)
        v2_keys = _read_v2_keys(job, state)
        content = reading.result()
    created_at, misdated = _await_unused_time(store, cluster.name)
    if misdated:
        save_record(store, Backup(cluster.name, created_at).order, MisdatedBackups(ids=misdated))
    lacks = (*content.lacks, V2_KEYS) if v2_keys is True else content.lacks
    cas = used_cas(cluster_state(cluster, observation))
    with source as database:
        snapshot = SnapshotFacts(cluster, member.name, database, history, observation, accept_new_line, compared)
        manifest = _backup_manifest(created_at, cluster, state, database)
        manifest = manifest.model_copy(update={"releases": _running_releases(observation), "lacks": lacks, "cas": cas})
        manifest, files = with_private_content(manifest, content)
        sources = [SourceFile(DATABASE, KEY_MODE, database.size, snapshot.chunks()), *files]
        manifest = save_archive(store, manifest, sources, settings.etcd_backup_recipients, snapshot.describe)
    notes = [access_note(manifest, content), *_lineage_notes(snapshot, misdated), *content.notes]
    notes += ca_key_notes(manifest, content, settings)
    if snapshot.has_kubernetes:
        notes += kubernetes_notes(content, cluster.name)
    if isinstance(v2_keys, Unknown):
        notes.append(f"{cluster.name}: no backup has keys of the v2 API, and it could not be asked: {v2_keys.reason}")
    return manifest, notes


def _read_v2_keys(job: BackupJob, sender: MemberState) -> Maybe[bool]:
    """Return whether the cluster has keys of the v2 API. The result is only unknown if that API is known to be on."""
    others = (member for member in job.cluster.members if member.name in job.hosts)
    states = [sender, *(MemberState.of(member, job.observation.hosts[member.name]) for member in others)]
    enabled = next((state for state in states if state.has_switch("enable-v2")), None)
    asked = enabled or sender
    if not may_serve_v2(asked):
        return False
    host = job.hosts.get(asked.name, job.task.host)
    answer = has_v2_keys(host, job.task.nornir.config, job.cluster.member(asked.name))
    return answer if enabled else answer is True


def _lineage_notes(snapshot: SnapshotFacts, misdated: tuple[str, ...]) -> Iterator[str]:
    """Yield notes on how a new backup relates to the earlier ones."""
    cluster = snapshot.cluster
    if isinstance(snapshot.history, Unknown):
        reason = snapshot.history.reason
        yield f"{cluster.name}: it is unknown whether this backup continues the ones before: {reason}"
    elif snapshot.breaks:
        yield _break_note(cluster, snapshot.breaks, is_accepted=snapshot.accept_new_line)
    if misdated:
        problem = f"backup {misdated[-1]} is dated later than this one, although it is older"
        yield f"{cluster.name}: {problem}; check the clock of this machine, and of the one that saved it"


def _running_releases(observation: ClusterObservation) -> tuple[str, ...]:
    statuses = map(known_status, observation.endpoints.values())
    return tuple(sorted({status.version for status in statuses if status}))


def _sender_state(task: Task, cluster: Cluster, observation: ClusterObservation) -> MemberState:
    """Return the state of the host's member. Its metrics are read if its host does not show its quota."""
    name = task.host.name
    state = MemberState.of(cluster.member(name), observation.hosts[name])
    if not isinstance(state.quota, Unknown):
        return state
    scrape = observe_metrics(task, cluster, {})
    if isinstance(scrape, Unknown):
        return state
    return replace(state, endpoint=EndpointObservation(metrics=read_metrics(scrape)))


def _read_history(store: Store, cluster: Cluster) -> Maybe[BackupHistory]:
    """Read the history of the cluster's backups. It is unknown if, for example, the account may write but not read."""
    try:
        return read_backup_history(store, cluster.name, (member.peer_url for member in cluster.members))
    except BackupError as error:
        return Unknown(str(error))


def _break_note(cluster: Cluster, breaks: tuple[LineageBreak, ...], *, is_accepted: bool) -> str:
    if is_accepted:
        return (
            f"{cluster.name}: the new line of backups is accepted: those up to {breaks[-1].after} now expire as usual"
        )
    remedy = break_remedy(breaks, cluster.members[0].name if cluster.declared else "")
    return f"{cluster.name}: this backup starts a new line: its data does not continue {break_text(breaks)}; {remedy}"


def _await_unused_time(store: Store, cluster: str) -> tuple[datetime, tuple[str, ...]]:
    """Return the current time in whole seconds, which names a backup, and the IDs of the backups with later dates.

    Wait if a backup already has that name.
    """
    used = {backup.time: backup.id for backup in list_complete_backups(store, cluster)}
    while (now := datetime.now(tz=UTC).replace(microsecond=0)) in used:
        time.sleep(0.1)
    return now, tuple(backup_id for begun, backup_id in used.items() if begun > now)


def _prune(
    store: Store, cluster: str, keep: RetentionPolicy, divergence: Divergence | None
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Remove expired backups. Return the removed paths and notes about failures, which do not fail the new backup.

    The marks decide which backups stay. The run that has found a divergence may have had another store, or none.
    """
    removed: list[str] = []
    try:
        if divergence:
            mark_tainted(store, cluster, divergence)
        removed += prune_backups(store, cluster, keep)
    except BackupError as error:
        return tuple(removed), (f"{cluster}: older backups were not removed: {error}",)
    return tuple(removed), ()


def _backup_manifest(
    created_at: datetime, cluster: Cluster, state: MemberState, database: DatabaseStream
) -> BackupManifest:
    """Return the manifest of a new backup, as far as it is known before the download: see `SnapshotFacts.describe`."""
    status = database.status
    flags = {} if isinstance(state.flags, Unknown) else state.flags
    return BackupManifest(
        cluster=cluster.name,
        cluster_id=hexadecimal(status.cluster_id),
        created_at=created_at,
        member=state.name,
        member_id=hexadecimal(status.member_id),
        etcd_version=status.version,
        image=image_of(state.definition or ""),
        revision=database.revision,
        last_revision=status.revision,
        compact_revision=0,
        keys=0,
        hash_kv=0,
        alarms=database.alarms,
        quota=status.db_size_quota or (0 if isinstance(state.quota, Unknown) else state.quota),
        members=tuple(
            BackedUpMember.model_validate(asdict(info) | {"id": hexadecimal(info.id)}) for info in database.members
        ),
        flags=flags,
    )
