"""Compares the members' data by their snapshots. No client waits for that, however large the databases are.

The snapshots are read one after the other, so they end at different revisions, and etcd may compact in between. Each
has all revisions since its last compaction. So the hashes are computed at the oldest of their newest revisions, as if
all had the newest compaction.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.etcd.answers import DamagedDatabase, HashKv, MemberStatus, NotScanned
from nornir_etcd.etcd.digest import Digest, DigestBuilder
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.etcd_client.snapshot import snapshot_chunks
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import known_status
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.unknown import Maybe, Unknown

MAX_READINGS = 3
"""How often a member's snapshot is read, if the others have compacted all its revisions by the time they are read."""
BeginProgress = Callable[[str, int], Callable[[int], None]]
"""A function that takes a host's name and the size of its snapshot, and returns a callback for the bytes read."""


def with_snapshot_hashes(
    nr: Nornir, cluster: Cluster, observation: ClusterObservation, begin: BeginProgress = lambda *_: lambda _: None
) -> ClusterObservation:
    """Return a deep observation with new hashes, from the snapshots of the members that have answered."""
    statuses = {
        name: status
        for name, endpoint in observation.endpoints.items()
        if (status := known_status(endpoint)) and isinstance(endpoint.hash, (HashKv, NotScanned))
    }
    results: dict[str, Maybe[Digest]] = {}
    unread = list(statuses)
    for _ in range(MAX_READINGS):
        for name in unread:
            results |= run_on_hosts(nr, digest_snapshot, hosts=[name], cluster=cluster, statuses=statuses, begin=begin)
        digests = {name: digest for name, digest in results.items() if isinstance(digest, Digest)}
        compacted = max((digest.compact_revision for digest in digests.values()), default=0)
        unread = [name for name, digest in digests.items() if digest.revision < compacted]
    revision = min((digest.revision for name, digest in digests.items() if name not in unread), default=0)
    results |= dict.fromkeys(unread, Unknown("the other members have compacted all revisions of its snapshot"))
    endpoints = dict(observation.endpoints)
    for name, result in results.items():
        answer = result if isinstance(result, Unknown) else result.hash_kv(revision, compacted)
        endpoints[name] = endpoints[name]._replace(hash=answer)
    return replace(observation, endpoints=endpoints)


def digest_snapshot(
    task: Task, cluster: Cluster, *, statuses: Mapping[str, MemberStatus], begin: BeginProgress
) -> Digest | DamagedDatabase:
    """Read the snapshot of the host's member, and return its digest. Nothing of it is stored."""
    member = cluster.member(task.host.name)
    client = etcd_client(task.host, task.nornir.config, member)
    size = statuses[member.name].db_size
    report = begin(member.name, size)
    builder = DigestBuilder()
    timeout = member.settings.etcd_snapshot_timeout
    snapshot = snapshot_chunks(client, timeout=timeout, db_size=size, report_progress=lambda done, _: report(done))
    with snapshot as (_, chunks):
        try:
            for chunk in chunks:
                builder.update(chunk)
            return builder.finish()
        except ValueError as error:
            return DamagedDatabase(f"its snapshot is {error}")
