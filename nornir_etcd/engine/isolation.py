"""Gives a run its own Nornir object, so that the run and the caller's tasks do not affect each other's state."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from copy import copy

from nornir.core import Nornir
from nornir.core.inventory import Host, Hosts, Inventory
from nornir.core.plugins.connections import ConnectionPlugin
from nornir.core.plugins.runners import RunnerPlugin
from nornir.core.state import GlobalState
from nornir.core.task import AggregatedResult, Task

from nornir_etcd.ssh.session import BEGUN_LOGIN, EtcdSsh, keep_session, usable_session
from nornir_etcd.ssh.session import CONNECTION_NAME as SSH
from nornir_etcd.util.threads import ThreadPool, in_this_context

MAX_KEPT_SESSIONS = 100
"""The number of hosts up to which a Nornir object keeps their SSH sessions. Each has a thread and a socket."""


class _ContextRunner:
    """A wrapper for the caller's Nornir runner that passes the run's context variables to the runner's threads."""

    def __init__(self, runner: RunnerPlugin) -> None:
        self._runner = runner

    def run(self, task: Task, hosts: list[Host]) -> AggregatedResult:
        task = task.copy()
        task.task = in_this_context(task.task)
        return self._runner.run(task, hosts)


@contextmanager
def isolated_nornir(nr: Nornir, hosts: Iterable[Host], *, dry_run: bool = False) -> Iterator[Nornir]:
    """Yield a Nornir object with copies of these hosts, and a state of its own.

    An earlier task may have left failed hosts, a tunnel or a dead session, each of which would change what a run sees.
    So the copies borrow only working SSH sessions. At the end, the hosts of `nr` get the new SSH sessions, as they do
    from any Nornir task: the next run needs no login, and `nr.close_connections()` closes them. All other new
    connections are closed.
    """
    originals = {host.name: host for host in hosts}
    found = {name: host.connections[SSH] for name, host in originals.items() if SSH in host.connections}
    with ThreadPool(max_workers=len(found) or 1) as pool:  # Each test waits for a round trip.
        borrowed = dict(zip(found, pool.map(usable_session, (originals[name] for name in found)), strict=True))
    copies = Hosts({name: _copy_with(host, borrowed.get(name)) for name, host in originals.items()})
    inventory = Inventory(copies, nr.inventory.groups, nr.inventory.defaults)
    config = copy(nr.config)
    config.core = copy(config.core)
    config.core.raise_on_error = False  # A failed host belongs in the report, and must not end the run.
    try:
        yield Nornir(inventory, config, GlobalState(dry_run=dry_run), nr.processors, _ContextRunner(nr.runner))
    finally:
        keepers = nr.inventory.hosts if len(nr.inventory.hosts) <= MAX_KEPT_SESSIONS else {}
        for name, host in copies.items():
            original = originals[name]
            kept = borrowed.get(name)
            session = host.connections.get(SSH)
            # A run in another thread may have left its session meanwhile, and a third one may be using it.
            is_free = keepers.get(name) is original and original.connections.get(SSH) is found.get(name)
            if is_free and isinstance(session, EtcdSsh) and session is not kept:
                keep_session(original, session)
                kept = session
            for connection in [connection for connection, plugin in host.connections.items() if plugin is not kept]:
                host.close_connection(connection)


def _copy_with(host: Host, session: ConnectionPlugin | None) -> Host:
    """Return a copy of a host that has only this SSH session, and takes over a login that was begun for this run."""
    copied = copy(host)
    copied.connections = {SSH: session} if session else {}
    if BEGUN_LOGIN in host.connections:
        copied.connections[BEGUN_LOGIN] = host.connections.pop(BEGUN_LOGIN)
    return copied
