"""An object of Kubernetes that `undelete` has looked at. It has its name, and never its content."""

from typing import Annotated

from pydantic import Field

from nornir_etcd.plan.objects.fate import ObjectState
from nornir_etcd.report.part import Part


class ObjectReport(Part):
    """An object of Kubernetes, and what `undelete` has done with it."""

    resource: Annotated[str, Field(description="As kubectl takes it, such as secrets or widgets.example.com")]
    namespace: Annotated[str, Field(description="Empty if it has none")]
    name: Annotated[str, Field(description="Its name")]
    state: Annotated[ObjectState, Field(description="deleted: only listed; planned: not created or written yet")]
    source: Annotated[str, Field(description="The history, the backup or the file that has it")]
    reason: Annotated[str, Field(description="Why it does not come back, or in what it differs if it does")] = ""
