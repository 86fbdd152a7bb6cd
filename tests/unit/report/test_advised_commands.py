"""Advised commands get --config; the texts of others stay as they are."""

from datetime import UTC, datetime
from pathlib import Path

from nornir_etcd.report.advised_commands import with_config
from nornir_etcd.report.model import ClusterReport, Finding, Outcome, Report, Severity, Waiver

ADVICE = "run `nornir-etcd deploy`"


def test_only_advice_gets_the_option() -> None:
    finding = Finding(
        code="manifest.drift",
        severity=Severity.WARNING,
        subject="m1",
        message="differs",
        remedy=ADVICE,
        evidence={"diff": ADVICE},
        waiver=Waiver(reason=ADVICE),
    )
    cluster = ClusterReport(name="c", outcome=Outcome.REFUSED, members=[], refusals=[ADVICE], findings=[finding])
    now = datetime(2026, 1, 1, tzinfo=UTC)
    report = Report(tool="t", runbook="deploy", dry_run=False, started_at=now, finished_at=now, clusters=[cluster])
    (completed,) = with_config(report, Path("my site/c.yaml")).clusters
    expected = "run `nornir-etcd deploy --config 'my site/c.yaml'`"
    assert completed.refusals == [expected]
    assert completed.findings == [finding.model_copy(update={"remedy": expected})]
