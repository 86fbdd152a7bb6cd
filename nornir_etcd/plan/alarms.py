"""Decides whether a CORRUPT alarm proves that the member which it names has other data than the majority."""

from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import EndpointObservation
from nornir_etcd.model.state import ClusterState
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


def corrupt_alarms(endpoints: Iterable[EndpointObservation]) -> set[int]:
    """Return the member IDs in CORRUPT alarms. An alarm without a member has ID 0."""
    answers = [endpoint.alarms for endpoint in endpoints if not isinstance(endpoint.alarms, Unknown)]
    return {alarm.member_id for alarms in answers for alarm in alarms if alarm.kind == "CORRUPT"}


def corruption_signs(state: ClusterState) -> Iterator[CorruptionSign]:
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
