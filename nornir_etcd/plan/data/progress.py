"""Determines how far an unfinished restore or recovery has come, and whether it can still be called off.

The names of folders and manifests on the hosts show the progress: see `RESTORED_INFIX`, `REPLACED_INFIX` and
`Layout.stopped` in `model.paths`. The folder names contain the new cluster's token (etcd's --initial-cluster-token).

The invariant is that the old data never comes back once the new cluster may have acknowledged a write.
"""

from collections import Counter
from typing import NamedTuple

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.model.unfinished import Unfinished, finish_with
from nornir_etcd.unknown import NOT_READ, Unknown

RECOVERY_TOKEN_PREFIX = "recover-"  # noqa: S105 - not a password
"""The prefix of the token of a cluster that a recovery has rebuilt."""
TOKEN_SEPARATOR = "-"  # noqa: S105 - not a password
"""The separator between the parts of a restored cluster's token. The first part names the backup."""


class Replacement(NamedTuple):
    """An unfinished restore or recovery.

    Attributes:
        token: the token of the new cluster; empty if the hosts only show that members or API servers were stopped.
        hosts: the hosts on which it has stopped something, or has written the host's only data.
        switched: the hosts whose member has the new data in place.
        has_writes: whether the new data may have a write of a client.
        may_serve: whether a member may run on the new data, so that such a write can come at any moment.
        is_called_off: whether a host has its old data, and no longer the new data.
    """

    token: str
    hosts: tuple[str, ...]
    switched: frozenset[str]
    has_writes: bool
    may_serve: bool
    is_called_off: bool

    @property
    def is_restore(self) -> bool:
        """Whether it is known to be a restore."""
        return bool(self.token) and not self.token.startswith(RECOVERY_TOKEN_PREFIX)

    @property
    def is_irreversible(self) -> bool:
        """Whether putting the old data back could lose an acknowledged write."""
        return self.has_writes or self.may_serve


def unfinished_replacement(state: ClusterState) -> Replacement | None:
    """Return the cluster's unfinished restore or recovery; None if there is none."""
    if not (hosts := interrupted_hosts(state)):
        return None
    token = _current_token(state)
    swapped = [host for host in state.members if token in replaced_tokens(host) and host.has_replacing_data]
    new_ids = {_cluster_id(host) for host in swapped}
    switched = [host for host in state.members if _cluster_id(host) in new_ids]
    others = [host for host in state.members if host.has_data and host not in switched]
    is_restore = not token.startswith(RECOVERY_TOKEN_PREFIX)  # A recovery gives only one host the new data.
    is_called_off = is_restore and any(token not in restored_tokens(host) for host in others)
    # The last step renames the replaced data, so the WAL of such a host is not read. An unread WAL may have writes,
    # unless the swap is incomplete: no member is started before that.
    writes = [state.observation.new_writes.get(host.name, NOT_READ) for host in switched]
    is_swapping = any(token in restored_tokens(host) for host in state.members)
    has_writes = any(not is_swapping if isinstance(found, Unknown) else found for found in writes)
    may_serve = not is_called_off and any(map(may_run, switched))
    names = frozenset(host.name for host in switched)
    return Replacement(token, tuple(hosts), names, has_writes, may_serve, is_called_off)


def is_continued(state: ClusterState, token: str) -> bool:
    """Whether a restore with this token continues an unfinished one, which the operator has confirmed."""
    replacement = unfinished_replacement(state)
    return replacement is not None and replacement.token == token


def _current_token(state: ClusterState) -> str:
    """Return the token of the newest restore or recovery, if the hosts have those of several.

    One that has replaced data comes before one that has only unpacked it. Otherwise the later one is on more hosts.
    """
    current = [host for host in state.members if not (host.replaced_cluster and host.has_replacing_data)]
    replacing = {token for host in current for token in replaced_tokens(host)}
    counts = Counter(token for host in current for token in (*restored_tokens(host), *replaced_tokens(host)))
    return max(sorted(replacing or counts), key=counts.__getitem__, default="")


