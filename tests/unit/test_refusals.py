"""Refusals are data: their codes are documented, and their fields reach the report."""

import ast
import pickle
import re
from pathlib import Path

import pytest

import nornir_etcd
from nornir_etcd.exceptions import HostUnreachable, InventoryError, LocksRefused
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.gate.dangers import DANGERS
from nornir_etcd.report.advised_commands import COMMAND, with_options
from nornir_etcd.report.model import ClusterReport, Outcome
from nornir_etcd.report.parts import merge_reports
from nornir_etcd.report.refusal import refusal_fields

PACKAGE = Path(nornir_etcd.__file__).parent
PAGE = Path(__file__).parents[2] / "docs" / "reference" / "refusals.md"
TAKING_A_CODE = r"Refusal|Refusal\.of|Refusal\.all_of|Danger|_refuse|.*\.refusal"
LOST = Refusal("quorum.lost", "node-1", "not stopped", "2 voters", "1", "see `nornir-etcd verify`")


def codes_in_source() -> set[str]:
    return {
        node.args[0].value
        for path in PACKAGE.rglob("*.py")
        if "efusal" in (text := path.read_text()) or "Danger" in text
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.Call) and node.args and isinstance(node.args[0], ast.Constant)
        if isinstance(node.args[0].value, str) and re.fullmatch(TAKING_A_CODE, ast.unparse(node.func))
    }


def refused(*refusals: Refusal) -> ClusterReport:
    return ClusterReport(name="example", outcome=Outcome.REFUSED, members=[], **refusal_fields(refusals, "example"))


@pytest.mark.costly
def test_the_page_lists_exactly_the_codes_of_the_source() -> None:
    listed = re.findall(r"^\| `([^`]+)` \| \S", PAGE.read_text(encoding="utf-8"), re.MULTILINE)
    assert sorted(listed) == sorted(codes_in_source()), "correct CODES in docs/generator/refusals.py"


def test_each_danger_has_a_code_of_its_own() -> None:
    assert len({danger.code for danger in DANGERS}) == len(DANGERS)


def test_a_fault_keeps_its_fields_in_a_refusal() -> None:
    fault = Fault(expected="2 voters", found="1", remedy="see `nornir-etcd verify`")
    assert fault.within("not stopped").refusal("quorum.lost", "node-1") == LOST
    assert str(LOST) == "node-1: not stopped: expected 2 voters, found 1; see `nornir-etcd verify`"


@pytest.mark.parametrize("kind", [InventoryError, LocksRefused])
def test_a_problem_that_names_its_host_is_not_given_it_again(kind: type[InventoryError | LocksRefused]) -> None:
    assert str(Refusal.of("lock.failed", kind("node-1: it is locked"), "node-1")) == "node-1: it is locked"


def test_refused_locks_keep_their_fields_in_another_process() -> None:
    unreachable = HostUnreachable("no answer", host="node-2", remedy="start it")
    error = pickle.loads(pickle.dumps(LocksRefused(LocksRefused(LOST), unreachable, "a line")))  # noqa: S301 - our own
    assert error.problems == (str(LOST), str(unreachable), "a line")
    assert Refusal.all_of("lock.failed", error) == (
        LOST,
        Refusal("lock.failed", "node-2", "no answer", remedy="start it"),
        Refusal("lock.failed", "", "a line"),
    )


def test_combined_parts_keep_lines_and_data_in_the_same_order() -> None:
    other = Refusal("upgrade.apart", "", "versions")
    state = ClusterReport(name="example", outcome=Outcome.CHECKED, members=[])
    report = merge_reports([refused(LOST), refused(other, LOST)], state, [])
    assert report.refusals == [str(LOST), "versions"]
    assert [(part.code, part.host) for part in report.refused] == [("quorum.lost", "node-1"), (other.code, "example")]


def test_the_remedy_advises_the_same_command_as_the_line() -> None:
    report = with_options(refused(LOST), COMMAND, ["--config", "a.yaml"])
    assert report.refused[0].remedy == "see `nornir-etcd verify --config a.yaml`"
    assert report.refusals[0].endswith(report.refused[0].remedy)
