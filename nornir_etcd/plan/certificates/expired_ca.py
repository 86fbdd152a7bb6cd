"""Plans the way out of a CA that has expired.

No new connection to etcd succeeds then, so a rotation is no longer possible. But the CA can be signed again with its
own key (`pki.expired_ca`), and all certificates below it stay valid. The work has three parts, and each is planned from
what the hosts show, so the same command continues an interrupted run:

1. The controller's copy of the CA is signed again.
2. The hosts get it like any other file that differs. Each keeps the replaced file as `ca.crt.former`.
3. etcd and the API servers read their CAs only when they start. Those that are older than that file are restarted.

All members restart together: one that has restarted is rejected by those that have not.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.model.paths import former_ca, is_of_kubernetes
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.start import LastStart
from nornir_etcd.pki.certificate import subject_of
from nornir_etcd.pki.chain import is_root
from nornir_etcd.pki.expired_ca import cas_in, has_expired_ca, is_same_ca, newest_version, with_issuers
from nornir_etcd.pki.store_content import CA_KEYS
from nornir_etcd.pki.trust import CLUSTER
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.certificates import plan_apiserver_rotation
from nornir_etcd.plan.certificates.ca_rotation import drift_refusals
from nornir_etcd.plan.certificates.judgement import ca_path, certificate_path, checked_ports, signing_ca
from nornir_etcd.plan.deployment.diffs import definition_diffs
from nornir_etcd.plan.deployment.rolling_restart import plan_starts
from nornir_etcd.plan.desired import Attended
from nornir_etcd.plan.step import Consent, Plan, Step, steps
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from datetime import datetime

    from cryptography import x509

    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.state import ClusterState
    from nornir_etcd.pki.store_content import StoreContent
    from nornir_etcd.plan.desired import DesiredState

RUN_CERTS = "run `nornir-etcd certs`"
_RESTARTS = "all members and their API servers restart together, so clients that are still connected lose etcd briefly"


class CaCopies(NamedTuple):
    """The paths of all files that have the expired CAs, by host."""

    paths: Mapping[str, Maybe[tuple[str, ...]]]


def expired_cas(state: ClusterState, store: StoreContent, now: datetime) -> list[x509.Certificate]:
    """Return the expired CAs in the controller's folder on which the members' certificates depend."""
    known = b"".join(store.known)
    leaves = [
        member.host.texts.get(certificate_path(member, port), "").encode()
        for member in state.members
        for port in checked_ports(member)
    ]
    signers = cas_in(signing_ca(leaf, known) for leaf in leaves)
    if state.cluster.managed:
        signers += cas_in([store.ca.certificate or b""])[:1]
    in_store = cas_in(store.known)
    return [ca for ca in with_issuers(signers, in_store) if newest_version(ca, in_store).not_valid_after_utc <= now]


def version_on_hosts(ca: x509.Certificate, state: ClusterState, now: datetime) -> x509.Certificate | None:
    """Return a valid version of an expired CA that a host has, because somebody has signed it again; else None."""
    texts = (member.host.texts.get(path, "") for member in state.members for path in _ca_paths(member))
    newest = newest_version(ca, cas_in(text.encode() for text in texts))
    return newest if newest.not_valid_after_utc > now else None


def authority_of(ca: x509.Certificate, store: StoreContent) -> str:
    """Return the name under which the controller's folder has a CA: the one with its key, if there is one."""
    files = {name: cas_in([pair.certificate or b""]) for name, pair in store.authorities.items()}
    names = [name for name, cas in files.items() if ca in cas]
    return min(names, key=lambda name: not is_same_ca(files[name][0], ca))


def plan_signing(desired: DesiredState, state: ClusterState, store: StoreContent) -> Plan | None:
    """Plan to sign the expired CAs again, or refuse with the steps for a person; None if no CA has expired."""
    expired = expired_cas(state, store, desired.now)
    if not expired:
        return None
    unsigned = [ca for ca in expired if version_on_hosts(ca, state, desired.now) is None]
    if refusals := tuple(_signing_refusals(unsigned, desired, state, store)):
        return Plan(refusals=refusals, final=True)
    facts = "; ".join(map(_expiry, expired))
    if not unsigned:
        return Plan(((Step("", Action.RENEW_CA, f"{facts}, and a host has a newer certificate of it"),),), again=True)
    days = state.members[0].settings.etcd_ca_days
    step = Step("", Action.RENEW_CA, f"{facts}: it is signed again with its own key, for {days} days (etcd_ca_days)")
    consent = Consent("certificates", state.name, f"{facts}; it will be signed again and installed; {_RESTARTS}")
    planned = Plan(((step,),), notes=(f"next, every host gets it, and {_RESTARTS}",), again=True, consents=(consent,))
    return planned.noting([step], _notes_on_clients(desired, state, store))


