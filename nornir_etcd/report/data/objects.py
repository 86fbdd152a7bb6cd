"""The part of a report that describes a Kubernetes object of `undelete`: its name, and never its content."""

from datetime import datetime
from typing import Annotated

from pydantic import Field

from nornir_etcd.model.objects import ObjectState
from nornir_etcd.report.part import Part


class FormerState(Part):
    """An earlier object of the same name, which had other content and was deleted too."""

    source: Annotated[str, Field(description="The history, the backup or the file that has it")]
    content_at: Annotated[datetime | None, Field(description="Pass this time as `at` to get this state")] = None
    deleted_at: Annotated[datetime | None, Field(description="When its deletion began, if a source shows that")] = None


class ObjectReport(Part):
    """An object of Kubernetes, and what `undelete` has done with it."""

    resource: Annotated[str, Field(description="As kubectl takes it, such as secrets or widgets.example.com")]
    namespace: Annotated[str, Field(description="Empty if it has none")]
    name: Annotated[str, Field(description="Its name")]
    state: Annotated[ObjectState, Field(description="deleted: only listed; planned: not created or written yet")]
    source: Annotated[str, Field(description="The history, the backup or the file that has it")]
    reason: Annotated[str, Field(description="Why it does not come back, or in what it differs if it does")] = ""
    remedy: Annotated[str, Field(description="What to do about that; empty if it needs no attention")] = ""
    differences: Annotated[
        list[str], Field(description="The fields in which the present object differs from the former one")
    ] = []
    deleted_at: Annotated[
        datetime | None, Field(description="When its deletion began; null if no source shows that moment")
    ] = None
    deleted_before: Annotated[
        datetime | None, Field(description="Without deleted_at: it was deleted between content_at and this time")
    ] = None
    content_at: Annotated[datetime | None, Field(description="Its content is as it was at this time")] = None
    other_states: Annotated[list[FormerState], Field(description="States that were not chosen, newest first")] = []
