"""Helpers for Nornir tasks: read the task's host, write files to it, and poll a check until it passes."""

import time
from collections.abc import Callable, Sequence

from nornir.core.task import Task

from nornir_etcd.exceptions import RemoteError, StepFailed
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ClusterObservation, HostObservation
from nornir_etcd.observe.host import observe_host
from nornir_etcd.ssh.push import PushItem, push_items
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.timeout import add_timeout_remedy

PUSH_DEADLINE_SECONDS = 30.0
"""Time limit for writing about 10 KB of files to a host.

A slower disk is too slow for etcd, which elects a new leader if a write to its WAL takes a second.
"""


def member_state(task: Task, cluster: Cluster, observation: ClusterObservation | None = None) -> MemberState:
    """Return the host's member and the known state of its host. Reads the host again if there is no observation.

    Raises:
        RemoteError: the host could not be read.
    """
    name = task.host.name
    host: HostObservation = observation.hosts[name] if observation else observe_host(task, cluster).result
    if observation is None and host.error is not None:
        raise RemoteError(host.error.reason)
    return MemberState.of(cluster.member(name), host)


def refuse_read_only(member: Member) -> None:
    """Raise StepFailed if the member cannot be stopped or started. No guard runs for a task that is called directly."""
    if not member.deploy_mode.can_start:
        raise StepFailed(
            f"etcd_deploy_mode is {member.deploy_mode.mode}, so nornir-etcd cannot stop or start etcd",
            host=member.name,
            remedy="change the member with the program that starts it",
        )


def write_to_host(task: Task, items: Sequence[PushItem]) -> None:
    """Write files, directories and links on the task's host: all of them or none.

    Raises:
        RemoteError: the items could not be written.
    """
    push_items(task.host, task.nornir.config, items, deadline=PUSH_DEADLINE_SECONDS)


def control_member(task: Task, member: Member, script: str, purpose: str) -> None:
    """Run a script that starts or stops a member. On a slow host, systemd alone may need minutes to reload its units.

    Raises:
        RemoteError: the script failed, or took too long.
    """
    deadline = PUSH_DEADLINE_SECONDS + member.settings.etcd_start_timeout
    with add_timeout_remedy("etcd_start_timeout"):
        run_script(task.host, task.nornir.config, script, deadline=deadline, purpose=purpose)


def poll_until_ok(check: Callable[[], str], seconds: float, pause: float) -> str:
    """Call `check` until it returns an empty string, for at most `seconds`. Return the problem that remains, if any."""
    deadline = time.monotonic() + seconds
    while (problem := check()) and time.monotonic() < deadline:
        time.sleep(pause)
    return problem
