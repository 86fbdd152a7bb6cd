"""The work of `nornir-etcd backup check`: verifies or test-restores backups, or verifies a snapshot file."""

import os
from functools import partial
from pathlib import Path
from typing import Any

from nornir_etcd.apply.data.keyring import find_identities, locked_text
from nornir_etcd.apply.temporary_etcd.restore import describe_test_restore, run_test_restore
from nornir_etcd.backups.catalogue import read_backup_manifest, recording_failure
from nornir_etcd.backups.upkeep import (
    BeginTransfer,
    ClusterStore,
    breaks_before,
    select_backups,
    verify_backup,
    verify_snapshot,
)
from nornir_etcd.cli import prompts
from nornir_etcd.cli.handlers.backup import BackupInventory, ErrorReporter, load_backup_inventory, print_lineage_breaks
from nornir_etcd.cli.handlers.inventory import ask_sudo_password, read_inventory
from nornir_etcd.cli.interrupt import UNCHANGED, on_interrupt
from nornir_etcd.cli.options import split_pairs
from nornir_etcd.engine.display.bars import TransferBars
from nornir_etcd.exceptions import BackupDamaged, NornirEtcdError
from nornir_etcd.model.backup_manifest import NEWEST, Backup
from nornir_etcd.report.exit_codes import DAMAGED, USAGE
from nornir_etcd.report.figures import plural, size
from nornir_etcd.runbooks.arguments import names_backup
from nornir_etcd.runbooks.commands.saved_usage import identities_of
from nornir_etcd.unknown import Unknown


def check_backups(
    backup_id: str, config: Path, settings: list[str] | None, *, every: bool, with_restore: bool, asks_password: bool
) -> None:
    """Verify or test-restore the selected backups, print a line for each, and exit."""
    if backup_id and not names_backup(backup_id) and (os.path.lexists(backup_id) or {"/", "."} & set(backup_id)):
        raise SystemExit(_check_file(Path(backup_id), config, settings, with_restore=with_restore))
    inventory = load_backup_inventory(config, settings)
    if asks_password:
        with prompts.exit_on_error():
            ask_sudo_password()
    reporter = ErrorReporter()
    selection: list[tuple[ClusterStore, Backup]] = []
    for stored in inventory.stores:
        with reporter.continue_on_error():
            backups = select_backups(stored, backup_id, every=every)
            selection += [(stored, backup) for backup in backups]
            print_lineage_breaks(stored.cluster, breaks_before(stored, backups))
    if backup_id not in {"", NEWEST} and not selection:
        remedy = "`nornir-etcd backup list` shows all"
        reporter.code = max(
            reporter.code, prompts.print_errors(USAGE, f"no cluster has the backup {backup_id}; {remedy}")
        )
    with TransferBars("reading") as transfers:
        on_interrupt(UNCHANGED, transfers.stop_and_describe)
        for stored, backup in selection:
            with reporter.continue_on_error():
                name = f"{backup.cluster} {backup.id}"
                begin = partial(transfers.begin, name)
                result = (
                    _run_test_restore(inventory, stored, backup, begin)
                    if with_restore
                    else _verify(inventory, stored, backup, begin)
                )
                prompts.print_line(f"{name}: {result}")
    raise SystemExit(reporter.code)


def _verify(inventory: BackupInventory, stored: ClusterStore, backup: Backup, begin: BeginTransfer) -> str:
    """Verify a backup, and return the result as text."""
    with recording_failure(stored.store, backup, BackupDamaged):
        manifest = read_backup_manifest(stored.store, backup)
    identities = find_identities(inventory.nr, inventory.clusters[stored.cluster], manifest)
    verified = verify_backup(stored, manifest, begin, () if isinstance(identities, Unknown) else identities)
    if isinstance(identities, Unknown):
        return f"verified, {size(verified.size)}; {locked_text(identities)}"
    if verified.with_files:
        return f"verified, {size(verified.size)}"
    return f"archive verified, {size(verified.size)}; set etcd_backup_identity to verify its files, too"


def _check_file(path: Path, config: Path, settings: list[str] | None, *, with_restore: bool) -> int:
    """Verify the snapshot in a file or folder, print the result, and return the exit code. It needs no workspace."""
    if with_restore:
        remedy = "pass the ID of a backup, or verify the file without it"
        return prompts.print_errors(
            USAGE, f"--rehearse compares the data with a manifest, which {path} lacks; {remedy}"
        )

    def identities() -> list[Any]:
        nr = read_inventory(config, settings)[0] if config.exists() else None
        return identities_of(nr, dict(split_pairs("--set", settings)))

    name = f"file {path}"
    try:
        with TransferBars("reading") as transfers:
            on_interrupt(UNCHANGED, transfers.stop_and_describe)
            snapshot = verify_snapshot(path, name, identities, partial(transfers.begin, name))
    except NornirEtcdError as error:
        return prompts.print_errors(DAMAGED if isinstance(error, BackupDamaged) else USAGE, str(error))
    result = "verified" if snapshot.has_checksum else "its keys can be read, but it has no checksum"
    facts = f"{size(snapshot.size)}, revision {snapshot.revision}, {plural(snapshot.keys, 'key')}"
    prompts.print_line(
        f"{snapshot.name}: {result}, {facts}{'; only for big-endian hosts' if snapshot.is_big_endian else ''}"
    )
    return 0


def _run_test_restore(inventory: BackupInventory, stored: ClusterStore, backup: Backup, begin: BeginTransfer) -> str:
    """Restore a backup into a temporary etcd, and return the result as text."""
    manifest = read_backup_manifest(stored.store, backup)
    progress = begin(manifest.archive.size if manifest.archive else 0)
    cluster = inventory.clusters[stored.cluster]
    with inventory.nr as nr:
        line = describe_test_restore(manifest, run_test_restore(nr, cluster, manifest, progress))
    identities = find_identities(inventory.nr, cluster, manifest)
    return f"{line}; {locked_text(identities)}" if isinstance(identities, Unknown) else line
