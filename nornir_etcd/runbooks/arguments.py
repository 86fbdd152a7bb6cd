"""The arguments that several runbooks share, and how an argument is given on the command line.

An argument is described once, in its annotation: for `help()`, notebooks and `--help`.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, NamedTuple, get_args

from nornir_etcd.exceptions import InventoryError, NornirEtcdError, argument, problem_line
from nornir_etcd.report.events import Events
from nornir_etcd.runbooks.argument_values import check_overrides, parse_count, parse_names, parse_switch

if TYPE_CHECKING:
    from concurrent.futures import Executor

    from nornir.core import Nornir
    from nornir.core.inventory import Host

    from nornir_etcd.report.model import Report


class Option(NamedTuple):
    """The annotation that describes a runbook's argument as a command-line option.

    Attributes:
        text: the help text; empty if the argument has no option on the command line.
        value: the placeholder for the option's value; None for a flag. A flag whose argument is True by default also
            gets `--no-NAME`.
        name: the option's name, if it differs from the argument's name.
        kind: the option's type, if it differs from the argument's type.
        python: the help text for Python callers, if it differs from `text`.
        is_operand: whether the argument is positional on the command line.
        is_shared: whether a user's function that has an argument of this name gets the option too.
        read: a function of `argument_values` that converts the value. A boolean needs none.
    """

    text: str
    value: str | None = None
    name: str = ""
    kind: Any = None
    python: str = ""
    is_operand: bool = False
    is_shared: bool = True
    read: Callable[[Any], object] | None = None


SCHEDULER_OPTIONS = ("lock", "quiet", "only_changes")
"""The options of the command line for scheduled runs."""

Hosts = Annotated[
    "str | Host | Iterable[str | Host] | Nornir | None",
    Option(
        "Select hosts by name.",
        "NAME,...",
        kind=str,
        python="The hosts to select: a name, a host of Nornir, an iterable of these, or a filtered Nornir. None: all.",
        read=parse_names,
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
        read=check_overrides,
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
ReviewedPlan = Annotated[
    "Report | str | Path | None",
    Option(
        "Refuse unless the changes are those of this saved dry run.",
        "FILE",
        kind=Path | None,
        python="The report of a dry run, or its file. The run is refused unless it would make the same changes.",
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
Builtin = Annotated[bool, Option("Run the built-in runbook, even if you have changed its file in runbooks/.")]
AcceptDowntime = Annotated[bool, Option("Allow stopping a single-member cluster, or the last API server.")]
Pause = Annotated[
    Callable[[str], bool] | None,
    Option(
        "Ask for confirmation before each member after the first.",
        kind=bool,
        python="Called with a question before each member after the first. If it returns False, the run ends.",
    ),
]
AcceptNoMargin = Annotated[bool, Option("Allow a change after which one more failure stops the cluster.")]
AcceptRevert = Annotated[bool, Option("Allow undoing settings that come from a commit that this copy lacks.")]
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
Canary = Annotated[
    int,
    Option("Change this many clusters first, and the others only if these have no problems.", "N", read=parse_count),
]
Batch = Annotated[
    int, Option("Change this many clusters at a time, and wait for all before the next batch.", "N", read=parse_count)
]
MaxFailures = Annotated[
    int, Option("Stop when more than this many clusters have failed or have problems.", "N", read=parse_count)
]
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


def long_option(name: str, annotation: Any) -> str:
    """Return the long option of an argument on the command line."""
    option = option_of(annotation)
    return option.name if option and option.name.startswith("--") else f"--{name.replace('_', '-')}"


def read_arguments(arguments: Mapping[str, Any], annotations: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments of a call, with their text parsed as their annotations declare.

    Raises:
        InventoryError: with every argument that cannot be read.
    """
    values = dict(arguments)
    problems = []
    for name, value in arguments.items():
        read = _reader_of(annotations.get(name))
        if read and value is not None:
            try:
                values[name] = read(value)
            except NornirEtcdError as error:
                problems.append(problem_line(argument(name), "", error.expected, _shown(name, value), error.remedy))
    if problems:
        raise InventoryError(*problems)
    return values


def _reader_of(annotation: Any) -> Callable[[Any], object] | None:
    option = option_of(annotation)
    if option is None:
        return None
    return parse_switch if get_args(annotation)[0] in (bool, bool | None) else option.read


def _shown(name: str, value: object) -> str:
    """Return an argument's value for a message. The values of overrides may be secret."""
    from nornir_etcd.settings.problems import short_repr  # noqa: PLC0415 - loads pydantic

    return type(value).__name__ if name == "overrides" else short_repr(value)
