"""Finds out whether the snapshot of a new backup has the data of the majority, before the backup is completed."""

from typing import NamedTuple

from nornir_etcd.etcd.digest import Digest
from nornir_etcd.exceptions import BackupError, argument
from nornir_etcd.model.backup_manifest import Taint
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.divergence import identity
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.snapshots import Digests
from nornir_etcd.plan.hashes import agreeing_majority
from nornir_etcd.plan.member_data import suspects


class Agreement(NamedTuple):
    """How a backup's data relates to that of the members. The fields are those of `BackupManifest`."""

    same_data: tuple[str, ...] = ()
    differing: tuple[str, ...] = ()
    taint: Taint | None = None


def agreement_of(
    cluster: Cluster, observation: ClusterObservation, host: str, digest: Digest, compared: Digests | None
) -> Agreement:
    """Judge the snapshot that a host's member has sent, and add it to the `compared` ones if there are any.

    Raises:
        BackupError: the member has other data than the majority.
    """
    if compared is not None:
        compared.by_host[host] = digest
        observation = compared.added_to(observation)
    state = cluster_state(cluster, observation)
    verdicts = suspects(state)
    if host in verdicts and not verdicts[host].is_disputed:
        if compared is not None:
            compared.rejected.add(host)
        remedy = f"save the backup from another member with {argument('hosts')}"
        raise BackupError("its snapshot is not saved", host=host, found=verdicts[host].evidence, remedy=remedy)
    majority = agreeing_majority(state) if compared is not None else frozenset()
    return Agreement(
        same_data=tuple(identity(member, state)[1] for member in state.on(majority) if host in majority),
        differing=tuple(identity(member, state)[1] for member in state.on(verdicts)),
        taint=Taint(has_majority=False) if any(verdict.is_disputed for verdict in verdicts.values()) else None,
    )
