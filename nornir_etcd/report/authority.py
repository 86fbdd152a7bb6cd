"""Reports which CAs etcd trusts, and the phase of a CA rotation."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from nornir_etcd.model.rotation import PHASES, rotation_phase
from nornir_etcd.pki.certificate import describe
from nornir_etcd.pki.trust import CLUSTER
from nornir_etcd.report.data.cluster import AuthorityReport

if TYPE_CHECKING:
    from nornir_etcd.model.cluster import Cluster
    from nornir_etcd.model.observation import ClusterObservation
    from nornir_etcd.pki.store_content import StoreContent


def authority_report(cluster: Cluster, store: StoreContent, observation: ClusterObservation) -> AuthorityReport | None:
    """Return the report of a cluster's CAs, or None if it has no CA or another tool manages its certificates.

    Args:
        cluster: the cluster.
        store: the content of the cluster's certificate folder on the controller.
        observation: the state of the hosts, which shows whether an old CA is still trusted.
    """
    if store.ca.certificate is None or store.trusted is None or not cluster.managed:
        return None
    trust = store.trust
    authorities = store.authorities
    return AuthorityReport(
        kind=_kind(store),
        phase=rotation_phase(cluster, store, observation),
        signer=describe(store.ca.certificate).subject,
        trusted=[describe(authorities[name].certificate or b"").subject for name in trust.trusted],
    )


def _kind(store: StoreContent) -> Literal["cluster", "intermediate", "dedicated"]:
    if store.trust.signer == CLUSTER:
        return "cluster"
    return "intermediate" if store.split_ca(store.trust.signer)[1] else "dedicated"


def authority_line(authority: AuthorityReport) -> str:
    """Return the CAs and the phase as one line."""
    owner = "the cluster's" if authority.kind == "cluster" else "etcd's own"
    trusted = f"; members trust {' and '.join(map(repr, authority.trusted))}" if len(authority.trusted) > 1 else ""
    return f"CA: '{authority.signer}' ({owner}) signs{trusted}; {PHASES[authority.phase]}"
