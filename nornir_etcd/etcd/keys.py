"""Derives the Kubernetes resource and namespace from the name of a key in etcd.

An API server stores an object as PREFIX/[GROUP/]RESOURCE/[NAMESPACE/]NAME. Only groups with a dot appear there.
"""

from typing import NamedTuple

from nornir_etcd.etcd.prefixes import Prefixes
from nornir_etcd.etcd.resources import OPENSHIFT, RENAMED, RENAMED_IN_OPENSHIFT
from nornir_etcd.util.escape import printable

HELM_SECRET_PREFIX = b"sh.helm.release.v1."
"""The name prefix of the Secrets in which Helm keeps the revisions of a release."""
TOP_LEVEL = "(top level)"
"""The resource name that is shown for keys that are in no folder."""
MAX_SHOWN_KEY_BYTES = 300
"""The number of bytes after which a key is cut for display. A Kubernetes object's name has at most 253."""

StoredKey = tuple[bytes, int, int, int, str | None]
"""A summary of one key in a database. It is a plain tuple, because a million named tuples would take a second.

1. The key.
2. The size in bytes of its newest revision as an mvccpb.KeyValue, or 0 if the key is deleted.
3. The number of its revisions.
4. The size in bytes of its older revisions.
5. The encryption header of its newest value (`header_of`), or None if that value was not read.
"""


class KeyLocation(NamedTuple):
    """The resource and the namespace to which a key belongs.

    Attributes:
        resource: the resource as kubectl names it, such as `certificates.cert-manager.io`. For a key of another
            program, this is the first path segment.
        namespace: the namespace, or empty. For a key of another program, this is the second path segment.
        is_kubernetes: whether a Kubernetes API server wrote the key.
    """

    resource: str
    namespace: str
    is_kubernetes: bool


def locate_key(key: bytes, prefix: bytes | None = None) -> KeyLocation:
    """Return the resource and the namespace of a key. The part after its last slash does not matter.

    Args:
        key: the key's name in etcd.
        prefix: the --etcd-prefix of the API server that wrote the key; empty if no API server did. If it is None, only
            the default prefixes are recognised.
    """
    prefix = Prefixes().prefix_of(key) if prefix is None else prefix
    if prefix and (folders := key[len(prefix) :].split(b"/", 3)[:-1]) and folders[0]:
        renamed = RENAMED_IN_OPENSHIFT if prefix == OPENSHIFT else RENAMED
        resource, *subfolders = folders
        if subfolders and b"." in resource:
            resource = subfolders.pop(0) + b"." + resource
        elif subfolders and resource + b"/" + subfolders[0] in renamed:
            resource += b"/" + subfolders.pop(0)
        return KeyLocation(
            key_text(renamed.get(resource, resource)), key_text(b"".join(subfolders[:1])), is_kubernetes=True
        )
    root = b"/" if key.startswith(b"/") else b""
    folders = key.removeprefix(root).split(b"/", 2)[:-1]
    resource_name = key_text(root + folders[0]) + "/" if folders else TOP_LEVEL
    return KeyLocation(resource_name, key_text(b"".join(folders[1:])), is_kubernetes=False)


def key_text(key: bytes) -> str:
    """Return a key, or a part of it, as one line of printable text of limited length."""
    text = key[:MAX_SHOWN_KEY_BYTES].decode(errors="backslashreplace")
    text = printable(text)
    return f"{text}..." if len(key) > MAX_SHOWN_KEY_BYTES else text
