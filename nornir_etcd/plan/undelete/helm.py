"""Finds the releases that Helm still lists as uninstalled after their objects are restored.

Helm keeps each revision of a release in a Secret, whose labels repeat its name, number and status.
"""

import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from nornir_etcd.model.objects import Body, ObjectId, metadata
from nornir_etcd.plan.undelete.item import UndeleteItem

_Release = tuple[str, str]


def helm_releases(bodies: Iterable[Body]) -> set[_Release]:
    """Return the namespace and name of each Helm release to which the objects belong."""
    releases = set()
    for fields in map(metadata, bodies):
        annotations = fields.get("annotations") or {}
        labels = fields.get("labels") or {}
        releases.add((annotations.get("meta.helm.sh/release-namespace"), annotations.get("meta.helm.sh/release-name")))
        if labels.get("owner") == "helm":
            releases.add((fields.get("namespace"), labels.get("name")))
    return {(namespace, name) for namespace, name in releases if namespace and name}


def with_helm_remedies(
    items: Sequence[UndeleteItem], releases: set[_Release], secrets: Mapping[ObjectId, Body]
) -> list[UndeleteItem]:
    """Return the items with `helm rollback` as the remedy for each of the releases that Helm lists as uninstalled.

    `secrets` are Helm's release Secrets that exist in the cluster.
    """
    by_id = {item.id: item for item in items}
    planned = {item.id: item.body for item in items if item.id.resource == "secrets" and item.state == "planned"}
    revisions = []
    for name, body in {**planned, **secrets}.items():
        labels = metadata(body).get("labels") or {}
        if labels.get("owner") == "helm" and labels.get("version", "").isdecimal():
            revisions.append((int(labels["version"]), name, labels))
    newest = {(name.namespace, labels.get("name")): (name, labels) for _, name, labels in sorted(revisions)}
    for release, (name, labels) in newest.items():
        if release in releases and labels.get("status") in {"uninstalled", "uninstalling"}:
            rollback = ["helm", "rollback", labels["name"], labels["version"], "-n", name.namespace, "--no-hooks"]
            reason = f"Helm lists the release {labels['name']} as {labels['status']}"
            item = by_id.get(name, UndeleteItem(name, "the cluster", "exists"))
            by_id[name] = replace(
                item, reason=reason, remedy=f"when its objects are back, run `{shlex.join(rollback)}`"
            )
    return list(by_id.values())
