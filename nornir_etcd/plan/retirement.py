"""Plans the end of a cluster whose members are all `absent`.

The members stop, their last backup is saved (`plan.data.last_backup`), and only then are the hosts cleared. The data
stays on the hosts under another name.

If the backup fails, the members start again. A run that was killed may have left them stopped. The same command then
starts them and begins again, because only a running cluster shows which member may send the backup. Once too few
members are left for a quorum, it only clears the remaining hosts.

Until the cluster is retired, it is still verified and backed up, and other changes are refused.
"""

from collections.abc import Iterator
from typing import NamedTuple

from nornir_etcd.exceptions import argument
from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.cluster import quorum
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import Disk
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan import guards, live
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.reliance import apiserver_on, endpoint_lists
from nornir_etcd.plan.clients import OtherClients
from nornir_etcd.plan.data.exchange import restart_waves
from nornir_etcd.plan.data.last_backup import last_backup_waves
from nornir_etcd.plan.data.progress import may_run, replaced_tokens
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.member_data import judge_data, lacks_log, suspects
from nornir_etcd.plan.members.absence import has_remains, is_running
from nornir_etcd.plan.members.data_directory import MOVE_AWAY, describe_contents
from nornir_etcd.plan.members.planner import Removal
from nornir_etcd.plan.step import Consent, Plan, Step, Waves, steps
from nornir_etcd.unknown import Maybe, Unknown


class LeasedApiServers(NamedTuple):
    """The addresses of the API servers that hold a lease in the cluster, wherever they run."""

    addresses: Maybe[tuple[str, ...]] = ()


def plan_retirement(desired: DesiredState, state: ClusterState, _store: StoreContent) -> Plan:
    """Plan to stop all members, to save their last backup, and to clear all hosts."""
    if refusals := tuple(_unclear_hosts(desired, state)):
        return Plan(refusals=refusals, final=True)
    remaining = list(filter(has_remains, state.members))
    if not remaining:
        return Plan()
    # An interrupted run has removed some definitions, so only the other hosts can still match the inventory.
    stopped = {member.name for member in state.members if not member.has_definition and not is_running(member)}
    excused = {*stopped, state.name} if stopped else set()
    foreign = (refusal for refusal in guards.unknown_start(desired, state) if refusal.host not in excused)
    restart = _restart_waves(state)
    silent = () if restart else _silent_cluster(state)
    if refusals := (*foreign, *_users(desired, state), *_unclear_members(state), *silent):
        return Plan(refusals=refusals, final=True)
    backup = last_backup_waves(state)
    saved = "with a last backup" if backup or restart else _without_backup(state)
    text = f"all members stop for good, {saved}; their data is renamed, and their certificates are removed"
    consents: tuple[Consent, ...] = (Consent("restore", state.name, text),)
    notes: tuple[str, ...] = (
        "its backups, the files on this machine, and the renamed data on the hosts stay until you delete them",
    )
    if problem := desired.get(OtherClients, default=OtherClients()).problem:
        consents = (Consent("clients", state.name, problem, remedy="stop them, or give them another etcd"), *consents)
        notes = (problem, *notes)
    if not backup and not restart and _may_serve(state):
        remedy = "`nornir-etcd verify` shows what to repair"
        consents = (Consent("loss", state.name, f"it would be retired {saved}", remedy=remedy), *consents)
    clearing = steps(remaining, Action.RETIRE_MEMBER, "all members are absent: the cluster ends")
    if restart:
        note = "the members were stopped, maybe without a last backup: they start again, and are then retired"
        stopping = steps(remaining, Action.STOP_MEMBER, "so that no write can follow the last backup")
        saving = (Step(_newest_stopped(state), Action.SAVE_LAST_BACKUP, "the cluster's last backup"),)
        waves = (*restart, stopping, saving, clearing)
        return Plan(waves, notes=(note, *notes), consents=consents, again=True, horizon=len(restart))
    return Plan((*backup, clearing), notes=notes, consents=consents)


def _without_backup(state: ClusterState) -> str:
    if state.phase == "live":
        return "without a last backup, because no member that answers has sound data"
    if any(member.is_stopped for member in state.members):
        return "without another backup, because too few members are left for a quorum"
    return "without a last backup, because no quorum answers"


def _may_serve(state: ClusterState) -> bool:
    """Whether the cluster serves, or has enough members to serve again: they may be starting, or electing a leader."""
    startable = sum(map(may_run, _undamaged(state)))
    return state.phase == "live" or startable >= state.cluster.quorum


def can_restart(state: ClusterState) -> bool:
    """Whether an interrupted run has ended the quorum, and starting the stopped members may bring it back."""
    if state.phase == "live" or any(map(replaced_tokens, state.members)):
        return False
    startable = [member for member in _undamaged(state) if member.is_stopped or may_run(member)]
    return any(member.is_stopped for member in startable) and len(startable) >= state.cluster.quorum


def _undamaged(state: ClusterState) -> list[MemberState]:
    """Return the members that have data on which etcd may start."""
    verdicts = judge_data(state)
    return [member for member in state.members if member.has_data and verdicts[member.name].state != "damaged"]


def _restart_waves(state: ClusterState) -> Waves:
    """Return the waves that start the members which an interrupted run has stopped; none unless `can_restart`.

    One member's answer proves the quorum. Others may be damaged, so only one is awaited.
    """
    if not can_restart(state):
        return ()
    return restart_waves(state, state.on({_newest_stopped(state)}), suspects(state))


