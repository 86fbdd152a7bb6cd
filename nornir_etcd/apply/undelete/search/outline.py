"""Parses the outline of a stored object, the few metadata fields that a search needs, without an API server.

Every built-in kind has its metadata in the same field, so one schema is enough for all of them.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple

from google.protobuf.json_format import MessageToDict
from google.protobuf.message import DecodeError

from nornir_etcd.etcd.protobuf import message_class
from nornir_etcd.model.objects import Body, ObjectId, StoredObject, metadata, owner_references
from nornir_etcd.plan.undelete.finished import has_finished, runs_once
from nornir_etcd.util.times import parse_timestamp

LEASES = "leases"
_PROTO = Path(__file__).with_suffix(".txtpb")
_PROTOBUF_MAGIC = b"k8s\0"
_UNINSTALLING = {"owner": "helm", "status": "uninstalling"}
"""Helm gives the record of a release these labels before it deletes anything (pkg/action/uninstall.go)."""
_AUTOMANAGED = "kube-aggregator.kubernetes.io/automanaged"
"""The label of the APIService that an API server keeps for each group and version of a definition."""
_LABELS = {*_UNINSTALLING, _AUTOMANAGED}
_MALFORMED = (DecodeError, ValueError, TypeError, AttributeError, OverflowError, OSError, RecursionError)
_MADE_BY_CONTROLLERS = ("pods", "replicasets", "controllerrevisions", "endpointslices")
_ONE_OFF_KINDS = {"jobs": "Job", "pods": "Pod"}
_IN_EACH_NAMESPACE = (("serviceaccounts", "default"), ("configmaps", "kube-root-ca.crt"))


class Outline(NamedTuple):
    """The metadata of an object. All fields are empty if its value is unreadable.

    Attributes:
        uid: its UID.
        created_at: its creationTimestamp.
        is_terminating: whether it has a deletionTimestamp.
        labels: its labels, as far as they matter here.
        owners: the UIDs of its owners.
        controller: the kind of the owner that controls it.
        managers: the names of its field managers.
        is_run: whether its kind shows that it runs once.
        has_finished: whether its status shows that it has run to its end.
        renewed_at: the renewTime of a Lease.
    """

    uid: str = ""
    created_at: datetime | None = None
    is_terminating: bool = False
    labels: Mapping[str, str] = {}
    owners: tuple[str, ...] = ()
    controller: str = ""
    managers: tuple[str, ...] = ()
    is_run: bool = False
    has_finished: bool = False
    renewed_at: datetime | None = None

    @property
    def has_deletion_begun(self) -> bool:
        """Whether Kubernetes or Helm has marked the object for deletion."""
        return self.is_terminating or _UNINSTALLING.items() <= self.labels.items()


def is_routine(name: ObjectId, outline: Outline) -> bool:
    """Whether controllers create and delete such objects by themselves, so that a deletion indicates no accident."""
    if outline.is_run and outline.has_finished:
        return True
    if name.resource in _MADE_BY_CONTROLLERS:
        return bool(outline.controller) or not outline.uid
    if name.resource == "endpoints":
        return "kube-controller-manager" in outline.managers or not outline.uid
    if name.resource == "certificatesigningrequests" or _AUTOMANAGED in outline.labels:
        return True
    return outline.controller in {"CronJob", "Pod"} or (name.resource, name.name) in _IN_EACH_NAMESPACE


def outline_of_value(name: ObjectId, value: bytes) -> Outline:
    """Parse the metadata of a raw etcd value. The outline is empty if the value is encrypted or malformed."""
    with suppress(*_MALFORMED):
        if value.startswith(_PROTOBUF_MAGIC):
            return _outline_of_protobuf(name, _parse("Unknown", value.removeprefix(_PROTOBUF_MAGIC)).raw)
        if value.startswith(b"{"):
            return outline_of_body(name, json.loads(value))
    return Outline()


def outline_of_body(name: ObjectId, body: Body) -> Outline:
    """Return the metadata of an object that is already decoded from JSON; empty if the object is malformed."""
    with suppress(*_MALFORMED):
        fields = metadata(body)
        owners = owner_references(body)
        return Outline(
            uid=str(fields.get("uid", "")),
            created_at=parse_timestamp(fields.get("creationTimestamp") or ""),
            is_terminating=bool(fields.get("deletionTimestamp")),
            labels={key: value for key, value in (fields.get("labels") or {}).items() if key in _LABELS},
            owners=tuple(str(owner.get("uid")) for owner in owners),
            controller=next((str(owner.get("kind")) for owner in owners if owner.get("controller")), ""),
            managers=tuple(str(entry.get("manager")) for entry in fields.get("managedFields") or ()),
            is_run=runs_once(StoredObject(name, "", body)),
            has_finished=has_finished(StoredObject(name, "", body)),
            renewed_at=parse_timestamp(body.get("spec", {}).get("renewTime") or "")
            if name.resource == LEASES
            else None,
        )
    return Outline()


def _outline_of_protobuf(name: ObjectId, raw: bytes) -> Outline:
    fields = _parse("Object", raw).metadata
    run = MessageToDict(_parse(_ONE_OFF_KINDS[name.resource], raw)) if name.resource in _ONE_OFF_KINDS else {}
    return Outline(
        uid=fields.uid,
        created_at=_time(fields.creationTimestamp),
        is_terminating=bool(fields.deletionTimestamp.seconds),
        labels={label.key: label.value for label in fields.labels if label.key in _LABELS},
        owners=tuple(owner.uid for owner in fields.ownerReferences),
        controller=next((owner.kind for owner in fields.ownerReferences if owner.controller), ""),
        managers=tuple(entry.manager for entry in fields.managedFields),
        is_run=name.resource in _ONE_OFF_KINDS,
        has_finished=has_finished(StoredObject(name, "", run)),
        renewed_at=_time(_parse("Lease", raw).spec.renewTime) if name.resource == LEASES else None,
    )


def _parse(message: str, content: bytes) -> Any:
    return message_class(_PROTO, message).FromString(content)


def _time(time: Any) -> datetime | None:
    if not time.seconds:
        return None
    return datetime.fromtimestamp(time.seconds, UTC).replace(microsecond=time.nanos // 1000)
