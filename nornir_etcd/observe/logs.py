"""Reads the logs of members: their last lines, and the few entries that show when trouble began."""

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.etcd.log_entries import ALARM_RAISED, PEER_ACTIVE, PEER_INACTIVE, PROBE_FAILED, LogEntry, parse_log
from nornir_etcd.exceptions import CommandFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.observation import ClusterObservation, HostObservation
from nornir_etcd.observe.containers import MAX_LOG_LINES, run_log_script, truncated_lines
from nornir_etcd.observe.host import observe_host
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown
from nornir_etcd.util.shell_scripts import load_scripts

MAX_SEARCHED_LINES = 100_000
"""The number of lines at the end of a log that the host searches.

While a peer is down, a leader writes that many in less than three hours, and a follower in about a day.
"""


def observe_milestones(
    nr: Nornir, cluster: Cluster, observation: ClusterObservation
) -> dict[str, tuple[LogEntry, ...]]:
    """Read the log entries about lost peers and raised alarms on the hosts in `observation.witnesses`.

    This takes one round trip to each host.
    """
    running = observation.witnesses
    return run_on_hosts(nr, _read_milestones, lambda *_: (), running, cluster=cluster, containers=running)


def _read_milestones(task: Task, cluster: Cluster, containers: dict[str, str]) -> tuple[LogEntry, ...]:
    log = cluster.member(task.host.name).deploy_mode.runtime.last_lines(containers[task.host.name], MAX_SEARCHED_LINES)
    search = load_scripts(
        "observe/milestones.sh", lost=PEER_INACTIVE, reached=PEER_ACTIVE, probed=PROBE_FAILED, raised=ALARM_RAISED
    )
    lines = _read_log_lines(task, cluster, f"{search}\n{log} | milestones")
    return () if isinstance(lines, Unknown) else tuple(parse_log(lines))


def read_last_lines(task: Task, cluster: Cluster) -> Maybe[list[str]]:
    """Return the last lines in the log of the host's newest etcd, whether it runs or not.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.
    """
    host: HostObservation = observe_host(task, cluster).result
    if isinstance(unread := host.error or host.containers, Unknown):
        return unread
    member = cluster.member(task.host.name)
    runtime = member.deploy_mode.runtime
    if host.last_run is None:
        problem = "there is no log, because the host has no etcd that runs or has run"
        remedy = f"read `{member.deploy_mode.start_log}` there"
        return Unknown(str(CommandFailed(problem, host=member.name, remedy=remedy)))
    return _read_log_lines(task, cluster, runtime.last_lines(host.last_run.id, MAX_LOG_LINES))


def _read_log_lines(task: Task, cluster: Cluster, script: str) -> Maybe[list[str]]:
    done = read_or_unknown(
        lambda: run_log_script(task.host, task.nornir.config, cluster.member(task.host.name), script)
    )
    if isinstance(done, Unknown):
        return done
    lines = truncated_lines(done)
    if done.exit_status:
        reason = "".join(lines[-1:]) or f"exit code {done.exit_status}"
        return Unknown(f"{task.host.name}: the log of etcd cannot be read: {reason}")
    return lines
