"""One report from plain `nr.run` calls, on clusters whose hosts refuse connections."""

import pytest
from nornir.core.task import Result

from nornir_etcd import InventoryError, clusters_in, combine_results, load_workspace
from nornir_etcd.engine.scope import RunScope
from nornir_etcd.report.document import from_json, to_json
from nornir_etcd.tasks import check_hosts, create_ca
from tests.mentions import Mentions
from tests.unit.report.terminal import drawn
from tests.unreachable_fleet import write_fleet


@pytest.fixture
def nr(tmp_path):
    return load_workspace(write_fleet(tmp_path, ["", ""]))


def change(task):
    return Result(task.host, changed=True, diff="+a", failed=task.host.name == "h1")


def test_each_task_is_a_step_of_its_hosts_cluster(nr):
    report = combine_results(nr, [nr.run(task=change), nr.run(task=change)], name="mine")
    assert [(cluster.name, cluster.outcome) for cluster in report.clusters] == [("c0", "changed"), ("c1", "failed")]
    assert [step.id for step in report.plan] == ["h0/change", "h0/change-2", "h1/change"]
    assert (report.runbook, report.changed, report.failed, report.results.failed) == ("mine", True, True, True)
    assert from_json(to_json(report)).plan == report.plan
    assert "change" in drawn(report)


def test_a_report_without_a_failure_has_not_failed(nr):
    report = combine_results(nr, nr.run(task=lambda _: "fine"))
    assert (report.failed, report.results.failed, report.changed) == (False, False, False)


def test_a_dry_run_reports_no_change(nr):
    nr.data.dry_run = True
    report = combine_results(nr, [nr.filter(name="h0").run(task=change)])
    assert (report.dry_run, report.changed, report.clusters[0].outcome) == (True, False, "planned")


def test_findings_are_those_from_after_the_last_change(nr):
    (cluster, _), _ = clusters_in(nr.inventory)
    first = nr.filter(name="h0")
    checked = first.run(task=check_hosts, cluster=cluster)
    assert (checked.failed, checked["h0"].result) == (True, Mentions("critical host.unreachable"))
    changed = first.run(task=change, on_failed=True)
    assert [finding.code for finding in combine_results(nr, [changed, checked]).causes] == ["host.unreachable"]
    assert combine_results(nr, [checked, changed]).findings == []


def test_no_ca_is_created_while_a_host_cannot_be_read(nr, tmp_path):
    (cluster, _), _ = clusters_in(nr.inventory)
    report = combine_results(nr, nr.filter(name="h0").run(task=create_ca, cluster=cluster))
    assert (report.clusters[0].outcome, list(tmp_path.rglob("*.pem"))) == ("failed", [])
    assert report.plan[0].error == Mentions("create_ca", "connection refused", lines=1)


def test_a_host_outside_of_the_clusters_is_named(nr):
    results = nr.run(task=change)
    results["balancer"] = results["h0"]
    with pytest.raises(InventoryError, match="balancer"):
        combine_results(nr, results)


def test_hosts_share_one_result_and_a_second_call_gets_a_new_one(nr):
    scope = RunScope(nr.inventory, {})
    numbers = iter(range(9))
    assert [scope.once("key", host, lambda: next(numbers)) for host in "abab"] == [0, 0, 1, 1]
