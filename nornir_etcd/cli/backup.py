"""`nornir-etcd backup`: save, list, verify, rehearse and remove backups."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime, timezone
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal, NamedTuple

import typer

from nornir_etcd import runbooks
from nornir_etcd.cli import prompts
from nornir_etcd.cli.command import commands
from nornir_etcd.cli.interrupt import UNCHANGED, on_interrupt
from nornir_etcd.cli.options import ConfigOption, SettingsOption, read_inventory, split_pairs
from nornir_etcd.exceptions import BackupDamaged, InventoryError, NornirEtcdError
from nornir_etcd.report.exit_codes import NOT_CHECKED, USAGE
from nornir_etcd.runbooks.arguments import names_backup

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.backups.upkeep import BeginTransfer, ClusterStore
    from nornir_etcd.model.backup_manifest import Backup, BackupManifest, Break, Proof
    from nornir_etcd.model.cluster import Cluster

DAMAGED = 1
"""Exit code: a backup is damaged, or a cluster has none."""

app = commands("Save, list, verify and remove backups.", {"create": runbooks.backup})


@app.command("list")
def list_(
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    form: Annotated[Literal["table", "json"], typer.Option("--format", help="Output format.")] = "table",
) -> None:
    """List the backups of all clusters. Includes clusters in the same store that are not in the inventory.

    PROVEN shows when a backup last passed a test restore (`backup check --rehearse`).
    """
    from nornir_etcd.backups.upkeep import list_backups

    rows, breaks, errors = list_backups(_inventory(config, settings).stores)
    outcome = _Outcome()
    for error in errors:
        outcome.report(error)
    if form == "json":
        print(json.dumps([_facts(*row, breaks.get(row[0].cluster, ())) for row in rows], indent=2))  # noqa: T201 - output of a command
    else:
        _print_table([HEADERS, *(_cells(*row) for row in rows)])
        for cluster, gaps in breaks.items():
            _print_breaks(cluster, gaps)
    raise SystemExit(outcome.code)


@app.command()
def check(
    backup_id: Annotated[
        str,
        typer.Argument(
            metavar="[ID]",
            help="Backup to verify: its ID, newest (the default), or a file with a snapshot.",
        ),
    ] = "",
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    every: Annotated[bool, typer.Option("--all", help="Verify all backups.")] = False,
    rehearse: Annotated[
        bool, typer.Option("--rehearse", help="Also restore them into a temporary etcd, and compare the data.")
    ] = False,
) -> None:
    """Read backups and verify them completely. Encrypted ones need the private key in etcd_backup_identity."""
    from nornir_etcd.backups.upkeep import breaks_before, select_backups
    from nornir_etcd.cli.progress import Transfers
    from nornir_etcd.model.backup_manifest import NEWEST

    if backup_id and not names_backup(backup_id) and (os.path.lexists(backup_id) or {"/", "."} & set(backup_id)):
        raise SystemExit(_check_file(Path(backup_id), config, settings, rehearse=rehearse))
    inventory = _inventory(config, settings)
    outcome = _Outcome()
    selection: list[tuple[ClusterStore, Backup]] = []
    for stored in inventory.stores:
        with outcome.reported():
            backups = select_backups(stored, backup_id, every=every)
            selection += [(stored, backup) for backup in backups]
            _print_breaks(stored.cluster, breaks_before(stored, backups))
    if backup_id not in {"", NEWEST} and not selection:
        remedy = "`nornir-etcd backup list` shows all"
        outcome.code = max(outcome.code, prompts.refuse(USAGE, f"no cluster has the backup {backup_id}; {remedy}"))
    with Transfers("reading") as transfers:
        on_interrupt(UNCHANGED, transfers.interrupted)
        for stored, backup in selection:
            with outcome.reported():
                name = f"{backup.cluster} {backup.id}"
                begin = partial(transfers.begin, name)
                result = _rehearse(inventory, stored, backup, begin) if rehearse else _verify(stored, backup, begin)
                prompts.say(f"{name}: {result}")
    raise SystemExit(outcome.code)


@app.command()
def prune(
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show what would be removed.")] = False,
) -> None:
    """Remove old backups. The settings etcd_backup_keep_* decide which. Also removes incomplete backups."""
    from nornir_etcd.backups.upkeep import prune_store

    stores = _inventory(config, settings).stores
    outcome = _Outcome()
    on_interrupt("run the same command again: it removes the rest")
    for stored in stores:
        with outcome.reported():
            for path in prune_store(stored, dry_run=dry_run):
                prompts.say(f"{'would remove' if dry_run else 'removed'} {path}")
    raise SystemExit(outcome.code)


def _print_breaks(cluster: str, breaks: Sequence[Break]) -> None:
    for gap in breaks:
        fault = f"the backups after {gap.after} do not continue the earlier ones, and nobody has accepted that"
        prompts.say(f"{cluster}: {fault}: {gap.reason}")


class _Outcome:
    """Reports errors, and knows the exit code. After an error, the command continues with the next backup."""

    code = 0

    def report(self, error: NornirEtcdError) -> None:
        """Print an error, and keep its exit code if it is the highest."""
        code = NOT_CHECKED
        if isinstance(error, BackupDamaged):
            code = DAMAGED
        elif isinstance(error, InventoryError):
            code = USAGE
        self.code = max(self.code, prompts.refuse(code, str(error)))

    @contextmanager
    def reported(self) -> Iterator[None]:
        """Print an error and continue after the block."""
        try:
            yield
        except NornirEtcdError as error:
            self.report(error)


class _Inventory(NamedTuple):
    nr: Nornir
    clusters: dict[str, Cluster]
    stores: list[ClusterStore]


def _inventory(config: Path, settings: list[str] | None) -> _Inventory:
    """Return the clusters of the inventory, and where their backups are. Exits if the inventory is wrong."""
    from nornir_etcd.backups.upkeep import cluster_stores

    with prompts.errors_reported():
        nr, clusters = read_inventory(config, settings)
        stores = cluster_stores(clusters)
    return _Inventory(nr, {cluster.name: cluster for cluster in clusters}, stores)


def _verify(stored: ClusterStore, backup: Backup, begin: BeginTransfer) -> str:
    """Verify a backup, and return the result as text."""
    from nornir_etcd.backups.upkeep import verify_backup
    from nornir_etcd.report.figures import size

    verified = verify_backup(stored, backup, begin)
    if verified.with_files:
        return f"verified, {size(verified.size)}"
    return f"archive verified, {size(verified.size)}; set etcd_backup_identity to verify its files, too"


def _check_file(path: Path, config: Path, settings: list[str] | None, *, rehearse: bool) -> int:
    """Verify the snapshot in a file or folder, print the result, and return the exit code. It needs no workspace."""
    from nornir_etcd.backups.upkeep import verify_snapshot
    from nornir_etcd.cli.progress import Transfers
    from nornir_etcd.report.figures import plural, size
    from nornir_etcd.runbooks.commands.saved_usage import identities_of

    if rehearse:
        remedy = "pass the ID of a backup, or verify the file without it"
        return prompts.refuse(USAGE, f"--rehearse compares the data with a manifest, which {path} lacks; {remedy}")

    def identities() -> list[Any]:
        nr = read_inventory(config, settings)[0] if config.exists() else None
        return identities_of(nr, dict(split_pairs("--set", settings)))

    name = f"file {path}"
    try:
        with Transfers("reading") as transfers:
            on_interrupt(UNCHANGED, transfers.interrupted)
            snapshot = verify_snapshot(path, name, identities, partial(transfers.begin, name))
    except NornirEtcdError as error:
        return prompts.refuse(DAMAGED if isinstance(error, BackupDamaged) else USAGE, str(error))
    result = "verified" if snapshot.has_checksum else "its keys can be read, but it has no checksum"
    facts = f"{size(snapshot.size)}, revision {snapshot.revision}, {plural(snapshot.keys, 'key')}"
    prompts.say(f"{snapshot.name}: {result}, {facts}{'; only for big-endian hosts' if snapshot.is_big_endian else ''}")
    return 0


def _rehearse(inventory: _Inventory, stored: ClusterStore, backup: Backup, begin: BeginTransfer) -> str:
    """Restore a backup into a temporary etcd, and return the result as text."""
    from nornir_etcd.apply.temporary_etcd.restore import proof_line, rehearse
    from nornir_etcd.backups.catalogue import backup_manifest_of

    manifest = backup_manifest_of(stored.store, backup)
    progress = begin(manifest.archive.size if manifest.archive else 0)
    return proof_line(manifest, rehearse(inventory.nr, inventory.clusters[stored.cluster], manifest, progress))


HEADERS = ("CLUSTER", "ID", "AGE", "SIZE", "ETCD", "REVISION", "KEYS", "ENCRYPTED", "PROVEN", "ALARMS")


def _cells(manifest: BackupManifest, proof: Proof | None) -> tuple[str, ...]:
    from nornir_etcd.report.figures import size

    return (
        manifest.cluster,
        manifest.backup.id,
        _age(manifest.created_at),
        size(manifest.archive.size if manifest.archive else 0),
        manifest.etcd_version,
        str(manifest.revision),
        str(manifest.keys),
        "yes" if manifest.recipients else "no",
        f"{_age(proof.at)} ago" if proof else "no",
        ", ".join(manifest.alarms) or "none",
    )


def _facts(manifest: BackupManifest, proof: Proof | None, breaks: Sequence[Break]) -> dict[str, Any]:
    return {
        "cluster": manifest.cluster,
        "id": manifest.backup.id,
        "created_at": manifest.created_at.isoformat(),
        "size": manifest.archive.size if manifest.archive else 0,
        "etcd_version": manifest.etcd_version,
        "revision": manifest.revision,
        "keys": manifest.keys,
        "recipients": list(manifest.recipients),
        "proven_at": proof.at.isoformat() if proof else None,
        "alarms": list(manifest.alarms),
        "does_not_continue": [gap.after for gap in breaks if gap.after < manifest.backup.id],
    }


def _age(time: datetime) -> str:
    from nornir_etcd.report.figures import DAY, duration, plural

    seconds = (datetime.now(timezone.utc) - time).total_seconds()
    return plural(int(seconds // DAY), "day") if seconds >= 2 * DAY else duration(seconds)


def _print_table(rows: Sequence[Sequence[str]]) -> None:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        prompts.say("  ".join(f"{cell:{width}}" for cell, width in zip(row, widths, strict=True)).rstrip())
