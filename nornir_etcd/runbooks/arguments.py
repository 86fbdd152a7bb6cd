"""The arguments that several runbooks share, and how an argument is given on the command line.

An argument is described once, in its annotation: for `help()`, notebooks and `--help`.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, NamedTuple

from nornir_etcd.report.events import Events

if TYPE_CHECKING:
    from concurrent.futures import Executor

    from nornir.core import Nornir
    from nornir.core.inventory import Host

    from nornir_etcd.report.model import Report


class Option(NamedTuple):
    """The annotation that describes a runbook's argument as a command-line option.

    Attributes:
        text: the help text; empty if the argument has no option on the command line.
        value: the placeholder for the option's value; None for a flag.
        name: the option's name, if it differs from the argument's name.
        kind: the option's type, if it differs from the argument's type.
        python: the help text for Python callers, if it differs from `text`.
        is_operand: whether the argument is positional on the command line.
        is_shared: whether a user's function that has an argument of this name gets the option too.
    """

    text: str
    value: str | None = None
    name: str = ""
    kind: Any = None
    python: str = ""
    is_operand: bool = False
    is_shared: bool = True


Hosts = Annotated[
    "str | Host | Iterable[str | Host] | Nornir | None",
    Option(
        "Select hosts by name.",
        "NAME,...",
        kind=str,
        python="The hosts to select: a name, a host of Nornir, an iterable of these, or a filtered Nornir. None: all.",
    ),
]
Overrides = Annotated[
    Mapping[str, str] | None,
    Option(
        "Override an inventory variable. Repeatable.",
        "KEY=VALUE",
        "--set",
        list[str] | None,
        "Variables that override the inventory, by name.",
    ),
]
DryRun = Annotated[
    bool | None,
    Option(
        "Show the plan and its diffs without changing anything.",
        kind=bool,
        python="Show the plan without changing anything. None: as Nornir is configured.",
    ),
]
EventListener = Annotated[
    Events | None,
    Option(
        "Append progress events to a file, as JSON lines.",
        "FILE",
        kind=Path | None,
        python="Called with each event: an `EventFile` of nornir_etcd.report.events, or your own function.",
    ),
]
AcceptDowntime = Annotated[bool, Option("Allow stopping a single-member cluster.")]
Pause = Annotated[
    Callable[[str], bool] | None,
    Option(
        "Ask for confirmation before each member after the first.",
        kind=bool,
        python="Called with a question before each member after the first. If it returns False, the run ends.",
    ),
]
AcceptNoMargin = Annotated[bool, Option("Allow steps during which one more failure stops the cluster.")]
Confirm = Annotated[
    str | Callable[[str], str] | None,
    Option(
        "Confirm with the cluster's name, so that there is no prompt.",
        "CLUSTER",
        kind=str | None,
        python="The cluster's name as confirmation, or a function that gets a question and returns the name.",
    ),
]
Offer = Annotated[
    Callable[[str], bool] | None,
    Option(
        "", python="Called with a question if API servers would stop with their member. True gives them all members."
    ),
]
OnExecutor = Annotated[
    "Executor | None",
    Option("", python="Runs the clusters: threads, spawned processes, or `get_executor()` of a Dask client."),
]
Results = Annotated[
    "Callable[[Report], None] | None",
    Option(
        "",
        python="Called with the report of each cluster as it finishes. Of more than 20 clusters, the report that is "
        "returned then keeps only what is wrong and what was done.",
    ),
]
Canary = Annotated[int, Option("Change this many clusters first, and the others only if these have no problems.", "N")]
Batch = Annotated[int, Option("Change this many clusters at a time, and wait for all before the next batch.", "N")]
MaxFailures = Annotated[int, Option("Stop when more than this many clusters have failed or have problems.", "N")]
Ssh = Annotated[
    bool,
    Option(
        "Check etcd only, without connecting to the hosts.",
        name="--no-ssh",
        kind=bool,
        python="Also read the hosts. If not, `nr` may be from `nornir_etcd.cli.endpoints.nornir_for`.",
    ),
]


def names_backup(source: str | Path) -> bool:
    """Whether `source` names a backup in the store, by its ID or as "newest", and not a file."""
    return isinstance(source, str) and bool(re.fullmatch("newest|[0-9]{8}T[0-9]{6}Z", source))


def option_of(annotation: Any) -> Option | None:
    """Return the option of an annotated argument; None if it has none."""
    return next((part for part in getattr(annotation, "__metadata__", ()) if isinstance(part, Option)), None)
