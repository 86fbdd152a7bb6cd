"""Reduces a plan to what it changes in a cluster, so that two plans can be compared.

The order of the steps does not count, nor does what only prepares a change. Both depend on which member leads, on what
is cached, and on the copy of the workspace.
"""

from collections import Counter
from collections.abc import Collection, Iterable
from itertools import filterfalse
from typing import NamedTuple

from nornir_etcd.plan.actions import Action
from nornir_etcd.report.data.step import (
    AWAIT_APISERVER,
    AWAIT_NODE,
    REBOOT,
    TASK,
    TEST_RESTORE_ACTION,
    StepReport,
    StepStatus,
)

_ONLY_COPY = {TEST_RESTORE_ACTION, *(action.value for action in Action if not action.changes)}
_ONLY_PREPARE = {
    Action.MOVE_LEADER,
    Action.PULL_IMAGE,
    Action.ISSUE_CLIENT,
    Action.IMPORT_CAS,
    Action.RESTORE_CAS,
    Action.EXPORT_CAS,
}
_ON_ANY_HOST = {
    *(action for action in Action if action.touches == "etcd"),
    Action.REHEARSE_UPGRADE,
    Action.COMPACT,
    Action.DISARM_NOSPACE,
    Action.WRITE_OBJECTS,
}
"""The actions that concern the whole cluster, and run on whichever host suits."""


class Change(NamedTuple):
    """What a step changes, and how. `host` is empty if that does not matter."""

    host: str
    action: str
    target: str
    diff: str
    digest: str = ""
    content_digest: str = ""

    def __str__(self) -> str:
        return f"{self.action} on {self.host}" if self.host else self.action


def is_pending(step: StepReport) -> bool:
    """Return whether a step of a dry run would change something. A backup or a wait would not."""
    return step.status is StepStatus.PLANNED and step.action not in _ONLY_COPY


def only_prepares(step: StepReport) -> bool:
    """Return whether a step only copies, waits or makes a change possible."""
    return step.action in _ONLY_COPY or step.action in _ONLY_PREPARE or step.task_name in {AWAIT_APISERVER, AWAIT_NODE}


def changes_in(steps: Iterable[StepReport]) -> frozenset[Change]:
    """Return the changes that the steps of a dry run would make to a cluster."""
    changes = set()
    for step in steps:
        is_change = is_pending(step) and not only_prepares(step)
        # An upgrade without its rehearsal is not done in the same way.
        if is_change or (step.action, step.status) == (Action.REHEARSE_UPGRADE, StepStatus.PLANNED):
            changes.add(change_of(step))
    return frozenset(changes)


def change_of(step: StepReport) -> Change:
    """Return what a step changes if it runs."""
    host = "" if step.action in _ON_ANY_HOST else step.host
    target = (step.target or step.reason) if step.action in {TASK, REBOOT} else step.target
    return Change(host, step.title, target, step.diff, step.digest, step.content_digest)


def differences(reviewed: Collection[Change], present: Collection[Change]) -> list[str]:
    """Return a phrase for each difference between two sets of changes. Equal phrases for several hosts are joined."""
    dropped = {str(change): change for change in sorted(reviewed) if change not in present}
    hosts: dict[tuple[str, str], list[str]] = {}
    for change in sorted(change for change in present if change not in reviewed):
        former = dropped.pop(str(change), None)
        phrase = _difference(former, change) if former else "is not in the plan"
        hosts.setdefault((change.action, phrase), []).append(change.host)
    for change in dropped.values():
        hosts.setdefault((change.action, "is in the plan, and would not be done"), []).append(change.host)
    return [
        f"{Change(', '.join(filter(None, names)), action, '', '')} {text}" for (action, text), names in hosts.items()
    ]


def _difference(former: Change, change: Change) -> str:
    if former.diff == change.diff:
        if former.target != change.target:
            return f"is for '{change.target}', and in the plan for '{former.target}'"
        return f"has other {'content' if former.digest == change.digest else 'arguments or code'} than in the plan"
    planned, lines = (Counter(_changed_lines(diff)) for diff in (former.diff, change.diff))
    # Sorting puts the lines that are added, with "+", first.
    if new := sorted(lines - planned):
        return f"has the line '{new[0]}', which the plan lacks"
    if lost := sorted(planned - lines):
        return f"lacks the plan's line '{lost[0]}'"
    return "changes a file that has changed since the plan"


def _changed_lines(diff: str) -> list[str]:
    return [" ".join(line.split()) for line in diff.splitlines() if not line.startswith((" ", "@@"))]


def hosts_by_action(steps: Iterable[StepReport]) -> dict[str, tuple[str, ...]]:
    """Return the hosts of the steps by their labels. A step's reason is left out: it may be a user's shell command."""
    hosts: dict[str, set[str]] = {}
    for step in filterfalse(only_prepares, steps):
        hosts.setdefault(step.label, set()).update(filter(None, [step.host]))
    return {label: tuple(sorted(names)) for label, names in hosts.items()}
