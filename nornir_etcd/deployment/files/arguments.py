"""Reads etcd's flags from its arguments and its environment, as etcd does."""

from collections.abc import Iterable, Sequence
from itertools import pairwise

_PREFIX = "ETCD_"
"""The environment variable of a flag is its name in capitals after this prefix
(https://etcd.io/docs/v3.5/op-guide/configuration/)."""
_NO_FLAGS = ("unsupported-arch", "version")
"""The ETCD_ variables that set no flag. Images and guides set ETCD_VERSION, which etcd drops (configFromCmdLine)."""


class HiddenFlagsError(ValueError):
    """etcd's flags cannot be derived from its manifest or unit, for example because a script starts etcd.

    Only the running process shows the flags then. The message names the cause.
    """


def flag_name(assignment: str) -> str:
    """Return the flag that an environment variable, given as NAME=VALUE, sets; empty if it sets no flag."""
    name = assignment.partition("=")[0]
    flag = name.removeprefix(_PREFIX).lower().replace("_", "-")
    return flag if name == variable_name(flag) and flag not in _NO_FLAGS else ""


def variable_name(flag: str) -> str:
    """Return the environment variable that sets a flag, such as ETCD_DATA_DIR for `data-dir`."""
    return _PREFIX + flag.upper().replace("-", "_")


def parse_flags(arguments: Sequence[str], assignments: Iterable[str]) -> dict[str, str]:
    """Return the flags that etcd takes from its arguments and its environment, by name without dashes.

    Go accepts one dash or two, and the value after = or as the next word.

    Args:
        arguments: the words of the command after the binary. They override the environment.
        assignments: the environment, each variable as NAME=VALUE. The last assignment to a name wins. An empty value
            sets nothing (setFlagFromEnv in pkg/flags/flag.go), while an argument without a value turns a boolean on.
    """
    variables = {flag_name(assignment): assignment.partition("=")[2] for assignment in assignments}
    flags = {name: value for name, value in variables.items() if value}
    for word, following in pairwise([*arguments, "-"]):
        if word.startswith("-"):
            name, equals, value = word.lstrip("-").partition("=")
            flags[name] = value if equals or following.startswith("-") else following
    flags.pop("", None)
    return flags
