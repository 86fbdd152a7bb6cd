"""Groups objects so that what they share is shown once. All formats show this outline.

DIFFERENT 2 objects: it was created again               a group: the same state and reason
  in shop · deleted 2027-01-02 03:04:05 UTC · ...       a batch: the same namespace, source and minute
    secrets  2  api, db                                 a line: the same resource and differences
  → to compare, run ...                                 the remedy for the objects above it
"""

import shlex
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from itertools import chain, zip_longest
from typing import Literal, NamedTuple, TypeVar

from nornir_etcd.report.commands import command_parts
from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.data.objects import ObjectReport
from nornir_etcd.report.figures import plural
from nornir_etcd.report.undelete.attention import LABELS, attention_label
from nornir_etcd.report.undelete.times import deleted_together, deletion_epoch, origin
from nornir_etcd.util.escape import harmless, printable

Detail = Literal["short", "plan", "all"]
"""`plan` names each object that would come back. Only `all` has no limits."""

MAX_ATTENTION = 200
"""About this many objects are named for each label."""
MAX_NAMES = 20
"""Names in a line of deleted objects, and differences or other states of an object."""
FEW_NAMES = 3
"""Names in a line of objects about which there is nothing to say."""

_STATES = ("planned", "created", "written", "deleted", "left-out", "exists")
_Value = TypeVar("_Value")


class Line(NamedTuple):
    """Objects of one resource. Names and differences are quoted as for a shell, and may end with a count."""

    resource: str
    total: int
    names: str
    differences: str


class Batch(NamedTuple):
    """Objects that were deleted together. `facts` are their namespace, their deletion and their content."""

    facts: list[str]
    lines: list[Line]
    other_states: list[list[str]]


class Case(NamedTuple):
    """Objects with the same remedy. It is empty if there is none, or if the next group shows it."""

    batches: list[Batch]
    remedy: str


class Group(NamedTuple):
    """Objects with the same state and reason. The severity is empty if they need no attention."""

    label: str
    severity: str
    title: str
    cases: list[Case]


def attention_groups(cluster: ClusterData, detail: Detail) -> list[list[Group]]:
    """Return the objects that need attention, the most urgent first. The groups of an inner list share one remedy."""
    by_label = {attention_label(rows[0]): rows for rows in _grouped(cluster.objects or (), attention_label)}
    sections: list[list[Group]] = []
    for label, severity in LABELS.items():
        rows = by_label.get(label, [])
        shown = rows if detail == "all" else _sample(rows)
        totals = Counter(map(_state_and_reason, rows))
        same_reasons = _grouped(shown, _state_and_reason)
        groups = [_group(alike, totals[_state_and_reason(alike[0])], detail) for alike in same_reasons]
        sections += map(_with_one_remedy, _grouped(groups, _only_remedy))
        if omitted := len(rows) - len(shown):
            title = f'{plural(omitted, "more object")}; -v and report.table("objects") show all'
            sections.append([Group(label, severity.value, title, [])])
    return sections


def other_groups(cluster: ClusterData, detail: Detail) -> list[Group]:
    """Return the objects that need no attention. Of each state, those with a reason come first."""
    rows = [row for row in cluster.objects or () if not attention_label(row)]
    rows.sort(key=lambda row: (_STATES.index(row.state), not row.reason))
    groups = [_group(alike, len(alike), detail) for alike in _grouped(rows, _state_and_reason)]
    if cluster.stopped:
        return [group._replace(label="still deleted") if group.label == "planned" else group for group in groups]
    return groups


def _grouped(values: Iterable[_Value], key: Callable[[_Value], Hashable]) -> list[list[_Value]]:
    groups: dict[Hashable, list[_Value]] = {}
    for value in values:
        groups.setdefault(key(value), []).append(value)
    return list(groups.values())


def _state_and_reason(row: ObjectReport) -> Hashable:
    return row.state, row.reason


