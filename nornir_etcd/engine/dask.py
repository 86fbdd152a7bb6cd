"""Runs clusters on the workers of a Dask scheduler. It needs the extra `dask`.

A cluster goes to a worker of its site. If that worker is lost, the scheduler gives it to another one.
"""

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, Future
from contextlib import contextmanager, suppress
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from nornir_etcd.engine.fleet import AGAIN
from nornir_etcd.exceptions import InventoryError, NornirEtcdError, argument, one_line
from nornir_etcd.settings.addresses import is_loopback

SITE = "site-"
"""A worker names its site as a resource, with the clusters that it runs at once: `--resources site-berlin=16`."""
CONNECT_SECONDS = 10
WORKER_SECONDS = 30.0
"""How long a cluster waits if no worker can take it. One that has crashed is back by then."""
POLL_SECONDS = 1.0

_TLS = "use tls:// addresses, and set distributed.comm.tls in Dask's configuration (ca-file, client.cert, client.key)"


@contextmanager
def connected(address: str) -> Iterator[Executor]:
    """Yield the executor of a scheduler.

    Raises:
        InventoryError: Dask is missing, the scheduler does not answer, or anyone could reach it.
    """
    _require_tls(address)
    try:
        from distributed import Client, Security  # noqa: PLC0415 - an extra
    except ImportError as error:
        raise InventoryError(
            "--dask: the package distributed is missing; install it with `pip install distributed`"
        ) from error
    try:
        security = Security(require_encryption=address.startswith("tls://"))
        client = Client(address, security=security, timeout=CONNECT_SECONDS, set_as_default=False)
    except (OSError, TypeError, ValueError, RuntimeError) as error:
        remedy = f"check the address; {_TLS}" if address.startswith("tls://") else "check the address"
        found = one_line(cause if isinstance(cause := error.__cause__, OSError) else error)
        raise InventoryError(f"--dask: cannot connect to a scheduler at {address}: {found}; {remedy}") from error
    with client:
        yield client.get_executor()


def _require_tls(address: str) -> None:
    """Anyone who reaches a scheduler or worker runs code beside SSH keys. Dask's TLS always verifies both sides."""
    try:
        parts = urlsplit(address if "://" in address else f"tcp://{address}")
        is_safe = parts.scheme in {"tls", "wss", "inproc"} or is_loopback(parts.hostname or "")
    except ValueError:
        is_safe = False
    if not is_safe:
        found = f"found {address}, where anyone could run code beside the SSH keys"
        raise InventoryError(f"{argument('executor')}: expected mutual TLS or a loopback address, {found}; {_TLS}")


class _Sent(NamedTuple):
    """A job that the scheduler has."""

    answer: Future[Any]
    task: Any
    """Dask's own future. The scheduler keeps the job and its report until this is released."""
    resource: str

    def withdraw(self) -> None:
        """Tell the scheduler to forget the job.

        Dask would do so whenever the garbage collector runs. If the client is closing then, it prints a traceback.
        """
        self.answer.cancel()
        self.task.release()


class Sites(Executor):
    """Submits each job to the workers of its site. If no worker has a site, all take every job.

    Args:
        client: Dask's client.

    Raises:
        InventoryError: anyone could reach the scheduler or a worker.
    """

    def __init__(self, client: Any) -> None:
        self._client = client
        _require_tls(client.scheduler.address)
        cluster = client.scheduler_info(n_workers=-1)
        for address in (cluster["address"], *cluster["workers"]):
            _require_tls(address)
        self._has_sites = any(resource.startswith(SITE) for resource in self._resources())
        self._pending: dict[Future[Any], _Sent] = {}
        self._ended = threading.Event()
        threading.Thread(target=self._watch, daemon=True, name="sites").start()

    def submit(self, function: Callable[..., Any], /, *arguments: Any, **_: Any) -> Future[Any]:
        """Submit a function with its job."""
        (job,) = arguments
        resource = f"{SITE}{job.site}" if job.site and self._has_sites else ""
        executor = self._client.get_executor(pure=False, resources={resource: 1} if resource else None)
        answer = executor.submit(function, job)
        (task,) = executor._futures  # noqa: SLF001 - no other way to it
        result = Future[Any]()
        self._pending[result] = _Sent(answer, task, resource)
        if job.run.changes_hosts:  # Dask does not stop a job that is cancelled. It would only lose its report.
            result.set_running_or_notify_cancel()
        result.add_done_callback(lambda _: answer.cancel())
        answer.add_done_callback(lambda _: self._end(result, answer))
        return result

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:  # noqa: ARG002 - Executor's interface
        """Stop watching the workers. The client stays open."""
        self._ended.set()

    def _end(self, result: Future[Any], outcome: Future[Any] | str) -> None:
        """Pass on what a worker has answered, or why none will."""
        sent = self._pending.pop(result, None)
        if sent is None:
            return
        sent.withdraw()  # first, because the caller may close the client as soon as it has the result
        if not (result.running() or result.set_running_or_notify_cancel()):
            return
        if isinstance(outcome, str):
            result.set_exception(NornirEtcdError(outcome))
        elif outcome.cancelled():
            result.set_exception(ConnectionError("the scheduler has dropped it"))
        elif error := outcome.exception():
            result.set_exception(error)
        else:
            result.set_result(outcome.result())

    def _resources(self) -> set[str]:
        """Return what the workers offer. All of them offer the empty name."""
        workers = self._client.scheduler_info(n_workers=-1)["workers"].values()
        return {resource for worker in workers for resource in ("", *worker["resources"])}

    def _watch(self) -> None:
        """End jobs that no worker can take. The scheduler would keep them for ever."""
        offered_at: dict[str, float] = {}
        while not self._ended.wait(POLL_SECONDS):
            now = time.monotonic()
            with suppress(Exception):  # the scheduler is gone, and with it the workers
                offered_at |= dict.fromkeys(self._resources(), now)
            for result, (_, _, resource) in self._pending.copy().items():
                if now - offered_at.setdefault(resource, now) > WORKER_SECONDS:
                    start = f"start one with --resources {resource}=16" if resource else "start one"
                    self._end(result, f"no worker was available for {WORKER_SECONDS:g} s; {start}, and {AGAIN}")
