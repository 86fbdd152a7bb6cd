"""Turns what a search has found into the rows and notes of a report."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from itertools import groupby

from nornir_etcd.apply.undelete.search.all_sources import MAX_NEARBY_DELETIONS, SearchResult
from nornir_etcd.apply.undelete.search.listing import ListedDeletion
from nornir_etcd.exceptions import argument
from nornir_etcd.model.objects import ObjectId, StoredObject, metadata, owner_references
from nornir_etcd.plan.undelete.accident import BEFORE_CONTAINER, BEFORE_OTHERS, DeletedObject, shared_times
from nornir_etcd.plan.undelete.choice import file_remedy
from nornir_etcd.plan.undelete.commands import undelete_command
from nornir_etcd.plan.undelete.grants import MAY_BE_REVOKED, grants_access
from nornir_etcd.plan.undelete.item import FOLDER, UndeleteItem
from nornir_etcd.plan.undelete.volumes import volume_of
from nornir_etcd.report.data.objects import FormerState, ObjectReport
from nornir_etcd.report.figures import plural
from nornir_etcd.util.times import format_exact_time

_MAX_NAMES_IN_COMMAND = 20
_DELETED_EARLIER = (BEFORE_CONTAINER, BEFORE_OTHERS, MAY_BE_REVOKED)


def listed_row(missing: ListedDeletion, reason: str = "", remedy: str = "") -> ObjectReport:
    """Return the report row of a deleted object that is only listed, not restored."""
    fields = missing.name._asdict() | missing.times._asdict()
    return ObjectReport(**fields, state="deleted", source=missing.source, reason=reason, remedy=remedy)


def object_rows(items: Iterable[UndeleteItem], findings: SearchResult) -> list[ObjectReport]:
    """Return a row for each object that was asked for, and for each that was deleted at the same time."""
    objects = findings.objects
    remedies = _earlier_remedies(
        [deleted for deleted in objects.values() if deleted.stored.skipped in _DELETED_EARLIER]
    )
    times = shared_times(deleted.earlier_states[0] for deleted in objects.values() if deleted.earlier_states)
    rows = [_row(item, objects.get(item.id), remedies.get(item.id, ""), times.get(item.id)) for item in items]
    nearby = _nearby_roots(findings)[:MAX_NEARBY_DELETIONS]
    lacking = {missing.name for missing in findings.nearby}
    # If a namespace is restored for only one of its objects, the remedy for its other objects names the namespace.
    targets = {missing.name: missing.name for missing in nearby if not missing.outline.has_finished}
    targets |= {name: container for name in targets for container in name.prerequisites if container in lacking}
    remedies = _remedies(targets)
    for missing in nearby:
        when = "at about the same time" if missing.times.deleted_at else "after the same backup"
        if missing.outline.has_finished:
            rows.append(listed_row(missing, f"it had finished, and was deleted {when}", file_remedy(missing.name)))
        else:
            rows.append(listed_row(missing, f"it was deleted {when}", remedies[missing.name]))
    for deleted, paths in findings.replaced:
        stored = deleted.stored
        reason = "it was deleted at about the same time and made again, and differs"
        remedy = f"to get the former one, run {undelete_command([stored.id], '--to-folder', FOLDER)}"
        rows.append(_row(UndeleteItem(stored.id, stored.source, "exists", reason, differences=paths), deleted, remedy))
    return rows


def search_notes(items: Iterable[UndeleteItem], findings: SearchResult) -> list[str]:
    """Return the search's notes on its sources, and warnings about what these cannot show."""
    notes = list(findings.notes)
    planned = list(filter(None, (findings.objects.get(item.id) for item in items if item.state == "planned")))
    exclude = f"skip such objects with {argument('exclude')}"
    if stale := [deleted.stored for deleted in planned if deleted.is_stale]:
        sources = " and ".join(sorted({stored.source for stored in stale}))
        notes.append(
            f"for {plural(len(stale), 'object')}, the source is {sources}, from before the deletion: what was created "
            f"or changed since is lost, and what was deleted on purpose since returns too, unless it grants access; "
            f"{exclude}"
        )
    if any(not (deleted.times.latest or deleted.is_taken_along or deleted.stored.is_named) for deleted in planned):
        notes.append(f"the times of the deletions are unknown, so earlier ones may be among them; {exclude}")
    if withheld := sum(deleted.stored.skipped == MAY_BE_REVOKED for deleted in findings.objects.values()):
        notes.append(
            f"left out {plural(withheld, 'object')} granting access, because no source rules out that it was revoked "
            "before the accident; name those that you want back"
        )
    if len(_nearby_roots(findings)) > MAX_NEARBY_DELETIONS:
        notes.append(
            f"only {MAX_NEARBY_DELETIONS} other deletions of that time are named; `nornir-etcd undelete` lists more"
        )
    return notes


