"""Restores a workload at the point that its rollout had reached, so that no Pod starts with another revision.

A Deployment needs only its ReplicaSets. A DaemonSet or StatefulSet creates every missing Pod from its newest template.
So Pods that were not yet updated are restored first, and the workload adopts them.

Below its partition, a StatefulSet creates Pods from status.currentRevision instead. A create request cannot set the
status, and the controller is quicker than a second request. So the rollout is replayed: the set is created with the
template of that revision and without any missing Pod, the controller records the revision, and then the set gets its
real spec. See getStatefulSetRevisions and newVersionedStatefulSetPod in pkg/controller/statefulset of Kubernetes.
"""

import json
from collections import defaultdict
from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import replace

from nornir_etcd.model.objects import Body, ObjectId, StoredObject, metadata
from nornir_etcd.plan.undelete.finished import has_finished
from nornir_etcd.plan.undelete.item import TO_FOLDER, UndeleteItem, field_at, stage_of
from nornir_etcd.plan.undelete.skipping import controller_of, is_controlled

PENDING_ROLLOUT = "nornir-etcd/rollout"
"""The annotation with the spec and status that a workload still has to get, even if the run is interrupted."""
_REVISION_ANNOTATION = "deployment.kubernetes.io/revision"
_DEFERRED_FIELDS = ("replicas", "template", "updateStrategy")


def pending_rollout(body: Body) -> Body:
    """Return the work that `undelete` still has to do on a workload after creating it; empty if there is none.

    A StatefulSet that was deleted during a rollout is created with a temporary spec. Its real spec, its status and the
    numbers of its ControllerRevisions wait in the `PENDING_ROLLOUT` annotation until `continue_rollout` sets them. For
    other workloads, only status.collisionCount can be pending. A malformed annotation counts as none.
    """
    try:
        pending = json.loads(field_at(body, "metadata", "annotations", PENDING_ROLLOUT) or "{}")
    except ValueError:
        return {}
    return pending if all(isinstance(field_at(pending, part), dict) for part in ("spec", "status", "numbers")) else {}


def rollout_parts(stored: StoredObject) -> list[ObjectId]:
    """Return the revisions and Pods of a StatefulSet in a rollout. They may have outlived it."""
    if not _is_rolling(stored):
        return []
    return [*_revisions(stored), *_pods(stored)]


def pods_to_keep(objects: Mapping[ObjectId, StoredObject]) -> set[ObjectId]:
    """Return the Pods that `undelete` creates itself, because their controller would change a Pod's revision."""
    owned: dict[object, list[StoredObject]] = defaultdict(list)
    for stored in objects.values():
        if is_controlled(stored) and not has_finished(stored):
            owned[controller_of(stored.body).get("uid")].append(stored)
    pods = set()
    for owner in objects.values():
        if owner.body and not owner.exists and owner.id.resource in {"statefulsets", "daemonsets"}:
            select = _stateful_pods if owner.id.resource == "statefulsets" else _daemon_pods
            pods |= select(owner, owned[metadata(owner.body).get("uid")])
    return pods


def is_needed_by(revision: StoredObject, owner: Body) -> bool:
    """Whether an existing workload still needs a deleted ReplicaSet or ControllerRevision.

    After a complete rollout it does not, and the older Pods must not start again.
    """
    if revision.id.resource == "controllerrevisions":
        return bool(revision.id.name == field_at(owner, "status", "currentRevision"))
    replicas = field_at(owner, "spec", "replicas") or 0
    counts = [field_at(owner, "status", name) or 0 for name in ("updatedReplicas", "availableReplicas")]
    return bool(field_at(revision.body, "spec", "replicas")) and counts != [replicas, replicas]


def is_superseded(stored: StoredObject, objects: Mapping[ObjectId, StoredObject]) -> bool:
    """Whether a ReplicaSet is from an older source than its Deployment, which has completed a rollout since."""
    reference = controller_of(stored.body)
    if (stored.id.resource, reference.get("kind")) != ("replicasets", "Deployment"):
        return False
    owner = objects.get(ObjectId("deployments", stored.id.namespace, reference["name"]))
    if not owner or not owner.body or owner.source == stored.source:
        return False
    revision, newest = (
        field_at(state.body, "metadata", "annotations", _REVISION_ANNOTATION) for state in (stored, owner)
    )
    status = owner.body.get("status") or {}
    return bool(revision != newest and status.get("replicas") == status.get("updatedReplicas"))


def has_lost_revision(previous: Body, present: Body) -> bool:
    """Whether a StatefulSet was recreated without the revision at which its partition had held Pods."""
    before, now = (field_at(body, "status", "currentRevision") for body in (previous, present))
    was_held = _partition(previous) and before != field_at(previous, "status", "updateRevision")
    return bool(was_held and now and before != now and metadata(previous).get("uid") != metadata(present).get("uid"))


