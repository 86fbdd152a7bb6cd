"""The report of a run that was refused begins with the reason."""

from __future__ import annotations

from nornir_etcd.report.model import ClusterReport, Outcome, Severity
from nornir_etcd.report.problems import headline
from tests.unit.report.samples import finding, member

IMAGE = finding("preflight.image", Severity.CRITICAL, "example", "the registry does not have etcd:9", "push the image")
DOWN = finding("manifest.drift", Severity.CRITICAL, "node-1", "there is no manifest on the host", "run deploy")


def refused(*refusals: str) -> ClusterReport:
    return ClusterReport(
        name="example",
        outcome=Outcome.REFUSED,
        members=[member("node-1", "192.0.2.1")],
        refusals=list(refusals),
        findings=[DOWN, IMAGE],
    )


def test_the_problem_that_refuses_a_run_comes_before_what_the_run_would_have_done() -> None:
    assert headline(refused("example: the registry does not have etcd:9; push the image")) == ("refused", IMAGE.message)


def test_a_reason_that_is_no_finding_comes_before_all_findings() -> None:
    reason = "one more failure would stop the cluster; pass --accept-no-margin to confirm"
    assert headline(refused(f"example: {reason}")) == ("refused", reason)
