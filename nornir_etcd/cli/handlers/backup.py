"""The work of `nornir-etcd backup list` and `backup prune`, and the helpers that `backup check` shares with them."""

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Literal, NamedTuple

from nornir.core import Nornir

from nornir_etcd.backups.upkeep import ClusterStore, cluster_stores, list_backups, prune_store
from nornir_etcd.cli import prompts
from nornir_etcd.cli.handlers.inventory import read_inventory
from nornir_etcd.cli.interrupt import on_interrupt
from nornir_etcd.exceptions import BackupDamaged, InventoryError, NornirEtcdError
from nornir_etcd.model.backup_manifest import BackupManifest, LineageBreak, RestoreTestFailure, RestoreTestResult
from nornir_etcd.model.backup_order import is_in_future
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.exit_codes import DAMAGED, NOT_CHECKED, USAGE
from nornir_etcd.report.figures import DAY, duration, plural, size

_HEADINGS = ("CLUSTER", "ID", "AGE", "SIZE", "ETCD", "REVISION", "KEYS", "ENCRYPTED", "PROVEN", "ALARMS")


def print_backups(config: Path, settings: list[str] | None, output_format: Literal["table", "json"]) -> None:
    """Print the backups of all stores as a table or as JSON, and exit."""
    rows, breaks, errors = list_backups(load_backup_inventory(config, settings).stores)
    reporter = ErrorReporter()
    for error in errors:
        reporter.report(error)
    if output_format == "json":
        print(json.dumps([_json_entry(*row, breaks.get(row[0].cluster, ())) for row in rows], indent=2))  # noqa: T201 - output of a command
    else:
        _print_table([_HEADINGS, *(_cells(*row) for row in rows)])
        for manifest, _ in rows:
            if manifest.taint:
                marked = f"backup {manifest.backup.id} may have wrong data: {manifest.taint.reason}"
                prompts.print_line(f"{manifest.cluster}: {marked}")
        for cluster, gaps in breaks.items():
            print_lineage_breaks(cluster, gaps)
    raise SystemExit(reporter.code)


def prune_backups(config: Path, settings: list[str] | None, *, dry_run: bool) -> None:
    """Remove old and incomplete backups from the store of each cluster, and exit."""
    stores = load_backup_inventory(config, settings).stores
    reporter = ErrorReporter()
    on_interrupt("run the same command again: it removes the rest")
    for stored in stores:
        with reporter.continue_on_error():
            path = ""
            for path in prune_store(stored, dry_run=dry_run):
                prompts.print_line(f"{'would remove' if dry_run else 'removed'} {stored.store.place}/{path}")
            if path and not dry_run and (note := stored.store.space_note(path)):
                prompts.print_line(f"{stored.cluster}: {note}")
    raise SystemExit(reporter.code)


def print_lineage_breaks(cluster: str, breaks: Sequence[LineageBreak]) -> None:
    """Print a line for each point at which a cluster's backups do not continue the earlier backups."""
    for gap in breaks:
        fault = f"the backups after {gap.after} do not continue the earlier ones, and nobody has accepted that"
        prompts.print_line(f"{cluster}: {fault}: {gap.reason}")


class ErrorReporter:
    """Prints errors and keeps the highest exit code, so that a command can continue with the next backup."""

    code = 0

    def report(self, error: NornirEtcdError) -> None:
        """Print an error, and keep its exit code if it is the highest."""
        code = NOT_CHECKED
        if isinstance(error, BackupDamaged):
            code = DAMAGED
        elif isinstance(error, InventoryError):
            code = USAGE
        self.code = max(self.code, prompts.print_errors(code, str(error)))

    @contextmanager
    def continue_on_error(self) -> Iterator[None]:
        """Print an error that the block raises, and continue after the block."""
        try:
            yield
        except NornirEtcdError as error:
            self.report(error)


class BackupInventory(NamedTuple):
    """Nornir, its clusters by name, and the backup store of each cluster."""

    nr: Nornir
    clusters: dict[str, Cluster]
    stores: list[ClusterStore]


def load_backup_inventory(config: Path, settings: list[str] | None) -> BackupInventory:
    """Load the clusters of the inventory and their backup stores. Exit if the inventory is invalid."""
    with prompts.exit_on_error():
        nr, clusters = read_inventory(config, settings)
        stores = cluster_stores(clusters)
    return BackupInventory(nr, {cluster.name: cluster for cluster in clusters}, stores)


def _cells(manifest: BackupManifest, restore_result: RestoreTestResult | RestoreTestFailure | None) -> tuple[str, ...]:

    return (
        manifest.cluster,
        manifest.backup.id,
        _age_text(manifest.created_at),
        size(manifest.archive.size if manifest.archive else 0),
        manifest.etcd_version,
        str(manifest.revision),
        str(manifest.keys),
        _encryption_text(manifest),
        _test_text(restore_result),
        ", ".join(manifest.alarms) or "none",
    )


def _encryption_text(manifest: BackupManifest) -> str:
    if manifest.recipients:
        return "yes"
    return "keys" if manifest.key_archive else "no"


def _test_text(result: RestoreTestResult | RestoreTestFailure | None) -> str:
    if isinstance(result, RestoreTestResult):
        return f"{_age_text(result.at)} ago"
    return "failed" if result else "no"


def _json_entry(
    manifest: BackupManifest,
    restore_result: RestoreTestResult | RestoreTestFailure | None,
    breaks: Sequence[LineageBreak],
) -> dict[str, Any]:
    return {
        "cluster": manifest.cluster,
        "id": manifest.backup.id,
        "created_at": manifest.created_at.isoformat(),
        "size": manifest.archive.size if manifest.archive else 0,
        "etcd_version": manifest.etcd_version,
        "revision": manifest.revision,
        "keys": manifest.keys,
        "recipients": list(manifest.recipients),
        "key_recipients": list(manifest.key_archive.recipients if manifest.key_archive else ()),
        "lacks": list(manifest.lacks),
        "proven_at": restore_result.at.isoformat() if isinstance(restore_result, RestoreTestResult) else None,
        "failure": restore_result.error if isinstance(restore_result, RestoreTestFailure) else None,
        "alarms": list(manifest.alarms),
        "tainted": manifest.taint.reason if manifest.taint else None,
        "does_not_continue": [gap.after for gap in breaks if gap.after < manifest.backup.id],
    }


def _age_text(time: datetime) -> str:
    now = datetime.now(UTC)
    if is_in_future(time, now):
        return "in the future"
    seconds = max(0.0, (now - time).total_seconds())
    return plural(int(seconds // DAY), "day") if seconds >= 2 * DAY else duration(seconds)


def _print_table(rows: Sequence[Sequence[str]]) -> None:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        prompts.print_line("  ".join(f"{cell:{width}}" for cell, width in zip(row, widths, strict=True)).rstrip())
