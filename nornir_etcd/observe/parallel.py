"""Runs a reading task on several hosts at once, and returns its results as plain values."""

import logging
from collections.abc import Callable, Collection
from typing import Any

from nornir.core import Nornir

from nornir_etcd.unknown import Unknown


def run_on_hosts(
    nr: Nornir,
    task: Callable[..., Any],
    on_error: Callable[[str, Unknown], Any] = lambda _, reason: reason,
    hosts: Collection[str] | None = None,
    **arguments: Any,
) -> dict[str, Any]:
    """Run a task on hosts, even if another task has failed there.

    Args:
        nr: Nornir with the hosts; if there are none, nothing runs.
        task: a Nornir task.
        on_error: returns the result for a host on which the task raised an error, from the host's name and the reason.
            By default, this is the reason.
        hosts: the names of the hosts; None for all.
        arguments: arguments of the task.

    Returns:
        The results, by host name.
    """
    chosen = nr if hosts is None else nr.filter(filter_func=lambda host: host.name in hosts)
    if not chosen.inventory.hosts:
        return {}
    name = task.__name__.lstrip("_")  # Users' processors see it.
    results = chosen.run(task=task, name=name, on_failed=True, severity_level=logging.DEBUG, **arguments)
    return {
        host: on_error(host, Unknown(f"{host}: {result[0].exception}")) if result[0].failed else result[0].result
        for host, result in results.items()
    }
