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
from typing import Literal, NamedTuple

from nornir_etcd.report.commands import command_parts
from nornir_etcd.report.data.cluster import ClusterData
from nornir_etcd.report.data.objects import ObjectReport
from nornir_etcd.report.figures import plural
from nornir_etcd.report.undelete.attention import LABELS, attention_label
from nornir_etcd.report.undelete.times import deletion_batches, deletion_epoch, origin_phrases
from nornir_etcd.util.escape import escape_controls, printable

Detail = Literal["short", "plan", "all"]
"""How many objects are named: `short` names a few, `plan` each object that would come back, and `all` every object."""

MAX_ATTENTION_OBJECTS = 200
"""The approximate limit of objects that are named for each attention label."""
MAX_NAMES = 20
"""The most names in a line of deleted objects. It also limits the differences and other states of an object."""
MAX_ROUTINE_NAMES = 3
"""The most names in a line of routine objects, such as objects that came back without a remark."""

_STATES = ("planned", "created", "written", "deleted", "left-out", "exists")


class ResourceLine(NamedTuple):
    """One line of the outline: the objects of one resource that have the same differences.

    Names and differences are quoted as for a shell, and may end with "and 3 more".
    """

    resource: str
    total: int
    names: str
    differences: str


class Batch(NamedTuple):
    """Objects that were deleted together. `facts` name their namespace, time of deletion, and source of content."""

    facts: list[str]
    lines: list[ResourceLine]
    other_states: list[list[str]]


class RemedyCase(NamedTuple):
    """Objects with the same remedy. `remedy` is empty if they have none, or if a following group shows it."""

    batches: list[Batch]
    remedy: str


class Group(NamedTuple):
    """Objects with the same state and reason. The severity is empty if they need no attention."""

    label: str
    severity: str
    title: str
    cases: list[RemedyCase]


def attention_groups(cluster: ClusterData, detail: Detail) -> list[list[Group]]:
    """Return the objects that need attention, the most urgent first. The groups of an inner list share one remedy."""
    by_label = {attention_label(rows[0]): rows for rows in _group_by(cluster.objects or (), attention_label)}
    sections: list[list[Group]] = []
    for label, severity in LABELS.items():
        rows = by_label.get(label, [])
        shown = rows if detail == "all" else _sample(rows)
        totals = Counter(map(_state_and_reason, rows))
        same_reasons = _group_by(shown, _state_and_reason)
        groups = [_build_group(alike, totals[_state_and_reason(alike[0])], detail) for alike in same_reasons]
        sections += map(_with_remedy_on_last, _group_by(groups, _shared_remedy_key))
        if omitted := len(rows) - len(shown):
            title = f'{plural(omitted, "more object")}; -v and report.table("objects") show all'
            sections.append([Group(label, severity.value, title, [])])
    return sections


def other_groups(cluster: ClusterData, detail: Detail) -> list[Group]:
    """Return the groups of objects that need no attention. Within a state, groups with a reason come first."""
    rows = [row for row in cluster.objects or () if not attention_label(row)]
    rows.sort(key=lambda row: (_STATES.index(row.state), not row.reason))
    groups = [_build_group(alike, len(alike), detail) for alike in _group_by(rows, _state_and_reason)]
    if cluster.stopped:
        return [group._replace(label="still deleted") if group.label == "planned" else group for group in groups]
    return groups


def _group_by[Value](values: Iterable[Value], key: Callable[[Value], Hashable]) -> list[list[Value]]:
    groups: dict[Hashable, list[Value]] = {}
    for value in values:
        groups.setdefault(key(value), []).append(value)
    return list(groups.values())


def _state_and_reason(row: ObjectReport) -> Hashable:
    return row.state, row.reason


