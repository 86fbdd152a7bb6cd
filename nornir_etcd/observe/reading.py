"""Nornir tasks that only read from etcd, on the selected hosts: `nr.filter(name="master-1").run(task=etcd_status)`.

They use the host's connection `etcd`. Results are plain data with the names of the report; IDs are hexadecimal, as in
etcdctl. If a member cannot be read, the host's result has failed, with the reason in one line.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir.core.task import Result, Task

from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.connection import CONNECTION_NAME
from nornir_etcd.etcd_client.keys import read_key_leases
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.ssh.tunnel import existing_tunnel

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client


class KeyValue(NamedTuple):
    """A key of etcd. Its value may be a secret, so `repr` shows only the length."""

    key: str
    value: bytes
    version: int  # number of changes since it was created
    create_revision: int
    mod_revision: int
    lease: str  # hexadecimal; empty if there is none

    @property
    def text(self) -> str:
        """The value as text. Bytes that are not UTF-8 are escaped."""
        return self.value.decode(errors="backslashreplace")

    def __repr__(self) -> str:
        return f"<KeyValue {self.key!r}: {len(self.value)} bytes, version {self.version}, revision {self.mod_revision}>"


def etcd_status(task: Task) -> Result:
    """Read a member's status. This does not need a quorum."""

    def read(client: MultiEndpointEtcd3Client) -> dict[str, Any]:
        status = rpc.member_status(client, timeout=client.timeout)
        if status.is_learner:
            role = "learner"
        elif status.leader == status.member_id:
            role = "leader"
        else:
            role = "follower"
        leader = hexadecimal(status.leader) if status.leader else ""
        ids = {"member_id": hexadecimal(status.member_id), "leader": leader}
        fields = ("version", "db_size", "db_size_in_use", "raft_term", "raft_index", "raft_applied_index", "revision")
        return {**ids, "role": role, "errors": list(status.errors), **{name: getattr(status, name) for name in fields}}

    return _run_read(task, read)


def etcd_members(task: Task) -> Result:
    """Read the cluster's member list. This needs a quorum."""

    def read(client: MultiEndpointEtcd3Client) -> list[dict[str, Any]]:
        return [
            {
                "member_id": hexadecimal(member.id),
                "name": member.name,
                "peer_urls": list(member.peer_urls),
                "client_urls": list(member.client_urls),
                "is_learner": member.is_learner,
            }
            for member in rpc.member_list(client, linearizable=True, timeout=client.timeout).members
        ]

    return _run_read(task, read)


def etcd_alarms(task: Task) -> Result:
    """Read the alarms of all members. This needs a quorum. Without alarms, the list is empty."""

    def read(client: MultiEndpointEtcd3Client) -> list[dict[str, str]]:
        alarms = rpc.alarms(client, timeout=client.timeout)
        return [{"member_id": hexadecimal(alarm.member_id), "alarm": alarm.kind} for alarm in alarms]

    return _run_read(task, read)


def etcd_health(task: Task) -> Result:
    """Read a key, like `etcdctl endpoint health`, and measure the time. This needs a quorum."""

    def read(client: MultiEndpointEtcd3Client) -> dict[str, Any]:
        return {"healthy": True, "read_seconds": round(rpc.linearizable_read(client, timeout=client.timeout), 6)}

    return _run_read(task, read)


def etcd_get(task: Task, key: str, *, prefix: bool = False, limit: int = 0, keys_only: bool = False) -> Result:
    """Read keys and their values. This needs a quorum.

    Args:
        task: the Nornir task.
        key: the key; with `prefix`, the beginning of all keys to read.
        prefix: read all keys that begin with `key`.
        limit: the maximum number of keys; 0 for all.
        keys_only: leave out the values.

    Returns:
        A list of `KeyValue`, sorted by key. It is empty if there is no such key.
    """
    first = key.encode()
    keys = {"key": first or b"\0", "range_end": _prefix_range_end(first)} if prefix else {"key": first}

    def read(client: MultiEndpointEtcd3Client) -> list[KeyValue]:
        read_range = partial(rpc.call_etcd, client, "KV/Range", client.timeout)
        answer = read_range(limit=limit, keys_only=keys_only, **keys)
        pairs = read_key_leases(read_range, answer) if keys_only else answer.kvs
        return [
            KeyValue(
                pair.key.decode(errors="backslashreplace"),
                pair.value,
                pair.version,
                pair.create_revision,
                pair.mod_revision,
                hexadecimal(pair.lease) if pair.lease else "",
            )
            for pair in pairs
        ]

    return _run_read(task, read)


def _prefix_range_end(prefix: bytes) -> bytes:
    """Return the end of the range of a prefix, as WithPrefix does in etcd's client/v3/op.go."""
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes([stem[-1] + 1]) if stem else b"\0"


def _run_read(task: Task, read: Callable[[MultiEndpointEtcd3Client], object]) -> Result:
    """Call `read` with the host's etcd client and wrap its result. An error becomes one line, not a traceback."""
    try:
        return Result(task.host, result=read(task.host.get_connection(CONNECTION_NAME, task.nornir.config)))
    except NornirEtcdError as error:
        tunnel = existing_tunnel(task.host)
        cause = (tunnel.last_error() if tunnel else None) or error
        return Result(task.host, failed=True, exception=cause, result="; ".join(str(cause).splitlines()))
