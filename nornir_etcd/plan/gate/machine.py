"""Checks for the dangers of stopping a whole machine."""

from collections.abc import Sequence
from datetime import UTC, datetime
from itertools import combinations

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.machine import OtherEtcd, OtherMember
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.pki.certificate import describe
from nornir_etcd.plan.apiserver.owners import parse_endpoint
from nornir_etcd.plan.apiserver.reliance import apiserver_on, apiservers_failing_without
from nornir_etcd.plan.boot import starter_fault
from nornir_etcd.plan.gate.links import SEE_THE_LOGS
from nornir_etcd.plan.gate.question import Objection, Question, main_objection
from nornir_etcd.plan.quorum import Margin
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.unknown import Maybe, Unknown

ETCDCTL_REMEDY = "check that cluster with `etcdctl endpoint health --cluster`"
SSH_REMEDY = "make the host reachable over SSH"


def is_switched_off(member: MemberState) -> bool:
    """Whether a host answers neither over SSH nor as a member, as if it was down."""
    is_silent = member.host.refuses_ssh or isinstance(member.endpoint.client_port, Unknown)
    return member.host.error is not None and member.status is None and is_silent


def _boot_objection(fault: Maybe[Fault | None]) -> Objection | None:
    if isinstance(fault, Unknown):
        return Objection(f"it is not known whether it starts at boot: {fault.reason}", certainty="unseen")
    return Objection(f"it would not come back: {fault.reason}", fault.remedy) if fault else None


def expired_peer(question: Question) -> Objection | None:
    """Return an objection if a peer certificate has expired: open connections survive that, but new ones fail."""
    state = question.state
    now = datetime.fromtimestamp(state.observation.taken_at, tz=UTC)
    for member in state.on(state.healthy):
        pem = member.endpoint.served_peer
        if isinstance(pem, Unknown):
            pem = member.host.texts.get(member.paths.peer_certificate, "").encode()
        try:
            has_expired = describe(pem).not_after < now
        except PkiError, ValueError:  # `verify` reports a certificate that cannot be read.
            continue
        if has_expired:
            reason = f"it would not come back: the peer certificate of {member.name} has expired"
            return Objection(reason, "run `nornir-etcd certs renew` first")
    return None


def other_etcds(question: Question) -> Objection | None:
    """Return an objection if a cluster outside the inventory needs a member that runs on this machine."""
    member = question.member
    if member is None or is_switched_off(member):
        return None
    etcds = member.host.error or member.host.other_etcds
    if isinstance(etcds, Unknown):
        return Objection(f"it is not known which other etcds run on it: {etcds.reason}", SSH_REMEDY, "unseen")
    return main_objection(
        objection.within(f"it also runs {etcd.label}, which is not in the inventory")
        for etcd in etcds
        if (objection := _other_cluster_objection(etcd))
    )


def _other_cluster_objection(etcd: OtherEtcd) -> Objection | None:
    """Return why a cluster outside the inventory cannot do without its members on this machine."""
    if isinstance(etcd.members, Unknown):
        return Objection(f"its members are not known: {etcd.members.reason}", ETCDCTL_REMEDY, "unseen")
    voters = [member for member in etcd.members if not member.info.is_learner]
    elsewhere = [member for member in voters if not member.is_here]
    if len(elsewhere) == len(voters):
        return None
    staying = [member for member in elsewhere if member.healthy]
    margin = Margin(len(staying), len(voters))
    if margin.spare < 0:
        return _quorum_objection(elsewhere, margin)
    for first, second in combinations(staying, 2):
        if _is_disconnected(first, second) and _is_disconnected(second, first):
            return Objection(f"{first.info.label} and {second.info.label} are not connected", SEE_THE_LOGS)
    return _boot_objection(starter_fault(etcd.starter)) if etcd.starter else None


def _quorum_objection(elsewhere: Sequence[OtherMember], margin: Margin) -> Objection:
    unasked = [member.info.label for member in elsewhere if member.healthy is None]
    if margin.spare + len(unasked) >= 0:
        return Objection(f"the health of {', '.join(unasked)} is not known", ETCDCTL_REMEDY, "unseen")
    reason = f"its quorum would be lost ({margin})"
    if down := [member.info.label for member in elsewhere if member.healthy is False]:
        return Objection(
            f"{reason}: {', '.join(down)} {'are' if down[1:] else 'is'} not healthy", "make its members healthy first"
        )
    return Objection(reason, "stop that etcd first, if nothing needs it")


def _is_disconnected(source: OtherMember, target: OtherMember) -> bool:
    return not isinstance(source.connected, Unknown) and target.info.id not in source.connected


def serving_apiservers(question: Question) -> list[str]:
    """Return the other hosts whose API server is ready, and stays so without the machine."""
    parts = (question, *question.neighbours)
    ready = frozenset[str]().union(*(part.state.observation.ready_apiservers for part in parts))
    return [member.name for member in _independent_machines(question) if member.name in ready]


def _independent_machines(question: Question) -> list[MemberState]:
    """Return one member for each other machine whose API server, if it has any, needs no etcd on this machine."""
    parts = (question, *question.neighbours)
    failing = []
    for part in parts:
        failing += part.state.on(part.hosts | apiservers_failing_without(part.state, part.hosts))
    addresses = question.member.host.addresses if question.member else Unknown("no host")
    independent: list[MemberState] = []
    for member in (member for part in parts for member in part.state.members):
        if any(_is_same_machine(member, other) for other in (*failing, *independent)):
            continue
        if isinstance(addresses, Unknown) or not _only_uses(member, addresses):
            independent.append(member)
    return independent


def _is_same_machine(first: MemberState, second: MemberState) -> bool:
    addresses = first.host.addresses
    return first.name == second.name or (not isinstance(addresses, Unknown) and second.address in addresses)


def _only_uses(member: MemberState, addresses: frozenset[str]) -> bool:
    """Whether the API server on a member's host has an endpoint list that points only to the given addresses."""
    apiserver = apiserver_on(member)
    if not isinstance(apiserver, ApiServer):
        return False
    remote = {address for address in addresses if not is_loopback(address)}
    for servers in filter(None, apiserver.etcd_lists):
        places = map(parse_endpoint, servers)
        if all(place is not None and place.host in remote for place in places):
            return True
    return False


def lost_api(question: Question) -> Objection | None:
    """Return an objection if no API server would keep answering. Only static Pods on the members' hosts are seen."""
    if serving_apiservers(question) or question.accept_downtime:
        return None
    parts = (question, *question.neighbours)
    members = [member for part in parts for member in part.state.members]
    is_known = any(isinstance(member.host.apiserver, ApiServerState) for member in members)
    local_apiserver = (
        apiserver_on(question.member) if question.member and not is_switched_off(question.member) else None
    )
    if not is_known and not isinstance(local_apiserver, Unknown):
        return None
    unclear = {name: why for part in parts for name, why in part.state.observation.unclear_apiservers.items()}
    doubts = [local_apiserver.reason] if isinstance(local_apiserver, Unknown) and not is_known else []
    for member in _independent_machines(question):
        apiserver = apiserver_on(member)
        if member.name in unclear:
            doubts.append(f"{member.name}: {unclear[member.name]}")
        elif isinstance(apiserver, Unknown) and not is_switched_off(member):
            doubts.append(f"{member.name}: {apiserver.reason}")
    if doubts:
        return Objection(
            f"no other API server is known to be ready: {doubts[0]}",
            "check the others with `kubectl get --raw /readyz`",
            "unseen",
        )
    return Objection("no API server on another host is ready without it")
