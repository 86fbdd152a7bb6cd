"""Changes the membership of a running cluster, through the member on the task's host, which must stay in the cluster.

Each task reads the member list, and requests the change only if the list does not show it yet. If the outcome of a
change is unknown, it first reads the list again. A change that etcd applies late does no harm: etcd checks each one
against its current list (ValidateConfigurationChange in server/etcdserver/api/membership/cluster.go) and refuses
duplicates.
"""

import time
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from nornir.core.task import Result, Task

from nornir_etcd.etcd.answers import MemberInfo, MemberList
from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.etcd.urls import normal_url, urls_in
from nornir_etcd.etcd_client import errors, membership_rpc
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.etcd_client.rpc import alarms, member_status
from nornir_etcd.exceptions import EtcdError, StepFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.unknown import Unknown, read_or_unknown

RPC_TIMEOUT_SECONDS = 10.0
"""Timeout of a membership request.

etcd itself gives up after 5 s plus two election timeouts (Config.ReqTimeout), which is 7 s by default.
"""
RETRY_PAUSE_SECONDS = 0.5
"""Seconds before the next attempt, as between kubeadm's attempts to promote (cmd/kubeadm/app/util/etcd/etcd.go)."""


def add_learner(task: Task, cluster: Cluster, *, peer_url: str, dry_run: bool | None = None) -> Result:
    """Add a member as a learner, unless the list already has a learner with exactly these peer URLs.

    Args:
        task: the Nornir task, on the host of a voter.
        cluster: the host's cluster.
        peer_url: peer URL of the new member, or several separated by commas, as in --initial-advertise-peer-urls.
        dry_run: overrides Nornir's setting.

    Returns:
        The result is the learner's ID; None if a dry run would add it.

    Raises:
        StepFailed: a voter or a learner with other peer URLs already uses one, or etcd refuses until the time is over.
        EtcdError: etcd refuses the change, or cannot be reached.
    """
    urls = set(map(normal_url, urls_in(peer_url)))

    def find(member_list: MemberList) -> int | None:
        info = next((info for info in member_list.members if urls & set(info.peer_urls)), None)
        if info is None or (info.is_learner and set(info.peer_urls) == urls):
            return info.id if info else None
        role = "a learner" if info.is_learner else "a voter"
        raise StepFailed(
            f"the peer URL {peer_url} is taken",
            host=task.host.name,
            found=f"it belongs to {_describe_member(info)}, {role} at {', '.join(info.peer_urls)}",
            remedy="give the new member another peer URL, or check who uses this one (etcdctl member list)",
        )

    write = partial(membership_rpc.member_add, peer_url=peer_url)
    return _MembershipChange(f"add the learner {peer_url}", f"+ learner {peer_url}\n", find, write).make(
        task, cluster, dry_run
    )


def promote_member(task: Task, cluster: Cluster, *, member_id: int, dry_run: bool | None = None) -> Result:
    """Promote a learner as soon as it is in sync with the leader, unless it is already a voter.

    Args:
        task: the Nornir task, on the host of a voter: etcd does not promote a learner through itself.
        cluster: the host's cluster.
        member_id: ID of the learner.
        dry_run: overrides Nornir's setting.

    Returns:
        changed if it was promoted.

    Raises:
        StepFailed: the learner is not in the member list, or was not in sync within etcd_health_timeout and the time
            for the size of the database.
        EtcdError: etcd refuses the change, or cannot be reached.
    """

    def find(member_list: MemberList) -> int | None:
        return None if _require_entry(task, member_list, member_id).is_learner else member_id

    hex_id = hexadecimal(member_id)
    write = partial(membership_rpc.member_promote, member_id=member_id)
    change = _MembershipChange(f"promote learner {hex_id}", f"- learner {hex_id}\n+ voter {hex_id}\n", find, write)
    # The learner must catch up on all that was written while it received and read the database.
    member = cluster.member(task.host.name)
    client = etcd_client(task.host, task.nornir.config, member)
    status = read_or_unknown(lambda: member_status(client, timeout=member.settings.etcd_timeout))
    size = 0 if isinstance(status, Unknown) else status.db_size
    return change.make(task, cluster, dry_run, seconds_to_read(size))