def _expiry(ca: x509.Certificate) -> str:
    return f"the CA '{subject_of(ca)}' expired on {ca.not_valid_after_utc:%Y-%m-%d}"


def _signing_refusals(
    cas: Sequence[x509.Certificate], desired: DesiredState, state: ClusterState, store: StoreContent
) -> Iterator[Refusal]:
    for ca in cas:
        if desired.find(Attended) is None:
            yield Refusal("ca.expired", state.name, _expiry(ca), remedy=RUN_CERTS)
        elif obstacle := _obstacle(ca, desired, state, store):
            yield Refusal("ca.expired", state.name, f"{_expiry(ca)}, and {obstacle}", remedy=_manual_steps(ca, store))
    if cas and (unselected := sorted({member.name for member in state.members} - desired.scope)):
        problem = f"a CA is replaced on all members, the selection leaves out {', '.join(unselected)}"
        yield Refusal("selection.partial", state.name, problem, remedy="select all its hosts")


def _obstacle(ca: x509.Certificate, desired: DesiredState, state: ClusterState, store: StoreContent) -> str:
    """Return why this program does not sign a CA again; empty if it does."""
    name = authority_of(ca, store)
    pair = store.authorities[name]
    if not is_root(ca):
        return "only its issuer can sign it again"
    if state.cluster.managed and name == CLUSTER:
        return "it is not etcd's alone: it is the cluster's CA"
    copies = desired.get(CaCopies, default=CaCopies({}))
    for host, paths in () if state.cluster.managed else copies.paths.items():
        if isinstance(paths, Unknown):
            return f"it is not known who else uses it: {paths.reason}"
        if shared := next(filter(is_of_kubernetes, paths), ""):
            return f"it is not etcd's alone: Kubernetes has it in {shared} on {host}"
    if pair.key is None or not is_same_ca(cas_in([pair.certificate or b""])[0], ca):
        return f"its key is not at {store.folder_of(name) / CA_KEYS[0]}"
    return ""


def _manual_steps(ca: x509.Certificate, store: StoreContent) -> str:
    file = store.folder_of(authority_of(ca, store)) / "ca.pem"
    signer = "-signkey ITS_KEY" if is_root(ca) else "-CA ITS_ISSUER -CAkey THE_ISSUERS_KEY -CAcreateserial"
    return (
        f"1. sign it again with the same name and key: `openssl x509 -in ITS_CERTIFICATE {signer} -days 3650`; "
        f"2. put the result in place of the expired certificate in {file}; "
        f"3. {RUN_CERTS}, which installs it and restarts etcd; "
        f"4. give it to all other programs that trust this CA, and restart them"
    )


def _notes_on_clients(desired: DesiredState, state: ClusterState, store: StoreContent) -> Iterator[str]:
    copies = desired.get(CaCopies, default=CaCopies({})).paths
    others = {
        path
        for member in state.members
        if not isinstance(paths := copies.get(member.name, ()), Unknown)
        for path in paths
        if not path.startswith(tuple(map(member.host.real_path, _ca_paths(member))))
        if member.paths.foreign or not path.startswith(f"{member.paths.etcd}/")
    }
    on_hosts = f"; the hosts also have it in {', '.join(sorted(others))}" if others else ""
    new = store.folder_of(store.trust.signer) / "ca.pem"
    yield f"other clients of etcd still have the expired CA: give them {new}, and restart them{on_hosts}"


