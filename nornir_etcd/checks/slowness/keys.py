"""Describes keys by their resource and namespace, and says how to find who is behind a request."""

from collections import Counter
from collections.abc import Sequence

from nornir_etcd.checks.slowness.suspect import GUIDE
from nornir_etcd.etcd.keys import key_text, locate_key
from nornir_etcd.model.activity.member import WrittenKey
from nornir_etcd.model.own_keys import OWN_KEYS

MAX_FOLDER_DEPTH = 6
OVERHEAD_BYTES = 2048
"""A write counts as this much beside its value, so that many small writes weigh as much as a few large ones."""
AUDIT_HINT = f'an API server\'s audit log shows its user: see "Find the user behind an API server" in {GUIDE}'


def describe_keys(prefix: bytes) -> str:
    """Return a prefix with the resource and namespace that it stands for.

    >>> describe_keys(b"/registry/pods/shop/")
    'pods in shop (/registry/pods/shop/)'
    """
    if prefix in {b"", b"\0"}:
        return "all keys"
    location = locate_key(prefix)
    if not location.is_kubernetes:
        return key_text(prefix)
    return f"{' in '.join(filter(None, (location.resource, location.namespace)))} ({key_text(prefix)})"


def with_audit_hint(remedy: str, prefix: bytes) -> str:
    """Add how to find the user if the keys are Kubernetes'. etcd only sees the API server."""
    return f"{remedy}; {AUDIT_HINT}" if locate_key(prefix).is_kubernetes else remedy


def busiest_prefix(written: Sequence[WrittenKey]) -> bytes | None:
    """Return the longest folder or key that takes more than half of the writes; None if there is none.

    >>> busiest_prefix([WrittenKey(b"/jobs/a/1", 0), WrittenKey(b"/jobs/b/2", 0), WrittenKey(b"/locks/3", 0)])
    b'/jobs/'
    """
    weights = Counter[bytes]()
    total = 0
    for key, value_bytes in written:
        if key not in OWN_KEYS:
            total += value_bytes + OVERHEAD_BYTES
            weights.update(dict.fromkeys(_prefixes(key), value_bytes + OVERHEAD_BYTES))
    return max((prefix for prefix, weight in weights.items() if weight > total / 2), key=len, default=None)


def _prefixes(key: bytes) -> set[bytes]:
    """Return a key and its folders. Without a folder, the name before its trailing number stands in for one."""
    parts = key.split(b"/", MAX_FOLDER_DEPTH)
    folders = {b"/".join(parts[:depth]) + b"/" for depth in range(1, len(parts))} - {b"/"}
    return {key, *(folders or [key.rstrip(b"0123456789") or key])}
