"""Decides, before a user's script runs, whether it would ignore an option. An ignored `--dry-run` changes clusters."""

import ast
import re
from collections.abc import Sequence
from difflib import get_close_matches
from itertools import takewhile
from typing import Any

import typer
from typer.main import get_command

from nornir_etcd.cli.script_source import script_remedy, stub_of_script
from nornir_etcd.cli.wrong_usage import parse_leniently
from nornir_etcd.runbooks.custom.files.calls import ScriptCall, calls_of
from nornir_etcd.runbooks.custom.files.names import Script

_OPTION = re.compile(r"--[A-Za-z][\w-]*|-[A-Za-z]")


def ignored_option_problem(script: Script, arguments: Sequence[str], name: str) -> str:
    """Return why a script must not run with these arguments, with the remedy; empty if it may.

    Args:
        script: the script.
        arguments: the words after its name. Values may be secret, so the result only names options.
        name: the command that runs it, for a remedy.
    """
    calls = calls_of(script)
    readers = [call for call in calls if call.kind != "command"]
    options = _option_names(arguments)
    subject = options[0] if options else "its arguments"
    if not readers:
        remedy = f"to give it options, {script_remedy(script.main.tree)}, or pass `sys.argv[1:]` to your own parser"
        return f"it takes no options, and would ignore {subject}; {remedy}"
    # `script` exits, so it passes no options to a command that is called beside it.
    unreached = calls if readers[0].kind == "script" else calls[: calls.index(readers[0])]
    if command := next((call for call in unreached if call.kind == "command"), None):
        remedy = "pass it to `script`" if readers[0].kind == "script" else "read the options first"
        return f"{_describe(command, script)} would run without {subject}; move that call into a function, and {remedy}"
    if all(call.kind == "argv" for call in readers):
        unknown = [option for option in options if not _is_named(option, script)]
        return (
            f"its code does not name {unknown[0]}, and would ignore it; remove it, or use argparse" if unknown else ""
        )
    app = stub_of_script(script, calls) if readers[0].kind == "script" else None
    return _unknown_option_problem(app, arguments, name) if app else ""


def _option_names(words: Sequence[str]) -> list[str]:
    matches = map(_OPTION.match, takewhile(lambda word: word != "--", words))
    return [match[0] for match in matches if match]


def _describe(call: ScriptCall, script: Script) -> str:
    called = ast.unparse(getattr(call.node, "func", call.node)).rpartition(".")[2]
    place = "" if call.file is script.main else f" of {call.file.path.name}"
    return f"`{called}` in line {call.node.lineno}{place}"


def _is_named(option: str, script: Script) -> bool:
    """Return whether a script without a strict parser has the name of an option as a string of its own."""
    files = list(filter(None, script.files.values()))
    nodes = [node for file in files for node in ast.walk(file.tree)]
    names = {node.value.rstrip("=") for node in nodes if isinstance(node, ast.Constant) and isinstance(node.value, str)}
    if any(file.imports("fire") for file in files):  # Fire makes options of the parameters.
        parameters = {node.arg for node in nodes if isinstance(node, ast.arg)}
        return option.lstrip("-").replace("-", "_") in parameters
    if any(file.imports("argparse") for file in files):  # It has a help, and takes the beginning of a name.
        return any(name.startswith(option) for name in (*names, "--help", "-h"))
    return option in names


def _unknown_option_problem(app: typer.Typer, arguments: Sequence[str], name: str) -> str:
    command: Any = get_command(app)
    typed, rest = parse_leniently(command, list(takewhile(lambda word: word != "--", arguments)))
    operands = [word for operand in command.params if operand.nargs == -1 for word in typed.get(operand.name) or ()]
    unknown = [option for option in _option_names([*operands, *rest]) if option not in {"--help", "-h"}]
    if not unknown:
        return ""
    known = [option for parameter in command.params for option in (*parameter.opts, *parameter.secondary_opts)]
    nearest = "".join(f"nearest is {option}; " for option in get_close_matches(unknown[0], known, n=1))
    return f"it has no option {unknown[0]}; {nearest}see `{name} --help`"
