"""Pulls etcd's image, and waits until a member has started or stopped.

Writing a manifest does not restart a member at once. The kubelet acts seconds later, and until then the old container
still answers. If a run took that answer for success, it would stop the next member too, and could lose the quorum.

The invariant: a restart only counts as complete after these three checks, in this order.

1. A container exists that was not there before the restart (`await_container`, up to etcd_start_timeout).
2. The member answers a linearizable read, so it has caught up with the leader (until its `StartDeadline`).
3. The client port belongs neither to an old container nor to another service (`_require_own_port`).

For example, container A runs when a manifest with a mistyped flag is written. A's answers are ignored until container B
appears. B exits at once, so no read succeeds. After three restarts the step fails without waiting for the timeout, and
`container_log` supplies etcd's error for the report.

A learner serves no linearizable reads, so it must know the leader and stay up instead. For a systemd service, each
start of the service takes the place of a container.
"""

from __future__ import annotations

import re
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from nornir.core.task import Result, Task

from nornir_etcd.apply.deployment.start_deadline import StartDeadline
from nornir_etcd.apply.task_host import PUSH_DEADLINE_SECONDS, member_state
from nornir_etcd.deployment.modes import deploy_mode_of
from nornir_etcd.deployment.modes.static_pod import StaticPod
from nornir_etcd.deployment.runtimes.base import PULL_DEADLINE_SECONDS, SYNC_IMAGES
from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.deployment.runtimes.systemd import ETCD
from nornir_etcd.etcd.log import rejected_peer_addresses
from nornir_etcd.etcd.urls import CLIENT_PORT
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.exceptions import CommandFailed, EtcdUnreachable, ImageError, NornirEtcdError, RemoteError, StepFailed
from nornir_etcd.images.provide import public_registry_advice, upload_etcd_binaries
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.member_state import STABLE_AFTER_SECONDS, MemberState
from nornir_etcd.model.observation import ClusterObservation, HostObservation
from nornir_etcd.observe.containers import read_container_log, truncated_lines
from nornir_etcd.observe.database_sizes import read_database_sizes
from nornir_etcd.observe.host import observe_host
from nornir_etcd.observe.scripts.listeners import parse_listeners, ports_script
from nornir_etcd.plan.deployment.origin import belongs_to_other_unit, listening_process
from nornir_etcd.plan.pod_start import unstarted_pod
from nornir_etcd.plan.ports import conflicts
from nornir_etcd.ssh.result import CompletedScript
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.tunnel import existing_tunnel
from nornir_etcd.unknown import Unknown
from nornir_etcd.util.shell_scripts import load_scripts

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client


LOG_LINES = 400
"""Log lines to read. Must exceed etcd's usage text, which it prints after the name of a flag that it rejects."""
# A report shows this many of the log's first lines, error lines and last lines.
FIRST_LINES = 3
ERROR_LINES = 3
LAST_LINES = 17
_ERROR_LINE = r'"level":"(?:error|dpanic|panic|fatal)"'
"""The pattern of an error line in etcd's log, which is zap's JSON (--log-format=json is the default)."""
LOG_REPEAT_SECONDS = 0.5
MAX_LOG_REPEATS = 3
"""How often the empty log of a restarted container is read again."""
LOG_DEADLINE_SECONDS = 15.0
NO_KUBELET = "no kubelet runs on the host"
_REQUIRE_KUBELET = f"{{ daemon_pids kubelet | grep -q . || echo '{NO_KUBELET}' >&2; exit 1; }}"
HEALTH_POLL_SECONDS = 0.1
"""Pause between two health checks of a starting member. An election takes one to two seconds."""
CONTAINER_POLL_SECONDS = 5.0
"""Minimum pause between two checks of the container while its member does not answer."""
CHECK_PAUSE_FACTOR = 4
"""The pause after a container check, as a multiple of the check's duration. On a busy host, checks delay the start."""
MAX_CRASHES = 3
"""Restarts after which a container counts as failed: from then on the kubelet only waits longer each time."""


