"""Completes a created object with what a create request cannot set: its rollout, owners and field managers.

The object itself shows which of these it lacks, so the next run continues after an interruption at any point.
"""

import time
from collections.abc import Callable
from dataclasses import replace
from http import HTTPStatus

from nornir_etcd.apply.undelete.api import ApiResponse
from nornir_etcd.apply.undelete.refusal import explain_rejection, remedy_for_conversion
from nornir_etcd.apply.undelete.undeletion import Undeletion
from nornir_etcd.model.objects import Body, ObjectId, metadata, owner_references
from nornir_etcd.plan.undelete.bodies import PENDING_OWNERS
from nornir_etcd.plan.undelete.item import REVISIONS, RUN_AGAIN, UndeleteItem, field_at
from nornir_etcd.plan.undelete.managers import has_own_manager
from nornir_etcd.plan.undelete.rollouts import PENDING_ROLLOUT, pending_rollout

_MAX_RETRIES = 12
"""The number of retries after a conflict. Controllers write to a new object several times within its first second."""


def is_observed(body: Body) -> bool:
    """Whether the controller of a workload has acted on its present spec."""
    return bool(field_at(body, "status", "observedGeneration") == metadata(body).get("generation"))


def continue_rollout(work: Undeletion, item: UndeleteItem, body: Body) -> UndeleteItem:
    """Give a workload its previous status, and then its real spec. plan/undelete/rollouts.py explains why."""
    pending = pending_rollout(body)
    if not pending:
        return item
    url = item.id.url("apps/v1")

    def release(present: Body) -> ApiResponse:
        (metadata(present).get("annotations") or {}).pop(PENDING_ROLLOUT, None)
        return work.api.update(url, {**present, "spec": {**present["spec"], **pending["spec"]}})

    # The controller's first status would overwrite ours. If no controller runs, it finds ours when it starts.
    has_controller = work.wait(url, is_observed)
    answer = work.api.patch(f"{url}/status", {"status": pending["status"]})
    if answer.is_ok:
        answer = _retry_on_conflict(work, url, answer.body, release)
    if not answer.is_ok:
        return _incomplete_item(work, item, "its former spec", answer)
    if has_controller and work.wait(url, is_observed):
        # The controller has counted the replay as two rollouts. Restoring the lower number first keeps their order.
        for name, number in pending["numbers"].items():
            _renumber(work, ObjectId("controllerrevisions", item.id.namespace, name), number)
    return item


def _renumber(work: Undeletion, revision: ObjectId, number: int) -> None:
    """Give a ControllerRevision its previous number, in the name of the controller that manages this field."""
    work.api.patch(revision.url("apps/v1"), {"revision": number}, manager="kube-controller-manager")


def complete(work: Undeletion, item: UndeleteItem, body: Body) -> UndeleteItem:
    """Give an object its owners and its previous field managers. `body` is its last known state."""
    if lacking := [owner for owner in item.owners if owner not in work.uids]:
        return item.as_refused(f"it exists, but its owner {lacking[0]} did not come back")
    url = item.id.url(body["apiVersion"])

    def patch(present: Body, **fields: object) -> ApiResponse:
        return work.api.patch(url, {"metadata": {"resourceVersion": metadata(present)["resourceVersion"], **fields}})

    def give_owners(present: Body) -> ApiResponse:
        references = {entry["uid"]: entry for entry in (*work.references(item), *owner_references(present))}
        return patch(present, annotations={PENDING_OWNERS: None}, ownerReferences=list(references.values()) or None)

    answer = ApiResponse(HTTPStatus.OK, body)
    lacks = "its owners"
    if field_at(body, "metadata", "annotations", PENDING_OWNERS):
        answer = _retry_on_conflict(work, url, body, give_owners)
    if answer.is_ok and (item.managers or has_own_manager(answer.body)):
        lacks = "its field managers"
        answer = _retry_on_conflict(
            work, url, answer.body, lambda now: patch(now, managedFields=work.managers(item, now))
        )
    if answer.status == HTTPStatus.NOT_FOUND:
        if item.id.resource in {*REVISIONS, "pods", "jobs"}:
            return item.with_note("its controller has removed it since")
        return item.as_refused("it was created, and deleted again at once", f"stop what deletes it, and {RUN_AGAIN}")
    if not answer.is_ok:
        return _incomplete_item(work, item, lacks, answer)
    if has_own_manager(answer.body):
        # The server ignores managedFields if it cannot convert the object to the version of each entry.
        remedy = remedy_for_conversion(work.api, item) if item.id.is_custom else RUN_AGAIN
        return item.with_note("the API server has ignored its former field managers", remedy)
    return item


def _incomplete_item(work: Undeletion, item: UndeleteItem, lacks: str, answer: ApiResponse) -> UndeleteItem:
    item = explain_rejection(work.api, item, answer)
    return replace(item, reason=f"it exists, but did not get {lacks}: {item.reason}")


def _retry_on_conflict(work: Undeletion, url: str, body: Body, send: Callable[[Body], ApiResponse]) -> ApiResponse:
    """Call `send` with an object's body. After a conflict, read the object again and retry."""
    answer = send(body)
    for attempt in range(_MAX_RETRIES):
        if answer.status != HTTPStatus.CONFLICT:
            break
        work.check()
        time.sleep(0.05 * attempt)
        newest = work.api.get(url)
        if newest.is_ok and metadata(newest.body)["uid"] != metadata(body)["uid"]:
            return ApiResponse(HTTPStatus.NOT_FOUND, {})
        answer = send(newest.body) if newest.is_ok else newest
    return answer
