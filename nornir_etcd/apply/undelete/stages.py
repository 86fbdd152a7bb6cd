"""Creates the planned objects through the API server, stage by stage, and retries those that it refuses."""

import json
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from itertools import groupby
from urllib.parse import quote

from nornir_etcd.apply.undelete.completion import complete, continue_rollout, is_observed
from nornir_etcd.apply.undelete.creation import create
from nornir_etcd.apply.undelete.search.reader import map_in_threads
from nornir_etcd.apply.undelete.undeletion import Undeletion
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.objects import NAMESPACES, Body, ObjectId
from nornir_etcd.plan.undelete.admission import required_webhooks, would_block
from nornir_etcd.plan.undelete.commands import undelete_command
from nornir_etcd.plan.undelete.item import BINDINGS, REVISIONS, WEBHOOKS, UndeleteItem, stage_of
from nornir_etcd.plan.undelete.planner import failure_message

MAX_ATTEMPTS = 3
"""The attempts to create an object. Its ServiceAccount may not exist yet, or its CRD may not be served yet."""
PAUSE_SECONDS = 1.0
_CACHE_SECONDS = 10.0
_AGAIN = "when that is solved, run the same command again"


class _CreationProgress:
    """A progress counter for the bytes of the objects that were sent. A retried object counts once."""

    def __init__(self, items: Iterable[UndeleteItem], report_progress: Callable[[int, int], None]) -> None:
        self._unsent = {item.id: len(json.dumps(item.body)) for item in items if item.body}
        self._total = sum(self._unsent.values())
        self._done = 0
        self._report_progress = report_progress
        self._lock = threading.Lock()

    def count_sent(self, item: UndeleteItem) -> None:
        """Add an object's size to the progress and report it, unless the object was counted before."""
        with self._lock:
            if item.id in self._unsent:
                self._done += self._unsent.pop(item.id)
                self._report_progress(self._done, self._total)


def create_objects(work: Undeletion, report_progress: Callable[[int, int], None]) -> None:
    """Create the planned objects, stage by stage. A refused object does not stop the rest.

    Args:
        work: the objects, and the client for the API server.
        report_progress: a callback for the bytes that were sent, and their total.

    Raises:
        StepFailed: an object is refused or unreadable, the API server does not answer, or the run is interrupted.
    """
    planned = [item.if_accepted or item for item in work.with_state("planned")]
    creation = _Creation(work, _CreationProgress(planned, report_progress))
    # A quota and each stage after it can refuse other objects, so all earlier ones are retried and completed first.
    for _, phase in groupby(planned, lambda item: max(item.stage[0], stage_of("resourcequotas") - 1)):
        creation.run(list(phase))
    for item in work.with_state("left-out"):
        if lacking := [owner for owner in item.owners if owner not in work.uids]:
            work.items[item.id] = item.as_skipped(f"its owner {lacking[0]} did not come back")
    check_complete(work, work.api.host)


class _Creation:
    """The creation of a run's objects. It remembers created objects until their owners exist, to complete them."""

    def __init__(self, work: Undeletion, progress: _CreationProgress) -> None:
        self._work = work
        self._progress = progress
        self._incomplete: dict[ObjectId, tuple[UndeleteItem, Body]] = {}

    def run(self, items: Sequence[UndeleteItem]) -> None:
        """Create the items stage by stage, retry refused ones, and then restore their owners and field managers."""
        work = self._work
        items = [item for item in items if self._check_admission_item(item)]
        for attempt in range(MAX_ATTEMPTS):
            time.sleep(PAUSE_SECONDS if attempt and items else 0)
            for _, group in groupby(items, lambda item: item.stage):
                stage = list(group)
                self._await_caches(stage)
                map_in_threads(self._create, stage)
            items = [item for item in items if work.items[item.id].state == "refused" and item.id not in work.uids]
        map_in_threads(self._complete, list(self._incomplete))

    def _create(self, planned: UndeleteItem) -> None:
        work = self._work
        work.check()
        item, body = create(work, planned)
        work.items[item.id] = item
        work.items[item.id] = item = continue_rollout(work, item, body)
        self._progress.count_sent(item)
        if item.state == "created":
            self._incomplete[item.id] = (item, body)
            # A namespace is completed last, so that after an interruption the next run sees that `undelete` created it.
            if item.id.resource != NAMESPACES and all(owner in work.uids for owner in item.owners):
                self._complete(item.id)

    def _complete(self, name: ObjectId) -> None:
        work = self._work
        work.check()
        item, body = self._incomplete[name]
        if all(owner in work.uids or work.items[owner].state != "planned" for owner in item.owners):
            work.items[name] = complete(work, item, body)
            del self._incomplete[name]

    def _await_caches(self, owners: Sequence[UndeleteItem]) -> None:
        """Wait until controllers have seen the revisions and Pods to adopt. Otherwise they would create new ones.

        A ReplicaSet's status shows that. Pods and ControllerRevisions have no such sign, so they get a fixed pause.
        """
        work = self._work
        names = [name for owner in owners for name in owner.needs if name in work.uids]
        end = time.monotonic() + _CACHE_SECONDS
        if any(name.resource in {*REVISIONS, "pods"} for name in names):
            time.sleep(PAUSE_SECONDS)
        urls = [name.url("apps/v1") for name in names if name.resource == "replicasets"]
        map_in_threads(lambda url: work.wait(url, is_observed, end - time.monotonic()), urls)

    def _check_admission_item(self, item: UndeleteItem) -> bool:
        """Return whether an item may be created now, after the checks for webhook configurations and policy bindings.

        Such an item is marked as refused if it would block an object that a later run has to create. If a webhook would
        block its own Pods, this waits for them first.
        """
        work = self._work
        if item.id.resource not in {*WEBHOOKS, *BINDINGS} or item.is_begun:
            return True
        bodies = {name: other.body for name, other in work.items.items() if other.body}
        for missing in work.with_state("refused", "unreadable"):
            if would_block(item, missing, bodies):
                remedy = f"bring that back first; to get this one now, run {undelete_command([item.id])}"
                work.items[item.id] = item.as_refused(f"it would block {missing.id}, which did not come back", remedy)
                return False
        for webhook in required_webhooks({item.id: item.body}):
            if webhook.service and webhook.blocks_own_pods(bodies):
                labels = ",".join(map("=".join, bodies[webhook.service]["spec"]["selector"].items()))
                pods = ObjectId("pods", webhook.service.namespace, "").url("v1")
                work.wait(f"{pods}?labelSelector={quote(labels)}", lambda listed: listed.get("items"))
        return True


def check_complete(work: Undeletion, host: str = "") -> None:
    """Raise StepFailed if an object that was asked for is still missing."""
    if failed := work.with_state("refused", "unreadable"):
        raise StepFailed(failure_message(failed), host=host, remedy=_AGAIN)
