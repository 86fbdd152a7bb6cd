"""Restarts a running member with a new manifest or unit, and spares the API server that depends on it."""

from functools import partial

from nornir.core.task import Result, Task

from nornir_etcd.apply.apiserver.end import prepare_restart
from nornir_etcd.apply.deployment.await_member import await_member
from nornir_etcd.apply.deployment.write import write_manifest
from nornir_etcd.apply.task_host import member_state
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.observation import ClusterObservation


def replace_manifest(
    task: Task,
    cluster: Cluster,
    observation: ClusterObservation | None = None,
    *,
    planned: str | None = None,
    dry_run: bool | None = None,
) -> Result:
    """Restart a running member with its expected manifest or unit, and wait until it answers a linearizable read.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts; read again if not given.
        planned: see `write_manifest`.
        dry_run: overrides Nornir's setting.

    Returns:
        changed and the unified diff, if the manifest differs.

    Raises:
        StepFailed: the member did not start in time.
        RemoteError: the host could not be read or changed.
    """
    if task.is_dry_run(dry_run):
        return write_manifest(task, cluster, observation, planned=planned, dry_run=True)
    # The wait must know the containers from before, or it would take the old etcd's answer for the new one's.
    before = observation or ClusterObservation(0.0, {task.host.name: member_state(task, cluster).host}, {})
    write = partial(task.run, task=write_manifest, cluster=cluster, observation=observation, planned=planned)
    with prepare_restart(task, cluster, observation) as take_out:
        written = write(take_out=take_out, dry_run=False)[0]
        task.run(task=await_member, cluster=cluster, observation=before, restarted=written.changed)
    return Result(task.host, changed=written.changed, diff=written.diff)
