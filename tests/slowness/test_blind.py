"""`diagnose` names cause and place in its first line, without being told either. These tests need a quiet machine.

FAULT_SEED draws other members, strengths and names. STAGE_RELEASE chooses another release of etcd, such as 3.4.23-0.
"""

import os
from collections.abc import Iterator
from contextlib import nullcontext
from random import Random

import pytest

from nornir_etcd.testing import lab_for_tests
from tests.lab.slowness.causes import CAUSES
from tests.lab.slowness.stage import Stage, stage
from tests.lab.slowness.verdicts import first_code, is_calm, names_cause
from tests.lab.workspace import Workspace

pytestmark = pytest.mark.lab

SEED = os.environ.get("FAULT_SEED", "1")
RUNS = 10
WATCH = "--duration=10s"
"""Half of the default leaves less evidence, and saves half an hour."""


@pytest.fixture(scope="module")
def staged(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stage]:
    release = os.environ.get("STAGE_RELEASE")
    with lab_for_tests("-blind") as lab:
        workspace = Workspace(lab, tmp_path_factory.mktemp("blind"))
        workspace.inventory(data={"etcd_version": release} if release else {})
        with stage(workspace) as ready:
            yield ready


def test_no_cause_is_named_on_a_cluster_that_is_left_alone(staged: Stage, request: pytest.FixtureRequest) -> None:
    runs = []
    for number in range(12):
        with staged.ordinary_load() if number % 2 else nullcontext():
            runs.append(staged.workspace.run("diagnose", WATCH, *(["--write"] if number % 3 == 0 else [])))
    figures = {"slowness": "none", "runs": len(runs), "right": sum(map(is_calm, runs))}
    request.node.user_properties += (figures | {"not_slow": list(map(first_code, runs)).count(None)}).items()
    assert [run.out for run in runs if not is_calm(run)] == []


@pytest.mark.parametrize("cause", CAUSES)
def test_the_first_line_names_cause_and_place_in_nine_of_ten_runs(
    staged: Stage, cause: str, request: pytest.FixtureRequest
) -> None:
    misses = []
    on_leader = 0
    harmless = 0
    for number in range(RUNS):
        random = Random(f"{SEED} {cause} {number}")  # noqa: S311 - a seed must give the same cases
        leader = staged.leader()
        victim = random.choice([leader, random.choice(staged.peers(leader))])
        on_leader += victim == leader
        with staged.ordinary_load(), CAUSES[cause](staged, victim, random) as expected:
            run = staged.workspace.run("diagnose", WATCH)
        staged.settle()
        harmless += first_code(run) is None
        if not names_cause(run, expected):
            misses.append(f"run {number}: {expected}\n{run.out}{run.err}")
    figures = {"slowness": cause, "runs": RUNS, "on_leader": on_leader, "right": RUNS - len(misses), "misses": misses}
    request.node.user_properties += (figures | {"not_slow": harmless}).items()
    assert len(misses) <= RUNS // 10, "\n".join(misses)
