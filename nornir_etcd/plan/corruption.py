"""Decides which members certainly have corrupt data, and which signs of corruption are inconclusive.

The signs are an alarm, a hash that differs from the majority, a damaged snapshot, and the log of a member that refuses
to start.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import NamedTuple

from nornir_etcd.etcd.log import fatal_messages, find_damage, initial_check_hashes, quoted_message
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import EndpointObservation
from nornir_etcd.model.state import ClusterState, answers_as_listed
from nornir_etcd.plan.hashes import agreeing_majority, are_current, damaged_databases, hash_disagreement
from nornir_etcd.unknown import Unknown

FIRST_SERIES_WITH_MAJORITY_CHECK = (3, 6)
"""The first release series whose compact hash check blames the members that differ from a majority of all members.

See checkPeerHashes in server/etcdserver/corrupt.go.
"""
PERIODIC_CHECKS = ("corrupt-check-time", "experimental-corrupt-check-time")


class CorruptionSign(NamedTuple):
    """A possible sign of corrupt data."""

    host: str  # the affected host; empty if unknown
    text: str
    certain: bool = False


def corruption_evidence(state: ClusterState) -> dict[str, str]:
    """Return the hosts whose data is certainly corrupt.

    A log describes the data at the last start, so observe again before any change.

    Args:
        state: the state from a deep observation, which has hashes; the crash logs show why a member does not start.

    Returns:
        The evidence as text, by host name.
    """
    evidence: dict[str, list[str]] = defaultdict(list)
    for sign in _signs(state):
        if sign.certain:
            evidence[sign.host].append(sign.text)
    return {name: "; ".join(texts) for name, texts in evidence.items()}


def corruption_doubts(state: ClusterState) -> list[str]:
    """Return signs of possible corruption, if it is uncertain whether data is corrupt or whose; one line each."""
    return [f"{sign.host or state.name}: {sign.text}" for sign in _signs(state) if not sign.certain]


def needs_snapshots(state: ClusterState) -> bool:
    """Return whether there is a sign of corruption, and only the members' snapshots can show whose data is corrupt.

    Kept hashes that differ prove nothing yet. The difference may have been compacted since, and before 3.5.10, a member
    keeps a wrong hash after a restart during a compaction (etcd#15919).
    """
    has_sign = hash_disagreement(state) or corrupt_alarms(state.observation.endpoints.values())
    return bool(has_sign) and not are_current(state)


def _signs(state: ClusterState) -> Iterator[CorruptionSign]:
    yield from _signs_from_alarms(state)
    yield from _signs_from_hashes(state)
    for member in state.members:
        # The member has no running container, and nothing answers on its client port.
        if member.host.error is None and member.host.is_idle and member.endpoint.client_port is False:
            yield from _signs_from_log(member, state)


def corrupt_alarms(endpoints: Iterable[EndpointObservation]) -> set[int]:
    """Return the member IDs in CORRUPT alarms. An alarm without a member has ID 0."""
    answers = [endpoint.alarms for endpoint in endpoints if not isinstance(endpoint.alarms, Unknown)]
    return {alarm.member_id for alarms in answers for alarm in alarms if alarm.kind == "CORRUPT"}


def _signs_from_alarms(state: ClusterState) -> Iterator[CorruptionSign]:
    """Yield a sign of corruption for each CORRUPT alarm that the healthy members report.

    An alarm does not show which check has raised it (server/etcdserver/corrupt.go):

    - The initial check raises none: the member exits instead.
    - The compact hash check (3.5.5 and later), from 3.6 on, names each member that differs from a majority of all
      members, or member 0 if there is no majority. 3.5.7 and later always name 0 ("It isn't clear which member's data
      is corrupted", etcd#14849). Earlier releases name each member that differs from the leader, although the leader
      itself may be wrong.
    - The periodic check (off unless --corrupt-check-time is set) names the first member that differs from the leader.
      3.4.23 and later, and 3.5.7 and later, name 0. Some earlier releases named 0 by mistake (etcd#14272).
    """
    alarmed_ids = sorted(corrupt_alarms(member.endpoint for member in state.on(state.healthy)))
    listed = {info.id for info in state.listed}
    why = _why_alarms_may_mislead(state, alarmed_ids)
    for member_id in alarmed_ids:
        alarm = f"a CORRUPT alarm names member {hexadecimal(member_id)}"
        if not member_id:
            yield CorruptionSign("", "a CORRUPT alarm names no member: etcd did not know whose data is corrupt")
        elif member_id not in listed:
            yield CorruptionSign(
                "", f"{alarm}, which is no longer in the live list; check the other members, and disarm it"
            )
        elif member_id not in state.by_id:
            yield CorruptionSign("", f"{alarm}, which is on no host of the inventory")
        elif why:
            yield CorruptionSign(state.by_id[member_id].name, f"{alarm}, and may be wrong: {why}")
        else:
            text = "etcd has raised a CORRUPT alarm for it: a majority of all members has other data"
            yield CorruptionSign(state.by_id[member_id].name, text, certain=True)


def _why_alarms_may_mislead(state: ClusterState, named: Collection[int]) -> str:
    """Return why alarms may name the wrong members; empty if they cannot."""
    statuses = (member.status for member in state.on(state.healthy))
    # The storage version is the cluster version, which is the lowest release series among the members.
    storage = [version.series for status in statuses if status and (version := version_or_none(status.storage_version))]
    if not storage or min(storage) < FIRST_SERIES_WITH_MAJORITY_CHECK:
        return "releases before 3.6 compare only with the leader"
    if 2 * sum(info.id in named for info in state.voters) >= len(state.voters):
        return "alarms name at least half of the voters"
    for info in state.listed:
        if info.id not in state.by_id:
            return f"the flags of member {info.name or hexadecimal(info.id)} are not known"
        if why := _periodic_check_doubt(state.by_id[info.id]):
            return why
    return ""


def _periodic_check_doubt(member: MemberState) -> str:
    """Return why an alarm may come from the member's periodic check; empty if that check is off."""
    if isinstance(member.flags, Unknown):
        return f"the flags of {member.name} are not known"
    flags = [name for name in PERIODIC_CHECKS if member.flag(name) not in {"", "0", "0s"}]
    return f"--{flags[0]} of {member.name} compares only with the leader" if flags else ""


def _signs_from_hashes(state: ClusterState) -> Iterator[CorruptionSign]:
    for name, damage in damaged_databases(state).items():
        yield CorruptionSign(name, damage, certain=bool(agreeing_majority(state)))
    differing = hash_disagreement(state)
    if differing is None:
        return
    agreeing = ", ".join(sorted(differing.majority))
    for name in differing.minority:
        text = f"its hash ({differing.hashes[name]:08x}) differs at the same revision from that of {agreeing}"
        if answers_as_listed(state.member(name), state.member_list):
            yield CorruptionSign(name, f"{text}, a majority of all voters", certain=are_current(state))
        else:
            yield CorruptionSign(name, f"{text}; another member answers at its address")
    if not differing.majority:
        names = ", ".join(differing.hashes)
        yield CorruptionSign("", f"{names} have different hashes at one revision, and no majority shows which is right")


def _signs_from_log(member: MemberState, state: ClusterState) -> Iterator[CorruptionSign]:
    """Yield the sign of corruption in the crash log of a member that does not run, if there is any."""
    lines = state.observation.crash_logs.get(member.name)
    if lines is None:
        return
    if isinstance(lines, Unknown):
        yield CorruptionSign(member.name, f"it does not run, and its log is not known: {lines.reason}")
    elif reason := find_damage(lines):
        yield CorruptionSign(member.name, f"it refuses to start: {reason}", certain=True)
    elif (peers_by_hash := initial_check_hashes(lines)) is not None:
        yield _initial_check_sign(member, peers_by_hash, state)
    elif messages := fatal_messages(lines):
        yield CorruptionSign(member.name, f'it does not run; its log ends with "{quoted_message(messages[0])}"')


def _initial_check_sign(
    member: MemberState, peers_by_hash: Mapping[int, frozenset[str]], state: ClusterState
) -> CorruptionSign:
    """Return the sign for a failed initial corruption check. It is certain if a majority of the voters agree."""
    other_voters = [info for info in state.voters if member.peer_url not in info.peer_urls]
    for urls in peers_by_hash.values():
        agreeing = [info for info in other_voters if urls & set(info.peer_urls)]
        if 2 * len(agreeing) > len(state.voters):
            names = ", ".join(sorted(info.name for info in agreeing))
            text = f"it has other data than {names}, a majority of all voters, and refuses to start"
            return CorruptionSign(member.name, text, certain=True)
    return CorruptionSign(
        member.name,
        "it refuses to start, since its data differs from that of other members, and no majority shows which is right",
    )
