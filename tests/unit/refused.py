"""Compares a refusal by its code, its host and the facts in it, so that rewording it breaks no test."""

from collections.abc import Iterable

from nornir_etcd.model.refusal import Refusal
from tests.mentions import Mentions


class Refused:
    """Equals every refusal that has this code and host, and whose line contains all the parts.

        assert plan.refusals == (Refused("host.not_root", "master-2", "1000", "sudo"),)

    Args:
        code: the refusal's code.
        host: its host or cluster; empty if it has none, and `unittest.mock.ANY` for any.
        parts: what its line must contain, as for `Mentions`.
        without: what its line must not contain; needs at least one part.
    """

    __hash__ = None

    def __init__(self, code: str, host: object, *parts: object, without: Iterable[str] = ()) -> None:
        self.code = code
        self.host = host
        self.line = Mentions(*parts, without=without) if parts or without else None

    def __eq__(self, refusal: object) -> bool:
        return (
            isinstance(refusal, Refusal)
            and (refusal.code, refusal.host) == (self.code, self.host)
            and (self.line is None or str(refusal) == self.line)
        )

    def __repr__(self) -> str:
        return f"Refused({self.code!r}, {self.host!r}, {self.line})"
