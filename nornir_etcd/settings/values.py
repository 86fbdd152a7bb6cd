"""Validates variables. Each function returns a normalized value, or raises InvalidValue."""

import json
import posixpath
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime
from fractions import Fraction
from functools import lru_cache

from nornir_etcd.etcd import flag_values, versions
from nornir_etcd.etcd.flags import BOOLEAN, MANAGED_FLAGS, REFUSED_FLAGS, TEXT, UNKNOWN, WHOLE_NUMBER, value_syntax
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.settings.problems import InvalidValue, shown_value
from nornir_etcd.util import quantities
from nornir_etcd.util.foreign_paths import LOCAL_FOLDER_REMEDY, is_remote
from nornir_etcd.util.lists import split_items
from nornir_etcd.util.quantities import int_if_whole

_VERSION = r"v?[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.]{1,64})?"
_YAML_1_1 = {"yes": "true", "on": "true", "no": "false", "off": "false"}
"""Words that are true or false in YAML 1.1, and text in YAML 1.2."""
_TIME_UNITS = {
    "milliseconds": quantities.MILLISECOND,
    "seconds": quantities.SECOND,
    "hours": quantities.HOUR,
    "days": quantities.DAY,
}
_NODE_PATH = r"(/[A-Za-z0-9._+@=,-]+)+"
_FLAG = r"[a-z0-9]+(-[a-z0-9]+)*"
_MAX_PATH_LENGTH = 1024
_SYSTEM_FOLDER = r"/(bin|boot|dev|etc|home|lib|lib64|media|mnt|opt|proc|root|run|sbin|srv|sys|tmp|usr|var|var/lib)"
MAX_INLINE_CHARACTERS = 65536
"""The maximum length of a YAML value. Parsing this many characters takes about a second."""


def not_text_error(value: object, expected: str) -> InvalidValue:
    """Return the error for a value that should be text. It suggests quotes if YAML has read it as something else."""
    kinds = {bool: "true or false", int: "a number", float: "a number", date: "a date", datetime: "a date"}
    kind = kinds.get(type(value))
    return InvalidValue(expected, f"YAML reads it as {kind}: put it in quotes" if kind else "")


def require_string(value: object, expected: str) -> str:
    """Return a value if it is a string; otherwise raise InvalidValue."""
    if isinstance(value, str):
        return value
    raise not_text_error(value, expected)


def require_match(pattern: str, value: object, expected: str) -> re.Match[str]:
    """Match a whole string against a pattern and return the match; otherwise raise InvalidValue."""
    if match := re.fullmatch(pattern, require_string(value, expected)):
        return match
    raise InvalidValue(expected)


def pattern_validator(pattern: str, expected: str) -> Callable[[object], str]:
    """Return a validator for strings that must match a pattern."""
    return lambda value: require_match(pattern, value, expected)[0]


plain_version = pattern_validator(r"[0-9]{1,5}\.[0-9]{1,5}\.[0-9]{1,5}", "a version such as 1.6.5")
environment_variable = pattern_validator(
    r"[A-Za-z_][A-Za-z0-9_]*", "the name of an environment variable, not its value"
)
"""A validator for the name of an environment variable (POSIX, Base Definitions 8.1)."""
simple_name = pattern_validator(
    r"(?!.*\.\.)[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?",
    "at most 63 letters, digits, dots, dashes or underscores, with a letter or digit first and last",
)
"""A validator for a name that is safe in file names, in --initial-cluster, in tokens and as a common name.

A certificate's common name has at most 64 characters.
"""


def whole_number(minimum: int, maximum: int, unit: str) -> Callable[[object], int]:
    """Return a validator for a whole number from `minimum` to `maximum`."""
    return _range_validator(minimum, maximum, unit, quantities.parse_number)


def size(minimum: int) -> Callable[[object], int]:
    """Return a validator for a size, which is a number of bytes or has a unit, such as 512Mi."""
    return _range_validator(
        minimum, 2**63 - 1, "bytes", quantities.parse_bytes, "sizes such as 512Mi or 1.5 GiB are read too"
    )


def duration(minimum: int, maximum: int, unit: str) -> Callable[[object], int]:
    """Return a validator that converts a number or a duration such as 1.5h to a whole number of `unit`."""

    def read(value: object) -> Fraction | None:
        seconds = quantities.parse_seconds(value, _TIME_UNITS[unit])
        return None if seconds is None else seconds / _TIME_UNITS[unit]

    return _range_validator(minimum, maximum, unit, read, "the units are ms, s, m, h, d, w and y, as in 1.5h")


