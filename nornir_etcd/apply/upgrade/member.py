"""Restarts a member with another etcd release, and prepares a member for a downgrade."""

from functools import partial

from nornir.core.task import Result, Task

from nornir_etcd.apply.apiserver.end import prepare_restart
from nornir_etcd.apply.deployment.await_member import HEALTH_POLL_SECONDS, await_member, await_restart
from nornir_etcd.apply.deployment.write import write_manifest
from nornir_etcd.apply.task_host import member_state, poll_until_ok, refuse_read_only
from nornir_etcd.etcd.http_ports import HTTP_URLS, WHITELIST, NoHttp
from nornir_etcd.etcd.versions import parse_version, ready_path, version_or_none
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.http_route import remember_flags
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.member_state import MemberState, known_status
from nornir_etcd.model.observation import ClusterObservation, EndpointObservation
from nornir_etcd.model.state import is_healthy
from nornir_etcd.observe.member import observe_endpoint
from nornir_etcd.unknown import Unknown, read_or_unknown

RPC_TIMEOUT_SECONDS = 10.0
"""Timeout of a request that validates or enables a downgrade, which goes through the raft log of all members."""
STORAGE_POLL_SECONDS = 1.0
"""Pause between checks of a member's storage version during a downgrade. etcd converts the storage within seconds."""


def upgrade_member(
    task: Task,
    cluster: Cluster,
    observation: ClusterObservation | None = None,
    *,
    planned: str | None = None,
    dry_run: bool | None = None,
) -> Result:
    """Write the manifest of the expected version, keep the previous one, and wait until the member runs the new one.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: known state of the hosts; read again if not given.
        planned: see `write_manifest`.
        dry_run: overrides Nornir's setting.

    Returns:
        changed and the unified diff, if the manifest differs.

    Raises:
        StepFailed: the member did not start in time, or runs an unexpected version.
        RemoteError: the host could not be read or changed.
    """
    refuse_read_only(cluster.member(task.host.name))
    write = partial(task.run, task=write_manifest, cluster=cluster, observation=observation, planned=planned)
    if task.is_dry_run(dry_run):
        written = write(dry_run=True)
    else:
        with prepare_restart(task, cluster, observation) as take_out:
            written = write(take_out=take_out, dry_run=False)
            task.run(task=await_member, cluster=cluster, observation=observation, restarted=True)
        _require_version(task, cluster)
    return Result(task.host, changed=written[0].changed, diff=written[0].diff)


def await_version(
    task: Task, cluster: Cluster, observation: ClusterObservation | None = None, *, restarted: bool = False
) -> Result:
    """Wait until the member runs the expected image, answers as the expected release, and reports that it is ready.

    It must also answer a linearizable read, which proves that it has caught up.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: the known state from before the restart.
        restarted: whether to require a container that is not in `observation`. If not, it is required only if the
            manifest was changed since the observed container was started.

    Raises:
        StepFailed: the member did not start in time, runs another release, or is not ready.
        RemoteError: the host could not be read or changed.
    """
    if restarted:
        task.run(task=await_member, cluster=cluster, observation=observation, restarted=True)
    else:
        task.run(task=await_restart, cluster=cluster, observation=observation)
    _require_version(task, cluster)
    return Result(task.host)


def _require_version(task: Task, cluster: Cluster) -> None:
    member = cluster.member(task.host.name)
    seconds = member.settings.etcd_health_timeout
    if problem := poll_until_ok(lambda: _find_upgrade_problem(task, cluster), seconds, HEALTH_POLL_SECONDS):
        raise StepFailed(
            f"the member is not ready with {member.settings.etcd_image} after {seconds} s",
            host=member.name,
            found=problem,
            remedy="check its log, and which image it runs",
        )


def _find_upgrade_problem(task: Task, cluster: Cluster) -> str:
    """Check that the member runs the expected image and version, and is ready. Return the first problem, if any."""
    member = member_state(task, cluster)
    expected = member.settings.etcd_image
    container = member.host.container
    images = member.host.images
    if container is None or not container.running:
        return "etcd is not running"
    if not isinstance(images, Unknown) and expected in images and images[expected] != container.image_id:
        return f"it runs {container.image or container.image_id}"
    remember_flags(task.host, member)
    endpoint = observe_endpoint(task, cluster, deep=True).result
    status = known_status(endpoint)
    version = parse_version(member.settings.etcd_version)
    if status is None or not is_healthy(endpoint):
        return "it is not healthy"
    if version_or_none(status.version) != version:
        return f"it reports etcd {status.version}"
    return _readiness_problem(member, endpoint, ready_path(version))


def _readiness_problem(member: MemberState, endpoint: EndpointObservation, path: str) -> str:
    """Return why a healthy member fails its readiness probe; empty if it passes."""
    if isinstance(endpoint.probes, NoHttp) and (member.flag(HTTP_URLS) or member.flag(WHITELIST)):
        return ""  # The member has just answered a linearizable read, which is what the probe checks.
    if isinstance(endpoint.probes, Unknown):
        return f"no answer at {path}: {endpoint.probes.reason}"
    answer = endpoint.probes.answers.get(path)
    # With the v2 API on, 3.5 serves only /health, so a 404 is normal (see the check member.probes).
    accepted = (None, 200, 404) if member.has_switch("enable-v2") else (None, 200)
    return "" if answer in accepted else f"{path} answers with status {answer}"


def enable_downgrade(task: Task, cluster: Cluster, *, dry_run: bool | None = None) -> Result:
    """Enable etcd's downgrade to the expected minor version, and wait until the member has converted its storage.

    The leader lowers the cluster version within 4 s, and then each member lowers its storage version. An older
    release does not start on newer storage (https://etcd.io/docs/v3.6/downgrades/downgrade_3_6/, step 4).

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        dry_run: overrides Nornir's setting.

    Raises:
        EtcdError: etcd cannot downgrade, or refuses to.
        StepFailed: the member did not convert its storage in time.
        RemoteError: the configured tunnel cannot be opened.
    """
    member = cluster.member(task.host.name)
    expected = parse_version(member.settings.etcd_version)
    minor = f"{expected.major}.{expected.minor}"
    seconds = member.settings.etcd_health_timeout
    if task.is_dry_run(dry_run):
        return Result(task.host, changed=True, diff=f"downgrade to {minor} enabled\n")
    client = etcd_client(task.host, task.nornir.config, member)
    if not rpc.member_status(client, timeout=RPC_TIMEOUT_SECONDS).downgrade:
        for action in ("validate", "enable"):
            rpc.downgrade(client, action=action, version=minor, timeout=RPC_TIMEOUT_SECONDS)

    def check_storage_version() -> str:
        status = read_or_unknown(lambda: rpc.member_status(client, timeout=RPC_TIMEOUT_SECONDS))
        if isinstance(status, Unknown):
            return status.reason
        storage = version_or_none(status.storage_version)
        return "" if storage and storage.series <= expected.series else status.storage_version or "none"

    if actual := poll_until_ok(check_storage_version, seconds, STORAGE_POLL_SECONDS):
        raise StepFailed(
            "the member has not converted its storage for the downgrade",
            host=member.name,
            expected=f"storage version {minor} within {seconds} s",
            found=actual,
            remedy="see its log, and run the same command again, or cancel: etcdctl downgrade cancel",
        )
    return Result(task.host, changed=True, diff=f"downgrade to {minor} enabled\n")
