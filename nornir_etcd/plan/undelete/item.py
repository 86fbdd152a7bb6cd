"""The decision of `undelete` for one object, the order of creation, and the cluster's objects that it depends on."""

import hashlib
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from nornir_etcd.model.objects import DEFINITIONS, NAMESPACES, Body, Catalogue, ObjectId, ObjectState

CLAIMS = "persistentvolumeclaims"
VOLUMES = "persistentvolumes"
DATA_RESOURCES = ("secrets", "configmaps", CLAIMS)
"""Resources that are created before their owners, which would otherwise generate a new password or an empty volume."""
REVISIONS = ("replicasets", "controllerrevisions")
"""Resources that are created before their owners, which would otherwise know only their newest template."""
API_SERVICES = "apiservices.apiregistration.k8s.io"
BINDINGS = ("validatingadmissionpolicybindings", "mutatingadmissionpolicybindings")
WEBHOOKS = ("validatingwebhookconfigurations", "mutatingwebhookconfigurations")
_STAGES = (
    (DEFINITIONS, NAMESPACES, "storageclasses", "priorityclasses", "runtimeclasses", "ingressclasses"),
    ("serviceaccounts", "roles", "clusterroles", VOLUMES),
    (*DATA_RESOURCES, "rolebindings", "clusterrolebindings", "networkpolicies", "services"),
    ("limitranges",),  # A LimitRange could reject older claims, but Pods need its defaults.
    (*REVISIONS, "pods"),
    (),  # All other resources are created at this stage.
    # A quota refuses all that it counts until its status is computed. An autoscaler would disturb a rollout.
    ("resourcequotas", "horizontalpodautoscalers"),
    # These call Services whose Pods do not run yet, or refuse objects that are older than they are.
    (API_SERVICES, "validatingadmissionpolicies", "mutatingadmissionpolicies"),
    BINDINGS,
    WEBHOOKS,
)
RUN_AGAIN = "run this command again"
FOLDER = "former"
TO_FOLDER = f"run this command with `--to-folder {FOLDER}` (not as a dry run)"
"""The advice to write files. Only the same command is sure to find the same state, as it may name a backup or time."""


class LiveObjects(NamedTuple):
    """The objects that the cluster has now under the deleted objects' names, and the objects that these refer to.

    Attributes:
        catalogue: the cluster's resources, including those whose CRDs will be restored.
        uids: the UIDs of the owners that exist.
        objects: the bodies by ID, including terminating objects.
        users: the names of the Pods that use each terminating claim.
        unread: the objects that the API server fails to return.
    """

    catalogue: Catalogue
    uids: Mapping[ObjectId, str] = {}
    objects: Mapping[ObjectId, Body] = {}
    users: Mapping[ObjectId, Sequence[str]] = {}
    unread: frozenset[ObjectId] = frozenset()


@dataclass(frozen=True)
class UndeleteItem:
    """A Kubernetes object, with what `undelete` plans for it or has done with it.

    Attributes:
        id: the object's resource, namespace and name.
        source: the name of the history or backup that has the object.
        state: the decision or outcome, such as "planned" or "created".
        reason: the report's explanation of that state.
        body: the body of the create request, without owners and field managers.
        owners: the references to the owners that exist or will be restored. They get their current UIDs later.
        volume: the released volume whose claimRef is changed first, as it was read.
        stage: the position in the order of creation; lower stages come first.
        remedy: the report's advice to the operator.
        differences: the paths of the fields that differ from the previous state.
        managers: the previous managedFields.
        is_early: whether the object is created before its owners.
        is_begun: whether an earlier run has created the object, so that it is only completed.
        needs: the objects that must exist first, or this object's controller would create new ones in their place.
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
    if_accepted: UndeleteItem | None = field(default=None, repr=False)

    def with_note(self, reason: str, remedy: str = "") -> UndeleteItem:
        """Return a copy with this reason and remedy appended to the existing ones."""
        reasons = filter(None, (self.reason, reason))
        remedies = filter(None, (self.remedy, remedy))
        return replace(self, reason="; ".join(reasons), remedy="; ".join(remedies))

    def as_refused(self, reason: str, remedy: str = "") -> UndeleteItem:
        """Return a copy in the state "refused": the object was requested, but cannot be restored."""
        return replace(self, state="refused", reason=reason, remedy=remedy)

    def as_skipped(self, reason: str, remedy: str = "") -> UndeleteItem:
        """Return a copy in the state "left-out": the object is skipped on purpose."""
        return replace(self, state="left-out", reason=reason, remedy=remedy, body={})


def stage_of(resource: str) -> int:
    """Return the number of the stage at which a resource's objects are created, unless they wait for an owner."""
    return next((number for number, stage in enumerate(_STAGES) if resource in stage), _STAGES.index(()))


def file_name(object_id: ObjectId) -> str:
    """Return the name of an object's file. It is the same in each run, and begins with its stage."""
    name = "_".join(filter(None, object_id))
    # Capitals are replaced too, because some file systems ignore case.
    if not re.fullmatch(r"[a-z0-9._-]{1,200}", name):
        name = f"{re.sub(r'[^a-z0-9._-]', '-', name.lower())[:180]}_{hashlib.sha256(name.encode()).hexdigest()[:12]}"
    return f"{stage_of(object_id.resource)}_{name}.yaml"


def kubectl(verb: str, name: ObjectId, *options: str) -> str:
    """Return a shell-quoted kubectl command for an object, between backticks."""
    resource = {DEFINITIONS: "crd", VOLUMES: "pv", CLAIMS: "pvc"}.get(name.resource, name.resource)
    namespace = ["-n", name.namespace] if name.namespace else []
    return f"`{shlex.join(['kubectl', *verb.split(), f'{resource}/{name.name}', *namespace, *options])}`"


def field_at(body: object, *path: str) -> Any:
    """Return a nested field; None if it is missing. In a custom resource, any field can have any type."""
    for name in path:
        body = body.get(name) if isinstance(body, dict) else None
    return body
