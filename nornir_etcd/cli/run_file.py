"""`nornir-etcd run`: runs a file as `python FILE` does, with the Python that has this package.

After an installation with pipx or `uv tool`, that Python is not on the user's PATH.

Unlike `python`, it lets no option be ignored by accident, because an ignored `--dry-run` changes clusters. A file whose
text shows no runbook is not started with options. In any other, commands are refused until `script` has read them.
"""

import os
import re
import shlex
import sys
from collections.abc import Sequence
from inspect import isfunction
from itertools import pairwise
from pathlib import Path
from types import CodeType, ModuleType
from typing import Any, NoReturn

import typer

from nornir_etcd.cli import prompts
from nornir_etcd.cli.command import command
from nornir_etcd.cli.help import SCRIPT_NAME
from nornir_etcd.cli.interrupt import restore_default_handlers
from nornir_etcd.cli.streams import guard_streams
from nornir_etcd.cli.wrong_usage import write_usage_error
from nornir_etcd.engine.restraint import DRY_RUN_OPTION, MAIN_SCRIPT, hold_dry_run
from nornir_etcd.exceptions import InventoryError, NornirEtcdError
from nornir_etcd.report.exit_codes import INTERRUPTED, USAGE
from nornir_etcd.runbooks.custom.files.errors import compile_source, describe_error, error_location
from nornir_etcd.util import textfile
from nornir_etcd.util.installation import NEW_WORKSPACE_REMEDY

UNCAUGHT_EXCEPTION = 1
"""Python's exit code for a script that raises an exception."""

_USES_RUNBOOK = re.compile(rb"(?m)^[^#\n]*(@(\w+\.)*runbook\b|\brunbook\()")
_USES_SCRIPT = re.compile(rb"(?m)^[^#\n]*\b(import script\b|script\()")
_OPTION_NAME = re.compile(r"--[A-Za-z][\w-]*|-[A-Za-z]")
_OWN_ARGUMENTS_REMEDY = "if the file reads its own arguments, pass them after `--`"
_TOO_EARLY = (
    "a command or task was called before `script` had read the options, and has not run; "
    f"move the call into the function that you pass to `script`, or, {_OWN_ARGUMENTS_REMEDY}"
)


def run_file(file: str, words: Sequence[str]) -> None:
    """Run a file as the main module of this process. If it fails, print why without a traceback, and exit.

    Args:
        file: the path as the user has typed it.
        words: the options for `script`; or `--`, and then any arguments.
    """
    path = Path(os.path.expanduser(file))  # noqa: PTH111 - Path fails on an unknown user
    absolute = path.absolute()  # The script may change the working directory.
    match words:
        case ["--", *arguments]:
            options = []
        case _:
            arguments = options = list(words)
    sys.argv = [str(path), *arguments]
    SCRIPT_NAME.set(f"nornir-etcd run {shlex.quote(str(path))}")
    hold_dry_run(arguments)
    if options and options != [DRY_RUN_OPTION]:  # This one option already holds without `script`.
        MAIN_SCRIPT.refusal = _TOO_EARLY
    source = b""
    try:
        source = _read(path)
        code = compile_source(source, absolute)
        _check_takes_options(source, path, options)
        _run_script(code, path, options)
    except KeyboardInterrupt as error:  # The text of a `RunInterrupted` says whether the run is complete.
        exit_with_error(arguments, INTERRUPTED, f"{path}: {str(error) or 'interrupted'}")
    except Exception as error:
        if sys.flags.dev_mode:
            raise
        # In a file without `script`, --output may name a file that is no report.
        if _USES_SCRIPT.search(source) and (MAIN_SCRIPT.refused or not MAIN_SCRIPT.has_called_script):
            _write_error(absolute, options, error)
        _exit_after(error, absolute, arguments)


def _read(path: Path) -> bytes:
    if path.suffix in {".ipynb", ".yaml", ".yml"}:  # Python would take some of these for valid code.
        raise InventoryError(f"{path}: expected a Python file, such as runbooks/verify.py")
    try:
        return path.read_bytes()
    except FileNotFoundError as error:
        raise InventoryError(f"{path}: the file does not exist{_missing_file_hint(path)}") from error
    except OSError as error:
        raise InventoryError(f"{path}: cannot be read: {error.strerror}") from error


def _missing_file_hint(path: Path) -> str:
    in_workspace = Path("runbooks", f"{path.stem}.py")
    if in_workspace.is_file():
        return f"; nearest is {in_workspace}"
    if path == in_workspace and not Path("config.yaml").exists():
        return f"; change to your workspace, or {NEW_WORKSPACE_REMEDY}"
    return textfile.similar_file_hint(path)


