"""Creates deleted objects through the API, or writes them to files."""

import hashlib
import json
import re
import threading
import time
from collections.abc import Callable, Iterable
from copy import deepcopy
from dataclasses import dataclass, field, replace
from http import HTTPStatus
from itertools import groupby
from pathlib import Path

import yaml

from nornir_etcd.exceptions import StepFailed, argument
from nornir_etcd.model.objects import DEFINITIONS, Body, ObjectId, metadata, owner_references
from nornir_etcd.objects.api import Answer, Api
from nornir_etcd.objects.reader import each
from nornir_etcd.plan.objects.bodies import is_like, without_cluster_ip
from nornir_etcd.plan.objects.choice import BEFORE_OWNERS, PENDING_OWNERS, VOLUMES, Item
from nornir_etcd.plan.objects.planner import failure
from nornir_etcd.plan.objects.rejection import rejection
from nornir_etcd.signers.private_files import ignore, make_private_folder, write_private_files

ROUNDS = 3
"""A refused object is tried again: a controller may still have to create its account, or serve its definition."""
ROUND_PAUSE = 1.0
_SERVED_SECONDS = 30.0
_AGAIN = "when that is solved, run the same command again"


@dataclass
class Undeletion:
    """The objects of a run, which its step works through. So the report has each one, however the step ends.

    Attributes:
        api: the cluster's API server.
        items: by name, in their order.
        uids: of the owners that exist.
        check: raises an error if the run is interrupted.
    """

    api: Api
    items: dict[ObjectId, Item] = field(repr=False)
    uids: dict[ObjectId, str] = field(repr=False)
    check: Callable[[], None]

    def with_state(self, *states: str) -> list[Item]:
        """Return the items that have one of these states."""
        return [item for item in self.items.values() if item.state in states]


class _Progress:
    """Counts the bytes of the objects that were sent. One that is sent again counts once."""

    def __init__(self, items: Iterable[Item], tell: Callable[[int, int], None]) -> None:
        self._unsent = {item.id: len(json.dumps(item.body)) for item in items if item.body}
        self._total = sum(self._unsent.values())
        self._done = 0
        self._tell = tell
        self._lock = threading.Lock()

    def sent(self, item: Item) -> None:
        """Count an object."""
        with self._lock:
            if item.id in self._unsent:
                self._done += self._unsent.pop(item.id)
                self._tell(self._done, self._total)


def create_objects(work: Undeletion, tell: Callable[[int, int], None]) -> None:
    """Create the planned objects, stage by stage. One that is refused does not stop the others.

    Args:
        work: the objects.
        tell: takes the bytes that were sent, and their total.

    Raises:
        StepFailed: an object is refused or unreadable, the API server does not answer, or the run is interrupted.
    """
    planned = {item.id: item for item in work.with_state("planned")}
    progress = _Progress(planned.values(), tell)

    def create(item: Item) -> None:
        _create(work, item)
        progress.sent(item)

    for attempt in range(ROUNDS):
        remaining = [planned[item.id] for item in work.with_state("planned", "refused") if planned[item.id].body]
        time.sleep(ROUND_PAUSE if attempt and remaining else 0)
        for _, stage in groupby(remaining, lambda item: item.stage):
            each(create, list(stage))
    early = (item for item in planned.values() if item.id.resource in BEFORE_OWNERS and (item.owners or not item.body))
    each(lambda item: _give_owners(work, item), [item for item in early if work.items[item.id].state != "refused"])
    if failed := work.with_state("refused", "unreadable"):
        raise StepFailed(failure(failed), host=work.api.host, remedy=_AGAIN)


def _create(work: Undeletion, item: Item) -> None:
    work.check()
    body = deepcopy(item.body)
    if item.owners and item.id.resource in BEFORE_OWNERS:
        metadata(body).setdefault("annotations", {})[PENDING_OWNERS] = json.dumps(list(item.owners.values()))
    elif lacking := [owner for owner in item.owners if owner not in work.uids]:
        work.items[item.id] = replace(item, state="refused", reason=f"its owner {lacking[0]} did not come back")
        return
    elif item.owners:
        metadata(body)["ownerReferences"] = _references(work, item)
    if item.volume and (reason := _release(work.api, item)):
        work.items[item.id] = replace(item, state="refused", reason=reason)
        return
    collection = item.id._replace(name="").url(body["apiVersion"])
    answer = work.api.create(collection, body)
    if _is_address_taken(answer):
        answer = work.api.create(collection, without_cluster_ip(body))
        item = item.noting("it has another cluster IP: the former one is not available")
    work.items[item.id] = _outcome(work, item, answer)