def _sample(rows: list[ObjectReport]) -> list[ObjectReport]:
    """Return about `MAX_ATTENTION_OBJECTS` objects, from each reason and remedy in turn, so that rare cases show."""
    if len(rows) <= MAX_ATTENTION_OBJECTS:
        return rows
    reasons = [_group_by(alike, lambda row: row.remedy) for alike in _group_by(rows, _state_and_reason)]
    cases = [case for case in chain.from_iterable(zip_longest(*reasons)) if case]
    share = max(MAX_NAMES, MAX_ATTENTION_OBJECTS // len(cases))
    sample: list[ObjectReport] = []
    for case in cases:
        if len(sample) < MAX_ATTENTION_OBJECTS:
            sample += case[:share]
    return sample


def _shared_remedy_key(group: Group) -> Hashable:
    """Return the key by which groups share a remedy: a group's only remedy, or else a unique key."""
    return (len(group.cases) == 1 and group.cases[0].remedy) or id(group)


def _with_remedy_on_last(groups: list[Group]) -> list[Group]:
    *earlier_groups, last = groups
    return [*(group._replace(cases=[group.cases[0]._replace(remedy="")]) for group in earlier_groups), last]


def _build_group(rows: list[ObjectReport], total: int, detail: Detail) -> Group:
    first = rows[0]
    label = attention_label(first)
    title = plural(total, "object")
    if len(rows) < total:
        title = f"{len(rows)} of {title}"
    if label == "to check":
        title += f" ({first.state})"
    if first.reason:
        title += f": {escape_controls(' '.join(first.reason.split()))}"
    same_remedies = _group_by(rows, lambda row: row.remedy)
    cases = [
        RemedyCase(
            list(_batches(chain.from_iterable(similar), detail)),
            _merge_remedies([alike[0].remedy for alike in similar]),
        )
        for similar in _group_by(same_remedies, lambda alike: _remedy_wording_key(alike[0]))
    ]
    cases.sort(key=lambda case: not case.remedy)  # A remedy must not stand below objects that it is not meant for.
    return Group(label or first.state, label and LABELS[label].value, title, cases)


def _remedy_wording_key(row: ObjectReport) -> Hashable:
    """Return the key by which remedies are merged: the text around the command, if the command names the object.

    Otherwise the key is the whole remedy.
    """
    (before, commands), *later_parts = command_parts(row.remedy)
    if len(later_parts) == 1 and row.name in commands[0]:
        return before, later_parts[0][0]
    return row.remedy


def _merge_remedies(remedies: Sequence[str]) -> str:
    """Merge remedies that differ only in their commands into one remedy with all these commands."""
    if len(remedies) == 1:
        return printable(remedies[0])
    (before, _), (after, _) = command_parts(remedies[0])
    commands = " ".join(f"`{command}`" for remedy in remedies for command in command_parts(remedy)[0][1])
    return printable(f"{before}{commands}{after}")


def _namespace(row: ObjectReport) -> str:
    """Return the namespace under which an object is shown. A Namespace object is shown with the objects in it."""
    return row.name if row.resource == "namespaces" else row.namespace


def _batch_key(row: ObjectReport) -> Hashable:
    known_times = (bool(row.deleted_at), bool(row.deleted_at or row.deleted_before), bool(row.content_at))
    other_states = tuple((state.source, bool(state.deleted_at), bool(state.content_at)) for state in row.other_states)
    return _namespace(row), row.source, known_times, other_states


def _batches(rows: Iterable[ObjectReport], detail: Detail) -> Iterator[Batch]:
    """Group objects into batches, and yield the newest deletion first, because it is most likely the accident."""
    batches = [batch for alike in _group_by(rows, _batch_key) for batch in deletion_batches(alike)]
    limit = None if detail == "all" else MAX_NAMES
    for batch in sorted(batches, key=lambda batch: (-deletion_epoch(batch[0]), _namespace(batch[0]))):
        batch.sort(key=lambda row: (row.resource != "namespaces", row.resource, row.name))
        first = batch[0]
        place = f"in {_quote_name(_namespace(first))}" if _namespace(first) else "cluster-wide"
        deletion, content = origin_phrases(batch)
        if first.state == "exists" and not deletion_epoch(first):  # The object may never have been deleted.
            deletion = ""
        lines = [
            ResourceLine(
                _quote_name(alike[0].resource),
                len(alike),
                _name_list([row.name for row in alike], _name_limit(first, detail)),
                _name_list(alike[0].differences, limit),
            )
            for alike in _group_by(batch, lambda row: (row.resource, *row.differences))
        ]
        states = list(zip(*(row.other_states for row in batch), strict=True))
        other_states = [_facts("other state", *origin_phrases(alike)) for alike in states[:limit]]
        if len(other_states) < len(states):
            other_states.append([f"and {plural(len(states) - len(other_states), 'more state')}"])
        yield Batch(_facts(place, deletion, content), lines, other_states)


def _name_limit(row: ObjectReport, detail: Detail) -> int | None:
    if detail == "all" or attention_label(row) or (detail == "plan" and row.state == "planned"):
        return None
    is_routine = row.state == "left-out" and detail == "short"
    return MAX_NAMES if row.state == "deleted" or (row.reason and not is_routine) else MAX_ROUTINE_NAMES


def _facts(*phrases: str) -> list[str]:
    return [printable(phrase) for phrase in phrases if phrase]


def _name_list(names: Sequence[str], limit: int | None) -> str:
    shown = names[:limit]
    text = ", ".join(map(_quote_name, shown))
    return text if len(shown) == len(names) else f"{text} and {len(names) - len(shown)} more"


def _quote_name(name: str) -> str:
    """Quote a name if it could be read as two names. The names of RBAC objects may have nearly any character."""
    text = printable(name)
    if set(text) & set(" '\"`\\"):
        return shlex.quote(text)
    return f"'{text}'" if "," in text else text
