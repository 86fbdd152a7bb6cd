"""A placeholder for a value that was not read or could not be read. It never counts as absent or as healthy."""

from collections.abc import Callable
from dataclasses import dataclass

from nornir_etcd.exceptions import NornirEtcdError


@dataclass(frozen=True)
class Unknown:
    """A value that could not be read, and why."""

    reason: str


type Maybe[T] = T | Unknown

NOT_READ = Unknown("not read")
NOT_ASKED = "not asked"
"""The start of `MemberReport.ssh` if a host was deliberately not read. Stored reports have it, so it cannot change."""


def read_or_unknown[T](read: Callable[[], Maybe[T]]) -> Maybe[T]:
    """Call `read` and return its result, or an `Unknown` with the message if it raises a NornirEtcdError."""
    try:
        return read()
    except NornirEtcdError as error:
        return Unknown(str(error))
