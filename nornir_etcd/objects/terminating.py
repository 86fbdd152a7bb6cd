"""Reads which namespaces are still being deleted."""

from collections.abc import Iterable

from nornir_etcd.model.objects import NAMESPACES, Catalogue, ObjectId, metadata
from nornir_etcd.objects.api import Api
from nornir_etcd.objects.present import living


def terminating_namespaces(api: Api, catalogue: Catalogue, namespaces: Iterable[str]) -> list[str]:
    """Return those of some namespaces that are being deleted."""
    existing = living(api, catalogue, (ObjectId(NAMESPACES, "", namespace) for namespace in namespaces))
    return sorted(name.name for name, body in existing.items() if metadata(body).get("deletionTimestamp"))
