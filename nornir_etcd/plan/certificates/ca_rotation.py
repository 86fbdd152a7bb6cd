"""Plans the next phase of a CA rotation.

etcd reads its trusted CAs only when it starts, and members restart one at a time. If the CA were replaced in one step,
restarted members and the remaining ones would reject each other.

The invariant is that every member trusts the CA of every certificate in use. So a rotation has three phases (see
`nornir_etcd.pki.trust`), and a phase begins only when every member is healthy and runs with the previous one. For
example, from the CA "old" to the CA "new":

    step            trusted    signs   trust.phase   work on the hosts
    (before)        old        old     settled
    ADD_CA          old, new   old     trust-both    copy both CAs, restart in turn
    SWITCH_SIGNER   old, new   new     new-leaves    copy new certificates, no restart
    RETIRE_CA       new        new     settled       copy the new CA alone, restart in turn
    SAVE_BACKUP     new        new     settled       none: the backup has the new CA's key

This module plans only the steps in the first column, which change the controller's folder. The work on the hosts is
planned like any other difference between the expected and the actual state, so an interrupted run can be continued.
Before a step that would lock a client out, the rotation pauses: see `_pause`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.exceptions import argument
from nornir_etcd.model.clients import ConnectedClients
from nornir_etcd.model.definition import starts_alike, without_ca_fingerprint
from nornir_etcd.model.new_definitions import for_selinux
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.rotation import rotation_phase
from nornir_etcd.model.state import ClusterState, no_quorum_refusal
from nornir_etcd.model.uneditable import Uneditable
from nornir_etcd.pki.certificate import CertificateInfo, describe, trust_anchors
from nornir_etcd.pki.trust import CLUSTER
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.certificates import ApiServers, plan_apiserver_rotation
from nornir_etcd.plan.certificates.choice import describe_next_ca
from nornir_etcd.plan.certificates.installed import how_to_get_ca
from nornir_etcd.plan.clients import client_notes
from nornir_etcd.plan.quorum import HEALTHY_FIRST, runtime_refusal
from nornir_etcd.plan.step import Plan, Step

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.pki.store_content import StoreContent
    from nornir_etcd.plan.desired import DesiredState

MANUAL_ROTATION_URL = "https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/"
"""The guide to replacing a CA by hand. Neither kubeadm nor kubespray has a command for that."""

MIN_CA_AGE_HOURS = 24
"""A younger CA counts as the result of this rotation, so that repeating the command does not create another CA."""


class RotationOptions(NamedTuple):
    """The operator's confirmations for a CA rotation.

    Attributes:
        clients_trust_new: all clients trust the new CA.
        clients_use_new: all clients have certificates from the new CA.
        force: replace even a new CA.
        accept_new_ca: the key of the present CA is lost, and not merely missing from this copy of the workspace.
    """

    clients_trust_new: bool = False
    clients_use_new: bool = False
    force: bool = False
    accept_new_ca: bool = False

    @property
    def is_confirmed(self) -> bool:
        """Whether the clients are ready for all phases."""
        return self.clients_trust_new and self.clients_use_new


class RotationSeen(NamedTuple):
    """The input of a run that has seen a rotation in progress. It finishes that rotation, and begins no other.

    The new CA may be older than `MIN_CA_AGE_HOURS` by then, and what the operator has confirmed only holds for that CA.
    """


def is_rotating(state: ClusterState, store: StoreContent) -> bool:
    """Return whether a rotation is in progress, even if only the last restarts of API servers are missing."""
    if rotation_phase(state.cluster, store, state.observation) != "settled":
        return True
    return bool(plan_apiserver_rotation(state, store, ()).with_other_cas)


def rotation_refusals(desired: DesiredState, state: ClusterState, store: StoreContent) -> Iterator[Refusal]:
    """Yield why the CA of a cluster cannot be rotated now, one line each."""
    settings = state.members[0].settings
    if not state.cluster.managed:
        why = f"another tool built this cluster (etcd_preset is '{settings.etcd_preset}'), so its CA is not rotated"
        yield Refusal("rotation.foreign", state.name, why, remedy=f"follow {MANUAL_ROTATION_URL}")
        return
    if store.lacks_newest_key and not desired.get(RotationOptions).accept_new_ca:
        why = f"{store.directory} does not have the key of etcd's CA"
        yield Refusal("ca.missing", state.name, why, remedy=how_to_get_ca(settings))
        return
    if settings.etcd_ca == "cluster":
        why = "etcd shares its CA with Kubernetes (etcd_ca is 'cluster'), and that CA is not replaced"
        yield Refusal(
            "rotation.shared_ca", state.name, why, remedy="remove etcd_ca from the inventory to give etcd its own CA"
        )
    if store.ca.certificate is None or state.phase != "live":
        yield no_quorum_refusal(state, HEALTHY_FIRST)
        return
    for member in state.members:
        # Only the runtime shows which CAs a member has loaded, so no phase could be completed without it.
        if member.host.error is None and (refusal := runtime_refusal(member)):
            yield refusal
    yield from drift_refusals(desired, state.members)


def drift_refusals(desired: DesiredState, members: Iterable[MemberState]) -> Iterator[Refusal]:
    """Yield a refusal for each member whose restart with new CAs would also change something else."""
    for member in members:
        expected = desired.definitions[member.name]
        if member.definition is None:
            continue
        # A Pod gets its SELinux type with any restart.
        definitions = [member.definition, *_with_selinux_type(member)]
        if not any(
            starts_alike(without_ca_fingerprint(text), without_ca_fingerprint(expected)) for text in definitions
        ):
            fault = f"{member.paths.definition} differs from the inventory in more than the CA"
            yield Refusal("rotation.drift", member.name, fault, remedy="run `nornir-etcd deploy` first")


def _with_selinux_type(member: MemberState) -> Iterator[str]:
    with suppress(Uneditable):
        yield for_selinux(member.definition or "", member)


def incomplete_phase_refusals(state: ClusterState) -> list[Refusal]:
    """Return a refusal for each member that is not known to be healthy and to trust the current CAs.

    Correct files are not enough: a process that was started before they changed still trusts the previous CAs.
    """
    refusals = []
    for member in state.members:
        if refusal := runtime_refusal(member):
            refusals.append(refusal)
        elif member.is_overdue:
            fault = f"etcd has not restarted since its {member.deploy_mode.noun} changed, and trusts other CAs"
            refusals.append(
                Refusal("member.overdue", member.name, fault, remedy=f"see `{member.deploy_mode.start_log}`")
            )
    unhealthy = [member.name for member in state.members if member.name not in state.healthy]
    return refusals or [
        Refusal(
            "member.unhealthy",
            name,
            "does not answer, and the next phase needs every member",
            remedy="see its log",
        )
        for name in unhealthy
    ]


def next_phase(
    desired: DesiredState, state: ClusterState, store: StoreContent, clients: ApiServers, sender: str
) -> Plan:
    """Return the step that begins the next phase, or a note if there is none or clients are not ready for it.

    Args:
        desired: the expected state, and what the operator has confirmed.
        state: a state in which the current phase is complete.
        store: the CAs and certificates in the controller's folder.
        clients: the API servers on the hosts; they must have everything for the current phase.
        sender: the host whose member sends its database for a backup.
    """
    if refusals := incomplete_phase_refusals(state):
        return Plan(refusals=tuple(refusals))
    if store.trust.phase == "settled" and desired.find(RotationSeen) is not None:
        return _last_step(state, store, clients, sender)
    if store.trust.phase == "settled" and (reason := _reason_not_to_begin(desired, store)):
        return Plan(notes=(*clients.unready, reason))
    if pause := _pause(desired, store):
        return Plan(
            notes=(*clients.unready, *client_notes(desired.find(ConnectedClients), state, clients.hosts), pause)
        )
    new_ca = describe_next_ca(state.members[0].settings, store)
    signer = _signing_ca(store).subject
    formers = ", ".join(store.trust.trusted[:-1])
    action, reason, next_steps_note = {
        "settled": (
            Action.ADD_CA,
            f"phase 1 of 3: make {new_ca}, and trust it beside '{signer}', which continues to sign",
            "next, every host gets both CAs and the members restart in turn; phases 2 and 3 are planned after that",
        ),
        "trust-both": (
            Action.SWITCH_SIGNER,
            f"phase 2 of 3: the new CA signs instead of '{signer}', and every certificate is issued again",
            "next, every host gets new certificates, without a restart; phase 3 is planned after that",
        ),
        "new-leaves": (
            Action.RETIRE_CA,
            f"phase 3 of 3: only '{signer}' is trusted; the files of the former CA ({formers}) stay",
            "next, every host gets only the new CA and the members restart in turn",
        ),
    }[store.trust.phase]
    return Plan(waves=((Step("", action, reason),),), notes=(next_steps_note,), again=True)


def _last_step(state: ClusterState, store: StoreContent, clients: ApiServers, sender: str) -> Plan:
    """Plan the backup that ends a rotation. Without it, the new CA's key would be lost with this machine."""
    notes = (*clients.unready, f"the rotation is complete: only '{_signing_ca(store).subject}' is trusted")
    if declined := _declined_backup_note(state):
        return Plan(notes=(*notes, declined))
    step = Step(sender, Action.SAVE_BACKUP, "so that a backup has the new CA's key")
    return Plan(((step,),), notes=notes)


