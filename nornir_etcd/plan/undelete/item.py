"""What becomes of one object, and the facts about the cluster that decide it."""

import hashlib
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from nornir_etcd.model.objects import DEFINITIONS, NAMESPACES, Body, Catalogue, ObjectId, ObjectState

CLAIMS = "persistentvolumeclaims"
VOLUMES = "persistentvolumes"
DATA = ("secrets", "configmaps", CLAIMS)
"""These are created before their owners, which would otherwise make new ones: with another password, or empty."""
REVISIONS = ("replicasets", "controllerrevisions")
"""These are created before their owners, which would otherwise know only their newest template."""
API_SERVICES = "apiservices.apiregistration.k8s.io"
BINDINGS = ("validatingadmissionpolicybindings", "mutatingadmissionpolicybindings")
WEBHOOKS = ("validatingwebhookconfigurations", "mutatingwebhookconfigurations")
_STAGES = (
    (DEFINITIONS, NAMESPACES, "storageclasses", "priorityclasses", "runtimeclasses", "ingressclasses"),
    ("serviceaccounts", "roles", "clusterroles", VOLUMES),
    (*DATA, "rolebindings", "clusterrolebindings", "networkpolicies", "services"),
    ("limitranges",),  # Its limits would refuse claims that are older, but Pods need its defaults.
    (*REVISIONS, "pods"),
    (),  # All others are created here.
    # A quota refuses all that it counts until its status is computed. An autoscaler would disturb a rollout.
    ("resourcequotas", "horizontalpodautoscalers"),
    # These call Services whose Pods do not run yet, or refuse objects that are older than they are.
    (API_SERVICES, "validatingadmissionpolicies", "mutatingadmissionpolicies"),
    BINDINGS,
    WEBHOOKS,
)
AGAIN = "run this command again"
FOLDER = "former"
TO_FOLDER = f"run this command with `--to-folder {FOLDER}` (not as a dry run)"
"""Only the same command is sure to find the same state: it may name a backup or a time."""


class Present(NamedTuple):
    """What the cluster has of the deleted objects, and of those that they refer to.

    Attributes:
        catalogue: its resources, and those whose definitions come back.
        uids: of the owners that exist.
        objects: by name, even if they are being deleted.
        users: the names of the Pods that use each claim that is being deleted.
        unread: the objects that the API server fails to return.
    """

    catalogue: Catalogue
    uids: Mapping[ObjectId, str] = {}
    objects: Mapping[ObjectId, Body] = {}
    users: Mapping[ObjectId, Sequence[str]] = {}
    unread: frozenset[ObjectId] = frozenset()


@dataclass(frozen=True)
class Item:
    """An object, and what becomes of it.

    Attributes:
        id: its name.
        source: the history or the backup that has it.
        state: as in the report.
        reason: as in the report.
        body: what creates it, without its owners and field managers.
        owners: the references to those that exist or come back. They get their present UIDs later.
        volume: the released volume whose claimRef is changed first, as it was read.
        stage: objects of a lower one are created before it.
        remedy: as in the report.
        differences: as in the report.
        managers: its former managedFields.
        is_early: whether it is created before its owners.
        is_begun: whether an earlier run has created it, so that it is only completed.
        needs: the objects without which it would do harm.
        if_accepted: the item without the plan's warning that the API server will refuse it.
    """

    id: ObjectId
    source: str
    state: ObjectState
    reason: str = ""
    body: Body = field(default_factory=dict, repr=False)
    owners: Mapping[ObjectId, Body] = field(default_factory=dict, repr=False)
    volume: Body = field(default_factory=dict, repr=False)
    stage: tuple[int, int] = (0, 0)
    remedy: str = ""
    differences: tuple[str, ...] = ()
    managers: Sequence[Body] = field(default=(), repr=False)
    is_early: bool = False
    is_begun: bool = False
    needs: tuple[ObjectId, ...] = ()
    if_accepted: "Item | None" = field(default=None, repr=False)

    def noting(self, reason: str, remedy: str = "") -> "Item":
        """Return a copy with a further reason and remedy."""
        reasons = filter(None, (self.reason, reason))
        remedies = filter(None, (self.remedy, remedy))
        return replace(self, reason="; ".join(reasons), remedy="; ".join(remedies))

    def refused(self, reason: str, remedy: str = "") -> "Item":
        """Return a copy that is missing although it was asked for."""
        return replace(self, state="refused", reason=reason, remedy=remedy)

    def left_out(self, reason: str, remedy: str = "") -> "Item":
        """Return a copy that is not created."""
        return replace(self, state="left-out", reason=reason, remedy=remedy, body={})


def stage_of(resource: str) -> int:
    """Return when the objects of a resource are created, unless they wait for an owner."""
    return next((number for number, stage in enumerate(_STAGES) if resource in stage), _STAGES.index(()))


def file_name(object_id: ObjectId) -> str:
    """Return the name of an object's file. It is the same in each run, and begins with its stage."""
    name = "_".join(filter(None, object_id))
    if not re.fullmatch(r"[a-z0-9._-]{1,200}", name):  # also for file systems that ignore case
        name = f"{re.sub(r'[^a-z0-9._-]', '-', name.lower())[:180]}_{hashlib.sha256(name.encode()).hexdigest()[:12]}"
    return f"{stage_of(object_id.resource)}_{name}.yaml"


def kubectl(verb: str, name: ObjectId, *options: str) -> str:
    """Return a command for an object, between backticks. Names are data, so they are quoted."""
    resource = {DEFINITIONS: "crd", VOLUMES: "pv", CLAIMS: "pvc"}.get(name.resource, name.resource)
    namespace = ["-n", name.namespace] if name.namespace else []
    return f"`{shlex.join(['kubectl', *verb.split(), f'{resource}/{name.name}', *namespace, *options])}`"


def field_at(body: object, *path: str) -> Any:
    """Return a nested field; None if it is missing. In a custom resource, any field can have any type."""
    for name in path:
        body = body.get(name) if isinstance(body, dict) else None
    return body
