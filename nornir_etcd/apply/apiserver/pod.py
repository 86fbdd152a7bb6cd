"""Reads the static Pod of a host's API server, replaces its manifest, and waits until it is ready."""

import hashlib
import posixpath
import time
from collections.abc import Sequence
from contextlib import closing
from typing import NamedTuple

from nornir.core.task import Result, Task

from nornir_etcd.apply.deployment.await_member import (
    LOG_DEADLINE_SECONDS,
    MAX_CRASHES,
    await_container,
    next_check_time,
)
from nornir_etcd.apply.task_host import member_state, write_to_host
from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.exceptions import NornirEtcdError, RemoteError, StepFailed
from nornir_etcd.model import apiserver
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.definition import definition_diff
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import FileState
from nornir_etcd.model.paths import MANIFEST_MODE
from nornir_etcd.observe.apiserver import query_readiness_on_host
from nornir_etcd.ssh.push import WriteFile
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.tunnel import Tunnel
from nornir_etcd.unknown import Unknown

READY_POLL_SECONDS = 0.5
"""Pause between two readiness requests to the API server."""
ASSUME_READY_SECONDS = 30.0
"""Time after which an API server that still runs, but cannot be queried, is assumed to have reached etcd.

Without etcd, it exits after 20 s (dialTimeout in k8s.io/apiserver/pkg/storage/storagebackend/factory/etcd3.go).
"""


class ApiServerPod(NamedTuple):
    """The manifest and the containers of a host's API server, as read before a change."""

    task: Task
    cluster: Cluster
    member: MemberState
    state: FileState  # kind, mode, time and hash of the manifest file
    text: str
    containers: tuple[Container, ...]

    def manifest_item(self, text: str) -> WriteFile:
        """Return the item for `write_to_host` that atomically replaces the API server's manifest with this text."""
        paths = self.member.paths
        return WriteFile(paths.apiserver_manifest, text.encode(), self.state.mode, staging=paths.staging)


def read_pod(task: Task, cluster: Cluster) -> ApiServerPod:
    """Read the API server's manifest and containers from the host. Another tool may have changed them at any time.

    Raises:
        StepFailed: there is no manifest, or it could not be read completely.
        RemoteError: the host could not be read, or its containers could not be listed.
    """
    member = member_state(task, cluster)
    path = member.paths.apiserver_manifest
    state = member.host.files.get(path)
    text = member.host.texts.get(path)
    # Text that is not UTF-8 was not read byte for byte, so writing it back would change it.
    if state is None or text is None or state.sha256 != hashlib.sha256(text.encode()).hexdigest():
        actual = "does not exist" if state and state.kind == "absent" else "could not be read completely"
        raise StepFailed(f"the API server's manifest {path} {actual}", host=member.name)
    return ApiServerPod(task, cluster, member, state, text, _apiserver_containers(member))


def replace_manifest(
    pod: ApiServerPod, expected: str, change: str, conflicts: Sequence[str], *, dry_run: bool
) -> Result:
    """Write the manifest if it differs, and wait until the API server runs with it.

    The old manifest is kept in the parent folder. If the API server does not start with the new one, the old one is
    restored. If the SSH session breaks, it is not restored, because the API server's state is unknown. Run the same
    task again to continue waiting.

    Args:
        pod: the current API server.
        expected: the new manifest.
        change: a short description of the change.
        conflicts: reasons why the API server could not start with the new manifest.
        dry_run: only report what would change.

    Returns:
        changed and the unified diff. If the API server's readiness is unknown, `result` has the reason.

    Raises:
        StepFailed: the API server cannot start with the new manifest, or did not start.
        RemoteError: the host could not be read or changed.
    """
    path = pod.member.paths.apiserver_manifest
    if pod.state.kind != "file":
        conflicts = [*conflicts, f"{path} is a {pod.state.kind}, which would be replaced by a file"]
    if conflicts:
        actual = "; ".join(conflicts)
        raise StepFailed(f"the API server could not start with {change}", host=pod.member.name, found=actual)
    diff = definition_diff(pod.text, expected, path)
    note = None
    if not dry_run:
        server = apiserver.parse_apiserver(expected)
        old_containers = pod.containers if diff else _outdated_containers(pod)
        backup_path = _write_manifest(pod, expected) if diff else ""
        try:
            note = await_ready(pod, server, old_containers, change)
        except StepFailed as error:
            if not diff:
                raise
            raise _roll_back_manifest(pod, change, backup_path, error) from error
    return Result(pod.task.host, changed=bool(diff), diff=diff, result=note)


