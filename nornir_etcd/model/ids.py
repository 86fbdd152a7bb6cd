"""Computes the IDs that etcd gives the members of a new cluster, from the inventory.

etcd derives them only from peer URLs and token. So a data directory can be identified before etcd runs
(server/etcdserver/api/membership: computeMemberId in member.go, genID in cluster.go).
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from nornir_etcd.model.cluster import Cluster


def member_id(peer_urls: Sequence[str], token: str) -> int:
    """Return the ID of a member with these peer URLs in a new cluster with this token."""
    digest = hashlib.sha1(("".join(sorted(peer_urls)) + token).encode(), usedforsecurity=False).digest()
    return int.from_bytes(digest[:8], "big")


def cluster_id(member_ids: Sequence[int]) -> int:
    """Return the ID of a new cluster with these members."""
    joined = b"".join(number.to_bytes(8, "big") for number in sorted(member_ids))
    return int.from_bytes(hashlib.sha1(joined, usedforsecurity=False).digest()[:8], "big")


def bootstrap_ids(cluster: Cluster, token: str = "") -> tuple[int, dict[str, int]]:
    """Return the cluster ID and, by host name, the member IDs of a newly bootstrapped cluster.

    Args:
        cluster: the cluster.
        token: the cluster token of a restored cluster; if empty, the token in the inventory.
    """
    ids = {member.name: member_id([member.peer_url], token or cluster.token) for member in cluster.members}
    return cluster_id(list(ids.values())), ids


def hexadecimal(number: int) -> str:
    """Return a member or cluster ID in hexadecimal, as etcdctl shows it."""
    return f"{number:x}"
