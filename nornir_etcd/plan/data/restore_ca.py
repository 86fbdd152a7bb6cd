"""Decides where the controller gets the cluster's CA for a restore, if it has none or an outdated one.

A new controller gets it from the backup. But if the tool of an adopted cluster has built that cluster again, the hosts
have a new CA, which their other certificates need. So the controller takes theirs, and no host gets another CA.
"""

from collections.abc import Iterable

from nornir_etcd.model.key_files import ca_fingerprints
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.certificates.ca_files import is_new
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.step import Step


def ca_step(state: ClusterState, store: StoreContent, restoration: Restoration) -> Step | None:
    """Return the step that gives the controller the cluster's CA; None if it has that CA, or cannot get it."""
    # Without its key, the backup's CA cannot issue a client certificate, so the controller needs one from a host.
    if members := hosts_with_other_ca(state, store.known or (restoration.cas if restoration.has_ca_key else ())):
        source = max(members, key=lambda member: member.host.has(member.paths.ca_keys[member.paths.trusted_ca]))
        reason = f"to copy etcd's CA to {store.directory}"
        if store.known:
            reason = f"the hosts have a new CA for etcd: {store.directory} gets it, and keeps the old one"
        return Step(source.name, Action.ADOPT_CA, reason)
    # With the other cluster's CA, every client of a new copy could read the original too.
    is_copy = restoration.manifest is not None and restoration.manifest.cluster != state.name
    has_certificates = any(member.host.has(member.paths.trusted_ca) for member in state.members)
    if restoration.cas and (store.is_borrowed or not store.known) and (has_certificates or not is_copy):
        return Step("", Action.RESTORE_CAS, "to give the controller the cluster's CAs from the backup")
    return None


def hosts_with_other_ca(state: ClusterState, known: Iterable[bytes] = ()) -> list[MemberState]:
    """Return the members of an adopted cluster if they all have the same CA, which is new to the controller.

    Args:
        state: the cluster's state.
        known: the CAs that the controller has or will have, besides the one with which it has connected.
    """
    members = [member for member in state.members if not is_new(member)]
    if state.cluster.managed or not state.cluster.has_mutual_tls or not members:
        return []
    first, *others = {
        ca_fingerprints(member.host.texts.get(member.paths.trusted_ca, "").encode()) for member in members
    }
    is_known = any(first & ca_fingerprints(pem) for pem in (*known, state.cluster.ca or b""))
    return members if first and not others and not is_known else []
