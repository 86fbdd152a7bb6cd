"""Lists what sources have, and the cluster no longer has. No value is read."""

from collections.abc import Iterable, Iterator
from itertools import chain, islice

from nornir_etcd.model.objects import NAMESPACES, ObjectId, folder_of, id_of
from nornir_etcd.objects.history import History
from nornir_etcd.objects.reader import each
from nornir_etcd.objects.source import Source
from nornir_etcd.plan.objects.left_out import MOSTLY_REMADE, NEVER

MOST_LISTED = 20_000
_PART = 256
_PARTS = 32
"""Keys that are compared at a time: that many parts, in several threads."""
_UNLISTED = NEVER | MOSTLY_REMADE


def deleted_objects(source: Source, cluster: History, prefix: bytes, namespace: str) -> Iterator[ObjectId]:
    """Yield the objects that a source has and the cluster lacks, namespaces first. One may be yielded twice.

    Args:
        source: a backup, or the cluster's own history.
        cluster: shows what exists now.
        prefix: --etcd-prefix, between slashes.
        namespace: only this one and its content; empty: all.
    """
    keys = (key for key in _candidates(source, cluster, prefix) if _is_listed(id_of(prefix, key), namespace))
    while parts := [part for _ in range(_PARTS) if (part := list(islice(keys, _PART)))]:
        for part, existing in zip(parts, each(cluster.existing, parts), strict=True):
            yield from (id_of(prefix, key) for key in part if key not in existing)


def _candidates(source: Source, cluster: History, prefix: bytes) -> Iterable[bytes]:
    namespaces = folder_of(prefix, NAMESPACES)
    if source is not cluster:
        return chain(
            source.keys(namespaces, source.revision), source.former_keys(prefix), source.keys(prefix, source.revision)
        )
    # Counting all keys at many revisions would keep the member's index busy. So only namespaces are followed closely.
    return chain(sorted(cluster.former_keys(namespaces)), cluster.keys(prefix, cluster.oldest))


def _is_listed(name: ObjectId, namespace: str) -> bool:
    is_object = not name.resource.endswith("/") and name.resource not in _UNLISTED
    its_namespace = name.name if name.resource == NAMESPACES else name.namespace
    return is_object and namespace in {"", its_namespace}