def remove_member(task: Task, cluster: Cluster, *, member_id: int, dry_run: bool | None = None) -> Result:
    """Remove a member from the member list if the list has it. Its data stays on its host.

    Args:
        task: the Nornir task, on the host of another voter: a member that removes itself may end before it answers.
        cluster: the host's cluster.
        member_id: the member's ID.
        dry_run: overrides Nornir's setting.

    Returns:
        changed if it was removed.

    Raises:
        StepFailed: etcd refuses until the time is over.
        EtcdError: etcd refuses the change, or cannot be reached.
    """

    def find(member_list: MemberList) -> int | None:
        return None if _find_entry(member_list, member_id) else member_id

    hex_id = hexadecimal(member_id)
    write = partial(membership_rpc.member_remove, member_id=member_id)
    return _MembershipChange(f"remove member {hex_id}", f"- member {hex_id}\n", find, write).make(
        task, cluster, dry_run
    )


def update_peer_url(
    task: Task, cluster: Cluster, *, member_id: int, peer_url: str, dry_run: bool | None = None
) -> Result:
    """Replace a voter's peer URLs in the member list with these, unless it already has exactly these.

    Do not use it for a learner: etcd replaces all attributes of the entry, including isLearner, but not the raft
    configuration (UpdateMember in server/etcdserver/api/v3rpc/member.go; observed with 3.4.23, 3.5.1, 3.5.16 and
    3.5.30).

    Args:
        task: the Nornir task, on the host of a voter.
        cluster: the host's cluster.
        member_id: the member's ID.
        peer_url: the new peer URL, or several separated by commas.
        dry_run: overrides Nornir's setting.

    Returns:
        changed if the list was changed.

    Raises:
        StepFailed: the list does not have the member, it is a learner, or another member has the peer URL.
        EtcdError: etcd refuses the change, or cannot be reached.
    """
    urls = set(map(normal_url, urls_in(peer_url)))

    def find(member_list: MemberList) -> int | None:
        info = _require_entry(task, member_list, member_id)
        for other in member_list.members:
            if other.id != member_id and urls & set(other.peer_urls):
                problem = f"the peer URL {peer_url} is taken"
                cause = f"it belongs to {_describe_member(other)}, so {_describe_member(info)} cannot have it"
                remedy = "give one of the two another address"
                raise StepFailed(problem, host=task.host.name, found=cause, remedy=remedy)
        if set(info.peer_urls) == urls:
            return member_id
        if info.is_learner:
            raise StepFailed(
                f"the peer URL of {_describe_member(info)} was not changed, because it is a learner",
                host=task.host.name,
                found="etcd before 3.5.31 and 3.6.12 would then list it as a voter",
                remedy=f"promote it first, or remove it and add a learner at {peer_url}",
            )
        return None

    hex_id = hexadecimal(member_id)
    write = partial(membership_rpc.member_update, member_id=member_id, peer_url=peer_url)
    change = _MembershipChange(
        f"give member {hex_id} the peer URL {peer_url}", f"+ member {hex_id} at {peer_url}\n", find, write
    )
    return change.make(task, cluster, dry_run)


def disarm_corrupt_alarm(task: Task, cluster: Cluster, *, member_id: int, dry_run: bool | None = None) -> Result:
    """Disarm the CORRUPT alarm of a removed member. Until then, etcd keeps the alarm and refuses writes.

    The alarm of a current member stays, because its data may be corrupt.

    Args:
        task: the Nornir task, on the host of a voter.
        cluster: the host's cluster.
        member_id: ID of the member that has the alarm.
        dry_run: overrides Nornir's setting.

    Returns:
        changed if there was an alarm.

    Raises:
        StepFailed: the member is still in the list.
        EtcdError: etcd refuses the change, or cannot be reached.
    """

    def find(member_list: MemberList) -> int | None:
        client = etcd_client(task.host, task.nornir.config, cluster.member(task.host.name))
        armed = {(alarm.member_id, alarm.kind) for alarm in alarms(client, timeout=RPC_TIMEOUT_SECONDS)}
        if (member_id, "CORRUPT") not in armed:
            return member_id
        if info := _find_entry(member_list, member_id):
            raise StepFailed(
                f"the alarm CORRUPT of {_describe_member(info)} was not disarmed",
                host=task.host.name,
                found="the member is still in the member list",
                remedy="run `nornir-etcd members apply`: it repairs a member whose data is corrupt",
            )
        return None

    hex_id = hexadecimal(member_id)
    write = partial(membership_rpc.disarm_alarm, member_id=member_id, kind="CORRUPT")
    change = _MembershipChange(
        f"disarm the alarm CORRUPT of member {hex_id}", f"- alarm CORRUPT of {hex_id}\n", find, write
    )
    return change.make(task, cluster, dry_run)


