"""Finds and loads the file in a workspace's runbooks/ that takes the place of a command.

A file does so if the user has changed it, and it defines one `@runbook(options_of=COMMAND)`. It is found without an
import. What is found is plain data with the hashes of the file and its helpers, which a worker compares.
"""

import ast
import os
import sys
import threading
from collections.abc import Callable
from functools import cache
from hashlib import sha256
from importlib import invalidate_caches
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple

from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.runbooks.custom.files.calls import calls_on_import, is_runbook_decorator, own_name
from nornir_etcd.runbooks.custom.files.errors import compile_source, describe_error
from nornir_etcd.runbooks.custom.files.names import Script, SourceFile
from nornir_etcd.util import textfile
from nornir_etcd.util.shipped import is_unedited

FOLDER = "runbooks"
_IMPORTING = threading.Lock()


class RunbookFile(NamedTuple):
    """A workspace's file that takes the place of a command.

    Attributes:
        path: its path in the workspace, such as runbooks/deploy.py.
        function: the name of its runbook.
        digests: the SHA-256 of the file and of the modules beside it that it imports, by their paths in runbooks/.
        problem: why the file cannot be run; empty if no reason is known before the import.
    """

    path: str
    function: str = ""
    digests: tuple[tuple[str, str], ...] = ()
    problem: str = ""


def find_runbook_file(workspace: Path, command: Callable[..., object]) -> RunbookFile | None:
    """Return the file that takes the place of a command; None if the built-in runbook runs. Nothing is imported."""
    for name, options_of in vars(command)["runbook_files"].items():
        path = f"{FOLDER}/{name}"
        if not os.path.lexists(workspace / path) or is_unedited(workspace, path):
            continue
        try:
            if file := _read_file(workspace, path, options_of):
                return file
        except SyntaxError as error:
            return RunbookFile(path, problem=describe_error(error, workspace / path))
        except InventoryError as error:
            return RunbookFile(path, problem=str(error))
    return None


def _read_file(workspace: Path, name: str, options_of: str) -> RunbookFile | None:
    path = workspace / name
    source = _read(path)
    compile_source(source, path)
    script = Script(ast.parse(source), path, _module_name(path))
    runbooks = [node for node in ast.walk(script.main.tree) if _is_runbook_of(script.main, node, options_of)]
    match runbooks:
        case [ast.FunctionDef(function) as node] if node in script.main.tree.body:
            pass
        case [*_, ast.FunctionDef(lineno=line)]:
            raise InventoryError(f"{path}: line {line}: expected one runbook for {options_of}, at the file's top level")
        case _:
            return None
    for call in calls_on_import(script):
        remedy = 'put it under `if __name__ == "__main__":`'
        raise InventoryError(f"{call.file.path}: line {call.node.lineno}: importing the file would run this; {remedy}")
    folder = path.resolve().parent
    helpers = [str(file.path.relative_to(folder)) for file in script.helpers()]
    return RunbookFile(name, function, tuple((part, _digest(path, part)) for part in (path.name, *sorted(helpers))))


def _is_runbook_of(file: SourceFile, node: ast.AST, command: str) -> bool:
    return isinstance(node, ast.FunctionDef) and any(
        keyword.arg == "options_of" and own_name(file.origin(keyword.value)) == command
        for decorator in node.decorator_list
        if is_runbook_decorator(file, decorator)
        for keyword in getattr(decorator, "keywords", ())
    )


def _read(path: Path) -> bytes:
    with textfile.convert_read_errors(path):
        return textfile.read_bytes(path)


def _digest(script: Path, name: str) -> str:
    """Return the hash of a script or of a module beside it, whatever line endings Git has given it; empty if absent."""
    path = script if name == script.name else script.resolve().parent / name
    return sha256(b"\n".join(_read(path).splitlines())).hexdigest() if path.is_file() else ""


def _module_name(path: Path) -> str:
    return f"workspace_runbook_{path.stem}"


def load_runbook(file: RunbookFile, workspace: Path) -> Any:
    """Import a file that `find_runbook_file` has found, here or on the controller, and return its runbook.

    Raises:
        InventoryError: the file is broken, or differs from the one that was found.
    """
    path = workspace / file.path
    if file.problem:
        raise _broken(file.problem)
    if differing := [name for name, digest in file.digests if _digest(path, name) != digest]:
        problem = f"{path.parent / differing[0]}: it is not the file with which this run began"
        raise InventoryError(f"{problem}; give each worker the same files, and run the same command again")
    with _IMPORTING:
        try:
            return _import_runbook(path.absolute(), file)
        except (Exception, SystemExit) as error:  # A user's code may raise anything.
            if sys.flags.dev_mode:
                raise
            raise _broken(describe_error(error, path.absolute())) from error


def _broken(problem: str) -> InventoryError:
    return InventoryError(f"{problem}; to run without this file, pass {argument('builtin', '=True')}")


@cache
def _import_runbook(path: Path, file: RunbookFile) -> Any:
    """Import each version of a file once. A worker may outlive many versions, so its helpers are imported again too."""
    for name, _ in file.digests[1:]:
        sys.modules.pop(".".join(Path(name).with_suffix("").parts).removesuffix(".__init__"), None)
    sys.path.insert(0, str(path.resolve().parent))  # As `python FILE` does.
    invalidate_caches()
    module = sys.modules[_module_name(path)] = ModuleType(_module_name(path))
    module.__file__ = str(path)
    exec(compile(_read(path), path, "exec", dont_inherit=True), vars(module))  # noqa: S102 - the user's own runbook
    runbook = getattr(module, file.function)
    if not hasattr(runbook, "steps"):
        raise TypeError(f"{file.function} is no longer the function that @runbook has returned")
    return runbook
