"""Watches one host over SSH."""

import time
from collections.abc import Callable
from contextlib import closing

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.model.activity.host import HostActivity
from nornir_etcd.model.state import ClusterState
from nornir_etcd.observe.activity.host.answer import parse_activity
from nornir_etcd.observe.activity.host.script import SAMPLERS, watch_script, watched_member
from nornir_etcd.ssh.follow import follow_script, is_root_refused
from nornir_etcd.ssh.timeout import add_timeout_remedy
from nornir_etcd.unknown import Maybe, Unknown

_GRACE_SECONDS = 10.0  # The last readings may take this long. Then the result consists of what has arrived.


def watch_host(  # noqa: PLR0913 - all but the first three are keywords
    host: Host, config: Config, state: ClusterState, *, seconds: float, interval: int, interrupted: Callable[[], bool]
) -> Maybe[HostActivity]:
    """Read what a host's kernel counts for a while. Nothing is written on the host.

    Args:
        host: a member's host.
        config: Nornir's configuration.
        state: the cluster, observed with host details.
        seconds: how long to watch.
        interval: the seconds between two readings.
        interrupted: whether to stop early.

    Returns:
        The activity, with times by the controller's clock. After an interruption or a lost connection, it has the
        intervals until then, or is unknown if there is none.
    """
    member = state.member(host.name)
    as_root = not is_root_refused(host)
    if member.host.error is not None and as_root:  # A failed login must not be repeated.
        return member.host.error
    watched = watched_member(state, host.name)
    lines: list[str] = []
    deadline = float("inf")
    output = follow_script(
        host,
        config,
        watch_script(watched, seconds, interval),
        deadline=member.settings.etcd_host_timeout,
        purpose="watch the host",
        should_stop=lambda: interrupted() or time.monotonic() > deadline,
        as_root=as_root,
    )
    began_at = 0.0
    running = len(SAMPLERS)
    try:
        with add_timeout_remedy(), closing(output):
            for line in output:
                if not lines:
                    began_at = time.time()
                    deadline = time.monotonic() + seconds + _GRACE_SECONDS
                lines.append(line)
                running -= line.startswith("end\t")
                if not running:
                    break
    except NornirEtcdError as error:
        return Unknown(str(error))
    activity = parse_activity("".join(lines), began_at, watched.peers)
    return Unknown(f"{host.name}: {activity.reason}") if isinstance(activity, Unknown) else activity
