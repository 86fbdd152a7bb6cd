"""The filters and tests of Ansible that even simple templates of roles use."""

import json
import operator
import re
import shlex
from collections.abc import Callable

from nornir_etcd.exceptions import InventoryError

_COMPARISONS: dict[str, Callable[[list[int], list[int]], bool]] = {
    **dict.fromkeys(("<", "lt"), operator.lt),
    **dict.fromkeys(("<=", "le"), operator.le),
    **dict.fromkeys(("==", "=", "eq"), operator.eq),
    **dict.fromkeys(("!=", "<>", "ne"), operator.ne),
    **dict.fromkeys((">=", "ge"), operator.ge),
    **dict.fromkeys((">", "gt"), operator.gt),
}


def _to_bool(value: object) -> bool:
    return str(value).lower() in {"true", "yes", "on", "1"}


def _comment(text: object) -> str:
    lines = ["", *str(text).split("\n"), ""]
    return "\n".join(f"# {line}" if line else "#" for line in lines)


def _quote(value: object) -> str:
    return shlex.quote("" if value is None else str(value))


def _is_version(value: object, other: object, comparison: str = "==") -> bool:
    """Compare two versions by their numbers, so that 3.5.16 is later than 3.5.9."""
    first, second = (list(map(int, re.findall("[0-9]+", str(version)))) for version in (value, other))
    if not first or not second or comparison not in _COMPARISONS:
        raise InventoryError("version: expected two versions with numbers, and an operator such as >=")
    return _COMPARISONS[comparison](first, second)


FILTERS: dict[str, Callable[..., object]] = {
    "bool": _to_bool,
    "comment": _comment,
    "quote": _quote,
    "to_json": json.dumps,
}
TESTS: dict[str, Callable[..., bool]] = {"version": _is_version}
