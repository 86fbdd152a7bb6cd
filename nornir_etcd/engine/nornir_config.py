"""Loads Nornir from a workspace, whatever the working directory is."""

import os
import warnings
from collections.abc import Callable, Mapping
from functools import lru_cache
from pathlib import Path
from typing import Any

from nornir import InitNornir
from nornir.core import Nornir
from nornir.core.configuration import Config, InventoryConfig
from nornir.core.inventory import Defaults, Host

from nornir_etcd.engine import log
from nornir_etcd.engine.groups import check_groups
from nornir_etcd.engine.inventory import WholeInventory
from nornir_etcd.engine.inventory_files import FILES, KINDS, check_files
from nornir_etcd.exceptions import InventoryError, one_line
from nornir_etcd.settings.load import WORKSPACE
from nornir_etcd.settings.problems import shortened
from nornir_etcd.spelling import current_options
from nornir_etcd.util import textfile, yaml_document
from nornir_etcd.util.quantities import number_in, whole
from nornir_etcd.workspace import working_in

EXTRAS = {"netmiko": ("key_file", "alt_key_file", "ssh_config_file", "session_log"), "etcd": ("cacert", "cert", "key")}
"""Connection options with paths on the controller, by connection."""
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
    _anchor_paths(nr, workspace_of(config).resolve())
    return nr


def init_nornir(path: Path, warn: Callable[[str], None] = warnings.warn) -> Nornir:
    """Return Nornir as described by a configuration file. In the workspace itself, paths stay relative.

    Args:
        path: the file, as for `InitNornir(config_file=...)`.
        warn: called with each problem that is no error.

    Raises:
        InventoryError: the configuration or the inventory cannot be read; with every problem in its files.
    """
    if path.exists() and not path.is_file():
        kind = "a folder; pass the config.yaml in it" if path.is_dir() else "a pipe or a device; save it in a file"
        raise InventoryError(f"{path}: expected the file with Nornir's configuration, found {kind}")
    if not path.is_file():
        option = current_options().get("config")
        remedy = f"; pass its path with {option}" if option else "; pass the folder that `nornir-etcd init` created"
        raise InventoryError(f"{path}: the configuration file does not exist{textfile.nearest(path) or remedy}")
    content = textfile.read_yaml(path)
    if not isinstance(content, dict):
        raise InventoryError(f"{path}: the configuration file is empty, or is not a YAML mapping")
    sections = _sections(path, content)
    folder = workspace_of(path)
    try:
        config = InventoryConfig(**sections.get("inventory", {}))
        if config.plugin == "SimpleInventory":
            check_files(config.options, folder, warn)
        with working_in(folder):
            nr = InitNornir(**sections)
    except (InventoryError, UserWarning):
        raise  # has one line for each problem; a program may turn warnings into errors
    except Exception as error:  # a Nornir plugin may raise anything at its start
        raise InventoryError(f"{path}: Nornir cannot use it: {one_line(error)}") from error
    check_groups(nr.inventory)
    log.make_readable(nr.config.logging.loggers)
    inventory = nr.inventory = WholeInventory(nr.inventory.hosts, nr.inventory.groups, nr.inventory.defaults)
    inventory.config_file = path.absolute()
    if (absolute := folder.resolve()) != Path.cwd():  # the user sees these paths in messages and reports
        _anchor_paths(nr, absolute)
    return nr


def _sections(path: Path, content: Mapping[str, Any]) -> dict[str, Any]:
    """Return the parts of a configuration that Nornir knows, without empty ones.

    Raises:
        InventoryError: one has a value that Nornir would only fail on later, or without naming it.
    """
    sections = {name: section for name, section in content.items() if name in Config.__slots__ and section}
    for name, section in sections.items():
        if not isinstance(section, dict) and name != "user_defined":
            kind = type(section).__name__
            raise InventoryError(f"{path}: {name}: expected a mapping, found {KINDS.get(kind, kind)}")
    runner = sections.get("runner", {})
    options = runner.get("options")
    if runner.get("plugin", "threaded") == "threaded" and isinstance(options, dict) and _WORKERS in options:
        workers = whole(number_in(options[_WORKERS]))
        if options[_WORKERS] is not None and (workers is None or workers < 1):
            problem = f"expected a whole number from 1, found {shortened(options[_WORKERS])}"
            raise InventoryError(f"{path}: runner: options: {_WORKERS}: {problem}")
        options[_WORKERS] = workers
    return sections


def workspace_of(config: Path) -> Path:
    """Return the folder to which the paths in a configuration file are relative: the one that has the file.

    With 927b9dc this was the working directory. It still is for `--config conf/config.yaml`, if only the working
    directory has the inventory. It never is for the configuration of another workspace: if the inventory of that one is
    missing, a run must not change the hosts of this one.
    """
    try:
        files = [Path(name).expanduser() for name in _inventory_files(textfile.read(config))]
    except (InventoryError, KeyError, TypeError):  # an inventory plugin without files
        return config.parent
    beside = any((config.parent / file).exists() for file in files)
    of_another = Path("config.yaml").exists() and not config.resolve().is_relative_to(Path.cwd())
    return config.parent if beside or of_another or not any(file.exists() for file in files) else Path()


@lru_cache(maxsize=1)  # a command asks for its workspace several times
def _inventory_files(config_text: str) -> tuple[str, ...]:
    options = yaml_document.load(config_text, "the configuration")["inventory"]["options"]
    return tuple(str(options[name]) for name in (*FILES, "inventory") if name in options)


def _anchor_paths(nr: Nornir, folder: Path) -> None:
    """Make relative paths refer to a folder instead of the working directory."""

    def anchored(path: object) -> object:
        return str(folder / path) if isinstance(path, str) and path and not path.startswith("~") else path

    inventory = nr.inventory
    inventory.defaults.data[WORKSPACE] = str(folder)  # for variables, which may be templates
    levels: list[Host | Defaults] = [*inventory.hosts.values(), *inventory.groups.values(), inventory.defaults]
    for level in levels:
        for kind, names in EXTRAS.items():
            if (options := level.connection_options.get(kind)) and (extras := options.extras):
                options.extras = extras | {name: anchored(extras[name]) for name in names if name in extras}
    nr.config.ssh.config_file = anchored(nr.config.ssh.config_file)  # type: ignore[assignment]  # it stays text
