"""The remedy for a host that is read too slowly."""

from collections.abc import Iterator
from contextlib import contextmanager

from nornir_etcd.exceptions import CommandTimeout


@contextmanager
def naming_timeout(setting: str = "etcd_host_timeout") -> Iterator[None]:
    """If a script in this block exceeds its deadline, name the setting from which that deadline comes."""
    try:
        yield
    except CommandTimeout as error:
        error.remedy = f"{error.remedy or 'check the load and the disks of the host'}, or raise {setting}"
        raise
