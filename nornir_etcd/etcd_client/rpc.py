"""Makes gRPC calls to etcd with the client of the connection plugin `etcd`, and explains their errors.

Every function calls one member. A call fails at once if the connection is down, so callers poll if they need to wait.
"""

from __future__ import annotations

import time
from contextlib import closing
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

from nornir_etcd.etcd.answers import Alarm, HashKv, MemberInfo, MemberList, MemberStatus
from nornir_etcd.etcd_client import messages
from nornir_etcd.etcd_client.errors import LEADER_CHANGED, NOT_LEADER, explain_rpc_error, is_refusal, refusal_cause
from nornir_etcd.etcd_client.stall import StallTimer
from nornir_etcd.exceptions import EtcdError, EtcdRefused, EtcdTimeout

if TYPE_CHECKING:
    from collections.abc import Generator

    from etcd3 import MultiEndpointEtcd3Client

type Metadata = tuple[tuple[str, str], ...]

MAX_LISTED_MEMBERS = 100
"""The longest member list that is accepted. Real clusters are far smaller, and a fake list would slow every loop."""
# These numbers are from AlarmRequest.AlarmAction and AlarmType in etcd's api/etcdserverpb/rpc.proto.
_ALARM_GET = 0
ALARM_KINDS = {1: "NOSPACE", 2: "CORRUPT"}
ALL_KEYS = {"key": b"\0", "range_end": b"\0"}
"""The range of all keys: https://etcd.io/docs/v3.5/learning/api/#range."""
# These numbers are from DowngradeRequest.DowngradeAction in etcd's api/etcdserverpb/rpc.proto.
_DOWNGRADE_ACTIONS = {"validate": 0, "enable": 1, "cancel": 2}

_WITHOUT_USER = (("grpcgateway-accept", "*/*"),)
"""The header with which etcd ignores the name in a client certificate (AuthInfoFromTLS in server/auth/store.go)."""
ELECTION_PAUSE_SECONDS = 0.1
"""Seconds before a read is repeated after an election interrupted it. An election takes one to two seconds."""
MIN_SNAPSHOT_BYTES_PER_SECOND = 50_000
"""The average speed below which a snapshot is given up, even if it still advances.

While a snapshot is open, the member cannot reuse free pages or defragment. So the call has a deadline, with which etcd
ends it even if the controller is suspended.
"""


def member_status(client: MultiEndpointEtcd3Client, *, timeout: float) -> MemberStatus:
    """Ask one member for its status. This does not need a quorum.

    Args:
        client: the client of the connection plugin `etcd`.
        timeout: the time limit in seconds.

    Returns:
        The status. Fields that an older etcd does not know are zero, false or empty.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    answer = call_etcd(client, "Maintenance/Status", timeout)
    return MemberStatus(
        cluster_id=answer.header.cluster_id,
        member_id=answer.header.member_id,
        version=answer.version,
        db_size=answer.dbSize,
        db_size_in_use=answer.dbSizeInUse,
        leader=answer.leader,
        raft_term=answer.raftTerm,
        raft_index=answer.raftIndex,
        raft_applied_index=answer.raftAppliedIndex,
        is_learner=answer.isLearner,
        errors=tuple(answer.errors),
        revision=answer.header.revision,
        storage_version=answer.storageVersion,
        db_size_quota=answer.dbSizeQuota,
        downgrade=answer.downgradeInfo.targetVersion if answer.downgradeInfo.enabled else "",
    )


def member_list(client: MultiEndpointEtcd3Client, *, linearizable: bool, timeout: float) -> MemberList:
    """Ask one member for the member list.

    Args:
        client: the client of the connection plugin `etcd`.
        linearizable: return the cluster's list, which needs a quorum, instead of the list that this member knows.
            Requires etcd 3.5; 3.4 always returns the member's own list.
        timeout: the time limit in seconds.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    answer = call_etcd(client, "Cluster/MemberList", timeout, linearizable=linearizable)
    if (count := len(answer.members)) > MAX_LISTED_MEMBERS:
        source = f"member list of {client.endpoint_in_use.netloc}"
        expected = f"at most {MAX_LISTED_MEMBERS} members"
        raise EtcdRefused(source, expected=expected, found=str(count), remedy="check what answers there")
    members = tuple(
        MemberInfo(member.ID, member.name, tuple(member.peerURLs), tuple(member.clientURLs), member.isLearner)
        for member in answer.members
    )
    return MemberList(answer.header.cluster_id, answer.header.member_id, members)