def _check_takes_options(source: bytes, path: Path, options: Sequence[str]) -> None:
    """Refuse options for a plain script. This looks at its text, because loading it would run it."""
    if options and not (_USES_RUNBOOK.search(source) or _USES_SCRIPT.search(source)):
        raise InventoryError(f"{path} was not run: it uses neither `runbook` nor `script`, {_unread(options)}")


def _run_script(code: CodeType, path: Path, options: Sequence[str]) -> None:
    """Run a script in a new module `__main__`, in which pickle and the workers of --processes find its functions.

    `runpy` would remove that module while the script's threads and exit handlers still need it.

    Raises:
        InventoryError: it has not read its options, or has defined a runbook and started nothing.
    """
    module = ModuleType("__main__")
    module.__file__ = code.co_filename
    sys.modules["__main__"] = module
    sys.path.insert(0, str(path.resolve().parent))
    sys.path.append(str(_workspace(options)))  # It comes last, so that its files hide no installed package.
    # The command line's handler would claim that nothing was changed, and would skip the script's `finally` blocks.
    restore_default_handlers()
    try:
        exec(code, vars(module))  # noqa: S102 - the user has asked for this
    except SystemExit as end:
        has_own_failure = end.code and not MAIN_SCRIPT.refused
        if has_own_failure or not options or MAIN_SCRIPT.has_called_script:
            raise
    if MAIN_SCRIPT.has_called_script:
        return
    runbook = _defined_runbook(module)
    if options:
        raise InventoryError(f"{path}: it has ended without calling `script`, {_unread(options, runbook)}")
    if runbook and not MAIN_SCRIPT.has_begun_command:
        raise InventoryError(f"{path}: the file starts no runbook; {_script_remedy(runbook)}")


def _workspace(options: Sequence[str]) -> Path:
    """Return the folder of --config, which the file needs for its imports before `script` has parsed anything."""
    config = ""
    for word, next_word in pairwise([*options, ""]):
        if word == "--config":
            config = next_word
        elif word.startswith("--config="):
            config = word.removeprefix("--config=")
    return Path(os.path.expanduser(config)).parent.absolute()  # noqa: PTH111 - Path fails on an unknown user


def _defined_runbook(module: ModuleType) -> str:
    """Return the name of the first runbook that a module has defined itself; empty if there is none."""
    for name, value in vars(module).items():
        if isfunction(value) and hasattr(value, "steps") and value.__module__ == module.__name__:
            return name
    return ""


def _unread(options: Sequence[str], runbook: str = "") -> str:
    """Return the end of the message about options that nothing reads. Their values may be secret, so it shows none."""
    subject = next((name[0] for name in map(_OPTION_NAME.match, options) if name), "its arguments")
    remedy = _script_remedy(runbook or "RUNBOOK")
    return f"so it does not take {subject}; {remedy}, or, {_OWN_ARGUMENTS_REMEDY}"


def _script_remedy(runbook: str) -> str:
    return f'import script from nornir_etcd.cli, and end it with `if __name__ == "__main__": script({runbook})`'


def _write_error(path: Path, options: Sequence[str], error: Exception) -> None:
    """Write an error to the files that the options name. Its text may quote a secret, so they only get its type."""

    def stand_in(nr: object, *, dry_run: bool, ssh: bool) -> Any:
        """Stand for the file's runbook. These arguments give it --dry-run, and the options for scheduled runs."""

    stand_in.__name__ = path.stem
    app = typer.Typer(add_completion=False, rich_markup_mode=None)
    app.command()(command(stand_in))
    write_usage_error(app, options, f"{error_location(error, path)}: {type(error).__name__}")


def _exit_after(error: Exception, path: Path, arguments: Sequence[str]) -> NoReturn:
    if refused := MAIN_SCRIPT.refused:  # It is the cause, even if the file has caught it and failed later.
        exit_with_error(arguments, USAGE, f"{error_location(refused, path)}: {refused}")
    is_usage = isinstance(error, (InventoryError, SyntaxError, ImportError))
    text = str(error) if isinstance(error, NornirEtcdError) else describe_error(error, path)
    exit_with_error(arguments, USAGE if is_usage else UNCAUGHT_EXCEPTION, *text.split("\n"))


def exit_with_error(arguments: Sequence[str], code: int, *lines: str) -> NoReturn:
    """Print errors and exit, in the style that the arguments ask for. No parser has read them yet."""
    guard_streams()
    is_nagios = "--exit-style=nagios" in arguments or ("--exit-style", "nagios") in pairwise(arguments)
    raise SystemExit(prompts.print_failure("nagios" if is_nagios else "default", code, *lines))
