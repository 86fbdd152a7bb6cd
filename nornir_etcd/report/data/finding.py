"""The part of a report that has the result of a check: a finding, with its severity, waiver and cause."""

from datetime import date
from enum import StrEnum
from typing import Annotated

from pydantic import Field

from nornir_etcd.report.part import Part, Time
from nornir_etcd.util.escape import escape_controls


class Severity(StrEnum):
    """The severity of a finding. `unknown`: the check could not run, which is never ok. `advice` is no problem."""

    OK = "ok"
    ADVICE = "advice"
    WARNING = "warning"
    CRITICAL = "critical"
    UNKNOWN = "unknown"

    __str__ = str.__str__  # With this, an f-string shows the value in every release of Python.


class Waiver(Part):
    """An entry in etcd_waivers: the finding is known and accepted."""

    reason: Annotated[str, Field(description="Why the finding is accepted")]
    until: Annotated[date | None, Field(description="Last day on which it applies; null if it has no end")] = None

    @property
    def words(self) -> str:
        """The waiver as text, for all output formats."""
        return f"waived{f' until {self.until}' if self.until else ''}: {self.reason}"


class Cause(Part):
    """A reference to the finding that causes another finding."""

    code: Annotated[str, Field(description="Code of that finding")]
    subject: Annotated[str, Field(description="Subject of that finding")]


class Finding(Part):
    """A result of a check. A finding with a `cause` follows from another finding, and is not counted as a problem."""

    code: Annotated[str, Field(description="Stable code, such as member.unstarted")]
    severity: Annotated[Severity, Field(description="How serious it is")]
    subject: Annotated[str, Field(description="The member or cluster that it concerns")]
    message: Annotated[str, Field(description="What was found. Unlike the code, it may change between releases")]
    plural_verb: Annotated[str, Field(description="If the message begins with a verb: its plural, such as are")] = ""
    evidence: Annotated[dict[str, str], Field(description="What was read, by name")] = {}
    remedy: Annotated[str, Field(description="What the operator can do; empty if nothing is needed")] = ""
    waiver: Annotated[Waiver | None, Field(description="Set if the finding is waived and no longer counts")] = None
    cause: Annotated[Cause | None, Field(description="Set if the finding follows from another one")] = None
    since: Annotated[Time | None, Field(description="When it began, if the members' logs show it")] = None
    measure: Annotated[
        str,
        Field(
            description="What the figures in the message measure. Members with the same code and measure share a line"
        ),
    ] = ""

    @property
    def counts(self) -> bool:
        """Whether the finding counts for totals and exit code: it is neither waived nor caused by another finding."""
        return self.waiver is None and self.cause is None

    @property
    def raised_on(self) -> str:
        """The host of the member that has raised the alarm, if this finding is an alarm; otherwise empty."""
        return self.evidence.get("host", "") if self.code == "cluster.alarm" else ""

    def __repr__(self) -> str:
        return escape_controls(f"<Finding {self.severity} {self.code} {self.subject}: {self.message}>")
