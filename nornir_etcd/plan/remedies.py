"""Chooses the advice that leads from the verdicts on the members' data back to a healthy cluster.

With a quorum, members are replaced from the others, which loses nothing. Without one, the members with whole data are
started if they are enough. A recovery may lose writes, so it is only advised if they are not.
"""

from collections.abc import Mapping

from nornir_etcd.model import commands
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState, denial_hiding_quorum
from nornir_etcd.plan.member_data import DataVerdict, judge_data, lacks_log
from nornir_etcd.plan.mounts import may_be_unmounted, unmounted_data
from nornir_etcd.plan.sides import sides_of
from nornir_etcd.plan.unlisted import never_started
from nornir_etcd.unknown import NOT_ASKED, Unknown

RESTORE_REMEDY = "restore a backup with `nornir-etcd restore`"
Verdicts = Mapping[str, DataVerdict]


def rejoin_remedy(*names: str, keep: str = "") -> str:
    """Return the advice on how to rejoin hosts whose data is lost, wrong or obsolete."""
    if keep:
        return f"run `nornir-etcd members apply --keep {keep} --yes`: it renames the other data and adds new members"
    command = f"nornir-etcd members apply --hosts {','.join(names)} --yes"
    return f"run `{command}`: it renames any data there and adds a new member"


def repair_remedy(state: ClusterState, *names: str) -> str:
    """Return what to do about the members whose data is unusable, and about the hosts in `names`.

    etcd adds no member while another voter is down (mayAddMember in server/etcdserver/server.go). So one command names
    all members to replace, and the others have to start first.
    """
    if state.member_list is None:
        return quorum_remedy(state)
    verdicts = judge_data(state)
    voting = [member for member in state.members if member.entry in state.voters]
    down = [member for member in voting if member.name not in state.healthy and member.name not in names]
    lost = [member.name for member in down if needs_replacing(member, verdicts[member.name], state)]
    first = _start_first([member for member in down if member.name not in lost], verdicts)
    if any(verdict.is_disputed for verdict in verdicts.values()):
        sound = [name for name in sorted(state.healthy) if verdicts[name].is_disputed and verdicts[name].has_database]
        return f"{first}{_choice_remedy(sound, 'nornir-etcd members apply --keep {} --yes')}"
    divergent = [member.name for member in state.members if verdicts[member.name].state == "divergent"]
    replaced = [member.name for member in state.on({*names, *lost, *divergent})] or list(names)
    # If the others are no majority, no comparison can prove them right again.
    keep = min(sides_of(state).right, default="") if 2 * len(divergent) >= len(state.voters) else ""
    # The caller warns about the hosts that it names. The command gives up the data of the others too.
    empty = [member for member in state.on(lost) if verdicts[member.name].state == "absent"]
    if doubtful := ", ".join(member.name for member in empty if may_be_unmounted(member)):
        first = f"if the data of {doubtful} is on a disk that is not mounted, mount it first; otherwise {first}"
    return f"{first}{rejoin_remedy(*replaced, keep=keep)}"


def needs_replacing(member: MemberState, verdict: DataVerdict, state: ClusterState) -> bool:
    """Return whether a member that is down can only come back as a new member."""
    if verdict.state != "absent":
        return verdict.state in {"damaged", "divergent"} or verdict.is_locked_out
    if state.member_list is None:
        return not member.is_prepared and not _has_other_files(member)
    return member.entry is not None and not never_started(member.entry) and not _has_other_files(member)


def _has_other_files(member: MemberState) -> bool:
    return not isinstance(member.data, Unknown) and member.data.state == "other" and not lacks_log(member.data)


def _start_first(down: list[MemberState], verdicts: Verdicts) -> str:
    """Return the beginning of a remedy that needs all these members to run; empty if none is known to be down."""
    stopped = [member.name for member in down if member.is_surely_down and verdicts[member.name].can_start]
    silent = [member.name for member in down if _is_silent(member) and member.endpoint.client_port is not False]
    steps = [f"start {', '.join(silent)} (or set `etcd_member: absent` if a host is gone for good)"] if silent else []
    if stopped:
        steps.append(f"start etcd on {', '.join(stopped)}")
    return f"first {' and '.join(steps)}; then " if steps else ""


def _choice_remedy(sound: list[str], command: str) -> str:
    """Return the advice to name one of these members, whose data stays. `command` has a place for its host."""
    if not sound:
        return RESTORE_REMEDY
    if not sound[1:]:
        return f"to keep the data of {sound[0]}, run `{command.format(sound[0])}`"
    run = f"run `{command.format('HOST')}` with that host"
    return f"find out which of {', '.join(sound)} has the right data, and {run}; the others' data is renamed"


