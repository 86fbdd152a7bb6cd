"""Finds and loads the file that a command runs: the workspace's if the user has changed it, or else the packaged one.

A file is found without an import. What is found is plain data, which can be sent to a worker.
"""

import os
import re
import secrets
import sys
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import lru_cache
from hashlib import sha256
from importlib import invalidate_caches
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import module_from_spec
from pathlib import Path
from types import ModuleType
from typing import Any

from nornir_etcd.engine.restraint import commands_refused, is_within_runbook
from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.runbooks.custom.files.errors import compile_source, describe_error, error_location
from nornir_etcd.util import textfile
from nornir_etcd.util.shipped import is_unedited, shipped_folder

FOLDER = "runbooks"
_DECORATOR = re.compile(rb"^[ \t]*@(\w+\.)*runbook\b", re.MULTILINE)
_IMPORTING = threading.RLock()
_HELPERS: dict[str, tuple[Path, str]] = {}
"""The modules that workspaces' files have imported from their workspaces, each with its path and its hash."""
_SEARCHED: list[str] = []
"""The folders that the last import has added to `sys.path`."""


@dataclass(frozen=True)
class RunbookFile:
    """The file that a command runs.

    Attributes:
        path: its path in the workspace or in the package, such as runbooks/deploy.py.
        options_of: the name of the command that its runbook must name.
        token: a random value for one run of a user's file, which is imported once for each; empty for a packaged file.
        digests: the SHA-256 of the workspace's Python files, by path, for a worker to compare.
    """

    path: str
    options_of: str
    token: str = ""
    digests: tuple[tuple[str, str], ...] = field(default=(), compare=False)

    @property
    def is_packaged(self) -> bool:
        """Whether this is the package's own copy."""
        return not self.token

    def for_workers(self, workspace: Path) -> RunbookFile:
        """Return a copy with the hashes of the modules that a user's file may import."""
        names = () if self.is_packaged else (self.path, *_python_files(workspace))
        return replace(self, digests=tuple((name, _digest(workspace / name)) for name in names))


def workspace_of(nr: object) -> Path | None:
    """Return the workspace whose files a command runs for this Nornir; None if the command is the built-in one."""
    config: Path | None = getattr(getattr(nr, "inventory", None), "config_file", None)
    return None if config is None or is_within_runbook() else config.parent


def find_runbook_file(workspace: Path, command: Callable[..., object]) -> RunbookFile | None:
    """Return the file that the user has changed for a command; None if there is none. Nothing is imported."""
    for name, options_of in vars(command)["runbook_files"].items():
        path = f"{FOLDER}/{name}"
        if (
            os.path.lexists(workspace / path)
            and not is_unedited(workspace, path)
            and not _is_this_script(workspace / path)
        ):
            return RunbookFile(path, options_of, secrets.token_hex(8))
    return None


def packaged_file(command: Callable[..., object]) -> RunbookFile | None:
    """Return the package's own file for a command; None if the command has none."""
    files = (RunbookFile(f"{FOLDER}/{name}", options_of) for name, options_of in vars(command)["runbook_files"].items())
    return next((file for file in files if (shipped_folder() / file.path).is_file()), None)


def _is_this_script(path: Path) -> bool:
    """Whether the program is this very file, and a plain script. The command that it calls cannot mean itself."""
    script = getattr(sys.modules["__main__"], "__file__", None)
    return script is not None and Path(script).resolve() == path.resolve() and not _DECORATOR.search(_read(path))


def load_runbook(file: RunbookFile, workspace: Path) -> Any:
    """Import a file, here or on a worker, and return its runbook. An edit during the run has no effect.

    Raises:
        InventoryError: the file has no usable runbook, or a worker's files differ from the controller's.
    """
    with _IMPORTING:
        return _load(file, shipped_folder() if file.is_packaged else workspace.resolve())


@lru_cache(maxsize=64)
def _load(file: RunbookFile, workspace: Path) -> Any:
    path = workspace / file.path
    # A module that only the controller has may be unrelated. If it is needed, its import fails.
    if differing := [name for name, digest in file.digests if _digest(workspace / name) not in {digest, ""}]:
        problem = f"{workspace / differing[0]}: it is not the file with which this run began"
        raise InventoryError(f"{problem}; give each worker the same files, and run the same command again")
    try:
        module = _execute(path) if file.is_packaged else _import_users_file(path, workspace)
        return _runbook_in(module, file.options_of)
    except (Exception, SystemExit) as error:  # A user's code may raise anything.
        if not isinstance(error, InventoryError):
            if sys.flags.dev_mode:
                raise
            problem = describe_error(error, path)
        else:
            problem = str(error) if str(path) in str(error) else f"{error_location(error, path)}: {error}"
        raise InventoryError(f"{problem}; to run without this file, pass {argument('builtin', '=True')}") from error


