"""The quick tiers stay within their budgets, and CI tests each promise of the README."""

from __future__ import annotations

import inspect
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from nornir_etcd.runbooks.catalogue import commands
from tests import tiers
from tests.unit.program import ROOT
from tests.unit.tools import need

REAL = "tests/kubernetes/test_life.py::test_a_control_plane_is_adopted_upgraded_repaired_and_restored_under_writes"
OWN = "tests/lab/test_own_life.py::test_every_change_of_a_running_cluster_keeps_every_write"
CERTS = "tests/lab/test_certs_life.py::"
ROTATION = f"{CERTS}test_the_ca_is_replaced_under_load_and_either_certificate_works_until_the_last_phase"
RECOVERY = "tests/lab/test_recover.py::test_a_lost_quorum_is_rebuilt_and_no_acknowledged_write_is_missing"
UPGRADES = "tests/lab/test_upgrade.py::"

UNDER_A_WRITER = {
    **dict.fromkeys(("apiservers", "backup", "certs_renew", "members_apply", "restore", "upgrade"), REAL),
    "undelete": REAL,
    **dict.fromkeys(("certs", "deploy", "maintain", "move_leader", "nightly"), OWN),
    "certs_rotate_ca": ROTATION,
    "recover": RECOVERY,
}
"""The test of each runbook that changes something."""
PROMISES = (
    tiers.LIFE,
    OWN,
    REAL,
    ROTATION,
    "tests/lab/test_gate.py::test_the_leader_stays_while_its_followers_do_not_reach_each_other",
    f"{UPGRADES}test_two_members_are_refused_and_a_single_one_needs_confirmation_and_leaves_a_backup_that_restores",
    "tests/lab/test_round_trips.py::test_a_run_logs_in_once_and_asks_at_most_three_times_if_nothing_changes",
)
"""The tests that the README means if it cites a file of tests on hosts."""
FILE_PROMISES = (
    "tests/unit/test_releases.py::test_all_that_its_commands_have_reported_is_read",
    "tests/unit/test_releases.py::test_its_inventory_images_and_backups_are_read_without_a_warning",
)
"""The tests that the README means if it cites a file of which CI leaves out some cases."""
MEASUREMENTS = {"tests/kubernetes/test_incidents.py"}
"""The files that the README cites as the method of a figure, and not for a promise. `make faults` runs them."""
CITED = set(re.findall(r"\]\((tests/\S+?\.py)\)", (ROOT / "README.md").read_text(encoding="utf-8")))


def pytest_output(*words: str, **variables: str) -> list[str]:
    """Run pytest as a user does, outside CI, and return its lines."""
    inherited = {name: value for name, value in os.environ.items() if name != "CI" and not name.startswith("PYTEST")}
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *words]
    done = subprocess.run(command, cwd=ROOT, env=inherited | variables, capture_output=True, text=True, check=False)  # noqa: S603 - pytest
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.splitlines()


@pytest.mark.parametrize("tests", tiers.LISTS["some"], ids=["quick", "control plane", "first", "second", "files"])
def test_a_list_stays_within_its_budget(tests: tiers.Budgeted) -> None:
    assert sum(tests.seconds.values()) <= tests.budget, "take another test out of the list in tests/tiers.py"


@pytest.mark.parametrize("tries", ["few", "some"])
@pytest.mark.parametrize("test", ["tests/lab/test_new.py::test_new", "tests/contract/test_new.py::test_new"])
def test_a_new_test_on_hosts_is_only_in_make_faults(tries: str, test: str) -> None:
    assert not tiers.has_test(tries, test, {"lab"})
    assert tiers.has_test("all", test, {"lab"})


def test_files_are_listed_only_if_they_exist_and_need_no_hosts() -> None:
    for file in tiers.FILES.seconds:
        assert (ROOT / file).is_file()
        assert file.startswith(("tests/unit/", "tests/contract/"))
        assert not tiers.has_test("some", f"{file}::test_new", {"lab"})


def test_a_forgotten_mark_does_not_let_a_test_on_hosts_in() -> None:
    assert not tiers.has_test("some", "tests/lab/test_new.py::test_new", set())


@pytest.mark.costly
def test_ci_collects_exactly_the_listed_tests_on_hosts() -> None:
    folders = [f"tests/{name}" for name in ("lab", "faults", "steps", "matrix", "kubernetes", "versions", "slowness")]
    collected = [line for line in pytest_output("--collect-only", *folders, TRIES="some") if "::" in line]
    assert sorted(collected) == sorted(set(tiers.listed("some")) - tiers.FILES.seconds.keys())


@pytest.mark.costly
def test_without_debian_the_last_line_says_that_no_cluster_was_deployed(tmp_path: Path) -> None:
    (tmp_path / "unshare").symlink_to(need("unshare", "util-linux"))
    (tmp_path / "true").symlink_to(need("true", "coreutils"))
    *_, last = pytest_output("tests/lab", TRIES="few", PATH=str(tmp_path), XDG_CACHE_HOME=str(tmp_path))
    reason = "the lab needs Debian" if os.geteuid() == 0 else "test hosts need root"
    assert re.fullmatch(f"No cluster was deployed: .*{reason}.*", last)


def test_each_runbook_that_can_be_a_dry_run_has_a_test_under_a_writer() -> None:
    changing = {name for name in commands() if "dry_run" in inspect.signature(commands()[name]).parameters}
    assert changing == UNDER_A_WRITER.keys()


def test_ci_runs_the_tests_of_the_promises_and_these_except_the_recovery() -> None:
    """The recovery would add two minutes, and CI would exceed its limit."""
    in_ci = {test.partition("[")[0] for test in tiers.listed("some")}
    assert {*UNDER_A_WRITER.values(), *PROMISES} - in_ci == {RECOVERY}


@pytest.mark.parametrize("file", sorted(CITED - MEASUREMENTS))
def test_a_file_that_the_readme_cites_has_a_promise_or_runs_whole(file: str) -> None:
    runs_whole = file in tiers.FILES.seconds and "mark.long" not in (ROOT / file).read_text(encoding="utf-8")
    assert runs_whole or any(test.startswith(f"{file}::") for test in (*PROMISES, *FILE_PROMISES))


@pytest.mark.costly
def test_ci_leaves_out_no_case_of_a_promise_in_a_file() -> None:
    assert {test.partition("::")[0] for test in FILE_PROMISES} <= tiers.FILES.seconds.keys()
    collected = pytest_output("--collect-only", "-m", "not long", *FILE_PROMISES)
    assert not [line for line in collected if "deselected" in line]
