"""Gives a run its own Nornir object, so that the run and the caller's tasks do not affect each other's state."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from copy import copy

from nornir.core import Nornir
from nornir.core.inventory import Host, Hosts, Inventory
from nornir.core.plugins.runners import RunnerPlugin
from nornir.core.state import GlobalState
from nornir.core.task import AggregatedResult, Task

from nornir_etcd.ssh.session import BEGUN_LOGIN, usable_session
from nornir_etcd.ssh.session import CONNECTION_NAME as SSH
from nornir_etcd.util.threads import in_this_context

_IS_WITHIN_DRY_RUN: ContextVar[bool] = ContextVar("is_within_dry_run", default=False)


@contextmanager
def users_code(*, dry_run: bool) -> Iterator[None]:
    """Make a dry run cover the commands that a user's function calls by itself, even with another Nornir object."""
    token = _IS_WITHIN_DRY_RUN.set(dry_run or is_within_dry_run())
    try:
        yield
    finally:
        _IS_WITHIN_DRY_RUN.reset(token)


def is_within_dry_run() -> bool:
    """Return whether a user's function has made this call during a dry run."""
    return _IS_WITHIN_DRY_RUN.get()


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
    So the copies borrow only working SSH sessions. New connections are closed at the end, and the caller's stay open.
    """
    copies = Hosts()
    borrowed = {}
    for host in hosts:
        copies[host.name] = copy(host)
        session = borrowed[host.name] = usable_session(host)
        copies[host.name].connections = {SSH: session} if session else {}
        if BEGUN_LOGIN in host.connections:  # it was begun for this run
            copies[host.name].connections[BEGUN_LOGIN] = host.connections.pop(BEGUN_LOGIN)
    inventory = Inventory(copies, nr.inventory.groups, nr.inventory.defaults)
    config = copy(nr.config)
    config.core = copy(config.core)
    config.core.raise_on_error = False  # A failed host belongs in the report, and must not end the run.
    try:
        yield Nornir(inventory, config, GlobalState(dry_run=dry_run), nr.processors, _ContextRunner(nr.runner))
    finally:
        for host in copies.values():
            for name in [name for name, plugin in host.connections.items() if plugin is not borrowed[host.name]]:
                host.close_connection(name)