def _row(
    item: UndeleteItem, deleted: DeletedObject | None, command: str, state_before: datetime | None = None
) -> ObjectReport:
    earlier_states = deleted.earlier_states if deleted and item.state != "left-out" else ()
    remedies = [item.remedy, command]
    if earlier_states:
        item = item.with_note(f"it has {len(earlier_states) + 1} former states, and this is the newest")
        volume = volume_of(item.id, earlier_states[0].stored.body)
        if deleted and volume and volume != volume_of(item.id, deleted.stored.body):
            item = item.with_note(f"the state before had its data on the volume {volume.name}")
        remedies.append(_earlier_state_remedy(state_before))
    return ObjectReport(
        **item.id._asdict(),
        **(deleted.times._asdict() if deleted else {}),
        state=item.state,
        source=item.source,
        reason=item.reason,
        remedy="; ".join(filter(None, remedies)),
        differences=list(item.differences),
        other_states=[
            FormerState(
                source=other.stored.source, content_at=other.times.content_at, deleted_at=other.times.deleted_at
            )
            for other in earlier_states
        ],
    )


def _earlier_state_remedy(time: datetime | None) -> str:
    option = f"{argument('at')} {format_exact_time(time)}" if time else f"an older backup with {argument('source')}"
    return f"for the state before, pass {option}; if the object exists by then, add {argument('to_folder')}"


def _nearby_roots(findings: SearchResult) -> list[ListedDeletion]:
    """Return the unrequested deletions from the same time, except objects whose namespace, CRD or owner is listed."""
    unrequested = [missing for missing in findings.nearby if missing.name not in findings.objects]
    names = {missing.name for missing in unrequested}
    uids = {missing.outline.uid for missing in unrequested}
    roots = (
        missing
        for missing in unrequested
        if names.isdisjoint(missing.name.prerequisites) and uids.isdisjoint(missing.outline.owners)
    )
    return sorted(roots, key=lambda missing: (missing.name.namespace, missing.name))


def _earlier_remedies(deletions: Sequence[DeletedObject]) -> dict[ObjectId, str]:
    """Return, by object, the command that restores it although it seems to have been deleted before the accident.

    If their names do not fit one command, a time selects them. Several commands would create them in the wrong order.
    Objects that grant access are always named, because a time does not bring them back.
    """
    remedies = _remedies(_top_owners([deleted.stored for deleted in deletions]))
    others = [deleted for deleted in deletions if not grants_access(deleted.stored.id)]
    if len(others) > _MAX_NAMES_IN_COMMAND:
        for name, time in shared_times(others).items():
            if name.prerequisites:
                remedies[name] = _accident_remedy(
                    undelete_command(name.prerequisites[-1:], "--at", format_exact_time(time))
                )
    return remedies


def _accident_remedy(command: str) -> str:
    return f"if that was part of the accident, run {command}"


def _top_owners(objects: Sequence[StoredObject]) -> dict[ObjectId, ObjectId]:
    """Map each object to its topmost owner among `objects`, or to itself. Restored alone, it would lose that owner."""
    by_uid = {metadata(stored.body).get("uid"): stored for stored in objects if stored.body}
    tops = {}
    for stored in objects:
        path = [stored]
        while owners := [
            by_uid[entry.get("uid")] for entry in owner_references(path[-1].body) if entry.get("uid") in by_uid
        ]:
            if owners[0] in path:
                break
            path.append(owners[0])
        tops[stored.id] = path[-1].id
    return tops


def _remedies(targets: Mapping[ObjectId, ObjectId]) -> dict[ObjectId, str]:
    """Return for each object a command that names its target. Targets of one namespace share a command."""
    names = set(targets.values())
    remedies: dict[ObjectId, str] = {}
    for _, group in groupby(sorted(names, key=lambda name: (name.namespace, name)), lambda name: name.namespace):
        neighbours = list(group)
        for start in range(0, len(neighbours), _MAX_NAMES_IN_COMMAND):
            part = neighbours[start : start + _MAX_NAMES_IN_COMMAND]
            remedies |= dict.fromkeys(part, _accident_remedy(undelete_command(part)))
    return {name: remedies[target] for name, target in targets.items()}
