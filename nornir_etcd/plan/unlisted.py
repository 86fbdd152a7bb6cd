"""Says what to do with live members that have not joined yet, or that are not in the inventory."""

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.ids import hexadecimal

REMOVE_MEMBER_REMEDY = "give its host `etcd_member: absent` in the inventory, and run `nornir-etcd members apply`"
UNLISTED = f"to keep it, run `nornir-etcd adopt`, which adds it to the inventory; to remove it, {REMOVE_MEMBER_REMEDY}"


def never_started(info: MemberInfo) -> bool:
    """Whether a member in the live list has never started.

    In a new cluster, a member has its name from the beginning, but publishes its client URLs only after its start.
    """
    return not info.client_urls


def is_joining(info: MemberInfo) -> bool:
    """Whether a member in the live list does not vote yet, or has never started."""
    return info.is_learner or never_started(info)


def unlisted_fault(info: MemberInfo, cluster: Cluster) -> Fault:
    """Return the fault for a member that is in the member list although the inventory does not expect it."""
    if leaving := [host.name for host in cluster.leaving if host.peer_url in info.peer_urls]:
        remedy = "run `nornir-etcd members apply` to remove it"
        return Fault(f"is live, and {leaving[0]} has `etcd_member: absent`", remedy)
    return Fault("is live and not in the inventory", unlisted_remedy(info))


def unlisted_remedy(info: MemberInfo) -> str:
    """Return what to do with a live member that is not in the inventory.

    If the member is joining, for example through `kubeadm join`, nothing shows whether the join still runs or has
    failed.
    """
    if not is_joining(info):
        return UNLISTED
    then = f"if its join has failed for good, run `nornir-etcd members apply --remove-joining {hexadecimal(info.id)}`"
    return f"wait until it has joined, and run `nornir-etcd adopt`, which adds it to the inventory; {then}"
