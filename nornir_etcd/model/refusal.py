"""A refusal: the reason why a run does not make a change."""

from __future__ import annotations

from dataclasses import dataclass, replace

from nornir_etcd.exceptions import InventoryError, LocksRefused, NornirEtcdError, problem_line


@dataclass(frozen=True)
class Refusal:
    """One reason why a run refuses a change. Code should use the fields; `str()` is only for people.

    Attributes:
        code: stable, such as `quorum.lost`. docs/reference/refusals.md lists all.
        host: the host or the cluster that it concerns; empty if the line does not begin with one.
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
        """Convert an error to a refusal. `host` is used for a single error that names no host itself."""
        if isinstance(error, (InventoryError, LocksRefused)):
            refusals = cls.all_of(code, error)
            return refusals[0] if len(refusals) == 1 else cls(code, "", error.thing)
        return cls(code, error.host or host, *(" ".join(text.split()) for text in error.parts))

    @classmethod
    def all_of(cls, code: str, error: InventoryError | LocksRefused) -> tuple[Refusal, ...]:
        """Return a refusal for each problem in an error. `code` is used for the problems that have no code."""
        refusals: list[Refusal] = []
        for cause in error.causes:
            if isinstance(cause, Refusal):
                refusals.append(cause)
            elif isinstance(cause, NornirEtcdError):
                refusals.append(cls.of(code, cause))
            else:
                refusals.append(cls(code, "", str(cause)))
        return tuple(refusals)

    @property
    def reason(self) -> str:
        """The refusal's message without the host and the remedy."""
        return problem_line("", self.problem, self.expected, self.found, "")

    def under(self, host: str, context: str = "") -> Refusal:
        """Return a copy for another host or cluster. `context` and the original host are prefixed to the problem."""
        return replace(self, host=host, problem=": ".join(filter(None, (context, self.host, self.problem))))

    def with_remedy(self, remedy: str) -> Refusal:
        """Return a copy with `remedy` appended to the existing remedy."""
        return replace(self, remedy="; ".join(filter(None, (self.remedy, remedy))))

    def __str__(self) -> str:
        line = problem_line(self.host, self.problem, self.expected, self.found, self.remedy)
        return " ".join(line.splitlines())  # The text may quote a host's output, with line breaks.