def _declined_backup_note(state: ClusterState) -> str:
    """Return what to do because backups must not have the keys of CAs; empty if they have them."""
    settings = state.members[0].settings
    if settings.etcd_backup_content == "all":
        return ""
    problem = f"no backup gets the new CA's key, because etcd_backup_content is `{settings.etcd_backup_content}`"
    return f"{problem}: keep a copy of {settings.generate_certs_dir} on another machine"


def with_backup_note(planned: Plan, _desired: DesiredState, state: ClusterState) -> Plan:
    """Announce the rotation's backup in a plan that ends before it, so that a dry run shows it."""
    if not planned.again:
        return planned
    note = _declined_backup_note(state) or "the rotation ends with a backup, which has the new CA's key"
    return planned._replace(notes=(*planned.notes, note))


def _pause(desired: DesiredState, store: StoreContent) -> str:
    """Return what clients need before the next phase; empty if they need nothing, or the operator has confirmed it.

    The connections cannot replace that confirmation: a client may only connect now and then.
    """
    phase = store.trust.phase
    rotation = desired.get(RotationOptions)
    again = "then run the same command again with"
    if phase == "trust-both" and not rotation.clients_trust_new and not _is_below_former_ca(store):
        pause = f"paused: make every client of etcd trust {store.directory / 'trusted.pem'}"
        return f"{pause}, {again} {argument('clients_trust_new', '=True')}, to serve new certificates"
    if phase == "new-leaves" and not rotation.clients_use_new:
        folder = store.directory / "authorities" / store.trust.signer
        pause = f"paused: give every client of etcd a certificate signed by '{_signing_ca(store).subject}' ({folder})"
        return f"{pause}, {again} {argument('clients_use_new', '=True')}, to refuse certificates of the former CA"
    return ""


def _is_below_former_ca(store: StoreContent) -> bool:
    """Whether the former CA has signed the new one. Clients then accept the new certificates without any change."""
    *formers, new = (store.split_ca(name)[0] for name in store.trust.trusted)
    return all(trust_anchors(new, former) for former in formers)


def _reason_not_to_begin(desired: DesiredState, store: StoreContent) -> str:
    """Return why no new rotation begins; empty if one does."""
    signer = _signing_ca(store)
    age = (desired.now - signer.not_before).total_seconds() / 3600
    if store.trust.signer == CLUSTER or desired.get(RotationOptions).force or age >= MIN_CA_AGE_HOURS:
        return ""
    remedy = f"to replace a CA that is younger than {MIN_CA_AGE_HOURS} hours, pass {argument('force', '=True')}"
    return f"nothing to rotate: the only CA, '{signer.subject}', was made {age:.1f} hours ago; {remedy}"


def _signing_ca(store: StoreContent) -> CertificateInfo:
    assert store.ca.certificate is not None  # noqa: S101 - `rotation_refusals` has checked that
    return describe(store.ca.certificate)
