"""Shows what a member's next start changes on its host."""

from collections.abc import Mapping

from nornir_etcd.model.definition import definition_diff, restart_diff
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState


def definition_diffs(state: ClusterState, definitions: Mapping[str, str], scope: frozenset[str]) -> dict[str, str]:
    """Return the diff from the current to the expected definition, for each host whose member must start or restart.

    The diff is empty if a service only has to be started.
    """
    diffs = {}
    for member in state.on(scope):
        expected = definitions[member.name]
        diff = restart_diff(member.definition, expected, member.paths.definition)
        if diff or member.awaits_start:
            diffs[member.name] = move_diff(member, expected) if member.is_moving else diff
    return diffs


def move_diff(member: MemberState, expected: str) -> str:
    """Return what a change of deploy mode does on the host: what stops, new file owners, and the new definition."""
    paths = member.paths
    other = member.paths.other
    text = f"# {other.deploy_mode.title} is stopped and disabled; {other.definition} is kept as {other.former}\n"
    if paths.user != "root":  # A Pod runs as root, and can read the files of all users.
        text += f"# {paths.data} and the keys belong to the user {paths.user} after that\n"
    return text + definition_diff(member.definition, expected, paths.definition)
