"""Adds, promotes, updates and removes members, and disarms their alarms. No change is retried.

See https://etcd.io/docs/v3.5/op-guide/runtime-configuration/. If `errors.may_have_taken_effect` is true for an error,
the change may have been made, or may still be made, so the caller must check the member list.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from nornir_etcd.etcd_client.rpc import ALARM_KINDS, alarms, call_etcd, linearizable_read, member_list
from nornir_etcd.exceptions import EtcdRefused

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

    from nornir_etcd.etcd.answers import MemberList


_ALARM_DEACTIVATE = 2  # This is an AlarmRequest.AlarmAction of etcd's api/etcdserverpb/rpc.proto.


def read_current_members(client: MultiEndpointEtcd3Client, *, timeout: float) -> MemberList:
    """Return the cluster's current member list.

    3.4 returns the list that the queried member knows. So this function first makes a linearizable read: after it, the
    member has applied every agreed change, because membership changes are in the same log.

    Args:
        client: a client that is connected to a voter.
        timeout: the time limit in seconds for each of the two calls.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    linearizable_read(client, timeout=timeout)
    return member_list(client, linearizable=True, timeout=timeout)


def member_add(client: MultiEndpointEtcd3Client, *, peer_url: str, timeout: float) -> int:
    """Add a member as a learner. It does not count for the quorum until it is promoted.

    Args:
        client: a client that is connected to a voter.
        peer_url: the new member's peer URL, or several separated by commas.
        timeout: the time limit in seconds.

    Returns:
        The new member's ID, which is different after every call.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    request = f"member add {peer_url}"
    return int(
        _request_change(
            client, request, "Cluster/MemberAdd", timeout, peerURLs=peer_url.split(","), isLearner=True
        ).member.ID
    )


def member_promote(client: MultiEndpointEtcd3Client, *, member_id: int, timeout: float) -> None:
    """Promote a learner to a voter. Any voter forwards the request to the leader, which knows the learner's progress.

    If the leader refuses for an unexpected reason, another voter keeps asking it, and finally reports a time-out
    (PromoteMember in server/etcdserver/server.go).

    Args:
        client: a client that is connected to a voter.
        member_id: ID of the learner.
        timeout: the time limit in seconds.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    _request_change(client, f"member promote {member_id:x}", "Cluster/MemberPromote", timeout, ID=member_id)


def member_remove(client: MultiEndpointEtcd3Client, *, member_id: int, timeout: float) -> None:
    """Remove a member permanently, which may be the connected one. It exits a second after it learns of this.

    Args:
        client: a client that is connected to a voter.
        member_id: the member's ID.
        timeout: the time limit in seconds.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    _request_change(client, f"member remove {member_id:x}", "Cluster/MemberRemove", timeout, ID=member_id)


def member_update(client: MultiEndpointEtcd3Client, *, member_id: int, peer_url: str, timeout: float) -> None:
    """Replace all peer URLs of a voter in the member list with new ones.

    Never update a learner: etcd before 3.5.31 and 3.6.12 would then list it as a voter, although it cannot vote, and no
    longer promote it (etcd#21736).

    Args:
        client: a client that is connected to a voter.
        member_id: the member's ID.
        peer_url: the new peer URL, or several separated by commas.
        timeout: the time limit in seconds.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    request = f"member update {member_id:x} to {peer_url}"
    _request_change(client, request, "Cluster/MemberUpdate", timeout, ID=member_id, peerURLs=peer_url.split(","))


def disarm_alarm(client: MultiEndpointEtcd3Client, *, member_id: int, kind: str, timeout: float) -> None:
    """Disarm an alarm of one member. Nothing happens if the member has no such alarm.

    Args:
        client: a client that is connected to a voter.
        member_id: ID of the member that has the alarm.
        kind: type of the alarm: NOSPACE or CORRUPT.
        timeout: the time limit in seconds.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    (number,) = (number for number, name in ALARM_KINDS.items() if name == kind)
    request = f"alarm disarm {kind} of {member_id:x}"
    action = _ALARM_DEACTIVATE
    _request_change(client, request, "Maintenance/Alarm", timeout, action=action, memberID=member_id, alarm=number)


def disarm_alarms_of_removed_members(client: MultiEndpointEtcd3Client, *, timeout: float) -> None:
    """Disarm the alarms of members that are not in the member list.

    `snapshot restore` drops the snapshot's members but keeps their alarms, which the restored cluster raises again
    (restoreAlarms in server/etcdserver/server.go). A member that really lacks space raises its own alarm.

    Args:
        client: a client that is connected to a voter.
        timeout: the time limit in seconds for each call.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    member_ids = {info.id for info in read_current_members(client, timeout=timeout).members}
    for alarm in alarms(client, timeout=timeout):
        if alarm.member_id not in member_ids and alarm.kind in ALARM_KINDS.values():
            disarm_alarm(client, member_id=alarm.member_id, kind=alarm.kind, timeout=timeout)


def _request_change(client: MultiEndpointEtcd3Client, request: str, path: str, timeout: float, **fields: Any) -> Any:
    """Call a gRPC method. If etcd refuses, add the description in `request` and a remedy to the error.

    Raises:
        EtcdError: a call failed; the subclass shows why.
    """
    try:
        return call_etcd(client, path, timeout, **fields)
    except EtcdRefused as error:
        error.thing = f"{error.thing}: {request}"
        error.remedy = error.remedy or "see the log of the etcd that was asked"
        raise
