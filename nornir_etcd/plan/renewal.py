"""Plans the commands for certificates: a renewal, and the rotation of a CA."""

from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.pki.trust import CLUSTER
from nornir_etcd.plan.apiserver.certificates import plan_apiserver_rotation
from nornir_etcd.plan.certificates import ca_rotation, expired_ca
from nornir_etcd.plan.certificates.issue import plan_certificates
from nornir_etcd.plan.certificates.lost_key import LostKey, plan_new_ca
from nornir_etcd.plan.data.backup import backup_sender
from nornir_etcd.plan.deploy import plan_deploy
from nornir_etcd.plan.deployment import (
    ansible_role,
    origin,
)
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Plan, ordered_waves


def plan_renewal(desired: DesiredState, state: ClusterState, store: StoreContent) -> Plan:
    """Plan to issue and install the certificates that are missing, flawed or due. Only a new CA file restarts etcd."""
    if signing := expired_ca.plan_signing(desired, state, store):
        return signing
    planned = plan_certificates(desired, state, store, required=True)
    unclaimed = origin.unclaimed_data_refusals(state, {step.host for step in planned.place})
    if refusals := (*planned.refusals, *ansible_role.role_refusals(state), *unclaimed):
        return Plan(refusals=refusals)
    notes = (*(ansible_role.role_notes(state, {}) if planned.place else ()), *planned.notes)
    if waves := ordered_waves(planned.issue, planned.copy_waves(state)):
        again = any(expired_ca.may_need_restart(member, desired.now) for member in state.on(desired.scope))
        return Plan(waves, notes=notes, again=again, consents=planned.consents)
    restarts = expired_ca.plan_restarts(desired, state, store)
    return restarts._replace(notes=(*notes, *restarts.notes))


def plan_rotation(desired: DesiredState, state: ClusterState, store: StoreContent) -> Plan:
    """Plan what is missing in the current phase of a CA rotation; if nothing is, plan the next phase."""
    if role_refusals := ansible_role.not_taken_over_refusals(state, desired.scope):
        return Plan(refusals=tuple(role_refusals))
    refusals = list(ca_rotation.rotation_refusals(desired, state, store))
    if unselected := {member.name for member in state.members} - desired.scope:
        fault = f"a CA is rotated on all members, the selection leaves out {', '.join(sorted(unselected))}"
        refusals.append(Refusal("selection.partial", state.name, fault, remedy="select all its hosts"))
    if refusals:
        return Plan(refusals=tuple(refusals))
    if store.lacks_newest_key:
        return plan_new_ca(desired.get(LostKey), state)
    planned = plan_deploy(desired, state, store)
    if planned.refusals or planned.steps:
        return planned._replace(again=True)
    clients = plan_apiserver_rotation(state, store, desired.scope)
    # Until a rotation begins, API servers may keep the files that another tool gave them.
    is_due = store.trust.phase != "settled" or bool(clients.with_other_cas)
    if clients.restarts and is_due and store.trust.trusted != (CLUSTER,):
        return Plan(waves=clients.restarts, again=True)
    return ca_rotation.next_phase(desired, state, store, clients, backup_sender(state, desired.scope))
