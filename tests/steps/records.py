"""Whether `history` tells the truth about the runs of a case."""

from __future__ import annotations

import json
import re
import signal
from datetime import datetime
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir_etcd.plan.actions import Action

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from tests.lab.workspace import Run, Workspace
    from tests.steps.boundaries import HeldRun

PREPARING = {Action.MOVE_LEADER, Action.PULL_IMAGE}
CHANGING = {action.value for action in set(Action) - PREPARING if action.changes and action.touches != "controller"}
"""The history must have each step of these actions that has changed something."""
ALWAYS_CHANGING = CHANGING | {"reboot", "put_file"}
"""A killed run has no report that shows which tasks of a runbook have changed something. In the scenarios, these do."""

type Steps = frozenset[tuple[str, str]]
"""The action and the host of each step. The host is empty for the controller."""


class Witnessed(NamedTuple):
    """A run as the test has seen it.

    Args:
        began: when it was started, in seconds since the epoch.
        code: its exit code.
        is_reviewed: whether it had `--plan`.
        changed: the steps that have changed the cluster.
        started: the steps that have begun.
        has_failed: whether a step has failed or was refused.
    """

    began: float
    code: int
    is_reviewed: bool
    changed: Steps
    started: Steps
    has_failed: bool

    @property
    def outcomes(self) -> set[str]:
        """Those that its record may have. A run whose steps are all done may still find a fault in the cluster."""
        if self.code == -signal.SIGKILL:
            return {"begun"}
        if self.code == 0:
            return {"done"}
        return {"failed", "stopped"} if self.has_failed else {"failed", "stopped", "done"}


def witnessed(held: HeldRun, run: Run) -> Witnessed:
    """Describe a run that has ended. One that was killed has no report, and only its events show what it has done."""
    plan = run.cluster["plan"] if run.report.get("clusters") else []
    changed = {(step["task_name"] or step["action"], step["host"]) for step in plan if _is_change(step)}
    return Witnessed(
        held.began,
        run.code,
        is_reviewed="--plan" in held.process.args,
        changed=frozenset(changed if plan else (step for step in held.steps("done") if step[0] in ALWAYS_CHANGING)),
        started=held.steps(),
        has_failed=any(step["status"] == "failed" or step["refusal"] for step in plan),
    )


def _is_change(step: dict[str, Any]) -> bool:
    return step["changed"] and (step["action"] in CHANGING or step["action"] not in Action)


def history_faults(workspace: Workspace, runs: Sequence[Witnessed]) -> Iterator[str]:
    """Ask for the history as a user does, and yield what is wrong with it."""
    asked = workspace.finish(workspace.start("history", "--format", "json"))
    if asked.code:
        yield f"the history cannot be read: {asked.err}"
    else:
        yield from untruths(json.loads(asked.out), runs)


def untruths(rows: Sequence[dict[str, Any]], runs: Sequence[Witnessed]) -> Iterator[str]:
    """Compare the rows of the history with the runs, which have followed each other."""
    ends = [*(run.began for run in runs[1:]), float("inf")]
    for number, (run, end) in enumerate(zip(runs, ends, strict=True), 1):
        own = [row for row in rows if run.began <= datetime.fromisoformat(row["started_at"]).timestamp() < end]
        if len(own) > 1 or (run.changed and not own):
            yield f"run {number} has changed {sorted(run.changed)}, and the history has {own}"
        for row in own:
            yield from (f"the history of run {number} {untruth}: {row}" for untruth in _untruths_in(row, run))


def _untruths_in(row: dict[str, Any], run: Witnessed) -> Iterator[str]:
    listed = _listed_steps(row["changes"])
    if row["outcome"] not in run.outcomes:
        yield f"has an outcome that does not fit the exit code {run.code}"
    if row["reviewed"] != run.is_reviewed:
        yield "is wrong about its review"
    if missing := run.changed - listed:
        yield f"lacks {sorted(missing)}"
    # A run that has not ended also shows what it was about to change.
    if row["outcome"] != "begun" and (invented := listed - run.started):
        yield f"has {sorted(invented)}, which never began"


def _listed_steps(changes: str) -> Steps:
    """Read a text such as `add-ca; place-files, replace-manifest on node-1, node-2`."""
    steps = set()
    for group in filter(None, changes.split("; ")):
        actions, *hosts = re.split(r"(?: on |, )(?=node-\d)", group)
        steps |= {(action, host) for action in actions.split(", ") for host in hosts or [""]}
    return frozenset(steps)
