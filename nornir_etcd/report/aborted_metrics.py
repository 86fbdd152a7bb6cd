"""The .prom file of an aborted run.

Such a run may not know its clusters. So it continues the series of the file that it replaces: alerts keep their labels,
and no series collides with another file of the folder. What that file says about members and findings is dropped,
because nobody knows whether it is still true.
"""

from collections.abc import Sequence
from pathlib import Path

from prometheus_client import Metric
from prometheus_client.metrics_core import GaugeMetricFamily
from prometheus_client.parser import text_string_to_metric_families

from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.other_job import families_text
from nornir_etcd.report.prometheus import RUN_ABORTED, RUN_INFO, RUN_RESULTS, RUNBOOK_LABEL, to_prometheus

_TIME_SUFFIXES = ("_timestamp_seconds", "_not_after")
"""Times are kept, so that the alerts about old verifications, old backups and expiring certificates still fire."""


def aborted_metrics(report: ReportData, path: Path, earlier: Sequence[Metric] = ()) -> str:
    """Return the text that replaces the `earlier` metrics in the file at `path`, for the report of an aborted run."""
    file = path.name.encode(errors="backslashreplace").decode()
    placeholder = f"({file})"
    kept = [family for family in earlier if family.samples and _is_kept(family.name)]
    families = [_as_failed(family, report.runbook) for family in kept or _first_families(report, placeholder)]
    clusters = {sample.labels.get("cluster", placeholder) for family in families for sample in family.samples}
    meaning = "The last run of this runbook that wrote the file was aborted: 1."
    aborted = GaugeMetricFamily(RUN_ABORTED, meaning, labels=["cluster", RUNBOOK_LABEL, "file"])
    for cluster in sorted(clusters or {placeholder}):  # `usage` has no series for its result.
        aborted.add_metric([cluster, report.runbook, file], 1)
    return families_text([*families, aborted])


def _as_failed(family: Metric, runbook: str) -> Metric:
    """Return a copy of a metric in which the run's result is a failure, and this runbook is the file's writer."""
    failed = Metric(family.name, family.documentation, "gauge")
    for sample in family.samples:
        labels = sample.labels | {RUNBOOK_LABEL: runbook} if family.name == RUN_INFO else sample.labels
        failed.samples.append(sample._replace(labels=labels, value=RUN_RESULTS.get(family.name, sample.value)))
    return failed


def _is_kept(name: str) -> bool:
    is_time = name.startswith(("nornir_etcd_", "x509_")) and name.endswith(_TIME_SUFFIXES)
    return is_time or name in (RUN_INFO, *RUN_RESULTS)


def _first_families(report: ReportData, cluster: str) -> list[Metric]:
    """Return the metrics of a run's result for a new file, under this cluster name."""
    clusters = [report.clusters[-1].model_copy(update={"name": cluster})]
    text = to_prometheus(report.model_copy(update={"clusters": clusters}))
    return [family for family in text_string_to_metric_families(text) if family.name in RUN_RESULTS]
