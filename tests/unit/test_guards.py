"""`make test` leaves out most tests on hosts. It must keep those of a promise, and of a command that changes hosts."""

from __future__ import annotations

import importlib
import inspect
import re

import pytest

from nornir_etcd import runbooks
from tests.unit.program import ROOT

REAL = "tests/kubernetes/test_life.py::test_a_control_plane_is_adopted_upgraded_repaired_and_restored_under_writes"
OWN = "tests/lab/test_own_life.py::test_every_change_of_a_running_cluster_keeps_every_write"
CERTS = "tests/lab/test_certs_life.py::"
RENEWAL = f"{CERTS}test_every_certificate_is_renewed_under_load_and_no_member_restarted"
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
    OWN,
    REAL,
    RENEWAL,
    ROTATION,
    "tests/lab/test_gate.py::test_the_leader_stays_while_its_followers_do_not_reach_each_other",
    f"{UPGRADES}test_three_members_upgrade_through_every_release_under_load_and_lose_no_acknowledged_write",
    f"{UPGRADES}test_two_members_are_refused_and_a_single_one_needs_confirmation_and_leaves_a_backup_that_restores",
    "tests/lab/test_round_trips.py::test_a_run_logs_in_once_and_asks_at_most_three_times_if_nothing_changes",
    "tests/unit/run/test_fleet.py::test_each_of_a_thousand_clusters_gets_its_own_result",
)
"""The tests that the README means if it cites a file in which some are `long`."""
MEASUREMENTS = {"tests/kubernetes/test_incidents.py"}
"""The files that the README cites as the method of a figure, and not for a promise. `make faults` runs them."""
CITED = set(re.findall(r"\]\((tests/\S+?\.py)\)", (ROOT / "README.md").read_text(encoding="utf-8")))


def long_tests(file: str) -> dict[str, bool]:
    """Return for each test of a file whether `make test` leaves it out."""
    module = importlib.import_module(file.removesuffix(".py").replace("/", "."))
    of_file = getattr(module, "pytestmark", [])
    of_file = of_file if isinstance(of_file, list) else [of_file]
    return {
        name: any(mark.name == "long" for mark in (*of_file, *getattr(test, "pytestmark", ())))
        for name, test in vars(module).items()
        if name.startswith("test_")
    }


def test_each_runbook_that_can_be_a_dry_run_has_a_test_under_a_writer() -> None:
    changing = {name for name in runbooks.__all__ if "dry_run" in inspect.signature(getattr(runbooks, name)).parameters}
    assert changing == UNDER_A_WRITER.keys()


@pytest.mark.costly
@pytest.mark.parametrize("test", sorted({*UNDER_A_WRITER.values(), *PROMISES}))
def test_a_guard_exists_and_is_not_long(test: str) -> None:
    file, _, name = test.partition("::")
    assert long_tests(file)[name] is False


@pytest.mark.costly
@pytest.mark.parametrize("file", sorted(CITED - MEASUREMENTS))
def test_a_file_that_the_readme_cites_has_a_guard_or_runs_whole(file: str) -> None:
    assert any(test.startswith(f"{file}::") for test in PROMISES) or not any(long_tests(file).values())
