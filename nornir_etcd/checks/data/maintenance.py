"""What helps a database that is full or has much free space, and against the other alarms. Pure: no I/O."""

from nornir_etcd.etcd.answers import MemberStatus
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.data import space
from nornir_etcd.plan.members.data_directory import returning

GUIDE = "https://etcd.io/docs/v3.5/op-guide/maintenance/"
CORRUPTION = "https://etcd.io/docs/v3.5/op-guide/data_corruption/"
DEFRAGMENT = "etcdctl defrag --command-timeout=10m"
MAINTAIN = "run `nornir-etcd maintain`"
DISARM = "etcdctl alarm disarm"


def alarm_remedy(kind: str, state: ClusterState) -> str:
    """Return what helps against an alarm of this kind."""
    if kind == "NOSPACE":
        return _nospace_remedy(state)
    from nornir_etcd.plan.members.corruption import damages  # noqa: PLC0415 - only for this alarm

    if corrupt := damages(state):
        return returning(*corrupt)
    return f"find out which member has wrong data, and replace it; do not restart the others ({CORRUPTION})"


def _nospace_remedy(state: ClusterState) -> str:
    if not space.full_members(state):  # the quota was raised since, or space was freed
        return MAINTAIN if state.cluster.declared else _by_hand(DISARM)
    statuses = [member.status for member in state.members if member.status]
    if unsafe := next(filter(None, map(space.upgrade_first, statuses)), ""):
        if not state.cluster.declared:
            return f"raise --quota-backend-bytes on every member, and {_by_hand(DISARM)}; to shrink it, {unsafe}"
        return f"{space.more_quota(state)}, then `nornir-etcd maintain`; to shrink it, {unsafe}"
    compact = f"etcdctl compact {max(status.revision for status in statuses)}"
    return (
        f"{_maintain(state)}: it saves a backup first"
        if state.cluster.declared
        else _by_hand(compact, DEFRAGMENT, DISARM)
    )


def defragment_remedy(status: MemberStatus, state: ClusterState) -> str:
    """Return how to defragment a member, or what comes before it if its release cannot do it safely."""
    return space.upgrade_first(status) or (_maintain(state) if state.cluster.declared else _by_hand(DEFRAGMENT))


def _maintain(state: ClusterState) -> str:
    return "run `nornir-etcd maintain --accept-downtime`" if space.needs_every_member(state) else MAINTAIN


def _by_hand(*commands: str) -> str:
    """Return commands of etcdctl, for a cluster without an inventory."""
    return f"run `{'; '.join(commands)}` ({GUIDE})"
