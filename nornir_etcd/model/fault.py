"""The description of a problem, before it is known whether it becomes a finding, a note or a refusal."""

from dataclasses import dataclass, field, replace
from typing import Self

from nornir_etcd.exceptions import problem_line
from nornir_etcd.model.refusal import Refusal


@dataclass(frozen=True)
class Fault:
    """A problem and its remedy. With a code and a host, it becomes a `Refusal`."""

    problem: str = ""
    remedy: str = ""
    expected: str = field(default="", kw_only=True)
    found: str = field(default="", kw_only=True)

    @property
    def reason(self) -> str:
        """The description of the problem, without the remedy."""
        return problem_line("", self.problem, self.expected, self.found, "")

    def within(self, context: str) -> Self:
        """Return a copy whose problem is prefixed with `context`, such as a path or the action that is not taken."""
        return replace(self, problem=": ".join(filter(None, (context, self.problem))))

    def refusal(self, code: str, host: str) -> Refusal:
        """Return this fault as a refusal with `code`, for a host or a cluster."""
        return Refusal(code, host, self.problem, self.expected, self.found, self.remedy)

    def __str__(self) -> str:
        return problem_line("", self.problem, self.expected, self.found, self.remedy)
