"""Keeps the verdict of one scheduled job in a .prom file that the other job replaces.

`verify` and `nightly` may share a file, so that the series about members and findings continue. But a verification says
nothing about the night's backup. So each keeps the other's result, with the other's name as the label `runbook`.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from contextlib import suppress
from pathlib import Path

from prometheus_client import CollectorRegistry, Metric, generate_latest
from prometheus_client.parser import text_string_to_metric_families
from prometheus_client.registry import Collector
from prometheus_client.samples import Sample

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.prometheus import RUN_ABORTED, RUN_INFO, RUN_RESULTS, RUN_TIME, RUNBOOK_LABEL, VERIFICATIONS
from nornir_etcd.util import textfile

_VERDICT = (RUN_TIME, *RUN_RESULTS, RUN_ABORTED)


class _Families(Collector):
    def __init__(self, families: Collection[Metric]) -> None:
        self._families = families

    def collect(self) -> Collection[Metric]:
        return self._families


def read_families(path: Path) -> list[Metric]:
    """Return the metrics in a file; none if it is missing, or so damaged that the exporter cannot read it."""
    with suppress(OSError, InventoryError, ValueError, IndexError):  # The parser raises the last two.
        return list(text_string_to_metric_families(textfile.read(path) if path.is_file() else ""))
    return []


def families_text(families: Collection[Metric]) -> str:
    """Return metrics in Prometheus' text format. Unlike a `Gauge`, this allows samples with different labels."""
    registry = CollectorRegistry(auto_describe=False)
    registry.register(_Families(families))
    return generate_latest(registry).decode()


def split_file(families: Sequence[Metric]) -> tuple[list[Metric], dict[str, list[Metric]]]:
    """Return the metrics that a file's last writer has made, and the verdict of each job, with that job's label."""
    infos = [sample for family in families if family.name == RUN_INFO for sample in family.samples]
    writer = infos[0].labels.get(RUNBOOK_LABEL, "") if infos else ""
    own = []
    verdicts: dict[str, list[Metric]] = {job: [] for job in VERIFICATIONS}
    for family in families:
        if family.name not in _VERDICT or writer not in VERIFICATIONS:
            own.append(family)
            continue
        by_job: dict[str, list[Sample]] = defaultdict(list)
        for sample in family.samples:
            by_job[sample.labels.get(RUNBOOK_LABEL, writer)].append(sample)
        own.append(_with_samples(family, by_job[writer]))
        for job, verdict in verdicts.items():
            labelled = [sample._replace(labels=sample.labels | {RUNBOOK_LABEL: job}) for sample in by_job[job]]
            if labelled:
                verdict.append(_with_samples(family, labelled))
    return own, verdicts


def with_verdict(text: str, verdict: Sequence[Metric]) -> str:
    """Return the text of a file with another job's verdict added, except on clusters that have left the inventory."""
    if not verdict:
        return text
    families = {family.name: family for family in text_string_to_metric_families(text)}
    clusters = {sample.labels["cluster"] for family in families.values() for sample in family.samples}
    for family in verdict:
        samples = [
            sample
            for sample in family.samples
            if sample.labels.get("cluster") in clusters or family.name == RUN_ABORTED
        ]
        families.setdefault(family.name, _with_samples(family, [])).samples += samples
    *_, last_line = text.splitlines(keepends=True)
    return families_text(families.values()) + (last_line if last_line.startswith("#") else "")


def _with_samples(family: Metric, samples: list[Sample]) -> Metric:
    copy = Metric(family.name, family.documentation, "gauge")
    copy.samples = samples
    return copy
