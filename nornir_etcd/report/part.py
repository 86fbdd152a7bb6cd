"""What all parts of a report have in common."""

from datetime import datetime, timezone
from typing import Annotated

from pydantic import AfterValidator, BaseModel, ConfigDict

Time = Annotated[datetime, AfterValidator(lambda when: when if when.tzinfo else when.replace(tzinfo=timezone.utc))]
"""Without a zone, as from a user's check or another tool, it counts as UTC. Python cannot compare the two kinds."""


class Part(BaseModel):  # noqa: D101 - a docstring would be the description of parts that have none
    model_config = ConfigDict(extra="forbid", frozen=True, allow_inf_nan=False)

    def __str__(self) -> str:
        return repr(self)
