"""Reads which keys a user of etcd may write."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from nornir_etcd.etcd.raft_log import KeyRange
from nornir_etcd.etcd_client.rpc import call_etcd

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

_ROOT_ROLE = "root"
_READ_ONLY = 0  # This is Permission.READ in etcd's api/authpb/auth.proto.
_NO_LIMIT = b"\0"
"""The end of a range that has no upper limit."""


def writable_keys(client: MultiEndpointEtcd3Client, user: bytes, *, timeout: float) -> list[KeyRange]:
    """Return the keys that the roles of a user may write.

    Raises:
        EtcdRefused: etcd has no such user, or the client's own user lacks the role root.
        EtcdError: the member does not answer.
    """
    roles = call_etcd(client, "Auth/UserGet", timeout, name=user).roles
    if _ROOT_ROLE in roles:
        return [KeyRange(b"", _NO_LIMIT)]
    grants = (grant for role in roles for grant in call_etcd(client, "Auth/RoleGet", timeout, role=role).perm)
    return [KeyRange(grant.key, grant.range_end) for grant in grants if grant.permType != _READ_ONLY]


def covers(ranges: Iterable[KeyRange], keys: KeyRange) -> bool:
    """Return whether some ranges together contain a key, or all keys of another range."""
    position = keys.key
    for granted in sorted(ranges):
        if granted.key > position:
            break
        if granted.end == _NO_LIMIT:
            return True
        position = max(position, _end_of(granted))
    return keys.end != _NO_LIMIT and position >= _end_of(keys)


def _end_of(keys: KeyRange) -> bytes:
    """Return the first key after a range."""
    return keys.end or keys.key + b"\0"
