"""`nornir-etcd backup`: save, list, verify, test-restore and remove backups."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Literal

import typer

from nornir_etcd.cli.command import commands
from nornir_etcd.cli.options import ConfigOption, SettingsOption
from nornir_etcd.runbooks.catalogue import subcommands

app = commands("Save, list, verify and remove backups.", subcommands("backup"))


@app.command("list")
def list_(
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    output_format: Annotated[
        Literal["table", "json"], typer.Option("--format", description="Output format.")
    ] = "table",
) -> None:
    """List the backups of all clusters. Includes clusters in the same store that are not in the inventory.

    PROVEN shows when a backup last passed a test restore (`backup check --rehearse`).
    """
    from nornir_etcd.cli.handlers.backup import print_backups  # noqa: PLC0415 - keeps --help quick

    print_backups(config, settings, output_format)


@app.command()
def check(
    backup_id: Annotated[
        str,
        typer.Argument(
            metavar="[ID]",
            description="Backup to verify: its ID, newest (the default), or a file with a snapshot.",
        ),
    ] = "",
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    every: Annotated[bool, typer.Option("--all", description="Verify all backups.")] = False,
    rehearse: Annotated[
        bool, typer.Option("--rehearse", description="Also restore them into a temporary etcd, and compare the data.")
    ] = False,
    ask_sudo_password: Annotated[
        bool,
        typer.Option(
            "-K", "--ask-sudo-password", description="Ask for the sudo password, for a test restore on a host."
        ),
    ] = False,
) -> None:
    """Read backups and verify them completely. An encrypted database needs the key in etcd_backup_identity."""
    from nornir_etcd.cli.handlers.backup_check import check_backups  # noqa: PLC0415 - keeps --help quick

    check_backups(backup_id, config, settings, every=every, with_restore=rehearse, asks_password=ask_sudo_password)


@app.command()
def prune(
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", description="Only show what would be removed.")] = False,
) -> None:
    """Remove old backups. The settings etcd_backup_keep_* decide which. Also removes unfinished backups."""
    from nornir_etcd.cli.handlers.backup import prune_backups  # noqa: PLC0415 - keeps --help quick

    prune_backups(config, settings, dry_run=dry_run)