def alarms(client: MultiEndpointEtcd3Client, *, timeout: float) -> tuple[Alarm, ...]:
    """Ask for the alarms of all members. This needs a quorum.

    Args:
        client: the client of the connection plugin `etcd`.
        timeout: the time limit in seconds.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    answer = call_etcd(client, "Maintenance/Alarm", timeout, action=_ALARM_GET)
    return tuple(Alarm(entry.memberID, ALARM_KINDS.get(entry.alarm, str(entry.alarm))) for entry in answer.alarms)


def hash_kv(client: MultiEndpointEtcd3Client, *, revision: int, timeout: float) -> HashKv:
    """Ask one member for a hash of all its keys up to a revision. The member serves no write meanwhile.

    It reads its whole database for this. `observe.hashes` has the rules for asking a member that has clients.

    Args:
        client: the client of the connection plugin `etcd`.
        revision: the last revision to include; 0 for the member's newest revision, which differs between members.
        timeout: the time limit in seconds.

    Returns:
        The hash and its revision. Before 3.6, etcd reports the newest revision in the header instead (HashKV in
        server/etcdserver/api/v3rpc/maintenance.go).

    Raises:
        EtcdError: the call failed. It is EtcdRefused if the revision is compacted or not reached yet. Some
            releases (3.4.23, 3.5.1) also refuse the compacted revision itself, even if it is the newest; 0 works.
    """
    answer = call_etcd(client, "Maintenance/HashKV", timeout, revision=revision)
    return HashKv(answer.hash, answer.hash_revision or revision or answer.header.revision, answer.compact_revision)


def count_keys(client: MultiEndpointEtcd3Client, *, revision: int, timeout: float) -> int:
    """Count all keys that exist at a revision. The member reads its index, and writes wait for that.

    Args:
        client: the etcd client; if authentication is on, its user must be allowed to read all keys.
        revision: the revision; 0 for the newest one.
        timeout: the time limit in seconds.

    Raises:
        EtcdError: the call failed. It is EtcdRefused if the revision is compacted or not reached yet.
    """
    return int(call_etcd(client, "KV/Range", timeout, **ALL_KEYS, revision=revision, count_only=True).count)


def has_changed(client: MultiEndpointEtcd3Client, *, since: int, timeout: float) -> bool:
    """Return whether there is a key that was written after a revision. Deleted keys do not count.

    The member reads all values for this: do not ask a busy member.

    Args:
        client: the etcd client; if authentication is on, its user must be allowed to read all keys.
        since: the revision after which writes count.
        timeout: the time limit in seconds.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    return bool(
        call_etcd(client, "KV/Range", timeout, **ALL_KEYS, min_mod_revision=since + 1, limit=1, keys_only=True).kvs
    )


def transfer_leadership(client: MultiEndpointEtcd3Client, *, to: int, timeout: float) -> bool:
    """Transfer leadership to another member, and wait until that member is the leader.

    Args:
        client: a client that is connected to the leader.
        to: ID of a voter that has caught up.
        timeout: the time limit in seconds.

    Returns:
        True if this member was the leader and no longer is; False if it was not the leader.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    try:
        call_etcd(client, "Maintenance/MoveLeader", timeout, targetID=to)
    except EtcdRefused as error:
        if not is_refusal(error, NOT_LEADER):
            raise
        return False
    return True


def auth_enabled(client: MultiEndpointEtcd3Client, *, timeout: float) -> bool:
    """Ask one member whether authentication by user and role is on. This needs a quorum.

    It counts one key without being a user, which etcd refuses only if authentication is on. That refusal has the code
    InvalidArgument, which alerts on failed requests ignore. etcd logs that it is "ignoring common name".

    Do not try a login: if authentication is off, it ends with FailedPrecondition, which those alerts count. Do not send
    an invalid token: before 3.4.28 and 3.5.10, etcd refuses it even if authentication is off.

    Do not use AuthStatus: 3.4 does not know it, and later releases write the request to the log of all members. A 3.4
    member in the same cluster then exits with "panic: not implemented", and again at every start, because the entry
    stays in the log (Apply in etcdserver/apply.go of 3.4; observed with 3.5.16 and 3.4.23).

    Args:
        client: the client of the connection plugin `etcd`; its user needs no role.
        timeout: the time limit in seconds.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    try:
        call_etcd(client, "KV/Range", timeout, _WITHOUT_USER, key=b"health", count_only=True)
    except EtcdRefused as error:
        if refusal_cause(error) != "no name":
            raise
        return True
    return False