def _sample(rows: list[ObjectReport]) -> list[ObjectReport]:
    """Return a limited number of objects. Reasons and remedies take turns, so that a frequent one hides no rare one."""
    if len(rows) <= MAX_ATTENTION:
        return rows
    reasons = [_grouped(alike, lambda row: row.remedy) for alike in _grouped(rows, _state_and_reason)]
    cases = [case for case in chain.from_iterable(zip_longest(*reasons)) if case]
    share = max(MAX_NAMES, MAX_ATTENTION // len(cases))
    sample: list[ObjectReport] = []
    for case in cases:
        if len(sample) < MAX_ATTENTION:
            sample += case[:share]
    return sample


def _only_remedy(group: Group) -> Hashable:
    """Return the remedy for all objects of a group, or else a key that no other group has."""
    return (len(group.cases) == 1 and group.cases[0].remedy) or id(group)


def _with_one_remedy(groups: list[Group]) -> list[Group]:
    *others, last = groups
    return [*(group._replace(cases=[group.cases[0]._replace(remedy="")]) for group in others), last]


def _group(rows: list[ObjectReport], total: int, detail: Detail) -> Group:
    first = rows[0]
    label = attention_label(first)
    title = plural(total, "object")
    if len(rows) < total:
        title = f"{len(rows)} of {title}"
    if label == "to check":
        title += f" ({first.state})"
    if first.reason:
        title += f": {harmless(' '.join(first.reason.split()))}"
    same_remedies = _grouped(rows, lambda row: row.remedy)
    cases = [
        Case(list(_batches(chain.from_iterable(similar), detail)), _joined([alike[0].remedy for alike in similar]))
        for similar in _grouped(same_remedies, lambda alike: _wording(alike[0]))
    ]
    cases.sort(key=lambda case: not case.remedy)  # A remedy must not stand below objects that it is not meant for.
    return Group(label or first.state, label and LABELS[label].value, title, cases)


def _wording(row: ObjectReport) -> Hashable:
    """Return what remedies have in common that only differ in a command, if that shows which object it is for."""
    (before, commands), *rest = command_parts(row.remedy)
    if len(rest) == 1 and row.name in commands[0]:
        return before, rest[0][0]
    return row.remedy


def _joined(remedies: Sequence[str]) -> str:
    """Return remedies of the same wording as one, with all their commands."""
    if len(remedies) == 1:
        return printable(remedies[0])
    (before, _), (after, _) = command_parts(remedies[0])
    commands = " ".join(f"`{command}`" for remedy in remedies for command in command_parts(remedy)[0][1])
    return printable(f"{before}{commands}{after}")


def _namespace(row: ObjectReport) -> str:
    """Return the namespace under which an object is shown. A namespace stands with its content."""
    return row.name if row.resource == "namespaces" else row.namespace


def _batch_key(row: ObjectReport) -> Hashable:
    known_times = (bool(row.deleted_at), bool(row.deleted_at or row.deleted_before), bool(row.content_at))
    others = tuple((state.source, bool(state.deleted_at), bool(state.content_at)) for state in row.other_states)
    return _namespace(row), row.source, known_times, others


def _batches(rows: Iterable[ObjectReport], detail: Detail) -> Iterator[Batch]:
    """Yield the newest deletion first: it is most likely the accident."""
    batches = [batch for alike in _grouped(rows, _batch_key) for batch in deleted_together(alike)]
    limit = None if detail == "all" else MAX_NAMES
    for batch in sorted(batches, key=lambda batch: (-deletion_epoch(batch[0]), _namespace(batch[0]))):
        batch.sort(key=lambda row: (row.resource != "namespaces", row.resource, row.name))
        first = batch[0]
        place = f"in {_quoted(_namespace(first))}" if _namespace(first) else "cluster-wide"
        deletion, content = origin(batch)
        if first.state == "exists" and not deletion_epoch(first):  # it may never have been deleted
            deletion = ""
        lines = [
            Line(
                _quoted(alike[0].resource),
                len(alike),
                _listed([row.name for row in alike], _name_limit(first, detail)),
                _listed(alike[0].differences, limit),
            )
            for alike in _grouped(batch, lambda row: (row.resource, *row.differences))
        ]
        states = list(zip(*(row.other_states for row in batch), strict=True))
        others = [_facts("other state", *origin(alike)) for alike in states[:limit]]
        if len(others) < len(states):
            others.append([f"and {plural(len(states) - len(others), 'more state')}"])
        yield Batch(_facts(place, deletion, content), lines, others)


def _name_limit(row: ObjectReport, detail: Detail) -> int | None:
    if detail == "all" or attention_label(row) or (detail == "plan" and row.state == "planned"):
        return None
    is_routine = row.state == "left-out" and detail == "short"
    return MAX_NAMES if row.state == "deleted" or (row.reason and not is_routine) else FEW_NAMES


def _facts(*phrases: str) -> list[str]:
    return [printable(phrase) for phrase in phrases if phrase]


def _listed(names: Sequence[str], limit: int | None) -> str:
    shown = names[:limit]
    text = ", ".join(map(_quoted, shown))
    return text if len(shown) == len(names) else f"{text} and {len(names) - len(shown)} more"


def _quoted(name: str) -> str:
    """Return a name that cannot be read as two. Those of RBAC objects may have nearly any character."""
    text = printable(name)
    if set(text) & set(" '\"`\\"):
        return shlex.quote(text)
    return f"'{text}'" if "," in text else text
