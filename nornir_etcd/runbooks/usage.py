"""`usage`: show what fills the database. Changes nothing."""

import re
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from nornir_etcd.runbooks.arguments import EventListener, Hosts, OnExecutor, Option, Overrides, Results, Ssh
from nornir_etcd.runbooks.calling import with_arguments

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


def names_backup(source: str | Path) -> bool:
    """Whether a source is a backup in the store, and not a file."""
    return isinstance(source, str) and bool(re.fullmatch("newest|[0-9]{8}T[0-9]{6}Z", source))


@with_arguments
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

    Counts resources, namespaces, keys, revisions, leases and watchers. Reads all keys from a follower in small pages,
    or from a backup without contacting any host. Shows the names of keys, never their values.
    """
    from nornir_etcd.engine.all_clusters import run_clusters
    from nornir_etcd.exceptions import InventoryError
    from nornir_etcd.report.usage.growth import with_growth
    from nornir_etcd.runbooks.commands.saved_usage import counting_backup, file_usage
    from nornir_etcd.runbooks.commands.usage import counting_live

    if source and not names_backup(source):  # a file needs no cluster
        report = with_growth(file_usage(nr, Path(source), overrides or {}, events), last)
        if results:
            results(report)
        return report
    if nr is None:
        raise InventoryError("nr: expected Nornir with the inventory, found None; only a file is counted without one")
    counting = counting_backup("usage", str(source)) if source else counting_live("usage")
    arguments = {
        "hosts": hosts,
        "overrides": overrides,
        "ssh": ssh,
        "executor": executor,
        "results": results and (lambda part: results(with_growth(part, last))),
        "events": events,
    }
    return with_growth(run_clusters(counting, nr, arguments), last)