def _outcome(work: Undeletion, item: Item, answer: Answer) -> Item:
    url = item.id.url(item.body["apiVersion"])
    if answer.is_ok:
        work.uids[item.id] = metadata(answer.body)["uid"]
        if item.id.resource == DEFINITIONS:
            _await_served(work.api, url)
        return replace(item, state="created")
    # Admission and allocators answer before the storage does, so a conflict may have another status.
    if (existing := work.api.get(url)).is_ok and not metadata(existing.body).get("deletionTimestamp"):
        work.uids[item.id] = metadata(existing.body)["uid"]
        differs = f"it was created meanwhile, and differs; to get the former one, name it with {argument('to_folder')}"
        return replace(item, state="exists", reason="" if is_like(item.body, existing.body) else differs)
    return replace(item, state="refused", reason=rejection(answer.message, item.body))


def _is_address_taken(answer: Answer) -> bool:
    causes = (answer.body.get("details") or {}).get("causes") or () if not answer.is_ok else ()
    return any(str(cause.get("field")).startswith("spec.clusterIP") for cause in causes)


def _await_served(api: Api, url: str) -> None:
    """Wait until a definition is established. If it never is, its objects are refused."""
    end = time.monotonic() + _SERVED_SECONDS
    while time.monotonic() < end:
        conditions = (api.find(url) or {}).get("status", {}).get("conditions") or ()
        if any((condition["type"], condition["status"]) == ("Established", "True") for condition in conditions):
            return
        time.sleep(0.2)


def _release(api: Api, claim: Item) -> str:
    """Reserve a released volume for the name of its claim, without the UID. Return why that was not done."""
    name = metadata(claim.volume)["name"]
    url = ObjectId(VOLUMES, "", name).url("v1")
    volume = api.find(url) or {}
    planned = claim.volume["spec"]["claimRef"]
    reference = volume.get("spec", {}).get("claimRef") or {}
    if reference == {field: value for field, value in planned.items() if field not in {"uid", "resourceVersion"}}:
        return ""
    if reference != planned or volume["status"].get("phase") != "Released":
        return f"its volume {name} is not Released, or has changed since the plan"
    unchanged = {"resourceVersion": metadata(volume)["resourceVersion"]}
    answer = api.patch(url, {"metadata": unchanged, "spec": {"claimRef": {"uid": None, "resourceVersion": None}}})
    return "" if answer.is_ok else f"its volume {name} was not changed: {rejection(answer.message, volume)}"


def _references(work: Undeletion, item: Item) -> list[Body]:
    return [{**reference, "uid": work.uids[owner]} for owner, reference in item.owners.items()]


def _give_owners(work: Undeletion, item: Item) -> None:
    """Replace the annotation of an object that was created before its owners. Nothing without it is changed."""
    work.check()
    url = item.id.url("v1")
    lacking = [owner for owner in item.owners if owner not in work.uids]
    reason = f"it exists, but its owner {lacking[0]} did not come back" if lacking else ""
    for _ in range(0 if lacking else ROUNDS):
        body = work.api.find(url) or {}
        if PENDING_OWNERS not in (metadata(body).get("annotations") or {}):
            return
        references = {entry["uid"]: entry for entry in (*_references(work, item), *owner_references(body))}
        changes = {"annotations": {PENDING_OWNERS: None}, "ownerReferences": list(references.values()) or None}
        answer = work.api.patch(url, {"metadata": {"resourceVersion": metadata(body)["resourceVersion"], **changes}})
        reason = "" if answer.is_ok else f"it exists, but did not get its owners: {rejection(answer.message, body)}"
        if answer.status != HTTPStatus.CONFLICT:
            break
    present = work.items[item.id]
    work.items[item.id] = (
        replace(present, state="refused", reason=reason) if reason else replace(present, state="created")
    )


def write_objects(work: Undeletion, folder: Path) -> None:
    """Write each planned object to a file that only this user can read. kubectl takes them in the order of their names.

    Raises:
        PkiError: a file cannot be written.
        StepFailed: the folder cannot be created, or an object is unreadable.
    """
    planned = work.with_state("planned")
    try:
        if not folder.is_dir():
            make_private_folder(folder.parent)
            folder.mkdir(mode=0o700)
            ignore(folder)
    except OSError as error:
        raise StepFailed(f"{folder} cannot be created", found=error.strerror or str(error)) from error
    files = {}
    for item in planned:
        body = deepcopy(item.body)
        if item.owners:
            metadata(body)["ownerReferences"] = _references(work, item)
        files[folder / file_name(item)] = yaml.safe_dump(body, allow_unicode=True).encode()
    write_private_files(*files.items())
    work.items.update({item.id: replace(item, state="written") for item in planned})
    if failed := work.with_state("unreadable"):
        raise StepFailed(failure(failed), remedy=_AGAIN)


def file_name(item: Item) -> str:
    """Return the name of an object's file. It is the same in each run, and begins with its stage."""
    name = "_".join(filter(None, item.id))
    if not re.fullmatch(r"[a-z0-9._-]{1,200}", name):  # also for file systems that ignore case
        name = f"{re.sub(r'[^a-z0-9._-]', '-', name.lower())[:180]}_{hashlib.sha256(name.encode()).hexdigest()[:12]}"
    return f"{item.stage[0]}_{name}.yaml"