def downgrade(
    client: MultiEndpointEtcd3Client, *, action: Literal["validate", "enable", "cancel"], version: str, timeout: float
) -> str:
    """Validate, enable or cancel a downgrade of the cluster to the previous minor version.

    A successful `validate` is not enough: 3.5 accepts 3.4 as a target, but cannot downgrade to it.
    nornir_etcd.etcd.versions.DOWNGRADES has the versions that can: https://etcd.io/docs/v3.6/downgrades/.

    Args:
        client: the client of the connection plugin `etcd`; if authentication is on, its user needs the role root.
        action: the action, named as in etcdctl.
        version: the target, such as 3.5.0; etcd uses only major and minor. Empty to cancel.
        timeout: the time limit in seconds.

    Returns:
        The cluster's current version: 3.5.0 from 3.5, but without a patch number from later releases, such as 3.6.

    Raises:
        EtcdError: the call failed. It is EtcdRefused if the member does not know the call, or refuses.
    """
    try:
        answer = call_etcd(client, "Maintenance/Downgrade", timeout, action=_DOWNGRADE_ACTIONS[action], version=version)
    except EtcdRefused as error:
        if not error.found.startswith("UNIMPLEMENTED"):
            raise
        raise EtcdRefused(
            f"{error.thing}: downgrade {action}",
            found="this member does not support downgrades, which need etcd 3.6 or later",
            remedy="restore a snapshot of the release that you want to go back to",
        ) from error
    return str(answer.version)


def linearizable_read(client: MultiEndpointEtcd3Client, *, timeout: float) -> float:
    """Time a linearizable read of one key, like `etcdctl endpoint health`. The key need not exist.

    If an election interrupts the read, it is repeated within the same time limit, as in etcd's own client (repeating a
    read is safe: isSafeRetryImmutableRPC in client/v3/retry.go). What matters is whether a quorum answers, not whether
    there was a leader at that very moment.

    If authentication is on and the client may not read the key, "permission denied" counts as success, as in etcdctl
    (etcdctl/ctlv3/command/ep_command.go): etcd refuses only after the quorum has answered.

    Args:
        client: the client of the connection plugin `etcd`.
        timeout: the time limit in seconds.

    Returns:
        The duration in seconds.

    Raises:
        EtcdError: the call failed. It is EtcdTimeout if there is no quorum.
    """
    return timed_read(client, timeout=timeout).seconds


class TimedRead(NamedTuple):
    """The duration of a linearizable read, and whether etcd's authentication denied the client the key."""

    seconds: float
    is_denied: bool


def timed_read(client: MultiEndpointEtcd3Client, *, timeout: float) -> TimedRead:
    """Read like `linearizable_read`; return the duration, and whether etcd denied the client the key.

    Args:
        client: the client of the connection plugin `etcd`.
        timeout: the time limit in seconds.

    Raises:
        EtcdError: the call failed. It is EtcdTimeout if there is no quorum.
    """
    start = time.monotonic()
    remaining = timeout
    while True:
        try:
            call_etcd(client, "KV/Range", remaining, key=b"health")
        except EtcdRefused as error:
            remaining = start + timeout - time.monotonic() - ELECTION_PAUSE_SECONDS
            if is_refusal(error, LEADER_CHANGED) and remaining > 0:
                time.sleep(ELECTION_PAUSE_SECONDS)
                continue
            if refusal_cause(error) in {None, "busy"}:
                raise
            return TimedRead(time.monotonic() - start, is_denied=True)
        return TimedRead(time.monotonic() - start, is_denied=False)


