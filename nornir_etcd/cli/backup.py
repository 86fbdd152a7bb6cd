"""`nornir-etcd backup`: save, list, verify, rehearse and remove backups."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime, timezone
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal, NamedTuple

import typer

from nornir_etcd import runbooks
from nornir_etcd.cli import prompts
from nornir_etcd.cli.command import commands
from nornir_etcd.cli.interrupt import UNCHANGED, on_interrupt
from nornir_etcd.cli.options import ConfigOption, SettingsOption, read_inventory, split_pairs
from nornir_etcd.exceptions import BackupDamaged, BackupError, InventoryError, NornirEtcdError
from nornir_etcd.report.exit_codes import NOT_CHECKED, USAGE
from nornir_etcd.runbooks.usage import names_backup

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.backups.manifest import Backup, Break, Manifest, Proof
    from nornir_etcd.backups.store import Store
    from nornir_etcd.cli.progress import Transfers
    from nornir_etcd.model.cluster import Cluster
    from nornir_etcd.settings.defaults import Settings

DAMAGED = 1
"""Exit code: a backup is damaged, or a cluster has none."""

app = commands("Save, list, verify and remove backups.", {"create": runbooks.backup})


class _Place(NamedTuple):
    """Where the backups of a cluster are stored."""

    cluster: str
    store: Store
    settings: Settings
    nr: Nornir
    declared: Cluster


@app.command("list")
def list_(
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    form: Annotated[Literal["table", "json"], typer.Option("--format", help="Output format.")] = "table",
) -> None:
    """List the backups of all clusters. Includes clusters in the same store that are not in the inventory."""
    from nornir_etcd.backups.catalogue import backups, history_of, manifest_of, proof_of

    rows: list[tuple[Manifest, Proof | None]] = []
    breaks: dict[str, tuple[Break, ...]] = {}
    outcome = _Outcome()
    for place in _with_others(_places(config, settings)):
        with outcome.reported():
            for backup in backups(place.store, place.cluster):
                with outcome.reported():
                    rows.append((manifest_of(place.store, backup), proof_of(place.store, backup)))
            breaks[place.cluster] = history_of(place.store, place.cluster).breaks
    if form == "json":
        print(json.dumps([_facts(*row, breaks.get(row[0].cluster, ())) for row in rows], indent=2))  # noqa: T201 - output of a command
    else:
        _print_table([HEADERS, *(_cells(*row) for row in rows)])
        for cluster, gaps in breaks.items():
            _say_breaks(cluster, gaps)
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
    from nornir_etcd.backups.catalogue import backups, history_of, named_backup
    from nornir_etcd.backups.manifest import NEWEST
    from nornir_etcd.cli.progress import Transfers

    if backup_id and not names_backup(backup_id) and (os.path.lexists(backup_id) or {"/", "."} & set(backup_id)):
        raise SystemExit(_check_file(Path(backup_id), config, settings, rehearse=rehearse))
    places = _places(config, settings)
    outcome = _Outcome()
    selection: list[tuple[_Place, Backup]] = []
    for place in places:
        with outcome.reported():
            saved = backups(place.store, place.cluster)
            if not saved:
                raise BackupDamaged(f"{place.cluster}: no backup in {place.store.place}")
            selected = saved if every else saved[-1:]
            if backup_id:
                selected = (named,) if (named := named_backup(saved, backup_id)) else ()
            selection += [(place, backup) for backup in selected]
            breaks = history_of(place.store, place.cluster).breaks
            _say_breaks(place.cluster, [gap for gap in breaks if selected and gap.after < selected[-1].id])
    if backup_id not in {"", NEWEST} and not selection:
        remedy = "`nornir-etcd backup list` shows all"
        outcome.code = max(outcome.code, prompts.refuse(USAGE, f"no cluster has the backup {backup_id}; {remedy}"))
    with Transfers("reading") as transfers:
        on_interrupt(UNCHANGED, transfers.interrupted)
        for place, backup in selection:
            with outcome.reported():
                (_rehearse if rehearse else _check)(place, backup, transfers)
    raise SystemExit(outcome.code)


@app.command()
def prune(
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show what would be removed.")] = False,
) -> None:
    """Remove backups that are older than etcd_backup_keep_* says, and what interrupted backups left."""
    from nornir_etcd.backups import catalogue

    places = _places(config, settings)
    outcome = _Outcome()
    on_interrupt("run the same command again: it removes the rest")
    for place in places:
        with outcome.reported():
            if not dry_run:
                place.store.remove_abandoned(place.cluster)
            for path in catalogue.prune_backups(
                place.store, place.cluster, catalogue.Keep.of(place.settings), dry_run=dry_run
            ):
                prompts.say(f"{'would remove' if dry_run else 'removed'} {place.store.place}/{path}")
    raise SystemExit(outcome.code)


def _say_breaks(cluster: str, breaks: Sequence[Break]) -> None:
    for gap in breaks:
        prompts.say(
            f"{cluster}: the backups after {gap.after} are of a new line that nobody has accepted: {gap.reason}"
        )


class _Outcome:
    """Reports errors, and knows the exit code. After an error, the command continues with the next backup."""

    code = 0

    @contextmanager
    def reported(self) -> Iterator[None]:
        """Print an error and continue after the block."""
        try:
            yield
        except BackupDamaged as error:
            self.code = max(self.code, prompts.refuse(DAMAGED, str(error)))
        except InventoryError as error:
            self.code = max(self.code, prompts.refuse(USAGE, str(error)))
        except NornirEtcdError as error:
            self.code = max(self.code, prompts.refuse(NOT_CHECKED, str(error)))


def _places(config: Path, settings: list[str] | None) -> list[_Place]:
    """Return where the backups of each cluster in the inventory are. Exits if the inventory is wrong."""
    from nornir_etcd.backups.store import backup_store

    with prompts.errors_reported():
        nr, clusters = read_inventory(config, settings)
        first_members = [(cluster, cluster.members[0].settings) for cluster in clusters]
        return [_Place(cluster.name, backup_store(member), member, nr, cluster) for cluster, member in first_members]


def _with_others(places: Sequence[_Place]) -> Iterator[_Place]:
    """Yield each place, and those of clusters that are in the same stores but not in the inventory."""
    yield from places
    seen_places = {(place.store.place, place.cluster) for place in places}
    for place in places:
        try:
            folders = place.store.folders()
        except BackupError:  # reported for the cluster itself
            continue
        for name in folders:
            if (place.store.place, name) not in seen_places:
                seen_places.add((place.store.place, name))
                yield place._replace(cluster=name)


def _check(place: _Place, backup: Backup, transfers: Transfers) -> None:
    """Verify a backup and print the result.

    Raises:
        BackupError: it is damaged, or cannot be read.
    """
    from nornir_etcd.backups.archive import verify_archive
    from nornir_etcd.backups.catalogue import manifest_of
    from nornir_etcd.report.figures import size

    manifest = manifest_of(place.store, backup)
    total = manifest.archive.size if manifest.archive else 0
    identity = Path(path) if (path := place.settings.etcd_backup_identity) else None
    name = f"{backup.cluster} {backup.id}"
    if verify_archive(place.store, manifest, identity, transfers.begin(name, total)):
        prompts.say(f"{name}: verified, {size(total)}")
    else:
        prompts.say(f"{name}: archive verified, {size(total)}; set etcd_backup_identity to verify its files, too")


def _check_file(path: Path, config: Path, settings: list[str] | None, *, rehearse: bool) -> int:
    """Verify the snapshot in a file or folder, print the result, and return the exit code. It needs no workspace."""
    from nornir_etcd.backups.contents import Contents
    from nornir_etcd.backups.folder import file_errors
    from nornir_etcd.backups.snapshot import file_status, open_snapshot
    from nornir_etcd.cli.progress import Transfers
    from nornir_etcd.phases.saved_usage import identities_of
    from nornir_etcd.report.figures import plural, size

    if rehearse:
        remedy = "pass the ID of a backup, or verify the file without it"
        return prompts.refuse(USAGE, f"--rehearse compares the data with a manifest, which {path} lacks; {remedy}")

    def identities() -> list[Any]:
        nr = read_inventory(config, settings)[0] if config.exists() else None
        return identities_of(nr, dict(split_pairs("--set", settings)))

    name = f"file {path}"
    try:
        with Transfers("reading") as transfers, file_errors(path):
            on_interrupt(UNCHANGED, transfers.interrupted)
            tell = transfers.begin(name, file_status(path).st_size)
            with open_snapshot(path, name, identities, tell) as snapshot:
                contents = Contents(snapshot, lambda _: None)
                key_count = sum(key_size > 0 for _, key_size, _, _ in contents)
    except NornirEtcdError as error:
        return prompts.refuse(DAMAGED if isinstance(error, BackupDamaged) else USAGE, str(error))
    result = "verified" if snapshot.has_checksum else "its keys can be read, but it has no checksum"
    facts = f"{size(contents.size)}, revision {contents.revision}, {plural(key_count, 'key')}"
    prompts.say(f"{snapshot.name}: {result}, {facts}{'; only for big-endian hosts' if snapshot.is_big_endian else ''}")
    return 0


def _rehearse(place: _Place, backup: Backup, transfers: Transfers) -> None:
    """Restore a backup into a temporary etcd and print the result. Errors are those of `_check`."""
    from nornir_etcd.backups.catalogue import manifest_of
    from nornir_etcd.rehearsal.prove import proof_line, rehearse

    manifest = manifest_of(place.store, backup)
    name = f"{backup.cluster} {backup.id}"
    tell = transfers.begin(name, manifest.archive.size if manifest.archive else 0)
    prompts.say(f"{name}: {proof_line(manifest, rehearse(place.nr, place.declared, manifest, tell))}")


HEADERS = ("CLUSTER", "ID", "AGE", "SIZE", "ETCD", "REVISION", "KEYS", "ENCRYPTED", "PROVEN", "ALARMS")


def _cells(manifest: Manifest, proof: Proof | None) -> tuple[str, ...]:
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


def _facts(manifest: Manifest, proof: Proof | None, breaks: Sequence[Break]) -> dict[str, Any]:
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
