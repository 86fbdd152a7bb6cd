"""Finds the work that a command has begun on a cluster and has not finished, from what the hosts show.

Each command is safe alone, even if it is killed and run again. But the next command may be another one, from somebody
who knows nothing of the first. So every command that changes something asks `unfinished_work` first (`plan.planner`),
and `verify` gives its answer as the one remedy for all that follows from it (`checks.unfinished`).

For example, a restore was killed after it had stopped the members:

    command            does
    deploy, nightly    refuse, and name the two ways
    restore            continues it
    restore --abort    starts the old members again

There is no journal, so the hosts look the same while that work is still running. Its locks then refuse a second run.

A host with `etcd_member: absent` may be dead for good, so `verify` only reads it if it accepts or refuses a connection
to etcd's port within half a second. `members plan` always reads it.
"""

from collections.abc import Iterator

from nornir_etcd.etcd.versions import Version, version_or_none
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.own_urls import advertises_other_urls
from nornir_etcd.model.rotation import PHASES
from nornir_etcd.model.state import ClusterState
from nornir_etcd.model.unfinished import Unfinished, finish_with
from nornir_etcd.plan.apiserver.reliance import endpoints_by_host
from nornir_etcd.plan.data import progress
from nornir_etcd.plan.deployment import releases
from nornir_etcd.plan.mounts import unmounted_data
from nornir_etcd.plan.space import is_unfinished
from nornir_etcd.plan.unlisted import never_started
from nornir_etcd.unknown import Unknown


def unfinished_work(state: ClusterState, rotation_phase: str = "settled") -> tuple[Unfinished, ...]:
    """Return all that is unfinished on a cluster. The first one must be finished first.

    Args:
        state: the cluster's state.
        rotation_phase: the result of `model.rotation.rotation_phase`.
    """
    if not state.cluster.declared:
        return ()
    if replacement := progress.unfinished_replacement(state):  # Whatever else was begun, its traces are misleading now.
        return (progress.replacement_work(state, replacement),)
    finders = (_defragmentation, _restart, _membership, _move, _upgrade)
    found = (*(find(state) for find in finders), _rotation(state, rotation_phase), _apiservers(state))
    return tuple(filter(None, found))


def _names(members: list[MemberState]) -> frozenset[str]:
    return frozenset(member.name for member in members)


def _listed(members: list[MemberState]) -> str:
    return ", ".join(member.name for member in members)


def _defragmentation(state: ClusterState) -> Unfinished | None:
    if not (members := list(filter(is_unfinished, state.members))):
        return None
    problem = f"the defragmentation of {_listed(members)} is unfinished, for which etcd was stopped"
    return Unfinished("defragmentation", problem, finish_with("maintain"), stopped=_names(members))


def _restart(state: ClusterState) -> Unfinished | None:
    if not (members := [member for member in state.members if member.is_taken_out and not is_unfinished(member)]):
        return None
    problem = f"a restart has taken etcd's manifest out on {_listed(members)}, and has not put it back"
    first = members[0]
    forward = f"{finish_with('deploy')}, or on {first.name}: `mv {first.paths.taken_out} {first.paths.definition}`"
    return Unfinished("restart", problem, forward, stopped=_names(members))


def _membership(state: ClusterState) -> Unfinished | None:
    if state.member_list is None:
        return None
    joining = [member for member in state.members if _is_joining(member, state)]
    moving = [member for member in state.members if member not in joining and _is_readdressed(member, state)]
    leaving = list(_leaving_hosts(state))
    tasks = [
        *(f"{member.name} has yet to join" for member in joining),
        *(f"{member.name} has yet to start at its new address" for member in moving),
        *(f"{name} has yet to leave" for name in leaving),
    ]
    if not tasks:
        return None
    problem = f"a change of members is unfinished: {', '.join(tasks)}"
    hosts = _names([*joining, *moving]).union(leaving)
    is_only_new = len(joining) == len(tasks) and all(member.entry not in state.voters for member in joining)
    back = f"to go back, set etcd_member to absent on {_listed(joining)} first" if is_only_new else ""
    return Unfinished("membership", problem, finish_with("members apply"), back, hosts, hosts)


def _is_joining(member: MemberState, state: ClusterState) -> bool:
    """Whether a host is a learner, or has no data and is about to become one.

    If another tool built the cluster, that tool may have removed the member for good. So such a host only counts if
    this program has set its data aside.
    """
    data = member.data
    if member.entry is not None and member.entry.is_learner:
        return True
    if isinstance(data, Unknown) or data.state not in {"absent", "empty", "guard"}:
        return False
    if member.entry is not None:  # A repair first removes the definition, and keeps the certificates.
        is_cleared = member.lacks_definition and member.host.has(member.paths.certificate)
        return is_cleared and not never_started(member.entry) and not unmounted_data(member)
    return state.cluster.managed or bool(data.former)


