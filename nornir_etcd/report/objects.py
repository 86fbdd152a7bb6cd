"""The objects of `undelete` as a table for people. Pure: no I/O."""

from collections.abc import Sequence
from typing import get_args

from nornir_etcd.plan.objects.fate import ObjectState
from nornir_etcd.report.data.objects import ObjectReport

NAMES = 3
"""In a row of a short table."""
_ORDER = get_args(ObjectState)


def object_table(objects: Sequence[ObjectReport], *, full: bool) -> tuple[list[str], list[list[str]]]:
    """Return headings and rows. Objects that only differ in their names share a row; the last ones need attention."""
    groups: dict[tuple[int, str, str, str, str], list[str]] = {}
    for row in objects:
        namespace = row.name if row.resource == "namespaces" and row.state == "deleted" else row.namespace
        groups.setdefault((_ORDER.index(row.state), namespace, row.resource, row.source, row.reason), []).append(
            row.name
        )
    rows = []
    for (state, namespace, resource, source, reason), names in sorted(groups.items()):
        shown = names if full and _ORDER[state] != "exists" else names[:NAMES]
        listed = ", ".join([*shown, *(["..."] if len(shown) < len(names) else [])])
        rows.append([_ORDER[state], namespace, resource, f"{len(names):,}", listed, source, reason])
    headings = ["objects", "namespace", "resource", "count", "names", "from", "note"]
    used = [column for column in range(len(headings)) if any(row[column] for row in rows)]
    return [headings[column] for column in used], [[row[column] for column in used] for row in rows]