def _newest_stopped(state: ClusterState) -> str:
    """Return the host of the stopped member that is most likely to start: it has sound data, and the newest log."""
    verdicts = judge_data(state)

    def fitness(host: str) -> tuple[bool, bool, tuple[int, int]]:
        disk = state.observation.disks.get(host)
        verdict = verdicts[host]
        return verdict.can_start, verdict.state != "damaged", disk.log.rank if isinstance(disk, Disk) else (0, 0)

    return max((member.name for member in state.members if member.is_stopped and member.has_data), key=fitness)


def _unclear_hosts(desired: DesiredState, state: ClusterState) -> Iterator[Refusal]:
    if desired.get(Removal).purge:
        remedy = f"leave out {argument('purge')}"
        yield Refusal("retirement.purge", state.name, "the data of a whole cluster is never deleted", remedy=remedy)
    if unselected := sorted({member.name for member in state.members} - desired.scope):
        fault = f"a cluster is retired as a whole, and the selection leaves out {', '.join(unselected)}"
        yield Refusal("selection.partial", state.name, fault, remedy="select all its hosts")
    for member in state.members:
        if member.host.error is not None:
            yield member.host.unreadable
        elif isinstance(member.data, Unknown):
            yield Refusal("data.unreadable", member.name, f"its data directory is unreadable: {member.data.reason}")


def _users(desired: DesiredState, state: ClusterState) -> Iterator[Refusal]:
    """Yield a refusal for each API server that uses the cluster, or may use it."""
    remedy = "stop it for good or give it another etcd, or set etcd_member to present again"
    lists = endpoint_lists(state)
    local = []
    for member in state.members:
        apiserver = apiserver_on(member)
        if isinstance(apiserver, Unknown):
            yield Refusal("retirement.in_use", member.name, f"an API server may use it: {apiserver.reason}")
        elif isinstance(apiserver, ApiServer) and any(endpoints.hosts_by_url for endpoints in lists[member.name]):
            local.append(member.name)
    addresses = desired.get(LeasedApiServers, default=LeasedApiServers(Unknown("it was not read"))).addresses
    if local:
        yield Refusal("retirement.in_use", state.name, f"an API server on {', '.join(local)} uses it", remedy=remedy)
    elif isinstance(addresses, Unknown):
        yield Refusal("retirement.in_use", state.name, f"an API server may use it: {addresses.reason}")
    elif addresses:
        problem = f"an API server at {', '.join(addresses)} uses it"
        yield Refusal("retirement.in_use", state.name, problem, remedy=f"{remedy}; its lease ends 15 s after it")


def _unclear_members(state: ClusterState) -> Iterator[Refusal]:
    """Yield a refusal if the hosts may not be exactly this cluster."""
    ids = [
        data.cluster_id for member in state.members if member.has_data and not isinstance(data := member.data, Unknown)
    ]
    cluster_id = state.cluster_id or max(ids, key=ids.count, default=0)
    for member in state.members:
        data = member.data
        if not isinstance(data, Unknown) and (
            (data.state == "other" and not lacks_log(data)) or (member.has_data and data.cluster_id != cluster_id)
        ):
            fault = f"its data directory holds data that is not this cluster's: {describe_contents(data)}"
            yield Refusal("data.foreign", member.name, fault, remedy=MOVE_AWAY)
    known = {entry.id for member in state.members if (entry := state.owner_of_data(member) or member.entry)}
    is_minority = sum(voter.id in known for voter in state.voters) < quorum(len(state.voters))
    for entry in live.entries_of(state):
        if entry.id not in known and (entry.runs or is_minority):
            problem = f"member {entry.label} ({', '.join(entry.peer_urls)}) is not in the inventory, and would stay"
            yield Refusal("member.unlisted", state.name, problem, remedy="add its host, with `etcd_member: absent`")


def _silent_cluster(state: ClusterState) -> Iterator[Refusal]:
    """Yield a refusal if the cluster may serve without our seeing that."""
    silent = silent_hosts(state)
    is_majority = 2 * len(silent) > sum(member.has_data for member in state.members)
    if state.phase != "live" and is_majority and any(_may_have_quorum(state, host) for host in silent):
        problem = f"etcd runs on {', '.join(silent)} and does not answer, so it cannot be backed up"
        remedy = "`nornir-etcd verify` shows why; if it cannot be repaired, stop etcd there by hand"
        yield Refusal("etcd.unreachable", state.name, problem, remedy=remedy)


def silent_hosts(state: ClusterState) -> list[str]:
    """Return the hosts on which etcd runs and does not answer."""
    return [member.name for member in state.members if is_running(member) and member.status is None]


def _may_have_quorum(state: ClusterState, host: str) -> bool:
    """Whether enough of the voters on a host's disk may run for a quorum.

    A member that restarts after an interrupted run has cleared the other hosts never answers: it waits for them.
    """
    disk = state.observation.disks.get(host)
    if not isinstance(disk, Disk) or not disk.members:
        return True
    stopped = {member.peer_url for member in state.members if member.host.is_idle}
    voters = [entry for entry in disk.members if not entry.is_learner]
    return sum(stopped.isdisjoint(entry.peer_urls) for entry in voters) >= quorum(len(voters))
