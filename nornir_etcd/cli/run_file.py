"""`nornir-etcd run`: runs a file as `python FILE` does, with the Python that has this package.

After an installation with pipx or `uv tool`, that Python is not on the user's PATH.
"""

import ast
import os
import shlex
import sys
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path
from types import ModuleType
from typing import NoReturn

from nornir_etcd.cli import prompts
from nornir_etcd.cli.help import SCRIPT_NAME
from nornir_etcd.cli.interrupt import restore_default_handlers
from nornir_etcd.cli.script_options import ignored_option_problem
from nornir_etcd.cli.script_source import runs_nothing, script_remedy, stub_app
from nornir_etcd.cli.streams import guard_streams
from nornir_etcd.cli.wrong_usage import WRONG_USAGE, write_usage_error
from nornir_etcd.exceptions import InventoryError, NornirEtcdError
from nornir_etcd.report.exit_codes import INTERRUPTED, USAGE
from nornir_etcd.runbooks.custom.files.errors import describe_error, error_location, parse_source
from nornir_etcd.runbooks.custom.files.names import Script
from nornir_etcd.util import textfile
from nornir_etcd.util.installation import NEW_WORKSPACE_REMEDY

UNCAUGHT_EXCEPTION = 1
"""Python's exit code for a script that raises an exception."""


def run_file(file: str, arguments: Sequence[str]) -> None:
    """Run a file as the main module of this process. If it fails, print why without a traceback, and exit.

    Args:
        file: the path as the user has typed it.
        arguments: the script's arguments, which are passed on unchanged. If it would ignore one, it is not run.
    """
    path = Path(os.path.expanduser(file))  # noqa: PTH111 - Path fails on an unknown user
    absolute = path.absolute()  # The script may change the working directory.
    sys.argv = [str(path), *arguments]
    name = f"nornir-etcd run {shlex.quote(str(path))}"
    SCRIPT_NAME.set(name)
    try:
        tree = _parse(path)
        if arguments and (problem := ignored_option_problem(Script(tree, absolute), arguments, name)):
            _write_error(absolute, arguments, WRONG_USAGE)
            exit_with_error(arguments, USAGE, f"{path} was not run: {problem}")
        _run_as_main(tree, absolute)
    except KeyboardInterrupt as error:  # The text of a `RunInterrupted` says whether the run is complete.
        exit_with_error(arguments, INTERRUPTED, f"{path}: {str(error) or 'interrupted'}")
    except Exception as error:
        if sys.flags.dev_mode:
            raise
        _write_error(absolute, arguments, f"{error_location(error, absolute)}: {type(error).__name__}")
        is_usage = isinstance(error, (InventoryError, SyntaxError, ImportError))
        text = str(error) if isinstance(error, NornirEtcdError) else describe_error(error, absolute)
        exit_with_error(arguments, USAGE if is_usage else UNCAUGHT_EXCEPTION, *text.split("\n"))
    # This is checked afterwards, because a module that the file imports may call `script`, which exits.
    if runs_nothing(tree):
        exit_with_error(arguments, USAGE, f"{path}: the file starts no runbook; {script_remedy(tree)}")


def _write_error(path: Path, arguments: Sequence[str], error: str) -> None:
    """Write an error to a runbook's output files. In any other script, `--output` may name a file that is no report."""
    if app := stub_app(str(path)):
        write_usage_error(app, arguments, error)


def _parse(path: Path) -> ast.Module:
    if path.suffix in {".ipynb", ".yaml", ".yml"}:  # Python would take some of these for valid code.
        raise InventoryError(f"{path}: expected a Python file, such as runbooks/verify.py")
    try:
        source = path.read_bytes()
    except FileNotFoundError as error:
        raise InventoryError(f"{path}: the file does not exist{_missing_file_hint(path)}") from error
    except OSError as error:
        raise InventoryError(f"{path}: cannot be read: {error.strerror}") from error
    return parse_source(source, path)


def _missing_file_hint(path: Path) -> str:
    in_workspace = Path("runbooks", f"{path.stem}.py")
    if in_workspace.is_file():
        return f"; nearest is {in_workspace}"
    if path == in_workspace and not Path("config.yaml").exists():
        return f"; change to your workspace, or {NEW_WORKSPACE_REMEDY}"
    return textfile.similar_file_hint(path)


def _run_as_main(tree: ast.Module, path: Path) -> None:
    """Run a script in a new module `__main__`, in which pickle and the workers of --processes find its functions.

    `runpy` would remove that module while the script's threads and exit handlers still need it.
    """
    code = compile(tree, str(path), "exec", dont_inherit=True)
    module = ModuleType("__main__")
    module.__file__ = str(path)
    sys.modules["__main__"] = module
    sys.path.insert(0, str(path.resolve().parent))
    # The command line's handler would claim that nothing was changed, and would skip the script's `finally` blocks.
    restore_default_handlers()
    exec(code, vars(module))  # noqa: S102 - the user has asked for this


def exit_with_error(arguments: Sequence[str], code: int, *lines: str) -> NoReturn:
    """Print errors and exit, in the style that the arguments ask for. No parser has read them yet."""
    guard_streams()
    is_nagios = "--exit-style=nagios" in arguments or ("--exit-style", "nagios") in pairwise(arguments)
    raise SystemExit(prompts.print_failure("nagios" if is_nagios else "default", code, *lines))
