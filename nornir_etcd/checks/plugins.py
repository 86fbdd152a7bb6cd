"""The checks of users and of other packages. They run after those of this package."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import override

from nornir_etcd.checks.kinds import Checks, Kind, OfCluster, OfMember
from nornir_etcd.model.facts import Fact

_IS_IGNORING: ContextVar[bool] = ContextVar("is_ignoring", default=False)


class _UsersChecks(Checks):
    """The registry for your own checks: declare them with `@check.member` and `@check.cluster`."""

    @override
    def _declare[Function: (OfMember, OfCluster)](self, kind: Kind, function: Function) -> Function:
        return function if _IS_IGNORING.get() else super()._declare(kind, function)


@contextmanager
def declarations_ignored() -> Iterator[None]:
    """Ignore the checks that a file declares during its import. Those of `nightly` never depend on a runbook's file."""
    with _IS_IGNORING.set(True):
        yield


# They may look at anything. But only the built-in checks make a member scan its data, or send it requests
# without a certificate.
check = _UsersChecks(needs=Fact.ALL & ~(Fact.HASHES | Fact.EXPOSURE))
