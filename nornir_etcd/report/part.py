"""What all parts of a report have in common."""

from pydantic import BaseModel, ConfigDict


class Part(BaseModel):  # noqa: D101 - a docstring would be the description of parts that have none
    model_config = ConfigDict(extra="forbid", frozen=True, allow_inf_nan=False)

    def __str__(self) -> str:
        return repr(self)
