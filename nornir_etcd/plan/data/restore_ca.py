"""Decides where the controller gets the cluster's CA for a restore, if it has none or an outdated one.

A new controller gets it from a backup. But if the tool of an adopted cluster has built that cluster again, the hosts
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
from nornir_etcd.plan.data.saved_cas import restore_cas_step
from nornir_etcd.plan.step import Step


def ca_step(state: ClusterState, store: StoreContent, restoration: Restoration) -> Step | None:
    """Return the step that gives the controller the cluster's CA; None if it has that CA, or cannot get it."""
    if members := hosts_with_other_ca(state, store.known or restoration.cas):
        source = max(members, key=lambda member: member.host.has(member.paths.ca_keys[member.paths.trusted_ca]))
        reason = f"to copy etcd's CA to {store.directory}"
        if store.known:
            reason = f"the hosts have a new CA for etcd: {store.directory} gets it, and keeps the old one"
        return Step(source.name, Action.ADOPT_CA, reason)
    if restoration.cas and (
        lacks_signing_key(state, store) or (state.cluster.managed and not _has_signer(store, restoration))
    ):
        return restore_cas_step(restoration.cas_from)
    return None


def _has_signer(store: StoreContent, restoration: Restoration) -> bool:
    return ca_fingerprints(store.ca.certificate or b"") == ca_fingerprints(restoration.cas[0])


def has_no_certificates(state: ClusterState) -> bool:
    """Whether no host of a cluster that this program manages shows a CA, so that the restore decides about it."""
    return state.cluster.managed and not any(member.host.has(member.paths.trusted_ca) for member in state.members)


def lacks_signing_key(state: ClusterState, store: StoreContent) -> bool:
    """Whether the controller needs the CAs' keys from a backup.

    A folder that has only the certificates may be meant to be without keys. It only gets them if a host needs a
    signature.
    """
    if store.is_borrowed or not store.known:
        return True
    needs_signature = not all(member.host.has(member.paths.certificate) for member in state.members)
    return state.cluster.managed and store.ca.key is None and needs_signature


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
