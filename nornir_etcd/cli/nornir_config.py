"""Loads Nornir from its configuration file, and reports problems in the inventory files with their location.

Nornir itself checks little: it silently ignores a variable beside `data` instead of inside it, and a group that does
not exist causes a bare KeyError.
"""

import logging
from collections.abc import Callable, Iterable, Iterator, Mapping
from graphlib import CycleError, TopologicalSorter
from pathlib import Path
from typing import Any

from nornir import InitNornir
from nornir.core import Nornir
from nornir.core.configuration import Config, InventoryConfig
from nornir.core.inventory import Defaults, Host
from pydantic import BaseModel, ConfigDict, StrictInt, StrictStr, ValidationError
from pydantic_core import ErrorDetails

from nornir_etcd import textfile
from nornir_etcd.cli import prompts
from nornir_etcd.cli.log import make_readable
from nornir_etcd.earlier_names import VARIABLES
from nornir_etcd.exceptions import InventoryError, one_line
from nornir_etcd.run.inventory import WholeInventory
from nornir_etcd.settings.backups import S3
from nornir_etcd.settings.defaults import Settings
from nornir_etcd.workspace import working_in


class _Place(BaseModel):
    """The connection keys that SimpleInventory reads everywhere."""

    model_config = ConfigDict(extra="forbid", defer_build=True)  # only _Files is used by itself

    hostname: StrictStr | None = None
    port: StrictInt | None = None
    username: StrictStr | None = None
    password: StrictStr | None = None
    platform: StrictStr | None = None


class _Connection(_Place):
    """The keys of an entry in connection_options that SimpleInventory reads."""

    extras: dict[Any, Any] | None = None


class _Defaults(_Place):
    """The keys of the defaults that SimpleInventory reads."""

    data: dict[Any, Any] | None = None
    connection_options: dict[StrictStr, _Connection] = {}


class _Element(_Defaults):
    """The keys of a host or group that SimpleInventory reads."""

    groups: list[StrictStr] | None = None


class _Files(BaseModel):
    """The files of a SimpleInventory, by the names of its options."""

    host_file: dict[StrictStr, _Element]
    group_file: dict[StrictStr, _Element]
    defaults_file: _Defaults


FILES = {"host_file": "hosts.yaml", "group_file": "groups.yaml", "defaults_file": "defaults.yaml"}
"""SimpleInventory's options, with the default path of each file."""
SETTINGS = ("generate_certs_dir", "etcd_backup_store", "etcd_backup_identity", "etcd_ca_passphrase_file")
"""Variables with paths on the controller."""
EXTRAS = {"netmiko": ("key_file", "alt_key_file", "ssh_config_file"), "etcd": ("cacert", "cert", "key")}
"""Connection options with paths on the controller, by connection."""
WANTED = {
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
    **dict.fromkeys(
        (("string_type", kind) for kind in ("int", "float", "bool", "date", "datetime")), "; put it in quotes"
    ),
}
"""What to do about a value, by pydantic's problem and the value's type."""


def init_nornir(path: Path, warn: Callable[[str], None] = prompts.warn) -> Nornir:
    """Return Nornir as described by a configuration file.

    Args:
        path: the file, as for `InitNornir(config_file=...)`.
        warn: called with each problem that is no error.

    Raises:
        InventoryError: the configuration or the inventory cannot be read; with every problem in its files.
    """
    if not path.is_file():
        near = textfile.nearest(path) or "; pass its path with --config"
        raise InventoryError(f"{path}: expected Nornir's configuration, found no file{near}")
    content = textfile.read_yaml(path)
    if not isinstance(content, dict):
        raise InventoryError(f"{path}: expected a mapping with Nornir's configuration, found something else or nothing")
    folder = workspace_of(path)
    try:
        config = InventoryConfig(**content.get("inventory", {}))
        if config.plugin == "SimpleInventory":
            _check_files(config.options, folder, warn)
        with working_in(folder):
            nr = InitNornir(**{name: part for name, part in content.items() if name in Config.__slots__})
    except InventoryError:
        raise  # from here or from our inventory plugin; has one line for each problem
    except Exception as error:  # a Nornir plugin may raise anything at its start
        raise InventoryError(f"{path}: Nornir cannot use it: {one_line(error)}") from error
    for handler in {handler for name in nr.config.logging.loggers for handler in logging.getLogger(name).handlers}:
        make_readable(handler)
    nr.inventory = WholeInventory(nr.inventory.hosts, nr.inventory.groups, nr.inventory.defaults)
    if (whole := folder.resolve()) != Path.cwd():
        _show_whole_paths(nr, whole)
    return nr


