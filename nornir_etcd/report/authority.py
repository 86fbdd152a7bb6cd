"""Reports which CAs etcd trusts, and the phase of a CA rotation."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.definition import fingerprint, trusted_ca
from nornir_etcd.model.paths import layout
from nornir_etcd.pki.certificate import describe, fingerprints
from nornir_etcd.pki.trust import CLUSTER
from nornir_etcd.report.data.cluster import AuthorityReport

if TYPE_CHECKING:
    from nornir_etcd.model.cluster import Cluster
    from nornir_etcd.model.observation import ClusterObservation
    from nornir_etcd.pki.store_content import StoreContent

PHASES = {
    "settled": "no rotation is in progress",
    "trust-both": "rotation, phase 1 of 3: members and clients start to trust both CAs; the old CA still signs",
    "new-leaves": "rotation, phase 2 of 3: the new CA signs; members and clients get its certificates",
    "drop-old": "rotation, phase 3 of 3: members and clients stop trusting the old CA",
}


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
    # Without an old CA in the folder, there was no rotation, even if something is wrong on a host.
    may_drop = trust.phase == "settled" and len(store.known) > 1
    return AuthorityReport(
        kind="cluster" if trust.signer == CLUSTER else "dedicated",
        phase="drop-old" if may_drop and _trusts_old_ca(cluster, store.trusted, observation) else trust.phase,
        signer=describe(store.ca.certificate).subject,
        trusted=[describe(authorities[name].certificate or b"").subject for name in trust.trusted],
    )


def authority_line(authority: AuthorityReport) -> str:
    """Return the CAs and the phase as one line."""
    owner = "the cluster's" if authority.kind == "cluster" else "etcd's own"
    trusted = f"; members trust {' and '.join(map(repr, authority.trusted))}" if len(authority.trusted) > 1 else ""
    return f"CA: '{authority.signer}' ({owner}) signs{trusted}; {PHASES[authority.phase]}"


def _trusts_old_ca(cluster: Cluster, trusted: bytes, observation: ClusterObservation) -> bool:
    """Return whether any member's CA file still has an old CA, or its definition shows a start with other CAs."""
    for member in cluster.members:
        paths = layout(member.settings)
        texts = observation.hosts[member.name].texts
        if trusted_ca(texts.get(paths.definition, "")) not in {"", fingerprint(trusted)}:
            return True
        with suppress(PkiError):  # If the file is missing or unreadable, a finding reports that.
            if fingerprints(texts.get(paths.trusted_ca, "").encode()) > fingerprints(trusted):
                return True
    return False
