"""Finds out why a namespace is stuck in Terminating, and how the operator can let its deletion finish.

The namespace controller reports its errors in the namespace's conditions. A webhook may quote an object there, so the
messages are searched but never shown.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple

from nornir_etcd.exceptions import argument
from nornir_etcd.model.commands import quote_word
from nornir_etcd.model.objects import DEFINITIONS, NAMESPACES, Body, Catalogue, ObjectId, metadata
from nornir_etcd.plan.undelete.commands import undelete_command
from nornir_etcd.plan.undelete.item import API_SERVICES, VOLUMES, WEBHOOKS
from nornir_etcd.plan.undelete.webhook_rules import matches_request

OVERDUE_SECONDS = 300
"""A deletion that takes longer than this counts as stuck. The namespace controller retries at least once a minute."""
_MAX_NAMES = 3
_BUILT_IN_FINALIZERS = frozenset(
    {"kubernetes", "kubernetes.io/pvc-protection", "batch.kubernetes.io/job-tracking", "foregroundDeletion", "orphan"}
)
"""The finalizers that kube-controller-manager removes by itself once other objects are gone."""
_CONTENT_FAILURE = "NamespaceDeletionContentFailure"
_DISCOVERY_FAILURE = "NamespaceDeletionDiscoveryFailure"
_IF_GONE = "if its controller is gone, skip its cleanup (what it manages elsewhere stays)"


@dataclass(frozen=True)
class TerminatingNamespace:
    """A namespace that is being deleted.

    Attributes:
        body: the Namespace object.
        now: the time at which it was read.
        catalogue: the resources of the cluster.
        objects: its remaining objects, their nodes, volumes and CRDs, and all APIServices and webhook configurations.
    """

    body: Body = field(repr=False)
    now: datetime
    catalogue: Catalogue = field(repr=False)
    objects: Mapping[ObjectId, Body] = field(repr=False)

    @property
    def name(self) -> str:
        """The name of the namespace."""
        return str(metadata(self.body)["name"])

    @property
    def remaining(self) -> dict[ObjectId, Body]:
        """The objects that are left in the namespace, and the namespace itself."""
        content = {name: body for name, body in self.objects.items() if name.namespace}
        return content | {ObjectId(NAMESPACES, "", self.name): self.body}

    def objects_of(self, *resources: str) -> list[tuple[ObjectId, Body]]:
        """Return the ID and body of each object that belongs to one of these resources."""
        return [(name, body) for name, body in self.objects.items() if name.resource in resources]

    def error(self, kind: str) -> str:
        """Return the message of the namespace's condition of this type; empty unless its status is True."""
        condition = _condition(self.body, kind)
        return condition.get("message", "") if condition.get("status") == "True" else ""

    def has_lost_service(self, client: Body) -> bool:
        """Whether a webhook or an APIService calls a Service in this namespace that is gone or has no Pods left."""
        service = client.get("service") or {}
        name = ObjectId("services", service.get("namespace", ""), service.get("name", ""))
        has_pods = any(not metadata(pod).get("deletionTimestamp") for _, pod in self.objects_of("pods"))
        return name.namespace == self.name and not (has_pods and name in self.objects)

    def is_overdue(self, body: Body) -> bool:
        """Whether an object's deletionTimestamp, or else its namespace's, is more than `OVERDUE_SECONDS` ago.

        A Pod's deletionTimestamp already includes its grace period.
        """
        due = metadata(body).get("deletionTimestamp") or metadata(self.body)["deletionTimestamp"]
        return (self.now - datetime.fromisoformat(due)).total_seconds() > OVERDUE_SECONDS


class DeletionBlocker(NamedTuple):
    """A problem with a terminating namespace, and its remedy. Each one becomes a refusal."""

    problem: str
    remedy: str


def deletion_blockers(namespace: TerminatingNamespace) -> list[DeletionBlocker]:
    """Return the problems that the operator must solve until a namespace is gone, in the order to solve them."""
    causes = [
        *_api_service_blockers(namespace),
        *_conversion_blockers(namespace),
        *_webhook_blockers(namespace),
        *_pod_blockers(namespace),
        *_finalizer_blockers(namespace),
        *_spec_finalizer_blockers(namespace),
    ] or [*_unexplained_blockers(namespace)]
    problem = f"namespace {namespace.name} is still being deleted"
    backup = "first run `nornir-etcd backup create`, which keeps etcd's history"
    then = "release it as follows" if causes else "wait until it is gone"
    remedy = f"{backup}; then {then}, and run this command again ({argument('to_folder')} saves the objects now)"
    return [DeletionBlocker(problem, remedy), *_volume_warnings(namespace), *causes]


