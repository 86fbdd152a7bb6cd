"""Finds the values of --etcd-prefix with which API servers have written to a database.

A value shows whether a key is an object of Kubernetes. The end of its name shows where the prefix ends: an API server
stores an object as PREFIX/[GROUP/]RESOURCE/[NAMESPACE/]NAME.
"""

import re

from nornir_etcd.etcd.resources import CLUSTER_WIDE, INTERNAL, NAMESPACED, OPENSHIFT

DEFAULT_PREFIXES = (b"/registry/", b"/kubernetes.io/", OPENSHIFT)
"""The default of --etcd-prefix, and those of OpenShift."""
SAMPLE_BYTES = 256
"""The beginning of a value that is looked at. It has the group and the kind."""
MOST = 1000
"""Prefixes that are counted separately. Hosted control planes share an etcd among some hundred clusters."""
_ENCRYPTED = b"k8s:enc:"
_BINARY = (b"k8s\0", _ENCRYPTED)
"""How protobuf begins (runtime/serializer/protobuf in apimachinery), and what is encrypted at rest."""
_PORTABLE = rb'(?s)\{\s*"(apiVersion|kind)"\s*:|\xd9\xd9\xf7.*(apiVersion|kind)'
"""JSON and CBOR, as custom resources are stored. Other programs, such as Calico, write the same."""
_KUBERNETES_WORDS = rb"registry|kube|k8s|openshift"
_COMMON_WORDS = frozenset(
    b"controllers deployments events ingress ipaddresses jobs leases namespaces ranges roles secrets".split()
)
"""Folders that other programs have too."""


class Prefixes:
    """The prefixes in a database, as far as its keys were seen. Each begins and ends with a slash."""

    def __init__(self) -> None:
        self._is_certain = dict.fromkeys(DEFAULT_PREFIXES, True)
        self._root_folders: set[bytes] = set()

    def of(self, key: bytes) -> bytes:
        """Return the longest prefix of a key; empty if it has none."""
        end = len(key)
        while (end := key.rfind(b"/", 0, end)) > 0:
            if key[: end + 1] in self._is_certain:
                return key[: end + 1]
        return b"/" if key[: key.find(b"/", 1) + 1] in self._root_folders else b""

    def is_certain(self, prefix: bytes) -> bool:
        """Whether an API server writes there: it is a usual one, or has an object of a built-in resource."""
        return self._is_certain.get(prefix, False)

    def learn(self, key: bytes, value: bytes) -> None:
        """Take the prefix of a key, if it is one of Kubernetes. One key of each folder is enough."""
        folders = _folders(key)
        known = self.of(key)
        if not key.startswith(b"/") or not folders or len(self._is_certain) >= MOST:
            return
        is_binary = value.startswith(_BINARY)
        if not is_binary and not re.match(_PORTABLE, value):
            if not known and (prefix := _by_name(folders)):
                self._add(prefix, folders, is_certain=False)
        elif prefix := _before_group(folders, value, known or (b"/" if self.is_certain(b"/") else b"")):
            self._add(prefix, folders, is_certain=False)
        elif known != OPENSHIFT and (prefix := _before_resource(folders)):
            self._add(prefix, folders, is_certain=True)
        elif is_binary and not known:  # an aggregated API, or a resource of a later release
            self._add(_before_kind(folders, value), folders, is_certain=False)

    def _add(self, prefix: bytes, folders: list[bytes], *, is_certain: bool) -> None:
        if b"//" in prefix:  # an API server cleans its prefix (storage/etcd3/store.go in k8s.io/apiserver)
            return
        self._is_certain[prefix] = is_certain or self.is_certain(prefix)
        if prefix == b"/" and len(self._root_folders) < MOST:  # the other folders there are not Kubernetes'
            self._root_folders.add(_joined(folders[:1]))


def _folders(key: bytes) -> list[bytes]:
    return key.split(b"/")[1:-1]


def _joined(folders: list[bytes]) -> bytes:
    return b"/".join([b"", *folders, b""])


def _before_resource(folders: list[bytes]) -> bytes:
    """Return what is before a built-in resource and its namespace; empty if the folders do not end with one."""
    if b"/".join(folders[-3:-1]) in NAMESPACED and len(folders) > 2:  # noqa: PLR2004 - services/specs/NAMESPACE
        return _joined(folders[:-3])
    if NAMESPACED.intersection(folders[-2:-1]):
        return _joined(folders[:-2])
    return _joined(folders[:-1]) if folders and (folders[-1] in CLUSTER_WIDE or folders[-1] in INTERNAL) else b""


def _before_group(folders: list[bytes], value: bytes, known: bytes) -> bytes:
    """Return what is before the group of a custom resource; empty if the key has none. Only a group has a dot."""
    for position in range(max(0, len(folders) - 3), len(folders) - 1):
        group = folders[position]
        prefix = _joined(folders[:position])
        if b"." not in group:
            continue
        if value.startswith(_ENCRYPTED):
            is_group = prefix == known or (position > 0 and not known)
        else:  # CBOR has the apiVersion after the spec
            is_named = re.search(rb"(?<![a-z0-9.-])%s/v[0-9]" % re.escape(group), value)
            is_group = bool(is_named) or (prefix == known and not value.startswith(_BINARY))
        if is_group:
            return prefix
    return b""


def _before_kind(folders: list[bytes], value: bytes) -> bytes:
    """Return what is before the folder that is named after the object's kind; else the first folder."""
    for position in range(max(1, len(folders) - 2), len(folders)):
        if re.sub(rb"(ie|e)?s\Z", b"", folders[position]) in value.lower():
            return _joined(folders[:position])
    return _joined(folders[:1])


def _by_name(folders: list[bytes]) -> bytes:
    """Return the prefix of a key whose value shows nothing, as that of a proxy that encrypts; empty if it has none."""
    prefix = _before_resource(folders)
    if prefix in {b"", b"/"}:
        return b""
    resource = folders[prefix.count(b"/") - 1]
    return prefix if resource not in _COMMON_WORDS or re.search(_KUBERNETES_WORDS, prefix) else b""
