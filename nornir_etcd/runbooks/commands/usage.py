"""Runs `usage` on its source: the running clusters, a backup of each, or a single file."""

from pathlib import Path

from nornir.core import Nornir

from nornir_etcd.engine.all_clusters import run_clusters
from nornir_etcd.engine.options import RunOptions
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.growth import with_growth
from nornir_etcd.report.model import Report
from nornir_etcd.runbooks.arguments import names_backup
from nornir_etcd.runbooks.commands.live_usage import live_usage_command
from nornir_etcd.runbooks.commands.saved_usage import backup_usage_command, file_usage


def report_usage(nr: Nornir | None, options: RunOptions, *, source: str | Path | None, last: Report | None) -> Report:
    """Count the keys in `source`, or else in the running clusters, and report their growth since `last`."""
    results = options.fleet.results
    if source and not names_backup(source):  # A file is counted without any cluster.
        report = with_growth(file_usage(nr, Path(source), options.overrides or {}, options.events), last)
        if results:
            results(report)
        return report
    if nr is None:
        raise InventoryError("nr: expected Nornir with the inventory, found None; only a file is counted without one")
    counting = backup_usage_command("usage", str(source)) if source else live_usage_command("usage")
    if results:
        fleet = options.fleet._replace(results=lambda part: results(with_growth(part, last)))
        options = options._replace(fleet=fleet)
    return with_growth(run_clusters(counting, nr, options), last)
