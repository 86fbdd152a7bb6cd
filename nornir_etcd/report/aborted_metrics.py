"""The .prom file of an aborted run.

Such a run may not know its clusters. So it continues the series of the file that it replaces: alerts keep their labels,
and no series collides with another file of the folder. What that file says about members and findings is dropped,
because nobody knows whether it is still true.
"""

from contextlib import suppress
from pathlib import Path

from prometheus_client import CollectorRegistry, Gauge, Metric, generate_latest
from prometheus_client.parser import text_string_to_metric_families

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.exit_codes import USAGE
from nornir_etcd.report.prometheus import RUN_INFO, RUNBOOK_LABEL, to_prometheus
from nornir_etcd.util import textfile

RUN_ABORTED = "nornir_etcd_run_aborted"
_RESULTS = {"nornir_etcd_run_success": 0, "nornir_etcd_exit_code": USAGE}
_TIME_SUFFIXES = ("_timestamp_seconds", "_not_after")
"""Times are kept, so that the alerts about old verifications, old backups and expiring certificates still fire."""


def aborted_metrics(report: ReportData, path: Path) -> str:
    """Return the text that replaces the file at `path`, for the report of an aborted run."""
    file = path.name.encode(errors="backslashreplace").decode()
    placeholder = f"({file})"
    registry = _continue_file(path) or _registry_of(_first_families(report, placeholder))
    samples = [sample for family in registry.collect() for sample in family.samples]
    clusters = {sample.labels.get("cluster", placeholder) for sample in samples}
    meaning = "The last run that wrote this file was aborted: 1."
    aborted = Gauge(RUN_ABORTED, meaning, ["cluster", RUNBOOK_LABEL, "file"], registry=registry)
    for cluster in sorted(clusters or {placeholder}):
        aborted.labels(cluster, report.runbook, file).set(1)
    return generate_latest(registry).decode()


def _continue_file(path: Path) -> CollectorRegistry | None:
    """Return the series that continue those of a file; None if it is missing or damaged, or has none."""
    with suppress(OSError, InventoryError, ValueError, IndexError):  # The parser raises the last two.
        families = text_string_to_metric_families(textfile.read(path) if path.is_file() else "")
        if kept := [family for family in families if family.samples and _is_kept(family.name)]:
            return _registry_of(kept)
    return None


def _registry_of(families: list[Metric]) -> CollectorRegistry:
    """Return a registry with these metrics, in which the run's result is a failure."""
    registry = CollectorRegistry(auto_describe=False)
    for family in families:
        gauge = Gauge(family.name, family.documentation, list(family.samples[0].labels), registry=registry)
        for sample in family.samples:
            gauge.labels(**sample.labels).set(_RESULTS.get(family.name, sample.value))
    return registry


def _is_kept(name: str) -> bool:
    is_time = name.startswith(("nornir_etcd_", "x509_")) and name.endswith(_TIME_SUFFIXES)
    return is_time or name in (RUN_INFO, *_RESULTS)


def _first_families(report: ReportData, cluster: str) -> list[Metric]:
    """Return the metrics of a run's result for a new file, under this cluster name."""
    clusters = [report.clusters[-1].model_copy(update={"name": cluster})]
    text = to_prometheus(report.model_copy(update={"clusters": clusters}))
    return [family for family in text_string_to_metric_families(text) if family.name in _RESULTS]
