"""The commands of etcd's maintenance guide, as an operator types them on a host. Pure: no I/O."""

from nornir_etcd.etcd import versions
from nornir_etcd.etcd.flags import REQUEST_BYTES
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.members.data_directory import returning

GUIDE = "https://etcd.io/docs/v3.5/op-guide/maintenance/"
CORRUPTION = "https://etcd.io/docs/v3.5/op-guide/data_corruption/"
DEFRAGMENT = "etcdctl defrag --command-timeout=10m"
DISARM = "etcdctl alarm disarm"
CRITICAL_PERCENT = 95
"""Percentage of the quota. The rest fills up quickly, and then etcd rejects writes (alarm NOSPACE)."""


def alarm_remedy(kind: str, state: ClusterState) -> str:
    """Return what helps against an alarm of this kind."""
    if kind == "NOSPACE":
        if not (revision := full_at(state)):
            return on_a_host(state, DISARM)
        return _precaution(state) + on_a_host(state, f"etcdctl compact {revision}", DEFRAGMENT, DISARM)
    from nornir_etcd.plan.members.corruption import damages  # noqa: PLC0415 - only for this alarm

    if corrupt := damages(state):
        return returning(*corrupt)
    return f"find out which member has wrong data, and replace it; do not restart the others ({CORRUPTION})"


def _precaution(state: ClusterState) -> str:
    """Return what comes before a defragmentation that cannot wait for an upgrade. Empty if it is safe anyway."""
    running = (versions.version_or_none(member.status.version) for member in state.members if member.status)
    unsafe = [version for version in running if version and not versions.has_feature(version, versions.DEFRAGMENT)]
    return f"back up first (defrag can damage data in {min(unsafe)}); " if unsafe else ""


def full_at(state: ClusterState) -> int:
    """Return the newest revision if a database is full; 0 if the quota was raised since, or space was freed."""
    revision = 0
    for member in state.members:
        status, metrics = member.status, member.endpoint.metrics
        quota = (status and status.db_size_quota) or getattr(metrics, "quota", None)
        if status and isinstance(quota, int) and _is_full(status.db_size, quota):
            revision = max(revision, status.revision)
    return revision


def _is_full(size: int, quota: int) -> bool:
    """Whether etcd would soon raise the alarm again. Under a small quota, a single request is enough for that."""
    return quota > 0 and (100 * size >= CRITICAL_PERCENT * quota or size + REQUEST_BYTES >= quota)


def on_a_host(state: ClusterState, *commands: str) -> str:
    """Return commands of etcdctl as one on a host. The leader comes last, because a command may block a member.

    Args:
        state: the cluster's state.
        commands: they run on every member that answers.
    """
    members = sorted((member for member in state.members if member.status), key=lambda host: host.name == state.leader)
    if not members or not state.cluster.declared:
        return f"run `{'; '.join(commands)}` ({GUIDE})"
    paths, urls = members[0].paths, ",".join(member.client_url for member in members)
    login = f"ETCDCTL_CACERT={paths.trusted_ca} ETCDCTL_CERT={paths.certificate} ETCDCTL_KEY={paths.key}"
    return f"on {members[0].name}, run `export ETCDCTL_ENDPOINTS={urls} {login}; {'; '.join(commands)}`"