def pull_image(task: Task, cluster: Cluster, *, dry_run: bool | None = None) -> Result:
    """Pull the expected image through the host's runtime. An image that is already on the host is not downloaded again.

    A service needs no runtime: the controller uploads the binaries from the image.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        dry_run: overrides Nornir's setting.

    Returns:
        The result has the digests of the image; none in a dry run.

    Raises:
        RemoteError: the runtime could not pull the image.
        StepFailed: the runtime reports success but does not list the image.
    """
    settings = cluster.member(task.host.name).settings
    deploy_mode = deploy_mode_of(settings)
    image = settings.etcd_image
    runtime = deploy_mode.runtime
    if task.is_dry_run(dry_run):
        return Result(task.host, changed=True, diff=f"+ {image}\n", result=frozenset())
    host = task.host
    config = task.nornir.config
    try:
        if deploy_mode.uses_host_binaries:
            upload_etcd_binaries(host, config, image, settings.etcd_programs)
        pulled = run_script(host, config, runtime.pull(image), deadline=PULL_DEADLINE_SECONDS, purpose=f"pull {image}")
    except (CommandFailed, ImageError) as error:
        if not deploy_mode.uses_host_binaries:
            error.remedy = "check that the registry has the image and that the host can reach it"
        error.remedy = "; ".join(filter(None, (error.remedy, public_registry_advice(image, error.found))))
        raise
    try:
        images = runtime.parse_digests(pulled.stdout.decode(errors="replace"))
        actual = ", ".join(sorted(images)) or "no image"
    except ValueError as error:
        images = {}
        actual = str(error)
    if image not in images:
        problem = "the image was pulled but is not listed"
        remedy = f"run {runtime.client} images on the host"
        raise StepFailed(problem, host=host.name, expected=image, found=actual, remedy=remedy)
    return Result(host, changed=True, diff=f"+ {image}\n", result=images[image])


def await_member(
    task: Task, cluster: Cluster, observation: ClusterObservation | None = None, *, restarted: bool = False
) -> Result:
    """Wait until the member runs and answers a linearizable read, which also proves that it has caught up.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: the known state before the member was (re)started.
        restarted: whether to require a container that is not in `observation`.

    Raises:
        StepFailed: the member did not come up in time, with the last lines of the container's log.
        RemoteError: the host could not be read or changed.
    """
    earlier_containers = _await_answers(task, cluster, observation, restarted=restarted, learner=False)
    if restarted:
        _require_own_port(task, cluster.member(task.host.name), earlier_containers)
    return Result(task.host)


def await_restart(task: Task, cluster: Cluster, observation: ClusterObservation | None = None) -> Result:
    """Wait until the kubelet has acted on a manifest that may have changed, and the member answers.

    A manifest that was only touched, or edited without an effect, starts no new container.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: the known state from before the manifest was written.

    Raises:
        StepFailed: see `await_member`.
        RemoteError: the host could not be read or changed.
    """
    member = member_state(task, cluster, observation)
    restarted = member.is_overdue
    while not restarted and member.is_restarting:
        time.sleep(CONTAINER_POLL_SECONDS)
        member = member_state(task, cluster)
        restarted = not member.is_older_than_definition
    return await_member(task, cluster, observation, restarted=restarted)


def _require_own_port(task: Task, member: Member, earlier_containers: Sequence[str]) -> None:
    """Check that the new container uses the client port. Otherwise another etcd may have answered.

    Args:
        task: the Nornir task.
        member: the host's member.
        earlier_containers: the IDs of the containers from before the restart.

    Raises:
        StepFailed: an earlier container uses the port, or a process outside of any container does.
        RemoteError: the host could not be read or changed.
    """
    ports = run_script(
        task.host,
        task.nornir.config,
        ports_script(),
        deadline=LOG_DEADLINE_SECONDS,
        check=False,
        purpose="list the open ports",
    )
    for listener in conflicts(parse_listeners(ports.stdout.decode(errors="replace")), member):
        is_earlier = any(container in listener.cgroup for container in earlier_containers)
        if listener.port == CLIENT_PORT and (is_earlier or belongs_to_other_unit(listener, member)):
            raise StepFailed(
                "another etcd answers in place of the member",
                host=member.name,
                found=f"port {CLIENT_PORT} is held by {listening_process(listener)}",
                remedy=f"find out what starts it; the previous version of {member.deploy_mode.file} is kept",
            )


def await_learner(
    task: Task, cluster: Cluster, observation: ClusterObservation | None = None, *, restarted: bool = False
) -> Result:
    """Wait until the learner runs, answers and knows the leader. Learners do not serve linearizable reads.

    A learner only answers status calls and serializable reads:
    https://etcd.io/docs/v3.5/learning/design-learner/.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: the known state before it was (re)started.
        restarted: whether to require a container that is not in `observation`.

    Raises:
        StepFailed: the member did not come up in time, with the last lines of the container's log.
        RemoteError: the host could not be read or changed.
    """
    member = cluster.member(task.host.name)
    for _ in range(MAX_CRASHES):
        _await_answers(task, cluster, observation, restarted=restarted, learner=True)
        # A learner that keeps crashing also answers for a moment each time. As a voter it could cost the quorum.
        if not MemberState.of(member, observe_host(task, cluster, Fact.NONE).result).has_just_crashed:
            return Result(task.host)
        time.sleep(STABLE_AFTER_SECONDS)
    raise _crash_loop_error(
        "learner", member, f"it had just restarted at each of {MAX_CRASHES} checks, {STABLE_AFTER_SECONDS:g} s apart"
    )


