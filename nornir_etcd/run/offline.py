"""Reads the hosts whose members `maintain` would stop, so that its plan and a dry run show what prevents that."""

from dataclasses import replace

from nornir_etcd.observe.cluster import run_on_hosts
from nornir_etcd.observe.start import read_start
from nornir_etcd.plan.data.maintenance import hosts_to_stop
from nornir_etcd.run.look import Look


def with_starts(look: Look) -> Look:
    """Return the look with the restarts that the operator allows, and with how those members would start again."""
    desired = look.desired._replace(accept_restart=look.run.options.accept_restart)
    starts = run_on_hosts(look.nr, read_start, hosts=hosts_to_stop(desired, look.state), state=look.state)
    return replace(look, desired=desired._replace(starts=starts))
