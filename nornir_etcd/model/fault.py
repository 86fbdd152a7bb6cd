"""What is wrong, before it is known whether that becomes a finding, a note or a refusal."""

from dataclasses import dataclass, field, replace
from typing import TypeVar

from nornir_etcd.exceptions import problem_line
from nornir_etcd.model.refusal import Refusal

_Fault = TypeVar("_Fault", bound="Fault")


@dataclass(frozen=True)
class Fault:
    """A `Refusal` without its code and its host."""

    problem: str = ""
    remedy: str = ""
    expected: str = field(default="", kw_only=True)
    found: str = field(default="", kw_only=True)

    @property
    def reason(self) -> str:
        """Its text without the remedy."""
        return problem_line("", self.problem, self.expected, self.found, "")

    def within(self: _Fault, context: str) -> _Fault:  # noqa: PYI019 - Python 3.10 has no Self
        """Return it with words before its problem, such as what is not done."""
        return replace(self, problem=": ".join(filter(None, (context, self.problem))))

    def refusal(self, code: str, host: str) -> Refusal:
        """Return it as the reason to refuse a change of this host or cluster."""
        return Refusal(code, host, self.problem, self.expected, self.found, self.remedy)

    def __str__(self) -> str:
        return problem_line("", self.problem, self.expected, self.found, self.remedy)
