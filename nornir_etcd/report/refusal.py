"""The part of a report that has a refusal as separate fields, for programs."""

from collections.abc import Sequence
from dataclasses import asdict
from typing import Annotated, Any

from pydantic import Field

from nornir_etcd.model.refusal import Refusal
from nornir_etcd.report.part import Part


class RefusalReport(Part):
    """One reason why something was not done. Codes are stable; the texts are not, and each may be empty."""

    code: Annotated[str, Field(description="Such as quorum.lost; the code of a finding if a check has refused")]
    host: Annotated[str, Field(description="The host or the cluster; several hosts are separated by commas")]
    problem: Annotated[str, Field(description="What is wrong or is not done")] = ""
    expected: str = ""
    found: str = ""
    remedy: str = ""


def refusal_report(refusal: Refusal, cluster: str) -> RefusalReport:
    """Convert a refusal for the report. If the refusal names no host, the cluster's name is used."""
    return RefusalReport.model_validate(asdict(refusal) | {"host": refusal.host or cluster})


def refusal_fields(refusals: Sequence[Refusal], cluster: str) -> dict[str, Any]:
    """Return the fields `refusals` and `refused` of a cluster's report."""
    return {
        "refusals": [str(refusal) for refusal in refusals],
        "refused": [refusal_report(refusal, cluster) for refusal in refusals],
    }