def _is_readdressed(member: MemberState, state: ClusterState) -> bool:
    return member.entry is not None and state.owner_of_data(member) == member.entry and advertises_other_urls(member)


def _leaving_hosts(state: ClusterState) -> Iterator[str]:
    """Yield the hosts with `etcd_member: absent` that are still members, or are known to have a member's data."""
    listed = {url for info in state.listed for url in info.peer_urls}
    directories = {host.name: host.data for host in state.leaving if not isinstance(host.data, Unknown)}
    with_data = {name for name, data in directories.items() if data.cluster_id == state.cluster_id}
    return (host.name for host in state.cluster.leaving if host.peer_url in listed or host.name in with_data)


def _move(state: ClusterState) -> Unfinished | None:
    pending = [member for member in state.members if member.is_moving]
    begun = [member for member in pending if member.move_has_begun]
    # A member that has moved keeps the definition of its previous mode.
    moved = [member for member in state.members if member not in pending and member.host.has(member.paths.other.former)]
    if not begun and not (pending and moved):
        return None
    mode = state.cluster.member(pending[0].name).target_mode
    problem = f"the move to {mode.title} is unfinished on {_listed(pending)}"
    back = f"to go back, set etcd_deploy_mode to {mode.other_mode} first"
    return Unfinished("move", problem, finish_with("deploy"), back, _names(pending), _names(begun))


def _upgrade(state: ClusterState) -> Unfinished | None:
    running = {member.name: version_or_none(member.status.version) for member in state.members if member.status}
    written = {member.name: _written_release(member) for member in state.members}
    present = sorted(filter(None, {*running.values(), *written.values()}))
    # Without a quorum, or across several minor versions, `upgrade` is not the first thing to run.
    if len(present) < 2 or state.phase != "live" or present[-1].series > (present[0].major, present[0].minor + 1):  # noqa: PLR2004 - two releases
        return None
    is_downgrade = bool(releases.enabled_downgrades(state))
    target, previous = (present[0], present[-1]) if is_downgrade else (present[-1], present[0])
    lagging = [member for member in state.members if running.get(member.name) != target]
    if not lagging:  # Only a file names the other release.
        return None
    problem = f"the {'downgrade' if is_downgrade else 'upgrade'} to {target} is unfinished on {_listed(lagging)}"
    back = f"or go back with `nornir-etcd upgrade --to {releases.tag_of(state, previous)}`"
    differing = [  # On the other hosts, an edited or missing definition is a fault of its own.
        member
        for member in state.members
        if {running.get(member.name), written[member.name]} - {None, version_or_none(member.settings.etcd_version)}
    ]
    return Unfinished(
        "upgrade",
        problem,
        finish_with(f"upgrade --to {releases.tag_of(state, target)}"),
        back if not is_downgrade and previous in running.values() else "",
        _names(differing),
        _names([member for member in lagging if written[member.name] == target and member.was_replaced]),
    )


def _written_release(member: MemberState) -> Version | None:
    """Return the release in a definition that this program has written. Another tool's release counts once it runs."""
    is_ours = member.has_data and (not member.paths.foreign or member.was_replaced)
    if not is_ours or releases.has_older_binary(member):
        return None
    return version_or_none(image_of(member.definition or "").rpartition(":")[2])


def _rotation(state: ClusterState, phase: str) -> Unfinished | None:
    if phase == "settled":
        return None
    forward = "run `nornir-etcd certs rotate-ca`: it continues, or reports what it waits for"
    return Unfinished("rotation", f"the CA is in a {PHASES[phase]}", forward, hosts=_names(list(state.members)))


def _apiservers(state: ClusterState) -> Unfinished | None:
    """Find API servers that have yet to follow a change of members, or lack members while others have all of them."""
    if marked := [host for host in state.hosts if host.is_marked]:
        problem = f"a change of members is unfinished: the API servers on {_listed(marked)} have yet to follow it"
        return Unfinished("apiservers", problem, finish_with("members apply"), hosts=_names(marked))
    if len(state.members) == 1 or len(state.healthy) < len(state.members):
        return None
    used = {name: set(endpoints.hosts_by_url.values()) for name, endpoints in endpoints_by_host(state).items()}
    lacking = [
        member
        for member in state.on(used)
        if 0 < len(used[member.name]) < len(state.members) and member.settings.etcd_apiserver_endpoints != "keep"
    ]
    if not lacking or all(len(members) < len(state.members) for members in used.values()):
        return None
    problem = f"the change of API servers is unfinished: those on {_listed(lacking)} do not use all members"
    return Unfinished("apiservers", problem, finish_with("apiservers"), hosts=_names(lacking))
