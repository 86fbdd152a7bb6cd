"""Checks whether the snapshot of a new backup descends from the previous backup. This module changes nothing.

It also samples the keys that a new backup records for the next such check.

Backups of early releases have no sample, so they are compared only by cluster ID and revision.
"""

from __future__ import annotations

import hashlib
from functools import partial
from typing import TYPE_CHECKING, Any

from nornir_etcd.apply.data.database import DatabaseStream
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.etcd.digest import Digest
from nornir_etcd.etcd_client.rpc import ALL_KEYS, call_etcd
from nornir_etcd.model.backup_manifest import BackupManifest, KeyMark, KeySample, LineageBreak
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.lineage import BackupHistory, CurrentData, samples_contradict
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.unknown import Unknown

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

SAMPLE_KEYS = 64
"""Number of keys in a sample."""
KUBE_SYSTEM = b"/registry/namespaces/kube-system"
"""The key of the namespace kube-system. Its value has a random UID and rarely changes, so it identifies a cluster."""


def read_key_sample(client: MultiEndpointEtcd3Client, *, revision: int, timeout: float) -> KeySample:
    """Read a sample of the keys at a revision. Revision 0 means the newest revision.

    Raises:
        EtcdError: the read failed; EtcdRefused if the revision is compacted.
    """
    read = partial(call_etcd, client, "KV/Range", timeout, revision=revision, limit=SAMPLE_KEYS, keys_only=True)
    # etcd counts all keys of a range while writes wait, so this first tries without the Pods and Events of Kubernetes.
    first = read(key=b"\0", range_end=b"/registry/d")
    if not first.more:
        first = read(**ALL_KEYS)
    namespace = call_etcd(client, "KV/Range", timeout, key=KUBE_SYSTEM, revision=revision)
    return KeySample(
        first=tuple(_key_mark(key, key.key) for key in first.kvs),
        is_complete=not first.more,
        namespace=next((_key_mark(key, b"", _digest(key.value)) for key in namespace.kvs), None),
    )


def key_sample_of(digest: Digest) -> KeySample:
    """Return the sample of a snapshot whose digest has watched `KUBE_SYSTEM`."""
    first, named = digest.sample()
    first = first[:SAMPLE_KEYS]
    return KeySample(
        first=tuple(_key_mark(key, key.key) for key in first),
        is_complete=len(first) == digest.count_keys(digest.revision),
        namespace=next((_key_mark(key, b"", _digest(key.value)) for key in named if key.key == KUBE_SYSTEM), None),
    )


def _key_mark(key: Any, name: bytes, value: str = "") -> KeyMark:
    return KeyMark(_digest(name), key.create_revision, key.mod_revision, value)


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:16]


def find_lineage_breaks(
    history: BackupHistory,
    cluster: Cluster,
    database: DatabaseStream,
    digest: Digest,
    observation: ClusterObservation,
) -> tuple[LineageBreak, ...]:
    """Return the lineage breaks: the points at which the cluster's data does not descend from its earlier backups.

    Args:
        history: the backups, read before the snapshot. A later backup could be ahead of it.
        cluster: the cluster.
        database: the facts about the snapshot.
        digest: its revisions.
        observation: known state of the hosts.
    """
    status = database.status
    peer_urls = frozenset(url for info in database.members for url in info.peer_urls)
    current = CurrentData(
        hexadecimal(status.cluster_id), peer_urls, digest.revision, status.raft_index, cluster.declared
    )
    previous = history.previous(current)
    # Clusters that are only known by their endpoints share one folder, so the backup may belong to another cluster.
    if previous is None or not (cluster.declared or previous.identifiers & {current.cluster_id, *peer_urls}):
        return ()
    if previous.cluster_id == current.cluster_id and previous.revision <= digest.revision:
        current = current._replace(
            has_other_data=_has_other_data(previous, digest),
            dropped=_dropped_peer_urls(previous, database.members, cluster, observation),
        )
    return history.breaks_for(current)


def _has_other_data(previous: BackupManifest, digest: Digest) -> bool:
    """Return whether a snapshot's keys at a backup's revision differ from the keys that the backup recorded."""
    if previous.line is not None and samples_contradict(previous.line.sample, previous.revision, key_sample_of(digest)):
        return True
    if previous.revision < digest.compact_revision:
        return False
    if digest.count_keys(previous.revision) != previous.keys:
        return True
    is_comparable = digest.compact_revision == max(0, previous.compact_revision)
    return is_comparable and digest.hash_kv(previous.revision, digest.compact_revision).hash != previous.hash_kv


def _dropped_peer_urls(
    previous: BackupManifest, members: tuple[MemberInfo, ...], cluster: Cluster, observation: ClusterObservation
) -> frozenset[str]:
    """Return the peer URLs of voters that have vanished since the backup, if only one member is left.

    See `CurrentData.dropped`. A member that this program has removed does not count. It is recognized by the data that
    was set aside on its host.
    """
    if len(members) > 1 or not cluster.declared:
        return frozenset()
    directories = [host.data for host in observation.hosts.values()]
    removed_ids = {
        hexadecimal(number) for data in directories if not isinstance(data, Unknown) for number, _ in data.former
    }
    voters = [entry for entry in previous.members if not entry.is_learner and entry.id not in removed_ids]
    expected = {member.peer_url for member in cluster.members} - set(members[0].peer_urls)
    return frozenset(url for voter in voters for url in voter.peer_urls if url in expected)
