"""Reads the logs of members: their last lines, and the few entries that show when trouble began."""

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.etcd.log_entries import LOST, PROBED, RAISED, REACHED, LogEntry, entries
from nornir_etcd.exceptions import CommandFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.observation import ClusterObservation, HostObservation
from nornir_etcd.observe.cluster import run_on_hosts
from nornir_etcd.observe.containers import LINES, lines_of, run_log_script
from nornir_etcd.observe.host import observe_host
from nornir_etcd.unknown import Maybe, Unknown, maybe
from nornir_etcd.util.shell_scripts import load_scripts

SEARCHED = 100_000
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
    log = cluster.member(task.host.name).deploy_mode.runtime.last_lines(containers[task.host.name], SEARCHED)
    search = load_scripts("observe/milestones.sh", lost=LOST, reached=REACHED, probed=PROBED, raised=RAISED)
    lines = _read_log_lines(task, cluster, f"{search}\n{log} | milestones")
    return () if isinstance(lines, Unknown) else tuple(entries(lines))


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
    if host.container is None:
        problem = "there is no log, because the host has no etcd that runs or has run"
        remedy = f"read `{member.deploy_mode.start_log}` there"
        return Unknown(str(CommandFailed(problem, host=member.name, remedy=remedy)))
    return _read_log_lines(task, cluster, runtime.last_lines(host.container.id, LINES))


def _read_log_lines(task: Task, cluster: Cluster, script: str) -> Maybe[list[str]]:
    done = maybe(lambda: run_log_script(task.host, task.nornir.config, cluster.member(task.host.name), script))
    if isinstance(done, Unknown):
        return done
    lines = lines_of(done)
    if done.exit_status:
        reason = "".join(lines[-1:]) or f"exit code {done.exit_status}"
        return Unknown(f"{task.host.name}: the log of etcd cannot be read: {reason}")
    return lines
