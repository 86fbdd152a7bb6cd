"""What the name of a key tells: the resource and the namespace of Kubernetes.

An API server stores an object as PREFIX/[GROUP/]RESOURCE/[NAMESPACE/]NAME. Only groups with a dot appear there.
"""

from typing import NamedTuple

from nornir_etcd.etcd.prefixes import Prefixes
from nornir_etcd.etcd.resources import OPENSHIFT, RENAMED, RENAMED_IN_OPENSHIFT
from nornir_etcd.util.escape import printable

HELM = b"sh.helm.release.v1."
"""How the names of the secrets begin in which Helm keeps each revision of a release."""
TOP = "(top level)"
"""The resource of keys that are in no folder."""
LONGEST = 300
"""Bytes of a name that are shown. The name of an object has at most 253."""

StoredKey = tuple[bytes, int, int, int, str | None]
"""What a database keeps of a key: its name; the bytes of its newest revision as an mvccpb.KeyValue, or 0 if it is
deleted; the number of all its revisions; the bytes of the former ones; `header_of` its newest value, or None if
that was not read. A million named tuples would take a second."""


class Place(NamedTuple):
    """Where a key belongs.

    Attributes:
        resource: as kubectl names it, such as `certificates.cert-manager.io`; of other keys, their first segment.
        namespace: empty if it has none; of other keys, their second segment.
        is_kubernetes: whether it is a key of Kubernetes.
    """

    resource: str
    namespace: str
    is_kubernetes: bool


def place_of(key: bytes, prefix: bytes | None = None) -> Place:
    """Return where a key belongs. What follows its last slash does not matter.

    Args:
        key: its name.
        prefix: that of the API server that wrote it; empty if none did. By default, only the usual ones count.
    """
    prefix = Prefixes().of(key) if prefix is None else prefix
    if prefix and (folders := key[len(prefix) :].split(b"/", 3)[:-1]) and folders[0]:
        renamed = RENAMED_IN_OPENSHIFT if prefix == OPENSHIFT else RENAMED
        resource, *rest = folders
        if rest and b"." in resource:
            resource = rest.pop(0) + b"." + resource
        elif rest and resource + b"/" + rest[0] in renamed:
            resource += b"/" + rest.pop(0)
        return Place(key_text(renamed.get(resource, resource)), key_text(b"".join(rest[:1])), is_kubernetes=True)
    root = b"/" if key.startswith(b"/") else b""
    folders = key.removeprefix(root).split(b"/", 2)[:-1]
    resource_name = key_text(root + folders[0]) + "/" if folders else TOP
    return Place(resource_name, key_text(b"".join(folders[1:])), is_kubernetes=False)


def key_text(key: bytes) -> str:
    """Return a key, or a part of it, as one line of printable text of limited length."""
    text = key[:LONGEST].decode(errors="backslashreplace")
    text = printable(text)
    return f"{text}..." if len(key) > LONGEST else text
