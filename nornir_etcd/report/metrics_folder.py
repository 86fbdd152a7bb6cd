"""Reads the other .prom files in a folder of the node exporter, so that a new file does not repeat their series."""

from contextlib import suppress
from pathlib import Path

from prometheus_client.parser import text_string_to_metric_families

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.aborted import abort_reason
from nornir_etcd.report.aborted_metrics import aborted_metrics
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.prometheus import RUN_INFO, RUN_TIME, RUNBOOK_LABEL, SeriesOwner, to_prometheus
from nornir_etcd.util import textfile


def metrics_for_file(report: ReportData, path: Path | None) -> str:
    """Return the report in Prometheus' text format, with labels that keep it apart from the files beside `path`."""
    if path and abort_reason(report):
        return aborted_metrics(report, path)
    return to_prometheus(report, owners_beside(path) if path else ())


def owners_beside(path: Path) -> set[SeriesOwner]:
    """Return the runbooks whose .prom files beside `path` have a cluster's series without the label `runbook`."""
    owners: set[SeriesOwner] = set()
    for other in path.parent.glob("*.prom"):
        with suppress(OSError, InventoryError, ValueError):  # The exporter cannot read such a file either.
            if other.is_file() and not (path.exists() and other.samefile(path)):
                owners |= _owners_in(textfile.read(other))
    return owners


def _owners_in(text: str) -> set[SeriesOwner]:
    lines = "\n".join(line for line in text.split("\n") if line.startswith((f"{RUN_INFO}{{", f"{RUN_TIME}{{")))
    samples = [sample for family in text_string_to_metric_families(lines) for sample in family.samples]
    plain = {sample.labels.get("cluster") for sample in samples if RUNBOOK_LABEL not in sample.labels}
    runs = (sample.labels for sample in samples if sample.name == RUN_INFO)
    return {
        SeriesOwner(run.get("cluster", ""), run.get(RUNBOOK_LABEL, "")) for run in runs if run.get("cluster") in plain
    }