def plan_restarts(desired: DesiredState, state: ClusterState, store: StoreContent) -> Plan:
    """Plan to restart the members that still run with a replaced CA file and do not serve, then the API servers."""
    outdated = [member for member in state.on(desired.scope) if has_former_ca(member)]
    locked_out = [member for member in outdated if _is_locked_out(member, state, desired.now)]
    if not locked_out:
        notes = _peer_ca_notes(outdated, desired.now)
        planned = Plan(_apiserver_waves(desired, state, store), notes=tuple(notes))
    elif state.cluster.managed:
        diffs = definition_diffs(state, desired.definitions, frozenset(member.name for member in locked_out))
        waves, refusals = plan_starts(state, diffs)
        refusals += drift_refusals(desired, locked_out)
        planned = Plan(refusals=tuple(refusals)) if refusals else Plan(tuple(filter(None, waves)), again=True)
    elif others := [member.name for member in locked_out if not member.deploy_mode.can_start]:
        problem = f"etcd on {', '.join(others)} still runs with the former CA, and nornir-etcd does not start it"
        return Plan(refusals=(Refusal("ca.not_loaded", state.name, problem, remedy="restart them all together"),))
    else:
        planned = Plan((steps(locked_out, Action.RESTART_MEMBER, "it still runs with the former CA"),), again=True)
    if planned.steps and desired.find(Attended) is None:
        return Plan(refusals=(Refusal("ca.not_loaded", state.name, "the former CA is still in use", remedy=RUN_CERTS),))
    hosts = ", ".join(dict.fromkeys(step.host for step in planned.steps))
    subject = "etcd" if locked_out else "the API server"
    consent = Consent("certificates", state.name, f"{subject} on {hosts} will restart at once, to read the new CA file")
    return planned._replace(consents=(consent,)) if planned.steps else planned


def may_need_restart(member: MemberState, now: datetime) -> bool:
    """Whether a member may run with a wrong CA file: it rejects the controller, or a CA in such a file has expired."""
    texts = (member.host.texts.get(path, "").encode() for path in _ca_paths(member))
    return _rejects_controller(member) or any(has_expired_ca(text, now) for text in texts)


def _ca_paths(member: MemberState) -> list[str]:
    return [ca_path(member, port) for port in checked_ports(member)]


def _replaced_at(member: MemberState, path: str) -> float:
    """Return when a CA file was last replaced, in seconds since the epoch by the host's clock; 0 if it never was."""
    return member.host.files[former_ca(path)].mtime if member.host.has(former_ca(path)) else 0.0


def has_former_ca(member: MemberState) -> bool:
    """Whether the member's etcd runs, and has started before one of its CA files was replaced."""
    container = member.host.container
    last = member.host.last_start
    if container is None or not container.running:
        return False
    started_at = container.created_ns / 1e9 or (last.started_at if isinstance(last, LastStart) else 0.0)
    return any(0 < started_at < _replaced_at(member, path) for path in _ca_paths(member))


def _rejects_controller(member: MemberState) -> bool:
    return member.endpoint.refusal is not None and member.endpoint.refusal.cause == "tls"


def _is_locked_out(member: MemberState, state: ClusterState, now: datetime) -> bool:
    """Whether a member's former CA keeps it from serving. If it has started after the expiry, it finds no peers."""
    had_expired = any(_had_expired(member, path, now) for path in _ca_paths(member))
    return _rejects_controller(member) or (had_expired and member.name not in state.healthy)


def _had_expired(member: MemberState, path: str, now: datetime) -> bool:
    return has_expired_ca(member.host.texts.get(former_ca(path), "").encode(), now)


def _peer_ca_notes(outdated: Sequence[MemberState], now: datetime) -> Iterator[str]:
    """Yield a note if only the peers' CA had expired. The cluster then serves, and the gate stops no majority of it."""
    if names := [member.name for member in outdated if _had_expired(member, member.paths.peer_trusted_ca, now)]:
        problem = f"{', '.join(names)} still run with the expired CA of their peers, and accept no new connection"
        yield f"{problem}: restart them all together, at a time when etcd may be away briefly"


def _apiserver_waves(desired: DesiredState, state: ClusterState, store: StoreContent) -> tuple[tuple[Step, ...], ...]:
    members = [member for member in state.on(desired.scope) if _has_outdated_apiserver(member, desired.now)]
    if not members or state.phase != "live":
        return ()
    if state.cluster.managed:  # Their manifests record the CAs, as after a rotation.
        return plan_apiserver_rotation(state, store, [member.name for member in members]).restarts
    step = Step("", Action.RESTART_APISERVER, "it still runs with the expired CA")
    return (tuple(replace(step, host=member.name) for member in members),)


def _has_outdated_apiserver(member: MemberState, now: datetime) -> bool:
    apiserver = member.host.apiserver
    if not isinstance(apiserver, ApiServerState) or not isinstance(apiserver.manifest, ApiServer):
        return False
    path = apiserver.manifest.files["etcd-cafile"]
    container = apiserver.container
    is_older = container is not None and container.running and container.created_ns / 1e9 < _replaced_at(member, path)
    return is_older and _had_expired(member, path, now)
