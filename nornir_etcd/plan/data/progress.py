"""Determines how far an interrupted restore or recovery has come.

The names of folders and manifests on the hosts show the progress: see `RESTORED_INFIX`, `REPLACED_INFIX` and
`Layout.kept` in `model.paths`. The folder names contain the new cluster's token (etcd's --initial-cluster-token).
"""

from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import Unknown

RECOVERY_TOKEN_PREFIX = "recover-"  # noqa: S105 - not a password
"""The prefix of the token of a cluster that a recovery has rebuilt."""
TOKEN_SEPARATOR = "-"  # noqa: S105 - not a password
"""The separator between the parts of a restored cluster's token. The first part names the backup."""


def restored_tokens(member: MemberState) -> tuple[str, ...]:
    """Return the cluster tokens of the restored data directories on a host that are not in use yet."""
    return () if isinstance(member.data, Unknown) else member.data.restored


def replaced_tokens(member: MemberState) -> tuple[str, ...]:
    """Return the tokens of restores and recoveries that have replaced data on a host and are not complete."""
    return () if isinstance(member.data, Unknown) else member.data.replaced


def tokens_in_progress(state: ClusterState) -> list[str]:
    """Return the tokens of restores and recoveries that have replaced data and are not complete."""
    return [token for member in state.members for token in replaced_tokens(member)]


def all_tokens(state: ClusterState) -> list[str]:
    """Return the sorted, distinct cluster tokens of unfinished restores and recoveries on all hosts."""
    restored = {token for member in state.members for token in restored_tokens(member)}
    return sorted(restored.union(tokens_in_progress(state)))


def backup_being_restored(state: ClusterState) -> str:
    """Return the backup ID (the token's first part) of a restore that stopped the cluster and is unfinished, or ""."""
    tokens = [*tokens_in_progress(state), *all_tokens(state)] if interrupted_hosts(state) else []
    return next(iter(tokens), "").partition(TOKEN_SEPARATOR)[0]


def is_interrupted(member: MemberState) -> bool:
    """Whether a restore has replaced data or stopped something on a host, and is not complete."""
    return bool(replaced_tokens(member)) or any(map(member.host.has, member.paths.kept))


def interrupted_hosts(state: ClusterState) -> list[str]:
    """Return the hosts on which an unfinished restore has stopped something, or has written the host's only data."""
    members = state.members
    return [
        member.name for member in members if is_interrupted(member) or (restored_tokens(member) and not member.has_data)
    ]


def interruption(state: ClusterState) -> Fault | None:
    """Return the fault that blocks other commands while a restore or recovery is unfinished; otherwise None."""
    if not (hosts := interrupted_hosts(state)):
        return None
    command = interrupted_command(state)
    again = f"run `nornir-etcd {command}` again" if command else "run the same command again, or `nornir-etcd recover`"
    return Fault(f"a restore or recovery was interrupted ({', '.join(hosts)})", again)


def interrupted_command(state: ClusterState) -> str:
    """Return "restore" or "recover" if that command has replaced data and is unfinished; otherwise ""."""
    tokens = tokens_in_progress(state)
    if not tokens:
        return ""
    return "recover" if all(token.startswith(RECOVERY_TOKEN_PREFIX) for token in tokens) else "restore"
