"""Tab completion for bash, zsh and fish: computes the candidates, and installs the shells' scripts.

The scripts beside this module call the program with the words so far; `complete_words` answers.

Typer's own completion is as fast, but worse. With Typer 0.29, the first Tab of each zsh session and values after
`--option=` failed in real shells. Its installer also rewrites .bashrc or .zshrc, fails if that is not UTF-8, and
changes zsh's menu for all programs.
"""

import os
from collections.abc import Sequence
from pathlib import Path
from shlex import quote
from typing import Any

import typer
from shellingham import ShellDetectionFailure, detect_shell
from typer.core import TyperArgument, TyperGroup, TyperOption
from typer.main import get_command

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.util import textfile
from nornir_etcd.util.escape import escape_controls

SHELLS = ("bash", "zsh", "fish")
EXIT_OFFER_FILES = 3
"""Exit code of `complete_words` if the shell should offer file names."""


def complete_words(app: typer.Typer, words: Sequence[str]) -> int:
    """Print the completions of the last word, one on each line, with a description after a tab.

    Args:
        app: the program.
        words: the words after the program's name, up to the cursor; the last one is incomplete.

    Returns:
        the exit code.
    """
    *before, last = words or [""]
    # bash splits --option=value into three words. Other shells expect the option in the answer.
    option = last[: last.index("=") + 1] if last.startswith("-") and "=" in last else ""
    complete = [word for word in before if word != "="]
    context = _innermost_context(get_command(app), complete)
    if context.command.name == "run" and context.params.get("file"):  # Only running the file would show its options.
        return EXIT_OFFER_FILES
    start = "" if last == "=" else last.removeprefix(option)
    if option:
        complete.append(option.removesuffix("="))
    parameter = _parameter_at_cursor(context, complete, start) or context.command
    items = parameter.shell_complete(context, start)
    proposals = [(str(item.value), item.help or "") for item in items if item.type != "file"]
    metavar = str(getattr(parameter, "metavar", None) or "")
    if "|" in metavar:
        proposals = [(value, "") for value in metavar.split("|") if value.startswith(start)]
    if metavar == "NAME,...":
        proposals = [
            (value, "") for value in _complete_hosts(Path(context.params.get("config") or "config.yaml"), start)
        ]
    for value, text in proposals:
        print(f"{option}{value}\t{escape_controls(text)}")  # noqa: T201 - the shell reads it
    return 0 if proposals or metavar not in {"DIR", "FILE", "PATH", ""} else EXIT_OFFER_FILES


def _innermost_context(command: Any, words: Sequence[str]) -> Any:
    """Parse the words without running anything, and return the context of the last command that they name."""
    context = command.make_context("nornir-etcd", list(words), resilient_parsing=True)
    while isinstance(command, TyperGroup):
        _, after_options, _ = command.make_parser(context).parse_args(list(words))
        if not after_options:
            break
        name, command, words = command.resolve_command(context, after_options)
        if command is not None:
            context = command.make_context(name, list(words), parent=context, resilient_parsing=True)
    return context


def _parameter_at_cursor(context: Any, before: Sequence[str], start: str) -> TyperOption | TyperArgument | None:
    """Return the option or argument whose value is being typed; None if the word names an option or a command."""
    if start.startswith("-") and "--" not in before:
        return None
    parameters = context.command.get_params(context)
    previous = before[-1] if before else ""
    for option in parameters:
        if isinstance(option, TyperOption) and previous in option.opts and not (option.is_flag or option.count):
            return option
    for argument in parameters:
        source = context.get_parameter_source(argument.name)
        is_given = source is not None and source.name == "COMMANDLINE"
        if isinstance(argument, TyperArgument) and (argument.nargs == -1 or not is_given):
            return argument
    return None


def _complete_hosts(config: Path, start: str) -> list[str]:
    """Complete the last name in a comma-separated list of hosts.

    The inventory files are read directly, because loading Nornir would take too long.
    """
    import yaml

    def content(path: Path) -> Any:
        return yaml.load(textfile.read_bytes(path), yaml.CBaseLoader)  # noqa: S506 - it only makes texts

    chosen, comma, last = start.rpartition(",")
    try:
        options = content(config)["inventory"]["options"]
        names = content(config.parent / options["host_file"])
        return [f"{chosen}{comma}{name}" for name in names if name.startswith(last) and name not in chosen.split(",")]
    except Exception:  # noqa: BLE001 - another inventory plugin, or a file that is being edited
        return []


def current_shell() -> str:
    """Return the name of the shell that started the program.

    Raises:
        InventoryError: it has no completion.
    """
    try:
        name = detect_shell()[0]
    except ShellDetectionFailure:
        name = "none"
    if name not in SHELLS:
        raise InventoryError(f"completion: expected one of the shells {', '.join(SHELLS)}, found {name}")
    return str(name)


def completion_script(name: str) -> str:
    """Return the script that makes a shell complete `nornir-etcd`."""
    return Path(__file__).with_name(f"completion.{name}").read_text(encoding="utf-8")


def install() -> str:
    """Install completion for the shell that started the program, and return a message for the user.

    One line is appended to the shell's configuration file, unless it is already there. The file is never rewritten.

    Raises:
        InventoryError: the shell is not supported, or a file cannot be written.
    """
    name = current_shell()
    if name == "fish":
        path = _folder_from_environment("XDG_CONFIG_HOME", ".config") / "fish/completions/nornir-etcd.fish"
        startup_file = None
    else:
        path = _folder_from_environment("XDG_DATA_HOME", ".local/share") / f"nornir-etcd/completion.{name}"
        startup_file = _folder_from_environment("ZDOTDIR", "") / ".zshrc" if name == "zsh" else Path.home() / ".bashrc"
    line = f"[ ! -r {quote(str(path))} ] || . {quote(str(path))}  # completion of nornir-etcd"
    try:
        textfile.make_folder(path.parent)
        textfile.write(path, completion_script(name))
        if startup_file is not None:
            _append_line_once(startup_file, line)
    except OSError as error:
        remedy = f"; add this line to it: {line}" if startup_file and path.exists() else ""
        unwritable = f"{error.filename or startup_file or path}: {error.strerror}"
        raise InventoryError(f"completion: cannot write {unwritable}{remedy}") from error
    return f"{startup_file or path}: {name} completes nornir-etcd from its next start\n"


def _folder_from_environment(variable: str, default: str) -> Path:
    return Path(os.environ.get(variable) or Path.home() / default)


def _append_line_once(path: Path, line: str) -> None:
    """Append a line to a file unless it is there. A blank line comes first, in case the file ends with a backslash."""
    with path.open("a+b") as file:
        file.seek(0)
        content = file.read()
        if line.encode() not in content.splitlines():
            before = "\n" if content.endswith(b"\n") else "\n\n"
            file.write(f"{before if content else ''}{line}\n".encode())
