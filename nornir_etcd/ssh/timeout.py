"""Adds a remedy to the error of a script that timed out on a host."""

from collections.abc import Iterator
from contextlib import contextmanager

from nornir_etcd.exceptions import CommandTimeout


@contextmanager
def add_timeout_remedy(setting: str = "etcd_host_timeout") -> Iterator[None]:
    """If a script in this block times out, add the advice to raise `setting` to the error's remedy."""
    try:
        yield
    except CommandTimeout as error:
        error.remedy = f"{error.remedy or 'check the load and the disks of the host'}, or raise {setting}"
        raise
