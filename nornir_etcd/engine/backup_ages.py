"""Reads how old the backups of a cluster are, while its hosts are observed."""

from collections import Counter, deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from queue import Empty, SimpleQueue
from threading import Condition, Thread

from nornir_etcd.backups.catalogue import read_newest_backups
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.backups.local import is_local
from nornir_etcd.backups.store import Store, backup_store
from nornir_etcd.exceptions import BackupError
from nornir_etcd.model.backup_manifest import Backup
from nornir_etcd.model.backup_order import is_in_future
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.lineage import NewestBackups
from nornir_etcd.report.figures import duration
from nornir_etcd.report.model import BackupReport
from nornir_etcd.report.usage.encryption import secrets_text
from nornir_etcd.settings import Settings
from nornir_etcd.settings.backups import is_store_url
from nornir_etcd.unknown import Maybe, Unknown

STORE_WAIT_SECONDS = 5.0
"""Seconds to wait for the backup store after the hosts have answered."""
LOGIN_WAIT_SECONDS = 15.0
"""Further seconds for a remote store. Its library may first try several sources of credentials, or start `az`."""
MAX_IDLE_STORES = 16
BUSY_STORE_WAIT_SECONDS = 1.0
"""Seconds for which a cluster waits for a store that is in use, before the cluster opens the store a second time."""


class StorePool:
    """A pool of open backup stores, which the clusters of a run reuse.

    A store in a folder is read by a child process, which takes 60 ms to start.

    Args:
        workspace: the workspace's folder. A store on the same local disk is read without a child process.
    """

    def __init__(self, workspace: Path | None = None) -> None:
        self._workspace = workspace
        self._idle: deque[tuple[object, Store]] = deque(maxlen=MAX_IDLE_STORES)
        self._readers: Counter[object] = Counter()
        self._changed = Condition()

    @contextmanager
    def lent(self, settings: Settings, cluster: str) -> Iterator[Store]:
        """Yield a store for the exclusive use of one cluster. Unless the block raises, the pool keeps the store."""
        root = Path(settings.etcd_backup_store).absolute()
        is_folder = not is_store_url(settings.etcd_backup_store)
        if is_folder and self._workspace and is_local(root / cluster, self._workspace):
            yield FolderStore(root)
            return
        place = settings.etcd_backup_store, settings.etcd_backup_endpoint
        with self._changed:
            self._changed.wait_for(lambda: self._idle_at(place) or not self._readers[place], BUSY_STORE_WAIT_SECONDS)
            if entry := self._idle_at(place):
                self._idle.remove(entry)
            self._readers[place] += 1
        working = []
        try:
            entry = entry or (place, backup_store(settings))
            yield entry[1]
            working.append(entry)
        finally:
            with self._changed:
                self._idle += working
                self._readers[place] -= 1
                self._changed.notify_all()

    def _idle_at(self, place: object) -> tuple[object, Store] | None:
        return next((entry for entry in self._idle if entry[0] == place), None)


def start_reading_backups(
    cluster: Cluster, stores: StorePool | None = None, *, needed: bool = False, finds_keys: bool = False
) -> Callable[[], Maybe[NewestBackups] | None]:
    """Start reading the cluster's newest backups in a thread. Return a function that waits for the result.

    If the store is a folder that this user may not read, the result is None, because such a user only verifies. With
    `needed`, the result is `Unknown` in that case. Older backups with the CA's key are only looked for with
    `finds_keys`, or if the settings expect that key in backups.
    """
    settings = cluster.members[0].settings
    finds_keys = finds_keys or settings.etcd_backup_content == "all"
    peer_urls = [member.peer_url for member in cluster.members]
    answers: SimpleQueue[Maybe[NewestBackups] | None] = SimpleQueue()

    def read() -> Maybe[NewestBackups] | None:
        try:
            with (stores or StorePool()).lent(settings, cluster.name) as store:
                return read_newest_backups(store, cluster.name, peer_urls, finds_keys=finds_keys)
        except BackupError as error:
            return None if isinstance(error.__cause__, PermissionError) and not needed else Unknown(str(error))

    def answer() -> Maybe[NewestBackups] | None:
        seconds = STORE_WAIT_SECONDS + (LOGIN_WAIT_SECONDS if is_store_url(settings.etcd_backup_store) else 0)
        try:
            return answers.get(timeout=seconds)
        except Empty:
            return Unknown(f"{settings.etcd_backup_store}: the backup store did not answer within {seconds:g} s")

    # The thread is a daemon, because a pool's thread would keep the program from exiting if the store hangs.
    Thread(target=lambda: answers.put(read()), daemon=True, name="backups").start()
    return answer


def backup_report(newest: Maybe[NewestBackups] | None) -> BackupReport | None:
    """Return the report on the newest backup and the last test restore, or None if no backup is known."""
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
        lacks=list(newest.lacks),
    )


def backup_line(report: BackupReport, now: datetime) -> str:
    """Return the age of the newest backup, and the age and duration of the last test restore, in one line."""

    def age(moment: datetime) -> str:
        return duration(max(0.0, (now - moment).total_seconds()))

    saved = "dated in the future" if is_in_future(report.newest_at, now) else f"saved {age(report.newest_at)} ago"
    line = f"newest backup: {saved}"
    if report.proven_at is None or report.restore_seconds is None:
        return f"{line}; no test restore yet"
    return f"{line}; last test restore: {age(report.proven_at)} ago, took {duration(report.restore_seconds)}"


def backup_lines(report: BackupReport, now: datetime) -> Iterator[str]:
    """Yield the report's notes on backups: their age, and how the last test restore found Secrets to be stored."""
    yield backup_line(report, now)
    if secrets := secrets_text(report.encryption):
        yield f"the last test restore counted {secrets}"
