"""The reports of the most usual runs are printed as tests/data/console/ shows. See CONTRIBUTING.md to record them."""

from pathlib import Path

import pytest

from nornir_etcd.report.model import Report
from tests.unit.report.terminal import printed
from tests.usual_runs import FOLDER, REPORTS, with_fixed_values


@pytest.mark.parametrize("path", sorted(FOLDER.glob("*.txt")), ids=lambda path: path.stem)
def test_a_usual_run_is_printed_as_it_was_saved(path: Path) -> None:
    report = Report.model_validate_json((REPORTS / f"{path.stem}.json").read_bytes())
    _command, _, output = path.read_text(encoding="utf-8").partition("\n")
    assert with_fixed_values(printed(report)) == output
