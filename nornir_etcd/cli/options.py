"""The options that several commands share."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Annotated, Any, NamedTuple

import typer

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.exit_codes import ExitStyle
from nornir_etcd.runbooks.arguments import Option, names_backup

ConfigOption = Annotated[Path, typer.Option(metavar="FILE", description="Path to the Nornir configuration file.")]
SettingsOption = Annotated[
    list[str] | None,
    typer.Option("--set", metavar="KEY=VALUE", description="Override an inventory variable. Repeatable."),
]
"""The options --config and --set, for commands that are not made from a runbook."""
ADOPT_DIRECTORY = Path("etcd")
"""The default of `adopt --directory`."""


class CommonOptions(NamedTuple):
    """The options that the command line handles itself, without the runbook: how to connect and what to print."""

    config: Annotated[Path, Option("Nornir configuration file. Paths in it are relative to its folder.", "FILE")] = (
        Path("config.yaml")
    )
    filters: Annotated[
        list[str] | None, Option("Select hosts by inventory value. Repeatable.", "KEY=VALUE", "--filter")
    ] = None
    endpoints: Annotated[
        Sequence[str], Option("Check etcd at these addresses without an inventory or SSH.", "ADDRESS,...")
    ] = ()
    cacert: Annotated[Path | None, Option("CA certificate of etcd. Requires --endpoints.", "FILE")] = None
    cert: Annotated[Path | None, Option("Client certificate. Requires --endpoints.", "FILE")] = None
    key: Annotated[Path | None, Option("Private key of the client certificate. Requires --endpoints.", "FILE")] = None
    output: Annotated[
        list[Path] | None,
        Option(
            "Write the report to a .json, .md, .html, .xml (JUnit) or .prom (Prometheus) file. A .jsonl file gets each "
            "cluster as it finishes. Repeatable.",
            "FILE",
        ),
    ] = None
    processes: Annotated[int | None, Option("Run the clusters in this many processes.", "N")] = None
    dask: Annotated[str, Option("Run the clusters on the workers of this Dask scheduler.", "ADDRESS")] = ""
    lock: Annotated[
        Path | None, Option("Lock this file during the run. Exit if another run holds the lock.", "FILE")
    ] = None
    ask_sudo_password: Annotated[bool, Option("Ask for the sudo password.", name="-K")] = False
    ask_ca_passphrase: Annotated[bool, Option("Ask for the passphrase of the CA private key.")] = False
    exit_style: Annotated[
        ExitStyle,
        Option("Exit codes. nagios: 0 ok, 1 warning, 2 critical, 3 unknown. changes: 5 if a dry run has changes."),
    ] = "default"
    quiet: Annotated[bool, Option("Print nothing unless there is a problem or a change.")] = False
    only_changes: Annotated[
        Path | None,
        Option(
            "Print only what has changed since the last run. FILE keeps the last report.",
            "FILE",
        ),
    ] = None
    show_settings: Annotated[
        bool, Option("Only show the hosts' settings that differ from the defaults, and where they come from.")
    ] = False
    verbose: Annotated[bool, Option("Show all findings, diffs and task results.", name="-v")] = False

    @property
    def is_quiet(self) -> bool:
        """Whether routine output is suppressed, because a scheduler such as cron mails everything that is printed."""
        return self.quiet or self.only_changes is not None

    @property
    def may_print_results(self) -> bool:
        """Whether task results may be printed: not in a quiet run, and not before the status line for Nagios."""
        return self.exit_style != "nagios" and not self.is_quiet

    def workspace(self) -> Path:
        """Return the folder to which the paths in the inventory are relative."""
        return Path() if self.endpoints else self.config.parent


def source_file(values: Mapping[str, Any]) -> Path | None:
    """Return the path that --from names, or None if the option is missing or names a backup."""
    return Path(source) if (source := values.get("source")) and not names_backup(source) else None


def split_pairs(option: str, texts: list[str] | None) -> list[tuple[str, str]]:
    """Split each KEY=VALUE of an option into key and value. Raise one error that lists all malformed texts."""
    pairs = [text.partition("=") for text in texts or ()]
    if malformed := ["".join(pair) for pair in pairs if not pair[0].strip() or not pair[1]]:
        raise InventoryError(*(f"{option}: expected KEY=VALUE, found '{text}'" for text in malformed))
    return [(key.strip(), value) for key, _, value in pairs]
