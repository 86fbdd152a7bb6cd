"""Why a run does not do something. Pure: no I/O."""

from __future__ import annotations

from dataclasses import dataclass

from nornir_etcd.exceptions import NornirEtcdError, problem_line


@dataclass(frozen=True)
class Refusal:
    """One reason to refuse. Code decides by its fields; its line is only for people.

    Attributes:
        code: stable, such as `quorum.lost`.
        host: the host or the cluster that it concerns.
        problem: what is wrong or is not done, if `expected` and `found` do not show it.
        expected: what was expected.
        found: what was found instead.
        remedy: what the operator can do.
    """

    code: str
    host: str
    problem: str = ""
    expected: str = ""
    found: str = ""
    remedy: str = ""

    @classmethod
    def of(cls, code: str, error: NornirEtcdError, host: str = "") -> Refusal:
        """Return the refusal for an error. `host` applies if the error names none."""
        return cls(code, error.host or host, error.thing, error.expected, error.found, error.remedy)

    def __str__(self) -> str:
        return problem_line(self.host, self.problem, self.expected, self.found, self.remedy)
