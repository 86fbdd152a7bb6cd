"""Why something is refused, with its remedy."""

from typing import NamedTuple


class Fault(NamedTuple):
    """A fault and its remedy. Its text has both: "FAULT; REMEDY"."""

    reason: str
    remedy: str

    def __str__(self) -> str:
        return f"{self.reason}; {self.remedy}"
