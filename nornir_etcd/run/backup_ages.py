"""Reads how old the backups of a cluster are, while its hosts are observed."""

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime
from queue import Empty, SimpleQueue
from threading import Lock, Thread

from nornir_etcd.backups.catalogue import Newest
from nornir_etcd.backups.manifest import Backup
from nornir_etcd.backups.store import Store, backup_store
from nornir_etcd.exceptions import BackupError
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.figures import duration
from nornir_etcd.report.model import BackupReport
from nornir_etcd.report.usage.encryption import secrets_text
from nornir_etcd.settings import Settings
from nornir_etcd.unknown import Maybe, Unknown

STORE_WAIT_SECONDS = 5.0
"""Seconds to wait for the store after the hosts have answered."""
MOST_IDLE = 16


class IdleStores:
    """Stores that clusters of a run have finished reading. A folder has a process, which takes 60 ms to start."""

    def __init__(self) -> None:
        self._idle: deque[tuple[object, Store]] = deque(maxlen=MOST_IDLE)
        self._lock = Lock()

    @contextmanager
    def lent(self, settings: Settings) -> Iterator[Store]:
        """Yield a store that no other cluster is reading. If it works, it is kept for the next one."""
        place = settings.etcd_backup_store, settings.etcd_backup_endpoint
        with self._lock:
            if entry := next((entry for entry in self._idle if entry[0] == place), None):
                self._idle.remove(entry)
        entry = entry or (place, backup_store(settings))
        yield entry[1]
        with self._lock:
            self._idle.append(entry)


def reading(
    cluster: Cluster, stores: IdleStores | None = None, *, needed: bool = False
) -> Callable[[], Maybe[Newest] | None]:
    """Start to read the cluster's store. Return a function that returns the result, and waits for it if necessary.

    The result is None if the store is a folder that this user may not read: such a user only verifies. If the
    backups are `needed`, it is unknown.
    """
    settings = cluster.members[0].settings
    answers: SimpleQueue[Maybe[Newest] | None] = SimpleQueue()

    def read() -> Maybe[Newest] | None:
        from nornir_etcd.backups.catalogue import newest  # noqa: PLC0415 - only verify needs it

        try:
            with (stores or IdleStores()).lent(settings) as store:
                return newest(store, cluster.name, (member.peer_url for member in cluster.members))
        except BackupError as error:
            return None if isinstance(error.__cause__, PermissionError) and not needed else Unknown(str(error))

    def answer() -> Maybe[Newest] | None:
        try:
            return answers.get(timeout=STORE_WAIT_SECONDS)
        except Empty:
            return Unknown(
                f"{settings.etcd_backup_store}: the backup store did not answer within {STORE_WAIT_SECONDS:g} s"
            )

    # A thread of a pool would keep the program from ending, if the store hangs.
    Thread(target=lambda: answers.put(read()), daemon=True, name="backups").start()
    return answer


def backup_report(newest: Maybe[Newest] | None) -> BackupReport | None:
    """Return what the report shows of the backups."""
    if newest is None or isinstance(newest, Unknown) or newest.begun is None:
        return None
    counts = newest.proof.encryption if newest.proof else None
    return BackupReport(
        newest_at=newest.begun,
        id=Backup("", newest.begun).id,
        path=newest.path,
        size=newest.size,
        proven_at=newest.proof.at if newest.proof else None,
        restore_seconds=newest.proof.seconds if newest.proof else None,
        encryption=None if counts is None else list(counts),
    )


def backup_line(report: BackupReport, now: datetime) -> str:
    """Return the age of the newest backup, and the age and duration of the last test restore, in one line."""

    def age(moment: datetime) -> str:
        return duration(max(0.0, (now - moment).total_seconds()))

    line = f"newest backup: saved {age(report.newest_at)} ago"
    if report.proven_at is None or report.restore_seconds is None:
        return f"{line}; no test restore yet"
    return f"{line}; last test restore: {age(report.proven_at)} ago, took {duration(report.restore_seconds)}"


def backup_lines(report: BackupReport, now: datetime) -> Iterator[str]:
    """Yield `backup_line`, and how Secrets are stored if the last test restore has found any."""
    yield backup_line(report, now)
    if secrets := secrets_text(report.encryption):
        yield f"the last test restore counted {secrets}"