def _import_users_file(path: Path, workspace: Path) -> ModuleType:
    """Import a file as `python FILE` would, with the workspace's own modules in their present versions."""
    source = _read(path)
    compile_source(source, path)  # A file in UTF-16 has `@runbook` too, so its real problem comes first.
    if not _DECORATOR.search(source.removeprefix(b"\xef\xbb\xbf")):  # To import a plain script is to run it.
        raise InventoryError(f"{path}: you have changed this file, but it has no `@runbook`, so it is not imported")
    if any(not origin.is_relative_to(workspace) or _digest(origin) != digest for origin, digest in _HELPERS.values()):
        for name in _HELPERS:
            sys.modules.pop(name, None)
        _HELPERS.clear()
    _search_in(path.resolve().parent, workspace)
    before = set(sys.modules)
    remedy = 'put that call under `if __name__ == "__main__":`'
    try:
        with commands_refused(f"importing the file would run a command; {remedy}"):
            return _execute(path)
    finally:
        for name in sys.modules.keys() - before - {_module_name(path)}:
            origin = Path(vars(sys.modules[name]).get("__file__") or "/")
            if origin.is_relative_to(workspace) and "site-packages" not in origin.parts:
                _HELPERS[name] = (origin, _digest(origin))


def _search_in(folder: Path, workspace: Path) -> None:
    """Let imports find the modules beside a file, and those in the workspace's root unless a package has their name."""
    sys.path[:] = [entry for entry in sys.path if entry not in _SEARCHED]
    _SEARCHED[:] = [entry for entry in (str(folder), str(workspace)) if entry not in sys.path]
    for entry in _SEARCHED:
        sys.path.insert(0 if entry == str(folder) else len(sys.path), entry)
    invalidate_caches()


def _execute(path: Path) -> ModuleType:
    name = _module_name(path)
    module = sys.modules[name] = module_from_spec(ModuleSpec(name, SourceFileLoader(name, str(path))))
    module.__file__ = str(path)
    exec(compile_source(_read(path), path), vars(module))  # noqa: S102 - the runbook that the user has asked for
    return module


def _module_name(path: Path) -> str:
    return f"{'packaged' if path.is_relative_to(shipped_folder() / FOLDER) else 'workspace'}_runbook_{path.stem}"


def _runbook_in(module: ModuleType, options_of: str) -> Any:
    """Return the module's runbook for a command. Its own takes precedence over one that it has imported."""
    values = {id(value): value for value in vars(module).values() if "runbook" in getattr(value, "__dict__", ())}
    runbooks = [value for value in values.values() if hasattr(value.runbook, "options_of")]
    runbooks = [value for value in runbooks if getattr(value.runbook.options_of, "__name__", "") == options_of]
    runbooks = [value for value in runbooks if value.runbook.__module__ == module.__name__] or runbooks
    expected = f"one function with `@runbook(options_of=nornir_etcd.{options_of})`"
    if len(runbooks) != 1:
        hint = "" if runbooks else "; if it has another decorator, put that one below `@runbook`"
        raise InventoryError(f"{module.__file__}: expected {expected}, found {len(runbooks) or 'none'}{hint}")
    (runbook,) = runbooks
    if runbook is not runbook.runbook:  # `functools.wraps` has copied the attribute to a wrapper.
        problem = f"the command cannot run the decorator above `@runbook` of {runbook.runbook.__name__}"
        raise InventoryError(f"{module.__file__}: {problem}; put that decorator below `@runbook`")
    return runbook


def _python_files(workspace: Path) -> Iterator[str]:
    """Yield the files that can be imported from a workspace, without those of a virtual environment."""
    for folder, subfolders, files in workspace.walk():
        subfolders[:] = [name for name in subfolders if name.isidentifier() and "pyvenv.cfg" not in files]
        yield from (str((folder / name).relative_to(workspace)) for name in files if name.endswith(".py"))
    if (workspace / FOLDER).is_symlink():
        yield from (f"{FOLDER}/{name}" for name in _python_files((workspace / FOLDER).resolve()))


def _read(path: Path) -> bytes:
    with textfile.convert_read_errors(path):
        return textfile.read_bytes(path)


def _digest(path: Path) -> str:
    """Return the hash of a file, whatever line endings Git has given it; empty if it is missing or unreadable."""
    try:
        return sha256(b"\n".join(_read(path).splitlines())).hexdigest()
    except InventoryError:
        return ""