def _await_answers(
    task: Task, cluster: Cluster, observation: ClusterObservation | None, *, restarted: bool, learner: bool
) -> list[str]:
    """Wait until the member runs and answers. Return the IDs of the containers that existed before."""
    member = cluster.member(task.host.name)
    containers = observation.hosts[member.name].containers if observation and restarted else ()
    earlier_ids = [] if isinstance(containers, Unknown) else [container.id for container in containers]
    await_container(task, member, earlier_ids)
    client = etcd_client(task.host, task.nornir.config, member)
    tunnel = existing_tunnel(task.host)
    # Crashes from before this wait do not count, because their cause may have been fixed.
    earlier_attempts = 0 if restarted else None
    deadline = StartDeadline(member.settings.etcd_health_timeout, time.monotonic())
    next_check = time.monotonic() + CONTAINER_POLL_SECONDS
    while error := _probe_member(client, min(3.0, max(0.1, deadline.end - time.monotonic())), learner=learner):
        if (now := time.monotonic()) >= min(next_check, deadline.end):
            host: HostObservation = observe_host(task, cluster, Fact.NONE).result
            if (container := host.container) is not None:
                earlier_attempts = container.attempt if earlier_attempts is None else earlier_attempts
                if not container.running and container.attempt - earlier_attempts >= MAX_CRASHES:
                    cause = f"{container.condition} after {container.attempt} restarts"
                    raise _crash_loop_error(member.deploy_mode.run_noun, member, cause)
            if host.error is None:
                deadline.is_running = not host.is_idle
                with suppress(RemoteError):  # A busy host may miss a reading. The earlier ones still hold.
                    deadline.record(read_database_sizes(task, member), now)
            next_check = next_check_time(now, time.monotonic())
        if now >= deadline.end:
            _require_pod(task, cluster)
            symptom = "does not answer or has no leader" if learner else "does not answer a linearizable read"
            raise StepFailed(
                f"the member {symptom} after {deadline.allowed_seconds:.0f} s",
                host=member.name,
                found=str((tunnel.last_error() if tunnel else None) or error),
                remedy="check its log and the state of the other members",
            ) from error
        time.sleep(HEALTH_POLL_SECONDS)
    return earlier_ids


def _require_pod(task: Task, cluster: Cluster) -> None:
    """Raise StepFailed if a member does not answer because the kubelet does not start its Pod."""
    member = MemberState.of(cluster.member(task.host.name), observe_host(task, cluster, Fact.GATE).result)
    if fault := unstarted_pod(member):
        raise StepFailed(fault.reason, host=member.name, remedy=fault.remedy)


def next_check_time(began: float, ended: float) -> float:
    """Return the time of the next container check, given when the last check began and ended."""
    return ended + max(CONTAINER_POLL_SECONDS, CHECK_PAUSE_FACTOR * (ended - began))


def _probe_member(client: MultiEndpointEtcd3Client, timeout: float, *, learner: bool) -> NornirEtcdError | None:
    """Try a linearizable read, or ask a learner for its leader. Return the error, or None on success."""
    try:
        if not learner:
            rpc.linearizable_read(client, timeout=timeout)
        elif rpc.member_status(client, timeout=timeout).leader == 0:
            return EtcdUnreachable("the learner does not know the leader")
    except NornirEtcdError as error:
        return error
    return None


