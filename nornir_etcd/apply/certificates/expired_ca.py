"""Signs an expired CA again, and restarts the programs that have read it. `plan.certificates.expired_ca` says when."""

from datetime import UTC, datetime

from nornir.core.task import Result, Task

from nornir_etcd.apply.apiserver.pod import await_ready, read_pod
from nornir_etcd.apply.deployment.await_member import await_member
from nornir_etcd.apply.task_host import PUSH_DEADLINE_SECONDS, control_member
from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.etcd_client.route import reset_connection
from nornir_etcd.model.apiserver import parse_apiserver
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.pki.expired_ca import sign_again
from nornir_etcd.plan.certificates.expired_ca import authority_of, expired_cas, version_on_hosts
from nornir_etcd.plan.stop_start import stop_start_for
from nornir_etcd.signers.store import store_of
from nornir_etcd.ssh.run import run_script


def renew_ca(cluster: Cluster, observation: ClusterObservation) -> None:
    """Replace each expired CA in the controller's folder by a host's newer version, or else sign it again.

    Raises:
        PkiError: the CA's key is unusable, or the folder cannot be written.
    """
    store = store_of(cluster)
    content = store.read()
    state = cluster_state(cluster, observation)
    now = datetime.now(tz=UTC)
    days = cluster.members[0].settings.etcd_ca_days
    versions = [
        version_on_hosts(ca, state, now) or sign_again(ca, store.key_of(authority_of(ca, content)), days=days, now=now)
        for ca in expired_cas(state, content, now)
    ]
    store.replace_expired_cas(versions, now=now)


def restart_member(task: Task, cluster: Cluster, observation: ClusterObservation) -> Result:
    """Restart the host's member with the files that it has, and wait until it answers.

    Raises:
        StepFailed: the member did not come up in time.
        RemoteError: the host could not be read or changed.
    """
    member = cluster_state(cluster, observation).member(task.host.name)
    script = stop_start_for(member).restart(member)
    control_member(task, member, script, "restart etcd")
    reset_connection(task.host, member.address)
    task.run(task=await_member, cluster=cluster, observation=observation, restarted=True)
    return Result(task.host, changed=True)


def restart_apiserver(task: Task, cluster: Cluster) -> Result:
    """End the host's API server, and wait until the kubelet has started it again and it is ready.

    It is killed, because it has no connection to etcd, and would wait a minute for its watches after SIGTERM.

    Raises:
        StepFailed: the API server did not start again.
        RemoteError: the host could not be read or changed.
    """
    pod = read_pod(task, cluster)
    for container in pod.containers[:1]:
        # The kubelet may just have ended it, because its probe fails without etcd.
        kill = runtime(pod.member.settings.container_runtime).kill(container.id)
        config = task.nornir.config
        run_script(task.host, config, kill, deadline=PUSH_DEADLINE_SECONDS, check=False, purpose="stop the API server")
    note = await_ready(pod, parse_apiserver(pod.text), pod.containers, "the renewed CA")
    return Result(task.host, changed=True, result=note)
