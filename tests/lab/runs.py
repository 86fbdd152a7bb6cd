"""These helpers run commands on lab hosts, read their reports, and waive the findings that every lab has."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.lab.workspace import OF_ANY_LAB, Workspace

if TYPE_CHECKING:
    from tests.lab.workspace import Run

WAIVED = {"etcd_waivers": [{"code": code, "reason": "a lab"} for code in sorted({*OF_ANY_LAB, "member.round_trip"})]}
WAIVERS = [{"code": code, "reason": "a lab"} for code in sorted(OF_ANY_LAB)]


def errors(run: Run) -> list[str]:
    return [step["error"] for step in run.cluster["plan"] if step["error"]]


def actions(run: Run, status: str = "done") -> list[str]:
    assert {step["status"] for step in run.cluster["plan"]} <= {status}, run.out
    return [step["action"] for step in run.cluster["plan"]]


def succeed(workspace: Workspace, *words: str) -> Run:
    run = workspace.run(*words, timeout=600)
    assert run.code == 0, run.out + run.err
    return run


def ask_safe_to_stop(workspace: Workspace, *words: str, code: int) -> str:
    """Hold the command to an exit code and to one line, and return that."""
    run = workspace.finish(workspace.start("safe-to-stop", *words))
    assert run.code == code, run.out + run.err
    (line,) = (run.out + run.err).splitlines()
    return line
