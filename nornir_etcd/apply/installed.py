"""Reads the certificates that apply to a task's host: those of the controller, or those that stay on the host."""

from datetime import UTC, datetime

from nornir.core.task import Task

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.pki.keys import first_key
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.certificates.installed import outdated_refusal, with_installed
from nornir_etcd.signers.store import store_of
from nornir_etcd.ssh.read_files import read_files


def certificates_for(member: MemberState, cluster: Cluster, observation: ClusterObservation | None) -> StoreContent:
    """Return the controller's CAs and certificates, completed with those on the hosts.

    Raises:
        PkiError: the controller's folder cannot be read, or its CAs are outdated.
    """
    members = cluster_state(cluster, observation).members if observation else [member]
    store = with_installed(store_of(cluster).read(), members, datetime.now(tz=UTC))
    if refusal := outdated_refusal(store, cluster.name, member.settings):
        raise PkiError(refusal.problem, host=member.name, remedy=refusal.remedy)
    return store


def installed_key(task: Task, member: MemberState, path: str) -> bytes:
    """Read a private key from the host, to write it again with the files beside it. It is only kept in memory.

    Raises:
        RemoteError: the host could not be read.
    """
    files = read_files(task.host, task.nornir.config, [path], member.settings.etcd_host_timeout)
    return first_key(files[path][1]) if path in files else b""