class _MembershipChange(NamedTuple):
    """A membership change, and how to check whether it is already made.

    Attributes:
        purpose: what the change does, as the end of "could not ...".
        diff: the change as a diff.
        find: checks whether the member list already shows the change: returns a member's ID, or None if the change is
            still to be made.
        write: makes the change, and may return a member's ID.
    """

    purpose: str
    diff: str
    find: Callable[[MemberList], int | None]
    write: Callable[..., int | None]

    def make(self, task: Task, cluster: Cluster, dry_run: bool | None, extra_seconds: int = 0) -> Result:
        """Make the change, unless it is already made.

        Retries temporary errors for up to etcd_health_timeout: an election, a learner that is not in sync, and
        "unhealthy cluster", which etcd reports until the member has been connected to the other voters for 5 s
        (HealthInterval in server/etcdserver/server.go). Once the change was sent, it also retries any error when it
        reads the list. `extra_seconds` are added to the time limit.

        Raises:
            StepFailed: the time is over, or the change cannot be made.
            EtcdError: etcd refuses the change, or cannot be reached.
        """
        # These errors mean that somebody else, or an earlier attempt, has already made the change.
        already_made = (errors.PEER_URL_EXISTS, errors.MEMBER_NOT_FOUND, errors.NOT_A_LEARNER)
        member = cluster.member(task.host.name)
        client = etcd_client(task.host, task.nornir.config, member)
        seconds = member.settings.etcd_health_timeout + extra_seconds
        sent = False
        is_doubtful = False
        deadline = time.monotonic() + seconds
        while True:
            try:
                member_id = self.find(membership_rpc.read_current_members(client, timeout=_call_timeout(deadline)))
                is_doubtful = False
                if member_id is not None or task.is_dry_run(dry_run):
                    changed = sent or member_id is None
                    return Result(task.host, changed=changed, diff=self.diff if changed else "", result=member_id)
            except EtcdError as error:
                if not sent and not errors.is_temporary(error):
                    raise
                failure = error
            else:
                sent = True
                try:
                    member_id = self.write(client, timeout=_call_timeout(deadline))
                    return Result(task.host, changed=True, diff=self.diff, result=member_id)
                except EtcdError as error:
                    is_doubtful = errors.may_have_taken_effect(error)
                    failure = error
                    if (
                        not is_doubtful
                        and not errors.is_temporary(error)
                        and not errors.is_refusal(error, *already_made)
                    ):
                        raise
            if time.monotonic() + RETRY_PAUSE_SECONDS >= deadline:
                problem = f"could not {self.purpose} within {seconds} s"
                remedy = failure.remedy
                if is_doubtful:
                    problem = f"tried to {self.purpose} for {seconds} s, and it is unknown whether the change was made"
                    remedy += "; then run the same command again"
                raise StepFailed(problem, host=member.name, found=failure.found, remedy=remedy) from failure
            time.sleep(RETRY_PAUSE_SECONDS)


def _call_timeout(deadline: float) -> float:
    """Return the timeout in seconds for a request that begins now, given the deadline of the whole change."""
    return min(RPC_TIMEOUT_SECONDS, max(deadline - time.monotonic(), 1.0))


def _find_entry(member_list: MemberList, member_id: int) -> MemberInfo | None:
    return next((info for info in member_list.members if info.id == member_id), None)


def _require_entry(task: Task, member_list: MemberList, member_id: int) -> MemberInfo:
    """Return a member's entry in the member list.

    Raises:
        StepFailed: the member is not in the list.
    """
    if (info := _find_entry(member_list, member_id)) is None:
        raise StepFailed(
            f"member {hexadecimal(member_id)} is not in the member list",
            host=task.host.name,
            found=f"it has {', '.join(_describe_member(info) for info in member_list.members)}",
            remedy="run the same command again; a removed member only comes back with another ID",
        )
    return info


def _describe_member(info: MemberInfo) -> str:
    return f"member {info.name} ({hexadecimal(info.id)})" if info.name else f"member {hexadecimal(info.id)}"