def _volume_warnings(namespace: TerminatingNamespace) -> Iterator[DeletionBlocker]:
    """Yield a warning about the volumes whose data is erased when the deletion continues."""
    volumes = namespace.objects_of(VOLUMES)
    if names := [name for name, body in volumes if body["spec"].get("persistentVolumeReclaimPolicy") == "Delete"]:
        retain = _patch_command(names, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
        problem = f"the data of {_format_names(names)} will be erased with the claims in {namespace.name}"
        yield DeletionBlocker(problem, f"to keep it, run {retain} now")


def _api_service_blockers(namespace: TerminatingNamespace) -> Iterator[DeletionBlocker]:
    for name, body in namespace.objects_of(API_SERVICES):
        spec = body["spec"]
        is_reported = f" {spec.get('group')}/{spec['version']}:" in namespace.error(_DISCOVERY_FAILURE)
        problem = f"{namespace.name} waits for the APIService {name.name}"
        removal = f"run {_kubectl('delete', [name])}, which removes that API until you run {undelete_command([name])}"
        if is_reported and namespace.has_lost_service(spec):
            yield DeletionBlocker(f"{problem}, whose Service was in it", removal)
        elif is_reported and _condition(body, "Available").get("status") == "False":
            yield DeletionBlocker(f"{problem}, which is not available", f"repair its server, or {removal}")


def _conversion_blockers(namespace: TerminatingNamespace) -> Iterator[DeletionBlocker]:
    for name, body in namespace.objects_of(DEFINITIONS):
        webhook = (body["spec"].get("conversion") or {}).get("webhook") or {}
        if namespace.error(_CONTENT_FAILURE) and namespace.has_lost_service(webhook.get("clientConfig") or {}):
            off = _patch_command([name], {"spec": {"conversion": {"strategy": "None", "webhook": None}}})
            yield DeletionBlocker(
                f"the conversion webhook of {name.name} was in {namespace.name}, whose objects cannot be deleted",
                f"keep the output of {_kubectl('get', [name], '-o', 'yaml')}, and run {off}; until you put "
                "spec.conversion back, these objects are not converted in any namespace, and a write can lose fields",
            )


def _webhook_blockers(namespace: TerminatingNamespace) -> Iterator[DeletionBlocker]:
    error = namespace.error(_CONTENT_FAILURE)
    for name, body in namespace.objects_of(*WEBHOOKS):
        for webhook in body.get("webhooks") or ():
            subject = f"the webhook {webhook['name']}"
            if f'admission webhook "{webhook["name"]}" denied' in error:
                yield DeletionBlocker(
                    f"{subject} of {name} denies a deletion in {namespace.name}", _describe_remedy(namespace)
                )
            if webhook.get("failurePolicy") == "Ignore":
                continue
            has_failed = f'failed calling webhook "{webhook["name"]}"' in error
            ignore, fail = (
                _patch_command([name], {"webhooks": [{"name": webhook["name"], "failurePolicy": policy}]}, "strategic")
                for policy in ("Ignore", "Fail")
            )
            remedy = f"run {ignore}, which lets requests pass unchecked in all namespaces; when it is back, run {fail}"
            if namespace.has_lost_service(webhook["clientConfig"]) and (
                has_failed or _blocks_patch(namespace, webhook)
            ):
                yield DeletionBlocker(f"{subject} blocks changes in {namespace.name}, where its Service was", remedy)
            elif has_failed:
                yield DeletionBlocker(
                    f"{subject} fails, and blocks a deletion in {namespace.name}", f"repair it, or {remedy}"
                )


def _blocks_patch(namespace: TerminatingNamespace, webhook: Body) -> bool:
    """Whether the API server would call a webhook for the patch that removes a remaining object's finalizer."""
    namespaces = {ObjectId(NAMESPACES, "", namespace.name): namespace.body}
    return any(
        matches_request(webhook, {"UPDATE"}, name, {**body, "apiVersion": resource.api_version}, namespaces)
        for name, body in namespace.remaining.items()
        if metadata(body).get("finalizers") and (resource := namespace.catalogue.by_name(name.resource))
    )


def _pod_blockers(namespace: TerminatingNamespace) -> Iterator[DeletionBlocker]:
    by_node: dict[str, list[ObjectId]] = {}
    for name, body in namespace.objects_of("pods"):
        if metadata(body).get("deletionGracePeriodSeconds"):  # The kubelet sets it to 0 when the Pod has stopped.
            by_node.setdefault(body["spec"].get("nodeName", ""), []).append(name)
    for node, pods in by_node.items():
        problem = f"{namespace.name} waits for {_format_names(pods)} on node {node}"
        ready = _condition(namespace.objects.get(ObjectId("nodes", "", node), {}), "Ready")
        if ready.get("status") == "Unknown":
            force = _kubectl("delete", pods, "--force", "--wait=false")
            remedy = f"bring the node back, or switch it off and run {force}; if it still runs, two Pods may share data"
            yield DeletionBlocker(f"{problem}, which does not report", remedy)
        elif any(namespace.is_overdue(namespace.objects[pod]) for pod in pods):
            yield DeletionBlocker(f"{problem}, long after the grace period", "see the log of the kubelet there")


def _finalizer_blockers(namespace: TerminatingNamespace) -> Iterator[DeletionBlocker]:
    """Yield a blocker for third-party finalizers. The cluster does not show which controller should remove them."""
    groups: dict[tuple[str, tuple[str, ...]], list[ObjectId]] = {}
    remaining = namespace.remaining
    for name, body in remaining.items():
        finalizers = tuple(metadata(body).get("finalizers") or ())
        if metadata(body).get("deletionTimestamp") and not _BUILT_IN_FINALIZERS.issuperset(finalizers):
            groups.setdefault((name.resource, finalizers), []).append(name)
    for (resource, finalizers), names in groups.items():
        kept = [finalizer for finalizer in finalizers if finalizer in _BUILT_IN_FINALIZERS]
        changes = {"metadata": {"finalizers": kept}}
        command = _patch_command(names, changes)
        if _MAX_NAMES < len(names) == len(namespace.objects_of(resource)):
            kubectl = f"kubectl -n {quote_word(namespace.name)}"
            patch = f"patch -f - --type=merge -p {quote_word(_json(changes))}"
            command = f"`{kubectl} get {quote_word(resource)} -o json | {kubectl} {patch}`"
        since = min(metadata(remaining[name])["deletionTimestamp"] for name in names)
        problem = (
            f"{namespace.name} has waited since {since} for {_format_finalizers(finalizers)} of {_format_names(names)}"
        )
        yield DeletionBlocker(problem, f"{_IF_GONE}: {command}")


def _spec_finalizer_blockers(namespace: TerminatingNamespace) -> Iterator[DeletionBlocker]:
    """Yield a blocker for third-party finalizers in the namespace's spec, which only `/finalize` can change.

    The finalizer `kubernetes` stays: without it, the remaining objects would be left in etcd.
    """
    finalizers = (namespace.body.get("spec") or {}).get("finalizers") or ()
    if not _BUILT_IN_FINALIZERS.issuperset(finalizers):
        name = ObjectId(NAMESPACES, "", namespace.name)
        patch = quote_word(_json({"spec": {"finalizers": ["kubernetes"]}}))
        changed = f"kubectl patch {quote_word(str(name))} --type=merge -p {patch} --dry-run=client -o json"
        command = f"`{changed} | kubectl replace --raw {name.url('v1')}/finalize -f -`"
        yield DeletionBlocker(
            f"{namespace.name} waits for {_format_finalizers(finalizers)} in its spec", f"{_IF_GONE}: {command}"
        )


def _unexplained_blockers(namespace: TerminatingNamespace) -> Iterator[DeletionBlocker]:
    if namespace.error(_DISCOVERY_FAILURE) or _has_failed(namespace):
        yield DeletionBlocker(f"the last attempt to empty {namespace.name} has failed", _describe_remedy(namespace))
    elif all(map(namespace.is_overdue, namespace.remaining.values())):
        problem = (
            f"the deletion of {_format_names(list(namespace.remaining))} began over {OVERDUE_SECONDS // 60} minutes ago"
        )
        yield DeletionBlocker(problem, "check that kube-controller-manager runs, and see its log")


def _has_failed(namespace: TerminatingNamespace) -> bool:
    """Whether the namespace controller reports an error, other than that Pods take longer than it had estimated."""
    error = namespace.error(_CONTENT_FAILURE)
    return bool(error) and "1 remaining: unexpected items still remain" not in error


def _describe_remedy(namespace: TerminatingNamespace) -> str:
    return f"`kubectl describe namespace {quote_word(namespace.name)}` shows the reason"


def _condition(body: Body, kind: str) -> Body:
    conditions = (body.get("status") or {}).get("conditions") or ()
    return next((condition for condition in conditions if condition.get("type") == kind), {})


def _format_finalizers(finalizers: Sequence[str]) -> str:
    return " and ".join(f"the finalizer {name}" for name in finalizers if name not in _BUILT_IN_FINALIZERS)


def _format_names(names: Sequence[ObjectId]) -> str:
    first = ", ".join(map(str, names[:_MAX_NAMES])).replace("`", "'")  # A backtick would begin a command.
    return first if len(names) <= _MAX_NAMES else f"{first} and {len(names) - _MAX_NAMES} more"


def _patch_command(names: Sequence[ObjectId], changes: Body, kind: str = "merge") -> str:
    return _kubectl("patch", names, f"--type={kind}", "-p", _json(changes))


def _kubectl(verb: str, names: Sequence[ObjectId], *options: str) -> str:
    namespace = ["-n", names[0].namespace] if names[0].namespace else []
    return f"`{' '.join(map(quote_word, ['kubectl', *namespace, verb, *map(str, names), *options]))}`"


def _json(changes: Body) -> str:
    return json.dumps(changes, separators=(",", ":"))
