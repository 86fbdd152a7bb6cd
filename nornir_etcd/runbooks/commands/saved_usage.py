"""Counts what fills a backup, a snapshot or a copy of a database. No host or member is contacted."""

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.backups.catalogue import named_backup, read_backup_history, read_backup_manifest, read_saved_order
from nornir_etcd.backups.contents import Contents, SnapshotContents
from nornir_etcd.backups.encryption import IDENTITY_SETTING, identities_in
from nornir_etcd.backups.folder import file_errors
from nornir_etcd.backups.snapshot import Snapshot, file_status, open_snapshot, unpack_snapshot
from nornir_etcd.backups.store import backup_store
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.context import RunContext, never_interrupted, tool_and_version
from nornir_etcd.engine.inventory import clusters_in, whole_inventory
from nornir_etcd.engine.progress import progress_callback
from nornir_etcd.exceptions import BackupError
from nornir_etcd.model.backup_manifest import NEWEST
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.lineage import break_text
from nornir_etcd.report.events import Announcer, Events, broadcast_to
from nornir_etcd.report.model import ClusterReport, Outcome, Report
from nornir_etcd.report.usage.advice import with_advice
from nornir_etcd.report.usage.model import UsageReport
from nornir_etcd.report.usage.tally import UsageTally
from nornir_etcd.util.escape import escape_controls

_ProgressFactory = Callable[[int], Callable[[int], None]]
"""A function that takes a file's size, and returns the callback for the number of bytes read so far."""


def backup_usage_command(name: str, backup: str) -> Command:
    """Return the command that counts the keys in a backup of each cluster. `backup` is an ID, or "newest"."""
    return Command(name, implies={"ssh": False}, hosts="none", locks=None, sequence=partial(_count_backup, backup))


def _count_backup(
    backup_name: str, _command: Command, _nr: Nornir, _inventory: Inventory, cluster: Cluster, run: RunContext
) -> ClusterReport:
    """Count the keys in a backup of a cluster, and return the cluster's report.

    Raises:
        BackupError: there is no such backup, or it is damaged or cannot be read.
    """
    settings = cluster.members[0].settings
    store = backup_store(settings)
    saved = read_saved_order(store, cluster.name)
    backup = named_backup(saved, backup_name)
    if backup is None:
        missing = "backup" if backup_name == NEWEST else f"backup {backup_name}"
        remedy = f"the newest is {saved[-1].id}" if saved else "save one with `nornir-etcd backup create`"
        raise BackupError(f"{store.place} has no {missing} of {cluster.name}", remedy=remedy)
    manifest = read_backup_manifest(store, backup)
    name = f"backup {backup.id}"
    identity = Path(settings.etcd_backup_identity) if settings.etcd_backup_identity else None
    identities = partial(identities_in, identity, manifest.recipients)
    begin = partial(progress_callback, run.announcer(cluster), cluster.name, interrupted=run.interrupted)
    with (
        store.reading(backup.archive(encrypted=bool(manifest.recipients))) as archive,
        unpack_snapshot(archive, name, identities, begin(manifest.archive.size if manifest.archive else 0)) as snapshot,
    ):
        usage = _count_snapshot(snapshot, name, manifest.created_at, begin)
    breaks = [gap for gap in read_backup_history(store, cluster.name).breaks if gap.after < backup.id]
    notes = [f"{name} is in a new line of backups, which does not continue {break_text(breaks)}"] if breaks else []
    return ClusterReport(name=cluster.name, outcome=Outcome.CHECKED, members=[], usage=usage, notes=notes)


def file_usage(nr: Nornir | None, path: Path, overrides: Mapping[str, str], events: Events | None) -> Report:
    """Count the keys in a file. Return a report with one cluster, which is named after the file.

    Raises:
        BackupError: the file is damaged or of another kind, or cannot be read.
    """
    started = datetime.now(tz=UTC)
    listeners = (getattr(processor, "show_event", None) for processor in (nr.processors if nr else ()))
    announce = Announcer(broadcast_to(events, *listeners), "usage")
    name = escape_controls(f"file {path}")
    cluster = escape_controls(path.name)
    begin = partial(progress_callback, announce._replace(cluster=cluster), cluster, interrupted=never_interrupted)
    announce("run-started", total=1)
    with file_errors(path):
        status = file_status(path)
        identities = partial(identities_of, nr, overrides)
        with open_snapshot(path, name, identities, begin(status.st_size)) as snapshot:
            written = (snapshot.path if path.is_dir() and snapshot.path.is_relative_to(path) else path).stat().st_mtime
            usage = _count_snapshot(snapshot, name, datetime.fromtimestamp(written, UTC), begin)
    announce("run-finished", status="0")
    clusters = [ClusterReport(name=cluster, outcome=Outcome.CHECKED, members=[], usage=usage)]
    now = datetime.now(tz=UTC)
    return Report(
        tool=tool_and_version(), runbook="usage", dry_run=False, started_at=started, finished_at=now, clusters=clusters
    )


def identities_of(nr: Nornir | None, overrides: Mapping[str, str]) -> list[Any]:
    """Return the private keys for decrypting a file, from the overrides or the first selected cluster with a key.

    Raises:
        BackupError: no key is available.
    """
    paths = [overrides.get(IDENTITY_SETTING)]
    if not paths[0] and nr and nr.inventory.hosts:
        clusters, _ = clusters_in(whole_inventory(nr), overrides)
        selected = (cluster for cluster in clusters if any(host.name in nr.inventory.hosts for host in cluster.hosts))
        paths = [cluster.members[0].settings.etcd_backup_identity for cluster in selected]
    return identities_in(next((Path(path).expanduser() for path in paths if path), None), ())


def _count_snapshot(snapshot: Snapshot, name: str, taken_at: datetime, begin: _ProgressFactory) -> UsageReport:
    contents = SnapshotContents(snapshot, begin(snapshot.size))
    return count_contents(contents, source=name, live=False, taken_at=taken_at)


def count_contents(contents: Contents, **source: Any) -> UsageReport:
    """Return what fills a database, with advice. `source` has the fields of the report that describe what was read."""
    usage = UsageTally(contents, contents.prefixes).report(
        revision=contents.revision,
        last_revision=contents.revision,
        compact_revision=contents.compact_revision,
        db_size=contents.size,
        lease_count=contents.lease_count,
        **source,
    )
    return with_advice(usage)
