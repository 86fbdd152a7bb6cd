"""Reads the log of an etcd container that has exited, and checks whether a host can pull etcd's image."""

from collections.abc import Collection
from dataclasses import replace
from functools import partial

from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Host
from nornir.core.task import Task

from nornir_etcd.images.reference import parse_reference
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.observation import ClusterObservation, HostObservation
from nornir_etcd.model.paths import layout
from nornir_etcd.model.selinux import AccessDenial, parse_denials
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.ssh.result import CompletedScript, last_lines
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.timeout import add_timeout_remedy
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown
from nornir_etcd.util.shell_scripts import load_scripts

MAX_LOG_LINES = 2000
"""Maximum lines to read of a log. An etcd that exits during its start writes far fewer, including the stacks of all its
goroutines (at most 230 were observed)."""
MAX_LINE_CHARACTERS = 4096
"""Maximum characters to read of a line."""
STALE_CONTAINER = Unknown("etcd has not started since its manifest or unit was written, or since the host's boot")
REGISTRY_DEADLINE_SECONDS = 30.0
"""Time limit for registry.sh, which waits for at most 5 s for each of its four requests."""


def observe_crash_logs(
    nr: Nornir, cluster: Cluster, observation: ClusterObservation
) -> dict[str, Maybe[tuple[str, ...]]]:
    """Read the container log on each host that has data and whose etcd has exited, in one round trip.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster.
        observation: an observation of the cluster. If every member runs, no host is read.

    Returns:
        The whole log of the container, by host name.
    """
    hosts = [name for name, host in observation.hosts.items() if host.has_crashed]
    return run_on_hosts(nr, read_crash_log, hosts=hosts, cluster=cluster, observation=observation)


def read_crash_log(task: Task, cluster: Cluster, observation: ClusterObservation) -> Maybe[tuple[str, ...]]:
    """Read the log of etcd's last run on the host.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
        observation: an observation that includes the container.

    Returns:
        The log's lines; unknown if it could not be read, is incomplete, or is older than the manifest.
    """
    host = observation.hosts[task.host.name]
    member = cluster.member(task.host.name)
    done = read_or_unknown(lambda: read_container_log(task.host, task.nornir.config, member, host, MAX_LOG_LINES))
    if done is None:
        return STALE_CONTAINER
    if isinstance(done, Unknown):
        return done
    lines = tuple(truncated_lines(done))
    if done.exit_status:
        return Unknown("; ".join(lines[-1:]) or f"exit code {done.exit_status}")
    return (
        lines
        if len(lines) < MAX_LOG_LINES
        else Unknown(f"it has more than {MAX_LOG_LINES} lines, so the member had started")
    )


def truncated_lines(done: CompletedScript) -> list[str]:
    """Return the lines that a log script has printed, each cut off at `MAX_LINE_CHARACTERS`."""
    return [line[:MAX_LINE_CHARACTERS] for line in done.stdout.decode(errors="replace").splitlines()]


def read_container_log(
    host: Host, config: Config, member: Member, observation: HostObservation, lines: int
) -> CompletedScript | None:
    """Return the last lines in the log of etcd's last run on a host.

    None if there is no container, or if it is older than the manifest or the boot: etcd was not started since.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        member: the host's member.
        observation: the host's known state.
        lines: number of lines.

    Raises:
        RemoteError: the command could not run on the host.
    """
    container = observation.last_run
    manifest = observation.files.get(layout(member.settings).definition)
    if container is None or (manifest is not None and container.created_ns / 1e9 < manifest.mtime):
        return None
    if observation.is_down_since_boot:
        return None
    return run_log_script(host, config, member, member.deploy_mode.runtime.last_lines(container.id, lines))


def run_log_script(host: Host, config: Config, member: Member, script: str) -> CompletedScript:
    """Run a script that reads a member's log. A non-zero exit status raises no error."""
    with add_timeout_remedy():
        deadline = member.settings.etcd_host_timeout
        return run_script(host, config, script, deadline=deadline, check=False, purpose="read etcd's log")


def read_denials(host: Host, config: Config, member: Member) -> tuple[AccessDenial, ...]:
    """Return what SELinux has lately denied to etcd or to a runtime on a host."""
    script = f"{load_scripts('observe/scripts/selinux.sh')}\ndenials"
    return parse_denials(run_log_script(host, config, member, script).stdout.decode(errors="replace"))


def observe_registry(
    nr: Nornir, cluster: Cluster, observation: ClusterObservation, pulling: Collection[str]
) -> ClusterObservation:
    """Ask the registry from each host that must pull the image, and return the observation with the answers.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster.
        observation: an observation of the cluster.
        pulling: the names of the hosts that must pull the image.
    """
    hosts = dict(observation.hosts)
    for name, pullable in run_on_hosts(nr, _check_registry, hosts=pulling, cluster=cluster).items():
        details = hosts[name].host_details
        if not isinstance(details, Unknown):
            hosts[name] = replace(hosts[name], host_details=details._replace(pullable=pullable))
    return replace(observation, hosts=hosts)


def _check_registry(task: Task, cluster: Cluster) -> Maybe[bool]:
    """Ask the registry for the manifest of the host's image.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.

    Returns:
        Whether the registry has the image. Unknown if only the runtime can find out, for example because it uses a
        mirror or a login.
    """
    image = parse_reference(cluster.member(task.host.name).settings.etcd_image)
    script = load_scripts(
        "observe/registry.sh",
        containerd="/etc/containerd",
        registry=image.registry,
        repository=image.repository,
        reference=image.digest or image.tag,
    )
    run = partial(run_script, task.host, task.nornir.config, script, deadline=REGISTRY_DEADLINE_SECONDS)
    done = read_or_unknown(lambda: run(purpose="check the registry for the image"))
    if isinstance(done, Unknown):
        return done
    answer = last_lines(done.stdout)
    return answer == "present" if answer in {"present", "absent"} else Unknown(answer or "no answer")