def with_rollout(
    item: UndeleteItem, stored: StoredObject, bodies: Mapping[ObjectId, Body], *, creates: bool
) -> UndeleteItem:
    """Return a workload's item with a body that resumes its rollout, or refused if Pods would change revision.

    `bodies` has the objects that exist or will be restored.
    """
    if item.id.resource not in {"deployments", "daemonsets", "statefulsets"} or pending_rollout(item.body):
        return item
    collisions = field_at(stored.body, "status", "collisionCount")
    status = {"collisionCount": collisions} if collisions else {}
    if not _is_rolling(stored):
        return _with_pending_rollout(item, {}, status, {}) if status and creates else item
    pods = _pods(stored)
    partition = _partition(stored.body)
    current = _revisions(stored)[0]
    template = field_at(bodies.get(current), "data", "spec", "template")
    staying = {pod for pod in pods if pod in bodies and not metadata(bodies[pod]).get("deletionTimestamp")}
    replicas = max((index + 1 for index, pod in enumerate(pods) if pod in staying), default=0)
    can_replay = template and staying.issuperset(pods[partition:replicas])
    danger = f"the Pods below its partition would get the newest template instead of revision {current.name}"
    if not creates:
        return item.with_note(danger, "let undelete create it, or set the template in its file") if partition else item
    if not can_replay and not staying.issuperset(pods[:partition]):
        return item.as_refused(
            danger, f"bring back its revisions and Pods with it, or {TO_FOLDER} and set the template"
        )
    status["currentRevision"] = current.name
    if not can_replay:
        return _with_pending_rollout(item, {}, status, {})
    numbers = {name.name: bodies[name].get("revision") for name in _revisions(stored) if name in bodies}
    item = _with_pending_rollout(
        item, {name: item.body["spec"].get(name) for name in _DEFERRED_FIELDS}, status, numbers
    )
    template = {name: part for name, part in template.items() if name != "$patch"}
    item.body["spec"] |= {"replicas": replicas, "template": template, "updateStrategy": {"type": "OnDelete"}}
    # The StatefulSet is also created before its owner, whose operator would create it with the newest template.
    item = replace(item, is_early=True, stage=(stage_of("pods"), 1))
    return item.with_note(f"its rollout stays where it was, with revision {current.name} as the current one")


def _with_pending_rollout(item: UndeleteItem, spec: Body, status: Body, numbers: Body) -> UndeleteItem:
    body = deepcopy(item.body)
    pending = {"spec": spec, "status": status, "numbers": numbers}
    metadata(body).setdefault("annotations", {})[PENDING_ROLLOUT] = json.dumps(pending)
    return replace(item, body=body)


def _is_rolling(stored: StoredObject) -> bool:
    if stored.id.resource != "statefulsets" or not field_at(stored.body, "status", "currentRevision"):
        return False
    status = stored.body["status"]
    is_observed = status.get("observedGeneration") == metadata(stored.body).get("generation")
    return not is_observed or status["currentRevision"] != status.get("updateRevision")


def _partition(body: Body) -> int:
    return field_at(body, "spec", "updateStrategy", "rollingUpdate", "partition") or 0


def _revisions(owner: StoredObject) -> list[ObjectId]:
    names = (field_at(owner.body, "status", name) for name in ("currentRevision", "updateRevision"))
    return [ObjectId("controllerrevisions", owner.id.namespace, name) for name in names if name]


def _pods(owner: StoredObject) -> list[ObjectId]:
    start = field_at(owner.body, "spec", "ordinals", "start") or 0
    ordinals = range(start, start + (field_at(owner.body, "spec", "replicas") or 0))
    return [ObjectId("pods", owner.id.namespace, f"{owner.id.name}-{ordinal}") for ordinal in ordinals]


def _revision_hash(stored: StoredObject) -> object:
    return field_at(stored.body, "metadata", "labels", "controller-revision-hash")


def _stateful_pods(owner: StoredObject, owned: Sequence[StoredObject]) -> set[ObjectId]:
    """Return all Pods of a StatefulSet if its controller would recreate any with another revision; otherwise none.

    All are needed because, during the replay, a missing Pod would be created from the previous template.
    """
    partition = _partition(owner.body)
    expected = {
        pod: field_at(owner.body, "status", "currentRevision" if index < partition else "updateRevision")
        for index, pod in enumerate(_pods(owner))
    }
    pods = [pod for pod in owned if pod.id in expected]
    return {pod.id for pod in pods} if any(_revision_hash(pod) != expected[pod.id] for pod in pods) else set()


def _daemon_pods(owner: StoredObject, owned: Sequence[StoredObject]) -> set[ObjectId]:
    """Return a DaemonSet's most recent Pod on each node, if the rollout had not updated that Pod yet."""
    status = owner.body.get("status") or {}
    revisions = [stored for stored in owned if stored.id.resource == "controllerrevisions"]
    if not revisions or status.get("updatedNumberScheduled", 0) >= status.get("currentNumberScheduled", 0):
        return set()
    newest = _revision_hash(max(revisions, key=lambda revision: revision.body.get("revision", 0)))
    pods = [stored for stored in owned if stored.id.resource == "pods"]
    pods.sort(key=lambda pod: metadata(pod.body).get("creationTimestamp", ""))
    # The affinity names the node, even before the Pod is scheduled.
    by_node = {json.dumps(field_at(pod.body, "spec", "affinity", "nodeAffinity")): pod for pod in pods}
    return {pod.id for pod in by_node.values() if _revision_hash(pod) != newest}
