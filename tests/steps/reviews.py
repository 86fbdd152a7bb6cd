"""A command that is held to a reviewed plan. A plan holds once, so after a change the same command must be refused."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from nornir_etcd.plan.actions import Action
from tests.steps.records import CHANGING

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from tests.lab.workspace import Run, Workspace
    from tests.steps.records import Steps, Witnessed

FILE = "plan.json"
HELD_TO_PLAN = ("--plan", FILE)
REVIEWED = CHANGING | {Action.ISSUE_CERTIFICATE.value}


def review(workspace: Workspace, argv: Sequence[str]) -> Run:
    """Save the dry run of a command as its plan."""
    words = [word for word in argv[1:] if word not in HELD_TO_PLAN]
    run = workspace.run(*words, "--dry-run", "--output", FILE)
    assert run.code == 0, run.out + run.err
    return run


def is_outdated(run: Run) -> bool:
    """Whether a run was refused for nothing but its plan."""
    refusals = run.cluster["refused"] if run.report.get("clusters") else []
    return {refusal["code"] for refusal in refusals} == {"plan.differs"}


def review_faults(workspace: Workspace, run: Run, runs: Sequence[Witnessed]) -> Iterator[str]:
    """Judge the last of the runs that have had the saved plan."""
    *earlier, last = runs
    if is_outdated(run):
        if last.started:
            yield f"the plan was refused, but these steps have begun: {sorted(last.started)}"
        if not any(action in REVIEWED for before in earlier for action, _ in before.started):
            yield "the plan was refused, although no run has begun to change anything"
    elif run.code == 0:
        (cluster,) = json.loads((workspace.directory / FILE).read_text(encoding="utf-8"))["clusters"]
        if differing := _changes(cluster) ^ _changes(run.cluster):
            yield f"the run and its plan differ in {sorted(differing)}"


def _changes(cluster: dict[str, Any]) -> Steps:
    return frozenset((step["action"], step["host"]) for step in cluster["plan"] if step["action"] in REVIEWED)
