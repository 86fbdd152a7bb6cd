"""`verify` and `nightly` keep each other's verdict in the file that they share."""

import pytest
from prometheus_client.parser import text_string_to_metric_families

from nornir_etcd.report.aborted import NO_CLUSTER
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.report.outputs import save_report
from tests.unit.report import samples


def write(path, runbook, outcome=Outcome.CHECKED, name="blue"):
    error = "broken" if outcome is Outcome.FAILED else ""
    save_report(samples.report(runbook, ClusterReport(name=name, outcome=outcome, members=[], error=error)), path)
    families = text_string_to_metric_families(path.read_text())
    series = [(sample.name, *sorted(sample.labels.items())) for family in families for sample in family.samples]
    assert len(series) == len(set(series))


def values(path, name="nornir_etcd_run_success"):
    samples = (sample for family in text_string_to_metric_families(path.read_text()) for sample in family.samples)
    return {sample.labels.get("runbook", ""): sample.value for sample in samples if sample.name == name}


@pytest.mark.parametrize(("failing", "other"), [("nightly", "verify"), ("verify", "nightly")])
@pytest.mark.parametrize("name", ["blue", NO_CLUSTER])
def test_a_failure_stays_until_its_own_job_succeeds(tmp_path, failing, other, name):
    path = tmp_path / "etcd.prom"
    write(path, other)
    for _ in range(2):
        write(path, failing, Outcome.FAILED, name)
        assert values(path) == {"": 0, other: 1}
    for _ in range(2):
        write(path, other)
        assert values(path) == {"": 1, failing: 0}
        assert values(path, "nornir_etcd_run_aborted") == ({failing: 1} if name == NO_CLUSTER else {})
    write(path, failing)
    assert (values(path), values(path, "nornir_etcd_run_aborted")) == ({"": 1, other: 1}, {})


def test_a_verdict_is_dropped_with_its_cluster_or_if_its_job_has_another_file(tmp_path):
    path = tmp_path / "etcd.prom"
    write(path, "nightly", Outcome.FAILED)
    write(path, "verify", name="green")
    assert values(path) == {"": 1}
    write(path, "nightly", Outcome.FAILED)
    write(path, "verify")
    write(tmp_path / "nightly.prom", "nightly")
    write(path, "verify")
    assert (values(path), values(tmp_path / "nightly.prom")) == ({"": 1}, {"nightly": 1})