def quorum_remedy(state: ClusterState) -> str:
    """Return what to do about a cluster that does not answer with a quorum."""
    if refusal := denial_hiding_quorum(state):
        return str(refusal.fault)
    verdicts = judge_data(state)
    startable = [member for member in state.members if verdicts[member.name].can_start]
    if len(startable) >= state.cluster.quorum:
        return _start_remedy(state, startable)
    if unmounted := [member.name for member in state.members if unmounted_data(member)]:
        return f"mount the disk with the data on {', '.join(unmounted)}, and start etcd there"
    if unread := [member for member in state.members if isinstance(member.data, Unknown)]:
        return _unread_remedy(state, unread, verdicts)
    if all(member.is_prepared for member in state.members):
        return "the members are prepared for their first start: run `nornir-etcd deploy`"
    return _rebuild_remedy(state, verdicts, "nornir-etcd recover")


def _start_remedy(state: ClusterState, startable: list[MemberState]) -> str:
    """Return what to do if enough members for a quorum have their data."""
    stopped = [member for member in startable if member.is_surely_down]
    if len(startable) - len(stopped) >= state.cluster.quorum:
        return "enough members run with their data; look at their logs, their load, and the network between them"
    return f"enough members still have their data: start etcd on {', '.join(member.name for member in stopped)}"


def start_remedy(state: ClusterState, *names: str) -> str:
    """Return how to start stopped members. Beside a host that it cannot read, `deploy` needs a quorum."""
    if all(member.host.error is None for member in state.members):
        return "run `nornir-etcd deploy`"
    if state.member_list is not None:
        return f"run `nornir-etcd deploy --hosts {','.join(names)}`"
    return "; ".join(map(commands.start_instruction, state.on(names)))


def cannot_regain_quorum(state: ClusterState) -> bool:
    """Return whether a cluster has had data, and too few of its members could start for a quorum."""
    verdicts = judge_data(state)
    possible = [member for member in state.members if verdicts[member.name].can_start or member.is_prepared]
    has_data = any(
        verdict.state in {"whole", "damaged", "divergent"} or verdict.is_disputed for verdict in verdicts.values()
    )
    return state.member_list is None and has_data and len(possible) < state.cluster.quorum


def _unread_remedy(state: ClusterState, unread: list[MemberState], verdicts: Verdicts) -> str:
    """Return what to do if the quorum, or the newest data, may depend on members whose data was not read."""
    if all(member.host.error and member.host.error.reason.startswith(NOT_ASKED) for member in state.members):
        return "run `nornir-etcd verify` with SSH to see whether etcd is stopped, has lost its data, or is not deployed"
    silent = [member.name for member in unread if _is_silent(member)]
    if len(silent) == len(state.members):
        return "start the hosts, or repair the network to them"
    if len(silent) < len(unread):
        names = ", ".join(member.name for member in unread if member.name not in silent)
        return f"the data of {names} could not be read, and may be intact; read etcd's log there"
    otherwise = _rebuild_remedy(state, verdicts, f"nornir-etcd recover --lost {','.join(silent)}")
    return f"start {', '.join(silent)}; only if the disks of {', '.join(silent)} are gone for good: {otherwise}"


def _rebuild_remedy(state: ClusterState, verdicts: Verdicts, recover: str) -> str:
    """Return how to build a new cluster from the data that is left. `recover` is that command with its options."""
    sources = [member.name for member in state.members if verdicts[member.name].has_database and member.has_data]
    if any(verdicts[name].is_disputed for name in sources):
        return _choice_remedy(sources, f"{recover} --keep {{}}")
    if sources:
        return f"too few members can start: run `{recover}` to rebuild the cluster from {_data_of(sources)}"
    for member in state.members:
        if verdicts[member.name].state == "divergent" and member.has_data:
            wrong = f"to keep the data of {member.name}, although it differs from what the majority had"
            return f"{RESTORE_REMEDY}; or, {wrong}, run `{recover} --keep {member.name}`"
    for member in state.members:
        if verdicts[member.name].has_database:
            copy = f"copy {member.paths.database} from {member.name} to this machine"
            return f"no WAL is left: {copy}, and run `nornir-etcd restore --file db`; or {RESTORE_REMEDY}"
    if any(verdict.state == "damaged" for verdict in verdicts.values()):
        return f"no member has usable data: {RESTORE_REMEDY}"
    return f"no member has data; if the cluster had some, {RESTORE_REMEDY}"


def _data_of(names: list[str]) -> str:
    return f"the newest data of {', '.join(names)}" if names[1:] else f"the data of {names[0]}"


def _is_silent(member: MemberState) -> bool:
    """Whether a member's host shows no sign of life. A refused login or an open etcd port is such a sign."""
    host = member.host
    endpoint = member.endpoint
    return host.error is not None and host.refusal is None and True not in (endpoint.client_port, endpoint.peer_port)
