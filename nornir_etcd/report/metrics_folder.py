"""Reads the other .prom files in a folder of the node exporter, so that a new file does not repeat their series."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from prometheus_client import Metric
from prometheus_client.parser import text_string_to_metric_families
from prometheus_client.samples import Sample

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.aborted import abort_reason
from nornir_etcd.report.aborted_metrics import aborted_metrics
from nornir_etcd.report.data.run import ReportData
from nornir_etcd.report.other_job import read_families, split_file, with_verdict
from nornir_etcd.report.prometheus import RUN_INFO, RUN_TIME, RUNBOOK_LABEL, VERIFICATIONS, SeriesOwner, to_prometheus
from nornir_etcd.util import textfile


def metrics_for_file(report: ReportData, path: Path | None) -> str:
    """Return the report in Prometheus' text format, with labels that keep it apart from the files beside `path`."""
    if path is None:
        return to_prometheus(report)
    earlier, verdicts = split_file(read_families(path))
    owners = owners_beside(path)
    text = aborted_metrics(report, path, earlier) if abort_reason(report) else to_prometheus(report, owners)
    for job, verdict in verdicts.items():
        # A job that has moved to a file of its own would have its series twice.
        if report.runbook in VERIFICATIONS and job != report.runbook and not _writes_beside(path, job, verdict):
            text = with_verdict(text, verdict)
    return text


def _writes_beside(path: Path, job: str, verdict: Sequence[Metric]) -> bool:
    """Return whether a job has written another file in the folder for one of the clusters in its verdict."""
    clusters = {sample.labels.get("cluster") for family in verdict for sample in family.samples}
    runs = (sample.labels for samples in _runs_beside(path) for sample in samples if sample.name == RUN_INFO)
    return bool(verdict) and any(run.get(RUNBOOK_LABEL) == job and run.get("cluster") in clusters for run in runs)


def owners_beside(path: Path) -> set[SeriesOwner]:
    """Return the runbooks whose .prom files beside `path` have a cluster's series without the label `runbook`."""
    return {owner for samples in _runs_beside(path) for owner in _owners_in(samples)}


def _runs_beside(path: Path) -> Iterator[list[Sample]]:
    """Yield the samples that describe the run, for each other .prom file in the folder."""
    for other in path.parent.glob("*.prom"):
        with suppress(OSError, InventoryError, ValueError):  # The exporter cannot read such a file either.
            if other.is_file() and not (path.exists() and other.samefile(path)):
                lines = textfile.read(other).split("\n")
                text = "\n".join(line for line in lines if line.startswith((f"{RUN_INFO}{{", f"{RUN_TIME}{{")))
                yield [sample for family in text_string_to_metric_families(text) for sample in family.samples]


def _owners_in(samples: Sequence[Sample]) -> set[SeriesOwner]:
    plain = {sample.labels.get("cluster") for sample in samples if RUNBOOK_LABEL not in sample.labels}
    runs = (sample.labels for sample in samples if sample.name == RUN_INFO)
    return {
        SeriesOwner(run.get("cluster", ""), run.get(RUNBOOK_LABEL, "")) for run in runs if run.get("cluster") in plain
    }