def percentage(minimum: int) -> Callable[[object], int]:
    """Return a validator for a percentage, with or without the % sign."""
    return _range_validator(minimum, 100, "percent", quantities.parse_percent, "write 80% or 80, not 0.8")


def _range_validator(
    least: int, most: int, unit: str, read: Callable[[object], Fraction | int | None], notation: str = ""
) -> Callable[[object], int]:
    """Return a validator that parses a value with `read`, and requires a whole number within the limits.

    `notation` is the remedy that is shown if the value is written wrongly, and not just out of range.
    docs/generator/settings.py reads these arguments from the closure by their names.
    """

    def check(value: object) -> int:
        number = read(value)
        if number is not None and number.denominator == 1 and least <= number <= most:
            return int(number)
        is_misread = number is None or (unit == "percent" and 0 < number < 1)
        remedy = quantities.length_remedy(value) or (notation if is_misread else "")
        raise InvalidValue(f"a whole number of {unit} from {least} to {most}", remedy)

    return check


def etcd_version(value: object) -> str:
    """Validate a supported etcd version. Return it unchanged, with any leading v, because it is an image tag."""
    expected = "a version such as 3.5.16-0"
    text = require_match(_VERSION, value, expected)[0]
    release = versions.version_or_none(text)
    if release is None:
        raise InvalidValue(expected)
    if release.series not in versions.SUPPORTED:
        raise InvalidValue(f"a version of etcd {', '.join(f'{major}.{minor}' for major, minor in versions.SUPPORTED)}")
    return text


def member_name(value: object) -> str:
    """Validate a member's name: it must be a `simple_name` whose files cannot collide with another member's.

    For example, NAME.pem of a member called x-key would be the key of x.
    """
    name = simple_name(value)
    if name.endswith("-key"):
        raise InvalidValue("a name that does not end in -key", "its certificate would be another member's key file")
    return name


def _path_text(value: object, expected: str) -> str:
    text = require_string(value, expected)
    if len(text) > _MAX_PATH_LENGTH:
        raise InvalidValue(f"a path of at most {_MAX_PATH_LENGTH:,} characters")
    return text


def node_path(value: object) -> str:
    """Validate an absolute path on a host, and return it normalised and without a trailing slash.

    Colons are not allowed, because a volume's mountPath must not contain one (Kubernetes API, VolumeMount).
    """
    expected = "an absolute path of letters, digits and . _ + @ = , - without '..'"
    text = _path_text(value, expected)
    path = posixpath.normpath(text).replace("//", "/", 1) if text else ""
    if ".." in text.split("/") or not re.fullmatch(_NODE_PATH, path):
        raise InvalidValue(expected)
    if re.fullmatch(_SYSTEM_FOLDER, path):
        raise InvalidValue("a separate folder", f"{path} is a system folder: use a folder below it")
    return path


def node_paths(value: object) -> tuple[str, ...]:
    """Validate a list of absolute paths on a host. `list_items` describes how a list may be written."""
    return validate_items(node_path, value, "a list of absolute paths", start="/")


def controller_path(value: object) -> str:
    """Validate and normalise a path on the controller, which is absolute or relative to the working directory."""
    expected = "a path, absolute or relative to the working directory"
    text = _path_text(value, expected)
    if text.startswith("~"):
        raise InvalidValue(expected, "~ is not expanded: write the path out")
    if text.startswith("$"):
        raise InvalidValue(expected, "variables of the shell are not expanded: write the path out")
    if is_remote(text):
        raise InvalidValue(expected, f"if it is on another machine, mount it; {LOCAL_FOLDER_REMEDY}")
    if not text or text != text.strip() or not text.isprintable():
        raise InvalidValue(expected)
    path = posixpath.normpath(text)
    if not path.strip("./"):
        raise InvalidValue("a separate folder, below the working directory or elsewhere")
    return path


def extra_flags(value: object) -> dict[str, str]:
    """Validate etcd_extra_args, a mapping or its text, and return the values by flag name without dashes."""
    expected = "a mapping of flag names (without dashes in front) to values"
    flags = parse_inline(value, expected)
    if not isinstance(flags, Mapping):
        raise InvalidValue(expected, "write it as {log-level: debug, max-txn-ops: 256}")
    return {
        validate_item(_validate_flag_name, name): _validate_flag_value(name, content) for name, content in flags.items()
    }


