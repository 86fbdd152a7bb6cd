"""`usage`: show what fills the database. Changes nothing."""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.engine.options import RunOptions
from nornir_etcd.runbooks.arguments import EventListener, Hosts, OnExecutor, Option, Overrides, Results, Ssh
from nornir_etcd.runbooks.calling import builtin_command

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


@builtin_command("usage")
def usage(
    nr: "Nornir | None",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    ssh: Ssh = True,
    source: Annotated[
        str | Path | None,
        Option(
            "Count a backup instead: its ID, newest, or a snapshot (plain, compressed, in an archive or folder).",
            "BACKUP",
            "--from",
            str | None,
            'Count a backup instead: its ID, "newest", or the path of a snapshot, also compressed or in an '
            "archive or folder. With a path, `nr` may be None.",
        ),
    ] = None,
    last: Annotated[
        "Report | None",
        Option(
            "Show the growth since this JSON report of --output.",
            "FILE",
            "--since",
            Path | None,
            "An earlier report. The growth since then is shown.",
        ),
    ] = None,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Show what fills the database. Changes nothing.

    Counts resources, namespaces, keys, revisions, leases and watchers. Reads the snapshot of a follower without
    storing it, or a backup without contacting any host. Shows the names of keys, never their values.
    """
    from nornir_etcd.runbooks.commands.usage import report_usage  # noqa: PLC0415 - loads Nornir

    return report_usage(nr, RunOptions().with_arguments(locals()), source=source, last=last)