def workspace_of(config: Path) -> Path:
    """Return the folder to which the paths in a configuration file are relative: the one that has the file.

    With 927b9dc this was the working directory. It still is for `--config conf/config.yaml`, if only the working
    directory has the inventory. It never is for the configuration of another workspace: if the inventory of that one is
    missing, a run must not change the hosts of this one.
    """
    try:
        options = textfile.read_yaml(config)["inventory"]["options"]
        files = [Path(str(options[name])).expanduser() for name in (*FILES, "inventory") if name in options]
    except (InventoryError, KeyError, TypeError):  # an inventory plugin without files
        return config.parent
    beside = any((config.parent / file).exists() for file in files)
    of_another = Path("config.yaml").exists() and not config.resolve().is_relative_to(Path.cwd())
    return config.parent if beside or of_another or not any(file.exists() for file in files) else Path()


def _show_whole_paths(nr: Nornir, folder: Path) -> None:
    """Make relative paths absolute, because the user is in another folder and sees them in messages and reports."""

    def whole(values: Mapping[str, Any], names: Iterable[str]) -> dict[str, Any]:
        texts = {name: values[name] for name in names if isinstance(values.get(name), str) and values[name]}
        return {name: str(folder / text) for name, text in texts.items() if not text.startswith(("~", "{", S3))}

    inventory = nr.inventory
    # Under its earlier name, a default does not override a variable that has its earlier name.
    earlier = {today: name for name, today in VARIABLES.items() if today in SETTINGS}
    defaults = {earlier.get(name, name): Settings.model_fields[name].default for name in SETTINGS}
    inventory.defaults.data = {name: value for name, value in defaults.items() if value} | inventory.defaults.data
    levels: list[Host | Defaults] = [*inventory.hosts.values(), *inventory.groups.values(), inventory.defaults]
    for level in levels:
        level.data |= whole(level.data, [*SETTINGS, *earlier.values()])
        for kind, names in EXTRAS.items():
            if (options := level.connection_options.get(kind)) and options.extras:
                options.extras = options.extras | whole(options.extras, names)
    nr.config.ssh.config_file = whole({"": nr.config.ssh.config_file}, [""]).get("", nr.config.ssh.config_file)


def _check_files(options: Mapping[str, Any], folder: Path, warn: Callable[[str], None]) -> None:
    """Check the files of a SimpleInventory. Their paths are relative to a folder.

    Raises:
        InventoryError: with every problem in them.
    """
    paths = {option: folder / Path(options.get(option, default)).expanduser() for option, default in FILES.items()}
    encoding = options.get("encoding", "utf-8")
    content: dict[str, object] = {option: {} for option in paths}
    problems: list[str] = []
    for option, path in paths.items():
        if not path.exists() and option != "host_file":  # Nornir then has no groups or defaults
            missing = f"{path}: expected the file of {option}, found none"
            if option in options and (similar := textfile.nearest(path)):
                problems.append(f"{missing}{similar}")
            elif option in options:  # Nornir's own examples name files that need not exist
                warn(f"{missing}; create it, or remove {option} from the configuration")
            continue
        try:
            content[option] = textfile.read_yaml(path, encoding) or {}
            path.read_text(encoding=encoding)  # as Nornir does
        except InventoryError as error:
            problems += error.problems
        except UnicodeDecodeError:
            problems.append(f"{path}: expected {encoding} text, found UTF-16; save the file as UTF-8")
    try:
        files = _Files.model_validate(content)
        problems += [] if problems else _group_faults(files.host_file, files.group_file)
    except ValidationError as error:
        problems += (_fault(paths, error_details) for error_details in error.errors(include_url=False))
    if problems:
        raise InventoryError(*problems)


def _fault(paths: Mapping[str, Path], error: ErrorDetails) -> str:
    """Return a description of a problem. It shows only the type of the value, which may be a password."""
    option, *keys = (str(part) for part in error["loc"] if part != "[key]")
    place = ": ".join([str(paths[option]), *keys])
    if error["type"] == "extra_forbidden":
        return f"{place}: no such key; variables belong under data"
    kind = type(error["input"]).__name__
    remedy = _REMEDIES.get((error["type"], kind), "")
    return f"{place}: expected {WANTED.get(error['type'], error['msg'])}, found {KINDS.get(kind, kind)}{remedy}"


def _group_faults(hosts: Mapping[str, _Element], groups: Mapping[str, _Element]) -> Iterator[str]:
    """Yield groups that do not exist, and groups that are their own ancestors, which would make Nornir loop forever."""
    for kind, elements in (("host", hosts), ("group", groups)):
        for name, element in elements.items():
            for group in element.groups or ():
                if group not in groups:
                    existing = ", ".join(groups) or "none"
                    yield f"{kind} {name}: groups: expected a group of the inventory ({existing}), found '{group}'"
    try:
        TopologicalSorter({name: element.groups or () for name, element in groups.items()}).prepare()
    except CycleError as error:
        yield f"groups: expected no cycle, found {' in '.join(reversed(error.args[1]))}"
