"""Which tests `make test` and `.ci/run` take. `make faults` takes all.

Both take the unit tests that have no mark. Any other test is in a quick tier only if a list below names it, with its
seconds on two cores. `.ci/run` prints these seconds. If a list is full, a new entry replaces another:
`tests/unit/test_tiers.py` fails above the budget.
"""

from __future__ import annotations

import sys
from typing import NamedTuple


class Budgeted(NamedTuple):
    """Tests that run in one phase."""

    budget: int
    """Their seconds may add up to this."""
    seconds: dict[str, int]
    """By the ID of a test with its parameters, or by file."""


LIFE = "tests/lab/test_four_runbooks.py::test_a_cluster_is_deployed_renewed_upgraded_and_verified_under_a_writer"

QUICK = Budgeted(budget=120, seconds={LIFE: 80})
"""`make test` runs these on hosts, beside the unit tests."""

CONTROL_PLANE = Budgeted(
    budget=570,
    seconds={
        "tests/kubernetes/test_life.py::test_a_control_plane_is_adopted_upgraded_repaired_and_restored_under_writes": 523,
    },
)
"""CI runs these one after the other, and no other test on hosts beside them."""

FIRST_LANE = Budgeted(
    budget=190,
    seconds={
        "tests/lab/test_diagnose.py::test_write_finds_the_slow_disk_of_an_idle_cluster_and_leaves_no_key": 40,
        "tests/lab/test_own_life.py::test_every_change_of_a_running_cluster_keeps_every_write": 128,
        "tests/lab/test_round_trips.py::test_a_run_logs_in_once_and_asks_at_most_three_times_if_nothing_changes": 13,
    },
)
SECOND_LANE = Budgeted(
    budget=190,
    seconds={
        "tests/lab/test_certs_life.py::test_the_ca_is_replaced_under_load_and_either_certificate_works_until_the_last_phase": 131,
        "tests/lab/test_gate.py::test_the_leader_stays_while_its_followers_do_not_reach_each_other[-node-1 does not reach the peer port of node-2]": 28,
        "tests/lab/test_upgrade.py::test_two_members_are_refused_and_a_single_one_needs_confirmation_and_leaves_a_backup_that_restores": 26,
        # These two only read the manual.
        "tests/lab/test_docs_how_to.py::test_every_section_with_commands_is_typed_or_has_its_reason": 0,
        "tests/lab/test_docs_python.py::test_every_example_is_run": 1,
    },
)
"""CI runs these two lists side by side, after the control plane. They use both cores, so a third list saves no time."""

FILES = Budgeted(
    budget=430,
    seconds={
        "tests/contract/ssh/test_host_files.py": 5,
        "tests/contract/ssh/test_push.py": 8,
        "tests/contract/test_backup_create.py": 35,
        "tests/contract/test_database_readers.py": 7,
        "tests/contract/test_etcd_tls.py": 2,
        "tests/contract/test_identity.py": 4,
        "tests/contract/test_object_search.py": 5,
        "tests/contract/test_reading.py": 1,
        "tests/contract/test_restore_data.py": 6,
        "tests/contract/test_yaml_kubectl.py": 2,
        "tests/unit/apply/test_supervise.py": 5,
        "tests/unit/plan/test_unfinished.py": 25,
        "tests/unit/runbooks/test_between_the_steps.py": 17,
        "tests/unit/runbooks/test_clean_up_and_gate.py": 5,
        "tests/unit/runbooks/test_different_data.py": 16,
        "tests/unit/runbooks/test_one_path.py": 8,
        "tests/unit/runbooks/test_only_what_is_asked.py": 29,
        "tests/unit/runbooks/test_retiring.py": 5,
        "tests/unit/runbooks/test_reviewed_tasks.py": 22,
        "tests/unit/simulation/test_mixtures.py": 21,
        "tests/unit/simulation/test_simulation.py": 23,
        "tests/unit/simulation/test_walk.py": 91,
        "tests/unit/test_deploy_modes_only.py": 3,
        "tests/unit/test_imports.py": 5,
        "tests/unit/test_readme.py": 4,
        "tests/unit/test_refusals.py": 1,
        "tests/unit/test_releases.py": 61,
        "tests/unit/test_spelling.py": 3,
        "tests/unit/test_tiers.py": 11,
    },
)
"""CI runs the contract tests and the `costly` unit tests of these files, in one process beside the control plane. It
leaves out those that are marked `long`, or that need hosts. With `make check`, the budget fills the control
plane's time."""

LISTS = {"few": (QUICK,), "some": (QUICK, CONTROL_PLANE, FIRST_LANE, SECOND_LANE, FILES)}
"""By the value of TRIES."""
UNIT = "tests/unit/"


def listed(tries: str) -> list[str]:
    """Return the tests and files in the lists of a tier."""
    return [entry for tests in LISTS.get(tries, ()) for entry in tests.seconds]


def has_file(tries: str, file: str) -> bool:
    """Return whether a tier can have tests of a file. Importing the others would only cost time."""
    return tries == "all" or file.startswith(UNIT) or file in {entry.partition("::")[0] for entry in listed(tries)}


def has_test(tries: str, test: str, marks: set[str]) -> bool:
    """Return whether a tier has a test."""
    if tries == "all" or test in listed(tries):
        return True
    if marks & {"lab", "long"}:
        return False
    file = test.partition("::")[0]
    return file in listed(tries) or (file.startswith(UNIT) and "costly" not in marks)


if __name__ == "__main__":
    print(*globals()[sys.argv[1]].seconds, sep="\n")  # noqa: T201 - `.ci/run` passes a list to pytest
