"""Loads Nornir from a workspace, whatever the working directory is."""

import os
import warnings
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from nornir import InitNornir
from nornir.core import Nornir
from nornir.core.configuration import Config, InventoryConfig, LoggingConfig
from nornir.core.inventory import Defaults, Host

from nornir_etcd.engine import log
from nornir_etcd.engine.groups import check_groups
from nornir_etcd.engine.inventory import WholeInventory
from nornir_etcd.engine.inventory_files import KINDS, check_files
from nornir_etcd.exceptions import InventoryError, one_line
from nornir_etcd.settings.load import SSH_CONFIG, WORKSPACE
from nornir_etcd.settings.problems import short_repr
from nornir_etcd.spelling import current_options
from nornir_etcd.ssh.options import DEFAULT_SSH_CONFIG
from nornir_etcd.util import textfile, yaml_document
from nornir_etcd.util.installation import NEW_WORKSPACE_REMEDY
from nornir_etcd.util.quantities import int_if_whole, parse_number
from nornir_etcd.workspace import change_directory

EXTRAS = {"netmiko": ("key_file", "alt_key_file", "ssh_config_file", "session_log"), "etcd": ("cacert", "cert", "key")}
"""The connection options whose values are paths on the controller, by connection plugin."""
_WORKERS = "num_workers"


def load_workspace(path: str | os.PathLike[str] = ".") -> Nornir:
    """Return Nornir for a workspace, as `--config` loads it. It works from any directory, also after a `chdir`.

    Paths in the configuration, in the inventory and in `overrides` are relative to the workspace, and its templates
    are used. Inventory plugins expect to run in that folder, so it is the working directory during this call.

    Args:
        path: the workspace's folder, or its configuration file. It may begin with `~`.

    Raises:
        InventoryError: the configuration or the inventory cannot be read; with every problem in its files.
    """
    config = Path(path).expanduser()
    config = config / "config.yaml" if config.is_dir() else config
    nr = init_nornir(config)
    _anchor_paths(nr, config.parent.resolve())
    return nr


def init_nornir(path: Path, warn: Callable[[str], None] = warnings.warn) -> Nornir:
    """Initialise Nornir from a configuration file. Paths stay relative if the workspace is the working directory.

    Args:
        path: the file, as for `InitNornir(config_file=...)`.
        warn: a function that is called with each warning.

    Raises:
        InventoryError: the configuration or the inventory cannot be read; with every problem in its files.
    """
    if path.exists() and not path.is_file():
        kind = "a folder; pass the config.yaml in it" if path.is_dir() else "a pipe or a device; save it in a file"
        raise InventoryError(f"{path}: expected the file with Nornir's configuration, found {kind}")
    if not path.is_file():
        raise InventoryError(f"{path}: the configuration file does not exist{_missing_config_hint(path)}")
    content = yaml_document.read(path)
    if not isinstance(content, dict):
        raise InventoryError(f"{path}: the configuration file is empty, or is not a YAML mapping")
    sections = _sections(path, content)
    folder = path.parent
    try:
        config = InventoryConfig(**sections.get("inventory", {}))
        if config.plugin == "SimpleInventory":
            check_files(config.options, folder, warn)
        with change_directory(folder):
            nr = InitNornir(**_without_unwritable_log(sections))
    except InventoryError, UserWarning:
        raise  # These already have a clear message. A warning is raised if the program treats warnings as errors.
    except Exception as error:  # A Nornir plugin may raise anything when it starts.
        raise InventoryError(f"{path}: Nornir cannot use it: {one_line(error)}") from error
    check_groups(nr.inventory)
    log.make_readable(nr.config.logging.loggers)
    inventory = nr.inventory = WholeInventory(nr.inventory.hosts, nr.inventory.groups, nr.inventory.defaults)
    inventory.config_file = path.absolute()
    if (absolute := folder.resolve()) != Path.cwd():  # Otherwise, paths stay short for messages and reports.
        _anchor_paths(nr, absolute)
    return nr


def _without_unwritable_log(sections: dict[str, Any]) -> dict[str, Any]:
    """Return the sections without a log file that may not be written, because `verify` needs no writable workspace."""
    section = sections.get("logging", {})
    logging_config = LoggingConfig(**section)
    path = Path(logging_config.log_file or ".")
    existing = path if path.exists() else path.parent
    if logging_config.log_file and existing.exists() and not os.access(existing, os.W_OK):
        return sections | {"logging": section | {"log_file": ""}}
    return sections


def _missing_config_hint(path: Path) -> str:
    """Return how to get to a workspace. A file with a similar name may belong to another program, so both are named."""
    remedy = "pass the folder of your workspace"
    if option := current_options().get("config"):
        remedy = f"change to your workspace, pass its config.yaml with {option}"
    return f"{textfile.similar_file_hint(path)}; {remedy}, or {NEW_WORKSPACE_REMEDY}"


def _sections(path: Path, content: Mapping[str, Any]) -> dict[str, Any]:
    """Return the non-empty sections of a configuration that Nornir knows.

    Raises:
        InventoryError: a section has an invalid value, on which Nornir would fail later or with an unclear error.
    """
    sections = {name: section for name, section in content.items() if name in Config.__slots__ and section}
    for name, section in sections.items():
        if not isinstance(section, dict) and name != "user_defined":
            kind = type(section).__name__
            raise InventoryError(f"{path}: {name}: expected a mapping, found {KINDS.get(kind, kind)}")
    runner = sections.get("runner", {})
    options = runner.get("options")
    if runner.get("plugin", "threaded") == "threaded" and isinstance(options, dict) and _WORKERS in options:
        workers = int_if_whole(parse_number(options[_WORKERS]))
        if options[_WORKERS] is not None and (workers is None or workers < 1):
            problem = f"expected a whole number from 1, found {short_repr(options[_WORKERS])}"
            raise InventoryError(f"{path}: runner: options: {_WORKERS}: {problem}")
        options[_WORKERS] = workers
    return sections


def _anchor_paths(nr: Nornir, folder: Path) -> None:
    """Make relative paths refer to a folder instead of the working directory."""

    def anchored(path: object) -> object:
        return str(folder / path) if isinstance(path, str) and path and not path.startswith("~") else path

    inventory = nr.inventory
    # Paths in variables are resolved later, because they may be templates.
    inventory.defaults.data[WORKSPACE] = str(folder)
    levels: list[Host | Defaults] = [*inventory.hosts.values(), *inventory.groups.values(), inventory.defaults]
    for level in levels:
        for kind, names in EXTRAS.items():
            if (options := level.connection_options.get(kind)) and (extras := options.extras):
                options.extras = extras | {name: anchored(extras[name]) for name in names if name in extras}
    nr.config.ssh.config_file = anchored(nr.config.ssh.config_file)  # type: ignore[assignment]  # it stays text
    if nr.config.ssh.config_file not in {None, "", DEFAULT_SSH_CONFIG}:
        inventory.defaults.data[SSH_CONFIG] = nr.config.ssh.config_file