def _cluster_id(member: MemberState) -> int:
    return 0 if isinstance(member.data, Unknown) else member.data.cluster_id


def may_run(member: MemberState) -> bool:
    """Whether etcd runs on a host, or something may start it there."""
    can_start = member.has_definition or member.has_other_definition or member.has_manifest_outside
    return can_start or not member.host.is_idle


def restored_tokens(member: MemberState) -> tuple[str, ...]:
    """Return the cluster tokens of the restored data directories on a host that are not in use yet."""
    return () if isinstance(member.data, Unknown) else member.data.restored


def replaced_tokens(member: MemberState) -> tuple[str, ...]:
    """Return the tokens of restores and recoveries that have replaced data on a host and are not complete."""
    return () if isinstance(member.data, Unknown) else member.data.replaced


def all_tokens(state: ClusterState) -> list[str]:
    """Return the sorted, distinct cluster tokens of unfinished restores and recoveries on all hosts."""
    return sorted({token for host in state.members for token in (*restored_tokens(host), *replaced_tokens(host))})


def backup_being_restored(state: ClusterState) -> str:
    """Return the backup ID (the token's first part) of a restore that stopped the cluster and is unfinished, or ""."""
    replacement = unfinished_replacement(state)
    return replacement.token.partition(TOKEN_SEPARATOR)[0] if replacement else ""


def has_stopped(member: MemberState) -> bool:
    """Whether a restore or recovery has stopped the member or the API server on a host, and keeps its definition."""
    return member.is_stopped or member.host.has(member.paths.apiserver_stopped)


def interrupted_hosts(state: ClusterState) -> list[str]:
    """Return the hosts on which an unfinished restore has stopped something, or has written the host's only data."""
    return [
        member.name
        for member in state.members
        if has_stopped(member) or replaced_tokens(member) or (restored_tokens(member) and not member.has_data)
    ]


def has_quorum_of_old_data(state: ClusterState) -> bool:
    """Whether enough members for a quorum have their data, once no new data is in place."""
    return sum(host.has_data and not host.replaced_cluster for host in state.members) >= state.cluster.quorum


def replacement_work(state: ClusterState, replacement: Replacement) -> Unfinished:
    """Return an unfinished restore or recovery, with the ways out of it."""
    members = frozenset(member.name for member in state.members)
    where = f"on {', '.join(replacement.hosts)}"
    abort = "`nornir-etcd restore --abort`, which starts the old members on their old data"
    restore = Unfinished("restore", f"a restore is unfinished {where}", finish_with("restore"), "", members, members)
    if state.cluster.is_retiring and not replacement.token:
        back = f"to keep the cluster, set etcd_member to present, and run {abort}"
        problem = f"the retirement is unfinished {where}"
        forward = finish_with("members apply")
        return restore._replace(problem=problem, forward=forward, back=back if has_quorum_of_old_data(state) else "")
    if replacement.is_restore and replacement.is_irreversible:
        return restore._replace(problem=f"{restore.problem}, and the restored cluster may have acknowledged writes")
    if replacement.is_restore and not replacement.is_called_off:
        return restore._replace(back=f"or call it off with {abort}")
    if replacement.is_restore or (not replacement.token and _only_needs_start(state)):
        problem = f"a restore or recovery has not put everything back {where}"
        return restore._replace(problem=problem, forward=f"unless it is still running, run {abort}")
    return Unfinished("recovery", f"a recovery is unfinished {where}", finish_with("recover"), "", members, members)


def _only_needs_start(state: ClusterState) -> bool:
    """Whether members were stopped that still have the data of a cluster which can have a quorum."""
    if state.member_list is None:
        return has_quorum_of_old_data(state)
    return any(member.is_stopped and state.owner_of_data(member) for member in state.members)
