"""The report as a script and a REPL use it."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.report.document import to_json
from nornir_etcd.report.model import Finding, Outcome, Severity, StepStatus
from tests.mentions import Mentions
from tests.unit.program import full_device
from tests.unit.report import samples

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize("one", [*Severity, *StepStatus, *Outcome])
def test_a_severity_and_an_outcome_are_formatted_as_their_values(one: Severity | StepStatus | Outcome) -> None:
    assert f"{one}" == str(one) == f"{one:s}" == one.value


def test_a_report_and_its_parts_are_one_line_in_a_repl() -> None:
    report = samples.findings_of_each_severity()
    assert report.headline == Mentions("CRITICAL example: master-3", "NOSPACE", lines=1)
    assert repr(report) == f"<Report verify: {report.headline}>"
    (cluster,) = report.clusters
    assert str(cluster) == "<ClusterReport example critical: master-3 raised the alarm NOSPACE>"
    finding = Finding(code="a.b", severity=Severity.OK, subject="m1", message="red \x1b[31m")
    assert repr(finding) == str(finding) == r"<Finding ok a.b m1: red \x1b[31m>"


def test_a_report_lists_the_findings_of_all_clusters() -> None:
    report = samples.findings_of_each_severity()
    assert report.findings == report.clusters[0].findings


def test_a_report_is_printed_and_saved_as_the_command_line_does(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    report = samples.findings_of_each_severity()
    report.print()
    short = capsys.readouterr().out
    report.print(verbose=True)
    assert "cluster.alarm" in short
    assert len(capsys.readouterr().out) > len(short)
    report.save(tmp_path / "report.json")
    assert (tmp_path / "report.json").read_text(encoding="utf-8") == to_json(report)


def test_what_cannot_be_saved_is_one_line(tmp_path: Path) -> None:
    report = samples.refused()
    with pytest.raises(NornirEtcdError, match=r"\.json, .*/report.pdf"):
        report.save(str(tmp_path / "report.pdf"))
    full = full_device(tmp_path)
    with pytest.raises(NornirEtcdError, match=r"written.*No space left on device"):
        report.save(full)
