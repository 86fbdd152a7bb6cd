"""Judges the data of each member. The checks, the gate, the planners and the advice all ask `judge_data`.

If each of them had a rule of its own, one would call a member damaged while another counts it for the quorum.

    verdict     meaning                                    evidence
    whole       nothing speaks against the data            the WAL identifies the member, or it serves
    absent      there is no data to start on               the data directory
    damaged     etcd cannot start on the data              the log of its last start, or its files
    divergent   it has other data than the right data      `sides.py`
    unknown     it was not read, or no majority decides    the error, or `sides.py`

Whether data belongs to the member that a host should have is a question of identity: see `members.data_directory`.
"""

from collections.abc import Iterator, Mapping
from typing import Literal, NamedTuple

from nornir_etcd.etcd.answers import DamagedDatabase
from nornir_etcd.etcd.log import Damage, fatal_messages, find_damage, quoted_message
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import DataDirectory, Disk
from nornir_etcd.model.state import ClusterState, answers_as_listed
from nornir_etcd.plan.alarms import corruption_signs
from nornir_etcd.plan.hashes import are_current, damaged_databases, hash_disagreement
from nornir_etcd.plan.mounts import unmounted_data
from nornir_etcd.plan.sides import RefusedStart, Sides, crash_log, refused_starts, sides_of
from nornir_etcd.unknown import Unknown

_FIRST_LEADERS_TERM = 2
"""etcd gives term 1 to the entries with which it begins a log by itself."""


class DataVerdict(NamedTuple):
    """What is known about one member's data.

    Attributes:
        state: the verdict.
        evidence: what shows it, as a clause about the member; empty for whole data.
        is_proven: whether this observation shows it. If not, it rests on a record or on the operator's choice.
        is_disputed: whether the data differs from another member's, and no majority shows which is right.
        is_locked_out: whether etcd's initial corruption check keeps the member from starting, although its data is not
            known to be wrong. That happens beside a divergent member.
        has_database: whether a cluster could be rebuilt from the member's database.
    """

    state: Literal["whole", "absent", "damaged", "divergent", "unknown"]
    evidence: str = ""
    is_proven: bool = True
    is_disputed: bool = False
    is_locked_out: bool = False
    has_database: bool = False

    @property
    def is_suspect(self) -> bool:
        """Whether the member would serve data that is wrong, or may be."""
        return self.state == "divergent" or self.is_disputed

    @property
    def can_start(self) -> bool:
        """Whether the member counts for a quorum that loses no write."""
        return self.state == "whole" and not self.is_locked_out

    @property
    def problem(self) -> str:
        """The evidence, with the verdict if that is not evident from it."""
        return f"its data is damaged: {self.evidence}" if self.state == "damaged" else self.evidence


def judge_data(state: ClusterState) -> dict[str, DataVerdict]:
    """Return the verdict on each host's data, by host name.

    More can be known from an observation with hashes, and from one with the raft logs on the disks. A crash log
    describes the last start, so observe again before a change.
    """
    sides = sides_of(state)
    refused = refused_starts(state)
    return {host.name: _judge(host, state, sides, refused.get(host.name)) for host in state.hosts}


def suspects(state: ClusterState) -> dict[str, DataVerdict]:
    """Return the verdicts on the members whose data is divergent or disputed."""
    return {name: verdict for name, verdict in judge_data(state).items() if verdict.is_suspect}


def difference(verdicts: Mapping[str, DataVerdict]) -> str:
    """Return one clause that names the members with divergent or disputed data; empty if there are none."""
    names = [name for name, verdict in verdicts.items() if verdict.is_suspect]
    if not names:
        return ""
    if not verdicts[names[0]].is_disputed:
        return f"{', '.join(names)} {'have' if names[1:] else 'has'} other data than the majority"
    if names[1:]:
        return f"{', '.join(names)} have different data, and no majority shows which is right"
    return f"{names[0]}: {verdicts[names[0]].evidence}"


def data_to_replace(state: ClusterState) -> dict[str, str]:
    """Return the hosts whose member can only come back with new data, each with the reason.

    A record alone is no reason to replace data. That takes proof in this observation, or the operator's choice. Nor is
    a member replaced whose client port could not be tried, because the controller would not see it serve.
    """
    verdicts = judge_data(state)
    seen = {
        host.name: verdicts[host.name] for host in state.hosts if not isinstance(host.endpoint.client_port, Unknown)
    }
    return {
        name: verdict.problem
        for name, verdict in seen.items()
        if verdict.state == "damaged"
        or (verdict.state == "whole" and verdict.is_locked_out)
        or (verdict.state == "divergent" and (verdict.is_proven or state.cluster.kept))
    }


def lacks_log(data: DataDirectory) -> bool:
    """Whether a data directory has a database but no usable WAL, so that etcd cannot start from it.

    etcd creates the database before the WAL (bootstrap.go of 3.5). So either etcd has just created the database, for
    example after somebody deleted a running member's data, or the WAL was removed or is damaged.
    """
    is_etcds = {"member", "member/snap", "member/wal"} >= set(data.content)
    return data.state == "other" and "member/snap" in data.content and is_etcds