def snapshot(client: MultiEndpointEtcd3Client, *, timeout: float, size: int = 0) -> Generator[Any]:
    """Stream a snapshot of one member's database, with all applied entries, followed by its SHA-256.

    Data is not buffered: if the caller reads slowly, etcd waits. Close the generator to end the call early.

    If etcd cannot read its database to the end, it reports no error, but sends empty chunks forever (Snapshot in
    server/etcdserver/api/v3rpc/maintenance.go, 3.4 to 3.6, treats EOF as a short read). They do not count as data.

    Args:
        client: the client of the connection plugin `etcd`.
        timeout: seconds to wait for the next data. Without `size`, it also limits the whole stream.
        size: the database's approximate size in bytes, for which the stream gets time even on a very slow link.

    Yields:
        Chunks with `blob`, and with `remaining_bytes` of the database that are still to come. The last one has the
        SHA-256.

    Raises:
        EtcdError: the call failed; the error shows how much data was missing.
    """
    import grpc  # noqa: PLC0415 - importing gRPC costs 0.1 s of CPU

    total_seconds = timeout + size // MIN_SNAPSHOT_BYTES_PER_SECOND
    stream = start_call(client.channel.unary_stream, "Maintenance/Snapshot", total_seconds)
    timer = StallTimer(timeout, stream.cancel)
    remaining = None
    try:
        with closing(read_stream(stream)) as answers:
            for answer in answers:
                if answer.blob:
                    timer.stop()
                remaining = answer.remaining_bytes
                yield answer
                timer.start()
    except grpc.RpcError as error:
        if timer.has_expired:
            cause = explain_rpc_error("DEADLINE_EXCEEDED", "", endpoint=client.endpoint_in_use.netloc, timeout=timeout)
            limit = f"{timeout:g} s without progress,"
        else:
            cause = explain_error(client, error, total_seconds)
            limit = f"{total_seconds:g} s"
        raise cause if remaining is None else _broken_snapshot_error(cause, remaining, limit) from error
    finally:
        timer.close()


def _broken_snapshot_error(cause: EtcdError, remaining: int, limit: str) -> EtcdError:
    """Return the error for a snapshot stream that ended early."""
    subject = f"snapshot from {cause.thing}"
    missing = f"with {remaining} bytes still to come"
    if isinstance(cause, EtcdTimeout):
        remedy = "check the member and the network, or raise etcd_snapshot_timeout"
        return EtcdTimeout(subject, found=f"timed out after {limit} {missing}", remedy=remedy)
    return type(cause)(subject, found=f"broke off {missing} ({cause.found})", remedy=cause.remedy)


def call_etcd(
    client: MultiEndpointEtcd3Client, path: str, timeout: float, metadata: Metadata | None = None, /, **fields: Any
) -> Any:
    """Call one gRPC method of etcd. If the channel cannot connect, the call fails at once (no wait_for_ready).

    Args:
        client: the client of the connection plugin `etcd`.
        path: service and method, as in etcd's api/etcdserverpb/rpc.proto.
        timeout: the time limit in seconds.
        metadata: headers of the request.
        fields: fields of the request.

    Returns:
        The response.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    import grpc  # noqa: PLC0415 - 0.1 s of CPU, only needed to open a connection (see etcd_client/connection.py)

    try:
        return start_call(client.channel.unary_unary, path, timeout, metadata, **fields)
    except grpc.RpcError as error:
        raise explain_error(client, error, timeout) from error


def start_call(kind: Any, path: str, timeout: float, metadata: Metadata | None = None, /, **fields: Any) -> Any:
    """Start a gRPC call. `kind` is the channel's `unary_unary` or `unary_stream`.

    The classes of the request and the response are looked up by the method's name.
    """
    name = "Compaction" if path == "KV/Compact" else path.rpartition("/")[2]
    request = getattr(messages, f"{name}Request")
    response = getattr(messages, f"{name}Response")
    method = kind(
        f"/etcdserverpb.{path}", request_serializer=request.SerializeToString, response_deserializer=response.FromString
    )
    return method(request(**fields), timeout=timeout, metadata=metadata)


def read_stream(stream: Any) -> Generator[Any]:
    """Yield the responses of a streaming call. Close the generator to end the call early."""
    import grpc  # noqa: PLC0415 - see `call_etcd`

    try:
        yield from stream
    except GeneratorExit, grpc.RpcError:
        stream.cancel()
        # With SingleThreadedUnaryStream (see `connection`), gRPC keeps the socket open until the last events of a call
        # are taken, and has no public way to take them. After an exception from a signal, it has freed their queue.
        while stream._state.due:  # noqa: SLF001
            stream._consume_next_event()  # noqa: SLF001
        raise
    finally:
        stream.cancel()


def explain_error(client: MultiEndpointEtcd3Client, error: Any, timeout: float) -> EtcdError:
    """Return the error of this package for a failed gRPC call."""
    # `error` is Any because grpc.RpcError does not declare `code` and `details`, which every failed call has
    # (grpc.Call).
    endpoint = client.endpoint_in_use.netloc
    return explain_rpc_error(error.code().name, error.details() or "", endpoint=endpoint, timeout=timeout)