def _outdated_containers(pod: ApiServerPod) -> tuple[Container, ...]:
    """Return the containers that the kubelet is about to replace because the manifest was written recently.

    This lets a run continue after an interruption. If the manifest was written long ago, an older container is not
    outdated: the kubelet does not restart a Pod whose file is rewritten without changes.
    """
    if pod.member.host.clock - pod.state.mtime >= pod.member.settings.etcd_start_timeout:
        return ()
    return tuple(container for container in pod.containers if container.created_ns < pod.state.mtime * 1e9)


def _write_manifest(pod: ApiServerPod, expected: str) -> str:
    """Back up the old manifest, and atomically write the new one. Return the backup's path."""
    stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    paths = pod.member.paths
    backup_path = f"{paths.staging}/{posixpath.basename(paths.apiserver_manifest)}.nornir-etcd-{stamp}"
    write_to_host(pod.task, [WriteFile(backup_path, pod.text.encode(), MANIFEST_MODE), pod.manifest_item(expected)])
    return backup_path


def _roll_back_manifest(pod: ApiServerPod, change: str, backup_path: str, error: StepFailed) -> StepFailed:
    """Restore the old manifest and wait for its container. Return `error` with the outcome of this rollback added."""
    try:
        old_containers = _apiserver_containers(member_state(pod.task, pod.cluster))
        write_to_host(pod.task, [pod.manifest_item(pod.text)])
        note = await_ready(pod, apiserver.parse_apiserver(pod.text), old_containers, change)
        outcome = f"the previous manifest was restored and its container runs{note and f', but {note}'}"
    except NornirEtcdError as second_error:
        outcome = f"the previous manifest, kept as {backup_path}, could not be restored: {second_error}"
    return StepFailed(error.thing, host=error.host, expected=error.expected, found=error.found, remedy=outcome)


def await_ready(
    pod: ApiServerPod, server: apiserver.ApiServer, earlier: Sequence[Container], change: str, query: str = ""
) -> str:
    """Wait until the API server is ready, and runs in a container that is not in `earlier`. `query` is for /readyz.

    Returns:
        An empty string if the API server is ready, and otherwise the reason why its readiness is unknown.

    Raises:
        StepFailed: the API server did not start in time.
        RemoteError: the host could not be read or changed.
    """
    old_ids = [container.id for container in earlier]
    seconds = pod.member.settings.etcd_health_timeout
    await_container(pod.task, pod.member, old_ids, apiserver.CONTAINER)
    start = next_check = time.monotonic()
    # Use a separate tunnel, so that the connection to etcd is not affected.
    with closing(Tunnel(pod.task.host, pod.task.nornir.config)) as tunnel:
        while True:
            ready, answer = query_readiness_on_host(pod.task, tunnel, server, query)
            waited = time.monotonic() - start
            if ready or time.monotonic() >= next_check or waited >= seconds:
                check_began = time.monotonic()
                containers = _apiserver_containers(member_state(pod.task, pod.cluster))
                next_check = next_check_time(check_began, time.monotonic())
                container = next((container for container in containers if container.id not in old_ids), None)
                running = container is not None and container.running
                if running and (ready or (ready is None and waited >= ASSUME_READY_SECONDS)):
                    return "" if ready else answer
                if waited >= seconds or (not running and container is not None and container.attempt >= MAX_CRASHES):
                    raise _diagnose_failed_start(pod, change, container, answer)
            time.sleep(READY_POLL_SECONDS)


def _apiserver_containers(member: MemberState) -> tuple[Container, ...]:
    """Return the API server's containers, newest first.

    Raises:
        RemoteError: the containers could not be listed.
    """
    state = member.host.apiserver
    if state is None:
        return ()
    containers = state if isinstance(state, Unknown) else state.containers
    if isinstance(containers, Unknown):
        problem = "the API server's containers could not be listed"
        raise RemoteError(problem, host=member.name, found=containers.reason)
    return containers


def _diagnose_failed_start(pod: ApiServerPod, change: str, container: Container | None, answer: str) -> StepFailed:
    """Return an error with the state of the API server and the last line of its log."""
    settings = pod.member.settings
    actual = "no new container appeared"
    if container is not None:
        script = runtime(settings.container_runtime).last_lines(container.id, 1)
        purpose = "read the API server's log"
        host = pod.task.host
        config = pod.task.nornir.config
        log = run_script(host, config, script, deadline=LOG_DEADLINE_SECONDS, check=False, purpose=purpose)
        line = log.stdout.decode(errors="replace").strip()
        actual = f"its container is {container.condition} after {container.attempt} restarts, {answer}"
        actual += f", last line of its log: {line}" if line else ""
    return StepFailed(
        f"the API server does not start with {change} (it has {settings.etcd_health_timeout} s to get ready)",
        host=pod.member.name,
        found=actual,
        remedy=f"read the rest of its log; previous manifests are kept in {pod.member.paths.staging}",
    )