def _judge(member: MemberState, state: ClusterState, sides: Sides, refused: RefusedStart | None) -> DataVerdict:
    data = member.data
    if damage := _damage(member, state):
        is_suspect = member.name in sides.suspects
        is_usable = not damage.is_in_database and not (is_suspect and sides.is_decided)
        return DataVerdict(
            "damaged", damage.text, is_disputed=is_suspect and not sides.is_decided, has_database=is_usable
        )
    if member.name in sides.suspects:
        return _suspect(member, state, sides, is_refused=refused is not None)
    if isinstance(data, Unknown):
        return DataVerdict("whole") if member.name in state.healthy else DataVerdict("unknown", data.reason)
    if unmounted := unmounted_data(member):
        return DataVerdict("unknown", unmounted.reason)
    if absence := _absence(member, state):
        return DataVerdict("absent", absence)
    blockers = ", ".join(sorted(name for group in (refused.differing if refused else ()) for name in group))
    evidence = blockers and f"it refuses to start beside the different data of {blockers}"
    return DataVerdict("whole", evidence, is_locked_out=bool(blockers and sides.suspects), has_database=True)


def _damage(member: MemberState, state: ClusterState) -> Damage | None:
    """Return why etcd cannot start on a member's data. The files of a running etcd may change while they are read."""
    data = member.data
    disk = state.observation.disks.get(member.name)
    if member.replaced_cluster or isinstance(data, Unknown):
        return None
    is_down = member.is_surely_down
    if is_down and isinstance(disk, DamagedDatabase):
        return Damage(disk.reason.removeprefix(f"{member.name}: "), is_in_database=True)
    if logged := find_damage(crash_log(member, state)):
        return logged
    if is_down and lacks_log(data) and data.log_damage:
        return Damage(f"its WAL does not identify its member ({data.log_damage})", is_in_database=False)
    if isinstance(disk, Disk) and disk.log.damage:
        return Damage(f"its WAL cannot be replayed ({disk.log.damage})", is_in_database=False)
    return None


def _suspect(member: MemberState, state: ClusterState, sides: Sides, *, is_refused: bool) -> DataVerdict:
    unsound = damaged_databases(state).get(member.name, "")
    if not sides.is_decided:
        if len(sides.others) == 1:  # The record of a dispute without another side.
            unsound = unsound or "its snapshot was damaged"
        evidence = unsound or "its data differs from that of another member, and no majority shows which is right"
        return DataVerdict(
            "unknown", evidence, is_proven=False, is_disputed=True, is_locked_out=is_refused, has_database=not unsound
        )
    is_proven = member.name in sides.proven
    right = ", ".join(sorted(sides.right)) or "the majority"
    evidence = f"it has other data than {right}"
    if is_proven:
        alarms = (sign.text for sign in corruption_signs(state) if sign.certain and sign.host == member.name)
        evidence = "; ".join((*alarms, unsound or f"{evidence}, a majority of all voters"))
    elif sides.recorded_at and not state.cluster.kept:
        evidence += f", as a comparison found at {sides.recorded_at:%Y-%m-%d %H:%M:%S %Z}"
    if is_refused:
        evidence += ", and refuses to start"
    return DataVerdict("divergent", evidence, is_proven=is_proven)


def _absence(member: MemberState, state: ClusterState) -> str:
    """Return why a member has no data to start on; empty if it has.

    An etcd that starts after its data was deleted writes a new log, which has no entry of a leader. Such a member has
    forgotten the writes that it acknowledged.
    """
    if member.replaced_cluster:
        return "its data belongs to a cluster that was replaced"
    if not member.has_data:
        return f"{member.paths.data} has no member's data"
    terms = {name: disk.log.term for name, disk in state.observation.disks.items() if isinstance(disk, Disk)}
    if member.name in terms and terms[member.name] < _FIRST_LEADERS_TERM <= max(terms.values()):
        return "it has started again without its data"
    return ""


def data_doubts(state: ClusterState) -> Iterator[str]:
    """Yield the signs of wrong data that do not show whether any is wrong, or whose; one line each."""
    verdicts = judge_data(state)
    yield from (f"{sign.host or state.name}: {sign.text}" for sign in corruption_signs(state) if not sign.certain)
    if any(verdict.is_disputed for verdict in verdicts.values()):
        yield f"{state.name}: {difference(verdicts)}"
    if differing := hash_disagreement(state):
        for member in state.on(differing.minority):
            if not answers_as_listed(member, state.member_list):
                yield f"{member.name}: its hash differs from the majority's, and another member answers at its address"
            elif not are_current(state):
                yield f"{member.name}: its hash differed from the majority's at a compaction"
    for member in state.members:
        lines = state.observation.crash_logs.get(member.name)
        if isinstance(lines, Unknown) and member.host.is_idle:
            yield f"{member.name}: it does not run, and its log is not known: {lines.reason}"
        elif verdicts[member.name].can_start and (messages := fatal_messages(crash_log(member, state))):
            yield f'{member.name}: it does not run; its log ends with "{quoted_message(messages[0])}"'
