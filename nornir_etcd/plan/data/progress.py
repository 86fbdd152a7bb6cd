"""How far an interrupted restore or recovery has come.

The names of folders and manifests on the hosts show it (`model.paths.RESTORED`, `REPLACED`, `Layout.kept`). The folders
have the token of the new cluster in their names.
"""

from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import Unknown

RECOVERED = "recover-"
"""The beginning of the token of a cluster that a recovery has rebuilt."""
SOURCE = "-"
"""Separates the parts of a restored cluster's token. The first part names the backup."""


def restored_tokens(member: MemberState) -> tuple[str, ...]:
    """Return the tokens of restored data on a host that is not in use."""
    return () if isinstance(member.data, Unknown) else member.data.restored


def replaced_tokens(member: MemberState) -> tuple[str, ...]:
    """Return the tokens of restores and recoveries that have replaced data on a host and are not complete."""
    return () if isinstance(member.data, Unknown) else member.data.replaced


def tokens_in_progress(state: ClusterState) -> list[str]:
    """Return the tokens of restores and recoveries that have replaced data and are not complete."""
    return [token for member in state.members for token in replaced_tokens(member)]


def all_tokens(state: ClusterState) -> list[str]:
    """Return the tokens on all hosts, each once and sorted."""
    restored = {token for member in state.members for token in restored_tokens(member)}
    return sorted(restored.union(tokens_in_progress(state)))


def source_in_progress(state: ClusterState) -> str:
    """Return the first part of the token of a restore that has stopped the cluster and is not complete, or nothing."""
    tokens = [*tokens_in_progress(state), *all_tokens(state)] if interrupted_hosts(state) else []
    return next(iter(tokens), "").partition(SOURCE)[0]


def is_interrupted(member: MemberState) -> bool:
    """Whether a restore has replaced data or stopped something on a host, and is not complete."""
    return bool(replaced_tokens(member)) or any(map(member.host.has, member.paths.kept))


def interrupted_hosts(state: ClusterState) -> list[str]:
    """Return the hosts on which a restore has stopped something, or is the only source of data, and is not complete."""
    members = state.members
    return [
        member.name for member in members if is_interrupted(member) or (restored_tokens(member) and not member.has_data)
    ]


def interruption(state: ClusterState) -> Fault | None:
    """Return why other runbooks must not change a cluster during a restore or recovery; None if there is none."""
    if not (hosts := interrupted_hosts(state)):
        return None
    command = interrupted_command(state)
    again = f"run `nornir-etcd {command}` again" if command else "run the same command again, or `nornir-etcd recover`"
    return Fault(f"a restore or recovery was interrupted ({', '.join(hosts)})", again)


def interrupted_command(state: ClusterState) -> str:
    """Return the command that has replaced data and is not complete; empty if none has."""
    tokens = tokens_in_progress(state)
    if not tokens:
        return ""
    return "recover" if all(token.startswith(RECOVERED) for token in tokens) else "restore"
