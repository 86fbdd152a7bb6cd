"""Finds the values of --etcd-prefix with which API servers have written to a database.

A key's value shows whether it is a Kubernetes object. The last segments of the key then show where the prefix ends,
because an API server stores an object as PREFIX/[GROUP/]RESOURCE/[NAMESPACE/]NAME.
"""

import re

from nornir_etcd.etcd.resources import CLUSTER_WIDE, INTERNAL, NAMESPACED, OPENSHIFT

DEFAULT_PREFIXES = (b"/registry/", b"/kubernetes.io/", OPENSHIFT)
"""Kubernetes' default for --etcd-prefix, and the two prefixes that OpenShift uses."""
SAMPLE_BYTES = 256
"""The number of bytes that are examined at the start of a value. They contain the object's group and kind."""
MAX_PREFIXES = 1000
"""The maximum number of prefixes to learn. Hosted control planes share one etcd among a few hundred clusters."""
_ENCRYPTED = b"k8s:enc:"
_BINARY = (b"k8s\0", _ENCRYPTED)
"""The first bytes of a protobuf object (runtime/serializer/protobuf in apimachinery) and of an encrypted value."""
_JSON_OR_CBOR = rb'(?s)\{\s*"(apiVersion|kind)"\s*:|\xd9\xd9\xf7.*(apiVersion|kind)'
"""A pattern for custom resources in JSON or CBOR. Other programs, such as Calico, write the same format."""
_KUBERNETES_WORDS = rb"registry|kube|k8s|openshift"
_COMMON_WORDS = frozenset(
    b"controllers deployments events ingress ipaddresses jobs leases namespaces ranges roles secrets".split()
)
"""Names of Kubernetes resources that other programs also use for their folders."""


class Prefixes:
    """The API server prefixes learned so far from a database's keys. Each prefix begins and ends with a slash."""

    def __init__(self) -> None:
        self._is_certain = dict.fromkeys(DEFAULT_PREFIXES, True)
        self._root_folders: set[bytes] = set()

    def prefix_of(self, key: bytes) -> bytes:
        """Return the longest known prefix with which a key begins; empty if there is none."""
        end = len(key)
        while (end := key.rfind(b"/", 0, end)) > 0:
            if key[: end + 1] in self._is_certain:
                return key[: end + 1]
        return b"/" if key[: key.find(b"/", 1) + 1] in self._root_folders else b""

    def is_certain(self, prefix: bytes) -> bool:
        """Return whether a prefix certainly belongs to an API server: it is a default, or has a built-in resource."""
        return self._is_certain.get(prefix, False)

    def learn(self, key: bytes, value: bytes) -> None:
        """Record the prefix of a key if it looks like a Kubernetes object. One key of each folder is enough."""
        folders = _folders(key)
        known_prefix = self.prefix_of(key)
        if not key.startswith(b"/") or not folders or len(self._is_certain) >= MAX_PREFIXES:
            return
        is_binary = value.startswith(_BINARY)
        if not is_binary and not re.match(_JSON_OR_CBOR, value):
            if not known_prefix and (prefix := _prefix_from_names(folders)):
                self._add(prefix, folders, is_certain=False)
        elif prefix := _prefix_before_group(folders, value, known_prefix or (b"/" if self.is_certain(b"/") else b"")):
            self._add(prefix, folders, is_certain=False)
        elif known_prefix != OPENSHIFT and (prefix := _prefix_before_resource(folders)):
            self._add(prefix, folders, is_certain=True)
        # The object belongs to an aggregated API, or to a resource of a later Kubernetes release.
        elif is_binary and not known_prefix:
            self._add(_prefix_before_kind(folders, value), folders, is_certain=False)

    def _add(self, prefix: bytes, folders: list[bytes], *, is_certain: bool) -> None:
        # An API server removes double slashes from its prefix (storage/etcd3/store.go in k8s.io/apiserver).
        if b"//" in prefix:
            return
        self._is_certain[prefix] = is_certain or self.is_certain(prefix)
        # With the prefix "/", only the top-level folders recorded here count as Kubernetes'.
        if prefix == b"/" and len(self._root_folders) < MAX_PREFIXES:
            self._root_folders.add(_join_folders(folders[:1]))


def _folders(key: bytes) -> list[bytes]:
    return key.split(b"/")[1:-1]


def _join_folders(folders: list[bytes]) -> bytes:
    return b"/".join([b"", *folders, b""])


def _prefix_before_resource(folders: list[bytes]) -> bytes:
    """Return the prefix before a built-in resource and its namespace; empty if the folders do not end that way."""
    if b"/".join(folders[-3:-1]) in NAMESPACED and len(folders) > 2:  # noqa: PLR2004 - services/specs/NAMESPACE
        return _join_folders(folders[:-3])
    if NAMESPACED.intersection(folders[-2:-1]):
        return _join_folders(folders[:-2])
    return _join_folders(folders[:-1]) if folders and (folders[-1] in CLUSTER_WIDE or folders[-1] in INTERNAL) else b""


def _prefix_before_group(folders: list[bytes], value: bytes, known_prefix: bytes) -> bytes:
    """Return the prefix before a custom resource's API group, which is recognised by its dot; otherwise empty."""
    for position in range(max(0, len(folders) - 3), len(folders) - 1):
        group = folders[position]
        prefix = _join_folders(folders[:position])
        if b"." not in group:
            continue
        if value.startswith(_ENCRYPTED):
            is_group = prefix == known_prefix or (position > 0 and not known_prefix)
        else:  # In CBOR, the apiVersion comes after the spec, so the sample may lack it.
            is_named = re.search(rb"(?<![a-z0-9.-])%s/v[0-9]" % re.escape(group), value)
            is_group = bool(is_named) or (prefix == known_prefix and not value.startswith(_BINARY))
        if is_group:
            return prefix
    return b""


def _prefix_before_kind(folders: list[bytes], value: bytes) -> bytes:
    """Return the prefix before the folder that is named after the object's kind, or else the first folder."""
    for position in range(max(1, len(folders) - 2), len(folders)):
        if re.sub(rb"(ie|e)?s\Z", b"", folders[position]) in value.lower():
            return _join_folders(folders[:position])
    return _join_folders(folders[:1])


def _prefix_from_names(folders: list[bytes]) -> bytes:
    """Return the prefix that a key's folder names alone suggest; otherwise empty.

    This is for keys whose values are unrecognisable, for example because a proxy encrypts them.
    """
    prefix = _prefix_before_resource(folders)
    if prefix in {b"", b"/"}:
        return b""
    resource = folders[prefix.count(b"/") - 1]
    return prefix if resource not in _COMMON_WORDS or re.search(_KUBERNETES_WORDS, prefix) else b""
