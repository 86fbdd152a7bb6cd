"""Plans to call off an unfinished restore: the old data returns, and the old members start on it."""

from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.data import exchange, progress
from nornir_etcd.plan.data.progress import replacement_work
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Plan
from nornir_etcd.unknown import Unknown


def plan_abort(_desired: DesiredState, state: ClusterState, _store: StoreContent) -> Plan:
    """Plan to call off a restore, unless the restored cluster may have acknowledged a write."""
    unread = [member.host.unreadable for member in state.members if member.host.error is not None]
    replacement = progress.unfinished_replacement(state)
    # The hosts that cannot be read could be a restored cluster with a quorum, or the only ones that show the restore.
    if unread and (replacement is None or len(unread) >= state.cluster.quorum):
        return Plan(refusals=tuple(unread), final=True)
    if replacement is not None and replacement.is_irreversible:
        refusal = replacement_work(state, replacement).fault.within("not called off")
        return Plan(refusals=(refusal.refusal("restore.irreversible", state.name),), final=True)
    if replacement is not None and replacement.token and not replacement.is_restore:
        return Plan(refusals=(replacement_work(state, replacement).refusal(state.name),), final=True)
    readable = exchange.readable_hosts(state)
    if unclear := [exchange.unreadable_data(host, host.data) for host in readable if isinstance(host.data, Unknown)]:
        return Plan(refusals=tuple(unclear), final=True)
    first = exchange.return_waves(state, "to call off the restore")
    has_quorum = state.member_list is not None or progress.has_quorum_of_old_data(state)
    awaited = [member for member in state.members if has_quorum and member.has_data and not member.replaced_cluster]
    # Only the returned data shows which members can start, so the later waves are planned again.
    waves = (*first, *exchange.restart_waves(state, awaited))
    if not waves:
        return Plan(notes=("no restore is unfinished, so there is nothing to call off",))
    return Plan(waves, again=bool(first and waves[len(first) :]), horizon=len(first) or None)
