"""Reports problems in the files of a SimpleInventory with their location.

Nornir itself checks little: it silently ignores a variable beside `data` instead of inside it, and a group that does
not exist causes a bare KeyError.
"""

from collections.abc import Callable, Iterator, Mapping
from itertools import islice
from pathlib import Path
from typing import Any

from pydantic import BaseModel, ConfigDict, StrictInt, StrictStr, ValidationError
from pydantic_core import ErrorDetails

from nornir_etcd.engine.groups import group_problem
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.settings.problems import shown_name
from nornir_etcd.ssh.passwords import INVENTORY_FILES
from nornir_etcd.util import textfile, yaml_document


class _LoginKeys(BaseModel):
    """The login keys that SimpleInventory reads for hosts, groups, defaults and connection options."""

    model_config = ConfigDict(extra="forbid", defer_build=True)  # Only `_Files` needs its own validator.

    hostname: StrictStr | None = None
    port: StrictInt | None = None
    username: StrictStr | None = None
    password: StrictStr | None = None
    platform: StrictStr | None = None


class _Connection(_LoginKeys):
    """The keys of an entry in connection_options that SimpleInventory reads."""

    extras: dict[Any, Any] | None = None


class _Defaults(_LoginKeys):
    """The keys of the defaults that SimpleInventory reads."""

    data: dict[Any, Any] | None = None
    connection_options: dict[StrictStr, _Connection] = {}


class _HostOrGroup(_Defaults):
    """The keys of a host or group that SimpleInventory reads."""

    groups: list[StrictStr] | None = None


class _Files(BaseModel):
    """The files of a SimpleInventory, by the names of its options."""

    host_file: dict[StrictStr, _HostOrGroup]
    group_file: dict[StrictStr, _HostOrGroup]
    defaults_file: _Defaults


EXPECTED = {
    "dict_type": "a mapping",
    "model_type": "a mapping",
    "list_type": "a list",
    "string_type": "text",
    "int_type": "a number",
}
KINDS = {
    "dict": "a mapping",
    "list": "a list",
    "str": "text",
    "NoneType": "nothing",
    "int": "a number",
    "float": "a number",
    "bool": "true or false",
    "date": "a date",
    "datetime": "a date",
}
_REMEDIES = {
    ("int_type", "str"): "; remove the quotes",
    **dict.fromkeys((("dict_type", "NoneType"), ("model_type", "NoneType")), "; write {} if it is empty"),
    **dict.fromkeys(
        (("string_type", kind) for kind in ("int", "float", "bool", "date", "datetime")), "; put it in quotes"
    ),
}
"""The remedy for a value of the wrong type, by pydantic's error type and the value's type."""
_MAX_SHOWN_NAMES = 30


def check_files(options: Mapping[str, Any], folder: Path, warn: Callable[[str], None]) -> None:
    """Check the files that the options of a SimpleInventory name. Their paths are relative to `folder`.

    Raises:
        InventoryError: with every problem in them.
    """
    paths = {name: folder / Path(options.get(name, default)).expanduser() for name, default in INVENTORY_FILES.items()}
    encoding = options.get("encoding", "utf-8")
    content: dict[str, object] = {option: {} for option in paths}
    problems: list[str] = []
    for option, path in paths.items():
        if not path.exists() and option != "host_file":  # Nornir works without groups and defaults.
            missing = f"{path}: this file ({option}) does not exist"
            if option in options and (similar := textfile.similar_file_hint(path)):
                problems.append(f"{missing}{similar}")
            elif option in options:  # This is only a warning, because Nornir's own examples name missing files.
                warn(f"{missing}; create it, or remove {option} from the configuration")
            continue
        try:
            content[option] = _read_content(path, encoding)
        except InventoryError as error:
            problems += error.problems
    try:
        files = _Files.model_validate(content)
        problems += [] if problems else _group_faults(files.host_file, files.group_file, paths)
    except ValidationError as error:
        problems += (_fault(paths, error_details) for error_details in error.errors(include_url=False))
    if problems:
        raise InventoryError(*problems)


def _read_content(path: Path, encoding: str) -> object:
    """Return the parsed content of a YAML file. Raise InventoryError if Nornir could not read the file."""
    if textfile.is_device(path) and not path.is_char_device():  # /dev/null can be read more than once.
        raise InventoryError(f"{path}: expected a file, found a pipe, which can only be read once; save it in a file")
    # Nornir decodes the file before YAML sees it, so a byte-order mark does not select the encoding.
    return yaml_document.load(textfile.read(path, encoding), path) or {}


def _fault(paths: Mapping[str, Path], error: ErrorDetails) -> str:
    """Return the message for a validation error. It shows only the type of the value, which may be a password."""
    option, *keys = (shown_name(str(part)) for part in error["loc"] if part != "[key]")
    place = ": ".join([str(paths[option]), *keys])
    if error["type"] == "extra_forbidden":
        return f"{place}: no such key; variables belong under data"
    kind = type(error["input"]).__name__
    remedy = _REMEDIES.get((error["type"], kind), "")
    return f"{place}: expected {EXPECTED.get(error['type'], error['msg'])}, found {KINDS.get(kind, kind)}{remedy}"


def _group_faults(
    hosts: Mapping[str, _HostOrGroup], groups: Mapping[str, _HostOrGroup], paths: Mapping[str, Path]
) -> Iterator[str]:
    """Yield a message for each group that does not exist, and for a cycle or excessive nesting of groups."""
    if not groups and (used := dict.fromkeys(group for host in hosts.values() for group in host.groups or ())):
        lines = ", ".join(f"`{shown_name(group)}: {{}}`" for group in islice(used, _MAX_SHOWN_NAMES))
        yield f"{paths['group_file']}: the hosts are in groups, but no group is defined; add {lines} to this file"
        return
    names = ", ".join(map(shown_name, islice(groups, _MAX_SHOWN_NAMES)))
    existing = names + (", ..." if len(groups) > _MAX_SHOWN_NAMES else "")
    expected = f"expected a group of the inventory ({existing})"
    for kind, elements in (("host", hosts), ("group", groups)):
        for name, element in elements.items():
            for group in element.groups or ():
                if group not in groups:
                    yield f"{kind} {shown_name(name)}: groups: {expected}, found {group!r}"
    parents = ({name: element.groups or () for name, element in elements.items()} for elements in (hosts, groups))
    if problem := group_problem(*parents):
        yield f"{problem}; correct {paths['group_file']}"
