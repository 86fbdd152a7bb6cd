"""The arguments of the commands that repair certificates."""

from collections.abc import Callable
from typing import Annotated

from nornir_etcd.runbooks.arguments import Option

Repair = Annotated[
    bool,
    Option("Sign an expired CA again, or change the issuer of the server certificates, without asking.", name="--yes"),
]
Ask = Annotated[
    Callable[[str], bool] | None,
    Option("", python="Called with a question before such a repair, if `repair` is not set. True confirms."),
]
