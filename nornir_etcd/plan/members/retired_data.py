"""Finds the data that a retirement has left on a cluster's hosts.

A member that leaves, a repair and a restore also set data aside, under the same names. Retired data differs from
theirs: most hosts have it, it belongs to one cluster, and that cluster has neither lived on nor been replaced.
"""

from collections import defaultdict
from collections.abc import Mapping

from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import KeptData
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import Unknown


def retired_folders(state: ClusterState) -> dict[str, str]:
    """Return the folders with the data of the cluster that was retired last, by host; none if there is no such data."""
    directories = {host.name: host.data for host in state.members if not isinstance(host.data, Unknown)}
    by_cluster: dict[int, dict[str, KeptData]] = defaultdict(dict)
    for host, data in directories.items():
        for kept in sorted(data.kept):
            by_cluster[kept.cluster_id][host] = kept
    retired = [
        by_host
        for by_host in by_cluster.values()
        if len(by_host) >= state.cluster.quorum
        and not any(_has_other_cause(kept, state.member(host)) for host, kept in by_host.items())
    ]
    newest = max(retired, key=lambda by_host: max(by_host.values()), default={})
    return {host: kept.folder for host, kept in newest.items()}


def _has_other_cause(kept: KeptData, member: MemberState) -> bool:
    """Whether the data that a host has now shows that a restore, a recovery or a repair has set the old data aside."""
    data = member.data
    if isinstance(data, Unknown) or not member.has_data:
        return False
    is_replaced = kept.folder.startswith(member.paths.guard)
    return is_replaced or (kept.cluster_id == data.cluster_id and kept.node_id != data.node_id)


def describe_folders(folders: Mapping[str, str]) -> str:
    """Return a phrase such as `/var/lib/etcd.removed-20260102T030405Z on node-1, node-2`."""
    hosts: dict[str, list[str]] = defaultdict(list)
    for host, folder in folders.items():
        hosts[folder.removesuffix("/member")].append(host)
    return " and ".join(f"{path} on {', '.join(names)}" for path, names in hosts.items())


def retired_data_notes(state: ClusterState) -> list[str]:
    """Return a note that names the retired data on the hosts, if there is any."""
    folders = retired_folders(state)
    return [f"retired data is kept in {describe_folders(folders)}, until you delete it"] if folders else []
