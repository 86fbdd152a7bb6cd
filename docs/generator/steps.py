"""The page of the steps: each action with what it does, needs and proves, and the gate."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, get_args

from docs.generator.markdown import blocks, code, codes, paragraph, table
from docs.generator.source import Docstring, covering, sentence
from nornir_etcd.apply.actions import CONDITIONS, FUNCTIONS
from nornir_etcd.plan.actions import Action, Disturbance, Touches
from nornir_etcd.plan.gate.dangers import ALL, DANGERS
from nornir_etcd.report.data.step import REBOOT, TASK
from nornir_etcd.report.parts import TEST_RESTORE_STEP

INTRODUCTION: Final = """
# Steps

A plan is a list of steps. Each has an action, a host or the controller, and an ID such as `master-1/pull-image`.
`--dry-run` shows the plan, and the [report](report.md#stepreport) has the result of each step.

For a service, read "unit" for "manifest", "run of the service" for "container", and "programs" for "image".
"""
TOUCHES: Final = {
    "controller": "files on the controller, or the store of backups",
    "etcd": "the leader, a downgrade, or keys in etcd",
    "membership": "the member list, or the alarms of removed members",
    "nothing": "nothing; it only waits or reads",
    "image": "an image on the host, or a copy of data",
    "files": "certificates on the host, or its API server",
    "manifest": "the member's manifest",
    "data": "the member's data",
    "running": "the database, alarms or role of a running member",
}
DISTURBANCES: Final = {
    "restart": "The member stops and starts again.",
    "offline": "The member stays stopped for work on its data, and then starts as it was.",
    "pause": "The member does not answer for a while.",
    "readdress": "Its peers lose the member until it runs at its new address.",
    "wipe": "The member stops, and its data is renamed.",
    "remove": "The member leaves the member list.",
    "hand-over": "The leader gives its role to any other voter.",
    "take-over": "A chosen member becomes the leader.",
    "machine": "The whole machine stops: `safe-to-stop`, and each turn in your own runbook.",
}
GATE: Final = """
## The gate

The gate is the set of safety checks that decide whether a member may be disturbed now. They run for the whole plan
before the first step. They run again before each step that disturbs a member, on a fresh reading of hosts and members.
`restore` and `recover` skip these checks: they stop all members, and need your confirmation instead.
"""
OTHERS: Final = {
    TEST_RESTORE_STEP.action: f"In `nightly`: {TEST_RESTORE_STEP.reason}. Proof: {TEST_RESTORE_STEP.proof}.",
    TASK: "A task of [your own runbook](../python/runbooks.md). Its reason is the task's name, command or path.",
    REBOOT: "In your own runbook: reboots the host, and waits until it and its members are back.",
}


def _effect(action: Action) -> str:
    if action.effect == "replace-cluster":
        return "Part of a restore or recovery, which stops all members."
    return f"`{action.disturbance}`: {DISTURBANCES[action.disturbance]}" if action.disturbance else "None."


def _section(action: Action) -> Iterator[str]:
    conditions = CONDITIONS[action]
    facts = {
        "Changes": sentence(TOUCHES[action.touches]),
        "Disturbance": _effect(action),
        "Needs": sentence(conditions["precondition"]),
        "Proof": sentence(conditions["proof"]),
        "Undo": sentence(conditions["undo"]),
    }
    yield f"### {action}"
    yield paragraph(Docstring.of(FUNCTIONS[action]).paragraphs[0])
    yield "\n".join(paragraph(f"- {label}: {text}").replace("\n", "\n  ") for label, text in facts.items())


def page() -> str:
    """Return the page."""
    covering(get_args(Touches), TOUCHES)
    disturbances = get_args(Disturbance)
    dangers = [
        (code(danger.code), "all" if danger.concerns == ALL else codes(d for d in disturbances if d in danger.concerns))
        for danger in DANGERS
    ]
    disturbing = [
        (name, meaning, ", ".join(f"[`{action}`](#{action})" for action in Action if code(action.disturbance) == name))
        for name, meaning in covering(disturbances, DISTURBANCES)
    ]
    return blocks(
        INTRODUCTION,
        GATE,
        table(["disturbance", "what happens", "actions"], disturbing),
        "The safety checks look for these dangers. Each is the code of a [refusal](refusals.md).",
        table(["danger", "is checked before"], dangers),
        "## Actions",
        *(text for action in sorted(Action) for text in _section(action)),
        "## Other actions",
        table(["action", "what it does"], [(code(name), text) for name, text in OTHERS.items()]),
    )
