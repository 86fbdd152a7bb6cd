"""Decides which kind of CA etcd gets.

`etcd_ca` chooses the CA of a new cluster, and the next CA of a rotation. It never changes the CA of a cluster that may
have clients: their certificates are from the CA that is there. If it is unset, etcd gets a CA of its own.
"""

from typing import NamedTuple

from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.paths import CA
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.pki.trust import CLUSTER
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.apiserver.endpoints import uses_this_cluster
from nornir_etcd.plan.apiserver.reliance import apiserver_on
from nornir_etcd.plan.step import Step
from nornir_etcd.settings import Settings


class FirstCas(NamedTuple):
    """The CAs to create for a cluster that has none.

    Attributes:
        steps: the steps that create them.
        uses_cluster_ca: whether the cluster's CA will sign, either the certificates or etcd's new CA.
    """

    steps: tuple[Step, ...]
    uses_cluster_ca: bool


def next_ca_kind(settings: Settings, store: StoreContent) -> str:
    """Return the value of `etcd_ca` that applies. If it is unset, a self-signed CA of etcd is followed by another."""
    newest = store.trust.trusted[-1]
    is_self_signed = newest != CLUSTER and not store.split_ca(newest)[1]
    return settings.etcd_ca or ("dedicated" if is_self_signed else "intermediate")


def makes_intermediate(settings: Settings, store: StoreContent) -> bool:
    """Whether the cluster's CA signs the next CA of etcd. Otherwise that CA is self-signed."""
    return next_ca_kind(settings, store) == "intermediate" and not store.no_intermediate_reason


def describe_next_ca(settings: Settings, store: StoreContent) -> str:
    """Return a phrase for the next CA of etcd, with the reason if it is not the kind that `etcd_ca` names."""
    if makes_intermediate(settings, store):
        return "a new CA below the cluster's"
    if next_ca_kind(settings, store) == "intermediate":
        return f"a new self-signed CA ({store.no_intermediate_reason})"
    return "a new CA"


def first_cas(state: ClusterState, store: StoreContent, *, is_restored: bool) -> FirstCas:
    """Return the CAs that a cluster still lacks. A cluster that is in use gets its own CA only from a rotation."""
    settings = state.members[0].settings
    if store.trust.signer != CLUSTER or store.is_borrowed:
        return FirstCas((), uses_cluster_ca=False)
    is_missing = store.ca.certificate is None
    cluster_ca = Step("", Action.MAKE_CA, f"{settings.generate_certs_dir} has no CA, and no host has one")
    if settings.etcd_ca == "cluster" or _may_have_clients(state, store, is_restored=is_restored):
        return FirstCas((cluster_ca,) if is_missing else (), uses_cluster_ca=True)
    if is_missing and next_ca_kind(settings, store) == "intermediate":
        below = Step("", Action.MAKE_ETCD_CA, "etcd gets a new CA below the cluster's, and trusts no other")
        return FirstCas((cluster_ca, below), uses_cluster_ca=True)
    own = Step("", Action.MAKE_ETCD_CA, f"etcd gets {describe_next_ca(settings, store)}, and trusts no other")
    return FirstCas((own,), uses_cluster_ca=makes_intermediate(settings, store))


def _may_have_clients(state: ClusterState, store: StoreContent, *, is_restored: bool) -> bool:
    """Whether etcd has had certificates, or clients may rely on it to trust the cluster's CA."""
    # If the cluster's CA signs, only the CAs of a backup come with a trust file.
    if store.leaves or store.client.certificate is not None or store.has_trust_file:
        return True
    if any(member.host.has(f"{member.paths.etcd}/{CA}") for member in state.members):
        return True
    if store.ca.certificate is None:
        return False
    if state.phase != "new" or any(member.host.error for member in state.members):
        return True
    if state.members[0].settings.etcd_ca == "dedicated":
        return False
    return is_restored or any(_has_own_client(member, state) for member in state.members)


def _has_own_client(member: MemberState, state: ClusterState) -> bool:
    """Whether the host has an API server that uses this etcd with a certificate that `deploy` does not replace."""
    apiserver = apiserver_on(member)
    if not isinstance(apiserver, ApiServer) or not uses_this_cluster(member, apiserver, state):
        return False
    return apiserver.files["etcd-certfile"] not in {"", *member.paths.pairs, *member.paths.links}


def general_ca(settings: Settings, store: StoreContent) -> bytes | None:
    """Return the content of the Ansible role's ca.pem, for a host that lacks it; None if it would not verify etcd."""
    if settings.etcd_ca == "dedicated":
        return None
    ca, issuers = store.split_ca(store.trust.signer)
    return (ca if store.trust.signer == CLUSTER else issuers) or None
