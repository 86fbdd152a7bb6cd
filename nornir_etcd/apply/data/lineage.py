"""Checks whether a running cluster's data descends from its newest backup. This module changes nothing.

It also samples the keys that a new backup records for the next such check.
"""

from __future__ import annotations

import hashlib
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from nornir_etcd.etcd.answers import MemberInfo, MemberStatus
from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.rpc import ALL_KEYS, call_etcd
from nornir_etcd.exceptions import EtcdRefused
from nornir_etcd.model.backup_manifest import BackupManifest, KeyMark, KeySample, LineageBreak
from nornir_etcd.model.cluster import Cluster, Member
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
    first = call_etcd(client, "KV/Range", timeout, **ALL_KEYS, revision=revision, limit=SAMPLE_KEYS, keys_only=True)
    namespace = call_etcd(client, "KV/Range", timeout, key=KUBE_SYSTEM, revision=revision)
    return KeySample(
        first=tuple(_key_mark(key, key.key) for key in first.kvs),
        is_complete=not first.more,
        namespace=next((_key_mark(key, b"", _digest(key.value)) for key in namespace.kvs), None),
    )


def _key_mark(key: Any, name: bytes, value: str = "") -> KeyMark:
    return KeyMark(_digest(name), key.create_revision, key.mod_revision, value)


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:16]


def find_lineage_breaks(
    client: MultiEndpointEtcd3Client,
    history: BackupHistory,
    cluster: Cluster,
    member: Member,
    observation: ClusterObservation | None,
) -> tuple[LineageBreak, ...]:
    """Return the lineage breaks: the points at which the cluster's data does not descend from its earlier backups.

    Args:
        client: the member's client.
        history: the backups, read before this call. A later backup could be ahead of the member's answers.
        cluster: the cluster.
        member: the member that is asked.
        observation: known state of the hosts.

    Raises:
        EtcdError: the member does not answer, or there is no quorum.
    """
    if not history.manifests:
        return ()
    timeout = member.settings.etcd_timeout
    rpc.linearizable_read(client, timeout=timeout)  # After this read, the member is not behind any backup.
    status = rpc.member_status(client, timeout=timeout)
    members = rpc.member_list(client, linearizable=True, timeout=timeout).members
    peer_urls = frozenset(url for info in members for url in info.peer_urls)
    current = CurrentData(
        hexadecimal(status.cluster_id), peer_urls, status.revision, status.raft_index, cluster.declared
    )
    previous = history.previous(current)
    # Clusters that are only known by their endpoints share one folder, so the backup may belong to another cluster.
    if previous is None or not (cluster.declared or previous.identifiers & {current.cluster_id, *peer_urls}):
        return ()
    if previous.cluster_id == current.cluster_id and previous.revision <= status.revision:
        current = current._replace(
            has_other_data=_has_other_data(client, previous, status, member),
            dropped=_dropped_peer_urls(previous, members, cluster, observation),
        )
    return history.breaks_for(current)


def _has_other_data(
    client: MultiEndpointEtcd3Client, previous: BackupManifest, status: MemberStatus, member: Member
) -> bool:
    """Return whether the member's keys at a backup's revision differ from the keys that the backup recorded."""
    timeout = member.settings.etcd_snapshot_timeout + seconds_to_read(status.db_size)
    if previous.line is not None:
        sample = read_key_sample(client, revision=0, timeout=timeout)
        if samples_contradict(previous.line.sample, previous.revision, sample):
            return True
    with suppress(EtcdRefused):  # etcd refuses the read if the revision is compacted.
        if rpc.count_keys(client, revision=previous.revision, timeout=timeout) != previous.keys:
            return True
        if status.version == previous.etcd_version:  # Another release may compute the hash differently.
            hashed = rpc.hash_kv(client, revision=previous.revision, timeout=timeout)
            return hashed.compact_revision == previous.compact_revision and hashed.hash != previous.hash_kv
    return False


def _dropped_peer_urls(
    previous: BackupManifest, members: tuple[MemberInfo, ...], cluster: Cluster, observation: ClusterObservation | None
) -> frozenset[str]:
    """Return the peer URLs of voters that have vanished since the backup, if only one member is left.

    See `CurrentData.dropped`. A member that this program has removed does not count. It is recognized by the data that
    was set aside on its host.
    """
    if len(members) > 1 or not cluster.declared:
        return frozenset()
    directories = [host.data for host in observation.hosts.values()] if observation else []
    removed_ids = {
        hexadecimal(number) for data in directories if not isinstance(data, Unknown) for number, _ in data.former
    }
    voters = [entry for entry in previous.members if not entry.is_learner and entry.id not in removed_ids]
    expected = {member.peer_url for member in cluster.members} - set(members[0].peer_urls)
    return frozenset(url for voter in voters for url in voter.peer_urls if url in expected)
