"""A lock for scheduled runs on one controller: if a run takes longer than its interval, the next run does not start."""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from nornir_etcd.exceptions import InventoryError, NornirEtcdError
from nornir_etcd.util import textfile


class LockHeld(NornirEtcdError):
    """Another run holds the lock, so this run has not checked anything."""


@contextmanager
def hold_lock_file(path: Path) -> Iterator[None]:
    """Hold a lock while the block runs. If the process ends, the lock is released too.

    Args:
        path: the file. It is created if it does not exist, and never removed: otherwise a run that is about to open it
            would get another file.

    Raises:
        InventoryError: the file cannot be opened.
        LockHeld: another process holds it.
    """
    try:
        descriptor = textfile.open_safely(path, os.O_RDWR | os.O_CREAT | os.O_NONBLOCK, 0o600)
    except OSError as error:
        raise InventoryError(f"--lock: cannot write {path}: {error.strerror}") from error
    with os.fdopen(descriptor):
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            raise LockHeld(f"another run holds {path}") from error
        yield