def await_container(task: Task, member: Member, earlier: Sequence[str], name: str = "etcd") -> None:
    """Wait until there is a new container, even if it has already exited.

    Args:
        task: the Nornir task.
        member: the host's member. Its settings limit the wait.
        earlier: IDs of the earlier containers.
        name: name of the container.

    Raises:
        StepFailed: no new container appeared in time.
        RemoteError: the host could not be read or changed.
    """
    seconds = member.settings.etcd_start_timeout
    runtime = member.deploy_mode.runtime
    if_none = "exit 1" if not member.deploy_mode.is_run_by_kubelet and name == ETCD else _REQUIRE_KUBELET
    script = f"{load_scripts(*IDENTITY)}\n(\n{runtime.await_container(earlier, seconds, name)}\n) || {if_none}"
    if member.deploy_mode.is_run_by_kubelet and not earlier:
        # For a host's first Pod, the runtime has just pulled the sandbox image. Without it, no Pod would ever start.
        script += f"\n{SYNC_IMAGES}"
    deadline = seconds + LOG_DEADLINE_SECONDS
    purpose = f"start {name}"
    waited = run_script(task.host, task.nornir.config, script, deadline=deadline, check=False, purpose=purpose)
    if waited.exit_status:
        raise not_started_error(member, waited.stderr.decode(errors="replace").strip(), name)


def await_stop(task: Task, member: Member, name: str = "etcd") -> CompletedScript:
    """Wait until no container with this name runs or can start. Return the result of the script that waited.

    The kubelet notices a removed manifest as quickly as a new one, and may then wait for the Pod's grace period.
    kubeadm waits for the same time.
    """
    seconds = member.settings.etcd_start_timeout
    script = member.deploy_mode.runtime.await_stop(seconds, name)
    deadline = seconds + LOG_DEADLINE_SECONDS + PUSH_DEADLINE_SECONDS
    return run_script(task.host, task.nornir.config, script, deadline=deadline, check=False, purpose=f"stop {name}")


def stop_remedy(member: Member, name: str = "etcd") -> str:
    """Return the advice for the operator if a container or service has not stopped."""
    if name == ETCD and not member.deploy_mode.is_run_by_kubelet:
        return f"find out why with `systemctl status {member.deploy_mode.unit}`; then run again"
    return "check that the kubelet runs and that no other manifest starts it; then run again"


def not_started_error(member: Member, cause: str, name: str = "etcd") -> StepFailed:
    """Return the error for a container or service that was not started."""
    remedy = member.deploy_mode.start_remedy if name == ETCD else StaticPod.start_remedy
    if cause.endswith(NO_KUBELET):
        remedy = "find out why it stopped (systemctl status kubelet), and start it"
    kind = member.deploy_mode.run_noun if name == ETCD else "container"
    problem = f"the {kind} {name} did not start within {member.settings.etcd_start_timeout} s"
    return StepFailed(problem, host=member.name, found=cause, remedy=remedy)


def _crash_loop_error(subject: str, member: Member, cause: str) -> StepFailed:
    problem = f"the {subject} keeps crashing"
    remedy = "read the last lines of its log below"
    return StepFailed(problem, host=member.name, found=cause, remedy=remedy)


def container_log(task: Task, cluster: Cluster) -> Result:
    """Return the lines in the newest etcd container's log that explain a failure.

    Returns no lines if the container is older than the manifest or the boot, because the kubelet has not acted since.
    The result's `unnamed` has the addresses of peers that the member rejected (`rejected_peer_addresses`), and its
    `denial` what SELinux has denied to the member.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.

    Raises:
        RemoteError: the host could not be read or changed.
    """
    member, lines = _read_newest_log(task, cluster)
    for _ in range(MAX_LOG_REPEATS):
        # A member that keeps crashing may have been started again a moment ago, and have logged nothing yet.
        if lines or not (member.host.container and member.host.container.attempt):
            break
        time.sleep(LOG_REPEAT_SECONDS)
        member, lines = _read_newest_log(task, cluster)
    unnamed = rejected_peer_addresses(lines)
    return Result(task.host, result=_explaining_lines(lines), unnamed=unnamed, denial=member.selinux_fault)


def _read_newest_log(task: Task, cluster: Cluster) -> tuple[MemberState, list[str]]:
    host: HostObservation = observe_host(task, cluster, Fact.BOOT).result
    member = MemberState.of(cluster.member(task.host.name), host)
    log = read_container_log(task.host, task.nornir.config, member, host, LOG_LINES)
    return member, truncated_lines(log) if log else []


def _explaining_lines(lines: list[str]) -> list[str]:
    """Return the first and last lines of a log, and the last errors between them."""
    if len(lines) <= FIRST_LINES + LAST_LINES:
        return lines
    before = lines[:-LAST_LINES]
    last = lines[-LAST_LINES:]
    first = before[:FIRST_LINES] if len(lines) < LOG_LINES else []
    errors = [line for line in before[len(first) :] if re.search(_ERROR_LINE, line)][-ERROR_LINES:]
    # A panic ends with the stack trace; the reason comes before it.
    return [*first, *(["..."] if first else []), *errors, *(["..."] if errors else []), *last]
