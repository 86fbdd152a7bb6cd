"""Determines the phase of a CA rotation, from the controller's folder and from the CAs that the hosts trust."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Literal

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.definition import fingerprint, trusted_ca
from nornir_etcd.model.paths import layout
from nornir_etcd.pki.certificate import fingerprints

if TYPE_CHECKING:
    from nornir_etcd.model.cluster import Cluster
    from nornir_etcd.model.observation import ClusterObservation
    from nornir_etcd.pki.store_content import StoreContent

Phase = Literal["settled", "trust-both", "new-leaves", "drop-old"]
PHASES = {
    "settled": "no rotation is in progress",
    "trust-both": "rotation, phase 1 of 3: members and clients start to trust both CAs; the old CA still signs",
    "new-leaves": "rotation, phase 2 of 3: the new CA signs; members and clients get its certificates",
    "drop-old": "rotation, phase 3 of 3: members and clients stop trusting the old CA",
}


def rotation_phase(cluster: Cluster, store: StoreContent, observation: ClusterObservation) -> Phase:
    """Return the phase of the cluster's CA rotation. It is "settled" if another tool manages the certificates."""
    if store.trusted is None or not cluster.managed:
        return "settled"
    # Without an old CA in the folder, there was no rotation, even if something is wrong on a host.
    may_drop = store.trust.phase == "settled" and len(store.known) > 1
    return "drop-old" if may_drop and _trusts_old_ca(cluster, store.trusted, observation) else store.trust.phase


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
