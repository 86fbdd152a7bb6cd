"""Runs clusters on the workers of a Dask scheduler. This requires the extra `dask`.

A cluster goes to a worker at its own site. If that worker is lost, the scheduler sends the cluster to another worker.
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
from nornir_etcd.util.installation import install_command

SITE_RESOURCE_PREFIX = "site-"
"""Prefix of the Dask resource that names a worker's site. `--resources site-berlin=16` allows 16 clusters at once."""
CONNECT_SECONDS = 10
WORKER_SECONDS = 30.0
"""Seconds that a cluster waits if no worker can take it. A crashed worker has restarted within this time."""
POLL_SECONDS = 1.0

_TLS_REMEDY = (
    "use tls:// addresses, and set distributed.comm.tls in Dask's configuration (ca-file, client.cert, client.key)"
)


@contextmanager
def connect_scheduler(address: str) -> Iterator[Executor]:
    """Connect to a Dask scheduler, and yield its executor.

    Raises:
        InventoryError: Dask is missing, or the scheduler does not answer or is exposed without TLS.
    """
    _require_tls(address)
    try:
        from distributed import Client, Security  # noqa: PLC0415 - an extra
    except ImportError as error:
        raise InventoryError(
            f"--dask: the package distributed is missing; install it with `{install_command('distributed')}`"
        ) from error
    try:
        security = Security(require_encryption=address.startswith("tls://"))
        client = Client(address, security=security, timeout=CONNECT_SECONDS, set_as_default=False)
    except (OSError, TypeError, ValueError, RuntimeError) as error:
        remedy = f"check the address; {_TLS_REMEDY}" if address.startswith("tls://") else "check the address"
        reason = one_line(cause if isinstance(cause := error.__cause__, OSError) else error)
        raise InventoryError(f"--dask: cannot connect to a scheduler at {address}: {reason}; {remedy}") from error
    with client:
        yield client.get_executor()


def _require_tls(address: str) -> None:
    """Raise InventoryError unless an address uses TLS or is local.

    Anyone who reaches a scheduler or a worker can run code on a machine with SSH keys. Dask's TLS always verifies both
    sides.
    """
    try:
        parts = urlsplit(address if "://" in address else f"tcp://{address}")
        is_safe = parts.scheme in {"tls", "wss", "inproc"} or is_loopback(parts.hostname or "")
    except ValueError:
        is_safe = False
    if not is_safe:
        problem = f"found {address}, where anyone could run code beside the SSH keys"
        raise InventoryError(
            f"{argument('executor')}: expected mutual TLS or a loopback address, {problem}; {_TLS_REMEDY}"
        )


class _SubmittedJob(NamedTuple):
    """A job that was submitted to the scheduler."""

    answer: Future[Any]
    task: Any
    """Dask's own future. The scheduler keeps the job and its report until this is released."""
    resource: str

    def withdraw(self) -> None:
        """Tell the scheduler to forget the job.

        Otherwise, Dask does so when the garbage collector runs, and prints a traceback if the client is just closing.
        """
        self.answer.cancel()
        self.task.release()


class SiteExecutor(Executor):
    """An executor that submits each job to the workers of its site, or to any worker if no worker has a site.

    Args:
        client: Dask's client.

    Raises:
        InventoryError: the scheduler or a worker is exposed without TLS.
    """

    def __init__(self, client: Any) -> None:
        self._client = client
        _require_tls(client.scheduler.address)
        cluster = client.scheduler_info(n_workers=-1)
        for address in (cluster["address"], *cluster["workers"]):
            _require_tls(address)
        self._has_sites = any(resource.startswith(SITE_RESOURCE_PREFIX) for resource in self._resources())
        self._pending: dict[Future[Any], _SubmittedJob] = {}
        self._ended = threading.Event()
        threading.Thread(target=self._watch, daemon=True, name="sites").start()

    def submit(self, function: Callable[..., Any], /, *arguments: Any, **_: Any) -> Future[Any]:
        """Submit a function whose only argument is a `Job`, and return the future of its result."""
        (job,) = arguments
        resource = f"{SITE_RESOURCE_PREFIX}{job.site}" if job.site and self._has_sites else ""
        executor = self._client.get_executor(pure=False, resources={resource: 1} if resource else None)
        answer = executor.submit(function, job)
        (task,) = executor._futures  # noqa: SLF001 - no other way to it
        result = Future[Any]()
        self._pending[result] = _SubmittedJob(answer, task, resource)
        if job.run.changes_hosts:  # Dask does not stop a cancelled job, so cancelling would only lose the report.
            result.set_running_or_notify_cancel()
        result.add_done_callback(lambda _: answer.cancel())
        answer.add_done_callback(lambda _: self._end(result, answer))
        return result

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:  # noqa: ARG002 - Executor's interface
        """Stop watching the workers. The client stays open."""
        self._ended.set()

    def _end(self, result: Future[Any], outcome: Future[Any] | str) -> None:
        """Complete the future `result` with a worker's answer, or with the reason why no worker will answer."""
        sent = self._pending.pop(result, None)
        if sent is None:
            return
        sent.withdraw()  # This comes first, because the caller may close the client as soon as it has the result.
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
        """Return the names of the workers' resources. The empty name is included if there is any worker."""
        workers = self._client.scheduler_info(n_workers=-1)["workers"].values()
        return {resource for worker in workers for resource in ("", *worker["resources"])}

    def _watch(self) -> None:
        """Fail the jobs that no worker can take for `WORKER_SECONDS`. The scheduler would queue them forever."""
        offered_at: dict[str, float] = {}
        while not self._ended.wait(POLL_SECONDS):
            now = time.monotonic()
            with suppress(Exception):  # If the scheduler is gone, no worker counts as available.
                offered_at |= dict.fromkeys(self._resources(), now)
            for result, (_, _, resource) in self._pending.copy().items():
                if now - offered_at.setdefault(resource, now) > WORKER_SECONDS:
                    start = f"start one with --resources {resource}=16" if resource else "start one"
                    self._end(result, f"no worker was available for {WORKER_SECONDS:g} s; {start}, and {AGAIN}")