def _validate_flag_name(value: object) -> str:
    expected = "names of etcd's flags"
    name = require_string(value, expected)
    if name.startswith("-"):
        raise InvalidValue(expected, "remove the leading dashes")
    if re.search("[:=]", name):
        raise InvalidValue(expected, "put a colon and a space between name and value")
    require_match(_FLAG, name, expected)
    if name in MANAGED_FLAGS:
        variable = "etcd_metrics_address" if name == "listen-metrics-urls" else "the variable for it, if there is one"
        raise InvalidValue("flags that nornir-etcd does not set itself", f"use {variable}")
    if name in REFUSED_FLAGS:
        raise InvalidValue("flags that keep data and members safe", REFUSED_FLAGS[name])
    return name


def _validate_flag_value(flag: str, value: object) -> str:
    """Validate a flag's value of any YAML type, and return it as the string to pass to etcd."""
    syntax = value_syntax(flag)
    error = InvalidValue(f"{syntax.expected} for {flag!r} (not {shown_value(value)})")
    match value:
        case bool():
            text = str(value).lower()
        case str():
            text = value
        case int() | float() if abs(value) < 2**63 and not (syntax is TEXT and isinstance(value, float)):
            text = str(int(value) if value == int(value) else value)
        case [_, *_] if all(isinstance(item, str) for item in value):
            text = ",".join(map(str, value))
        case _:
            raise not_text_error(value, error.expected) if syntax is TEXT else error
    if syntax is BOOLEAN:
        text = _YAML_1_1.get(text.lower(), text)
    elif syntax is WHOLE_NUMBER and not re.fullmatch(f"0[0-9_]+|{syntax.pattern}", text):
        number = (
            quantities.parse_bytes(text) if flag.endswith("-bytes") else int_if_whole(quantities.parse_number(text))
        )
        text = text if number is None else str(number)
    elif syntax is UNKNOWN and text.lower() in _YAML_1_1:
        error.remedy = f"write {_YAML_1_1[text.lower()]}"
        raise error
    if not text.isprintable():
        raise error
    if expected := flag_values.expected_if_invalid(flag, text):
        spelling = flag_values.duration_spelling(flag, text)
        raise InvalidValue(f"{expected} for {flag!r} (not {shown_value(value)})", spelling and f"write {spelling}")
    return text


def list_items(value: object, expected: str, start: str = "") -> Sequence[object]:
    """Return the items of a variable that holds a list.

    Args:
        value: a list, a string with YAML or JSON, a string with commas or spaces between items, or a single item.
        expected: a description of valid values, for errors.
        start: a pattern for the beginning of an item, if items may contain commas or spaces.
    """
    if isinstance(value, str) and not value.lstrip().startswith(("[", "{", "- ")):
        return split_items(value, start=start) or [value]
    content = parse_inline(value, expected)
    if isinstance(content, Mapping):
        return [content]
    if not isinstance(content, (list, tuple)):
        raise InvalidValue(expected)
    return content


def validate_items(check: Callable[[object], str], value: object, expected: str, start: str = "") -> tuple[str, ...]:
    """Validate each item of a list (see `list_items`) with `check`, and return the results without duplicates."""
    return tuple(dict.fromkeys(validate_item(check, item) for item in list_items(value, expected, start)))


def validate_item(check: Callable[[object], str], item: object) -> str:
    """Validate one item of a list or mapping. The error names the item, since the message shows the whole value."""
    try:
        return check(item)
    except InvalidValue as error:
        raise InvalidValue(f"{error.expected} (not {shown_value(item)})", error.remedy) from None


def parse_inline(value: object, expected: str) -> object:
    """Parse a string as JSON, or else as YAML like the inventory. Return a value of any other type unchanged."""
    if not isinstance(value, str):
        return value
    with suppress(ValueError, RecursionError):
        return json.loads(value)
    return _parse_yaml(value, f"{expected}, as YAML or JSON")


@lru_cache(maxsize=64)  # The same value of --set is parsed for every host.
def _parse_yaml(text: str, expected: str) -> object:
    from nornir_etcd.util import yaml_document  # noqa: PLC0415 - ruamel.yaml is slow to import

    if len(text) > MAX_INLINE_CHARACTERS:
        raise InvalidValue(f"{expected} of at most {MAX_INLINE_CHARACTERS} characters")
    try:
        return yaml_document.load(text, "this value")
    except InventoryError as error:
        raise InvalidValue(expected, f"correct {error}") from None
