"""The base class and the time type of all models in a report."""

from datetime import UTC, datetime
from typing import Annotated

from pydantic import AfterValidator, BaseModel, ConfigDict

Time = Annotated[datetime, AfterValidator(lambda when: when if when.tzinfo else when.replace(tzinfo=UTC))]
"""A time that always has a zone. A time without one, as from a user's check or another tool, is taken as UTC.

Python cannot compare times with and without a zone.
"""


class Part(BaseModel):  # noqa: D101 - a docstring would be the description of parts that have none
    model_config = ConfigDict(extra="forbid", frozen=True, allow_inf_nan=False)

    def __str__(self) -> str:
        return repr(self)
