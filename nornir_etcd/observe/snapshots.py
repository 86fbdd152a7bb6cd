"""Compares the members' data by their snapshots. No client waits for that, however large the databases are.

The snapshots are read one after the other, so they end at different revisions, and etcd may compact in between. Each
has all revisions since its last compaction. So the hashes are computed at the oldest of their newest revisions, as if
all had the newest compaction.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace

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
from nornir_etcd.unknown import NOT_READ, Maybe, Unknown

MAX_READINGS = 3
"""How often a member's snapshot is read, if the others have compacted all its revisions by the time they are read."""
_COMPACTED = Unknown("the other members have compacted all revisions of its snapshot")
BeginProgress = Callable[[str, int], Callable[[int], None]]
"""A function that takes a host's name and the size of its snapshot, and returns a callback for the bytes read."""


@dataclass
class Digests:
    """The snapshots that have been read. The parts of `nightly` share them, so that each is only read once.

    Attributes:
        by_host: the digest of each member's snapshot, or why there is none.
        member_ids: the member that each host had when it was last seen.
        rejected: the hosts whose snapshot was not saved as a backup, because it is damaged or not the majority's.
    """

    by_host: dict[str, Maybe[Digest]] = field(default_factory=dict)
    member_ids: dict[str, int] = field(default_factory=dict)
    rejected: set[str] = field(default_factory=set)

    @property
    def _readable(self) -> dict[str, Digest]:
        return {name: digest for name, digest in self.by_host.items() if isinstance(digest, Digest)}

    @property
    def outdated(self) -> list[str]:
        """The hosts whose snapshots have no revision that the others still have."""
        compacted = max((digest.compact_revision for digest in self._readable.values()), default=0)
        return [name for name, digest in self._readable.items() if digest.revision < compacted]

    def forget_replaced(self, observation: ClusterObservation) -> None:
        """Forget the snapshots of members that somebody has replaced since. Their data is not the new members'."""
        for name, endpoint in observation.endpoints.items():
            status = known_status(endpoint)
            if status and self.member_ids.setdefault(name, status.member_id) != status.member_id:
                self.member_ids[name] = status.member_id
                self.by_host.pop(name, None)

    def added_to(self, observation: ClusterObservation) -> ClusterObservation:
        """Return an observation with the hashes of these snapshots in place of its own."""
        outdated = self.outdated
        digests = [digest for name, digest in self._readable.items() if name not in outdated]
        revision = min((digest.revision for digest in digests), default=0)
        compacted = max((digest.compact_revision for digest in digests), default=0)
        results = self.by_host | dict.fromkeys(outdated, _COMPACTED)
        endpoints = dict(observation.endpoints)
        for name in results.keys() & endpoints.keys():
            result = results[name]
            answer = result if isinstance(result, Unknown) else result.hash_kv(revision, compacted)
            endpoints[name] = endpoints[name]._replace(hash=answer)
        return replace(observation, endpoints=endpoints)


def with_snapshot_hashes(
    nr: Nornir,
    cluster: Cluster,
    observation: ClusterObservation,
    begin: BeginProgress = lambda *_: lambda _: None,
    digests: Digests | None = None,
) -> ClusterObservation:
    """Return an observation with new hashes, from the snapshots of the members that have answered.

    The snapshots that `digests` lacks are read, and added to it.
    """
    digests = digests or Digests()
    digests.forget_replaced(observation)
    statuses = {
        name: status
        for name, endpoint in observation.endpoints.items()
        if (status := known_status(endpoint))
        and (endpoint.hash is NOT_READ or isinstance(endpoint.hash, (HashKv, NotScanned)))
    }
    for _ in range(MAX_READINGS):
        for name in [name for name in statuses if name not in digests.by_host or name in digests.outdated]:
            read = run_on_hosts(nr, digest_snapshot, hosts=[name], cluster=cluster, statuses=statuses, begin=begin)
            digests.by_host |= read
    return digests.added_to(observation)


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
