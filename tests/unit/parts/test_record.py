"""The committed results, and the page that is made of them."""

from __future__ import annotations

import pytest

from tests.parts import page, record
from tests.parts.record import Entry
from tests.parts.results import Result
from tests.unit.parts.suite import Suite
from tests.unit.program import ROOT

ON_HOSTS = "tests/lab/test_a.py::test_a"
QUICK = ["tests/unit/test_b.py::test_one", "tests/unit/test_b.py::test_other"]
SOURCES = {"tests/lab/test_a.py": "a", "tests/unit/test_b.py": "b"}


def test_the_page_shows_the_committed_results() -> None:
    written = (ROOT / page.PAGE).read_text(encoding="utf-8")
    assert written == page.page(record.read(ROOT)), "run `python -m tests.parts --page`"


def test_an_entry_is_only_replaced_by_a_complete_one_and_a_pass_hides_no_failure() -> None:
    former = {name: Entry(name, 1, passed=1, commit="old") for name in ("tests/unit/test_b.py", "tests/lab/gone.py::a")}
    history = {ON_HOSTS: [Result(ON_HOSTS, "failed", reason="lost"), Result(ON_HOSTS)], QUICK[0]: [Result(QUICK[0])]}
    entries = record.updated(former, [ON_HOSTS, *QUICK], history, "package", SOURCES)
    assert entries == {
        ON_HOSTS: Entry(ON_HOSTS, 1, failed=["lost"], package="package", source="a"),
        "tests/unit/test_b.py": former["tests/unit/test_b.py"],
    }


def test_the_page_counts_failed_cases_and_tests_that_have_not_run() -> None:
    case = {"command": "`deploy`", "scenario": "new flag", "fault": "link cut", "may_cost_quorum": False, "writes": 700}
    entries = [
        Entry("tests/steps/a.py::a", 1, 1, commit="one", package="p", figures=[case | {"pause": 1.0}]),
        Entry(
            "tests/steps/a.py::b", 1, 0, ["lost"], commit="two", package="q", figures=[case | {"pause": 2, "lost": 3}]
        ),
        Entry("tests/unit/b.py", 5),
    ]
    text = page.page({entry.name: entry for entry in entries})
    assert "Tests: 1 passed, 1 failed, 5 not run. They ran on 2 versions of the package." in text
    assert "acknowledged 1,400 writes, and 3 of them were lost" in text
    assert "| `deploy` | new flag | **1 of 2** |" in text
    assert "| link cut | 1.5 s, **2.0 s** (2) | no case |" in text


@pytest.mark.costly
def test_a_pass_counts_until_the_package_or_its_own_file_changes(suite: Suite) -> None:
    suite.tests("tests/lab/test_a.py", "def test_a(record_property): note('a'); record_property('etcd', ['3.6.1'])")
    suite.tests("tests/lab/test_b.py", "def test_b(): note('b'); assert False")
    assert suite.run("--part=1")[0] == 1
    assert "with etcd 3.6.1," in (suite.root / page.PAGE).read_text(encoding="utf-8")
    assert suite.run("--part=1", "--again=missing")[0] == 1, "a failure is not tried again on the same code"
    suite.tests("tests/lab/test_b.py", "def test_b(): note('b')")
    assert suite.run("--part=1", "--again=missing")[0] == 0
    assert sorted(suite.notes()) == ["a", "b", "b"]
    suite.write("nornir_etcd/new.py", "")
    assert suite.run("--part=1", "--again=unproven")[0] == 0
    assert sorted(suite.notes()) == ["a", "b", "b"]
    assert suite.run("--part=1", "--again=missing")[0] == 0
    assert sorted(suite.notes()) == ["a", "a", "b", "b", "b"]
