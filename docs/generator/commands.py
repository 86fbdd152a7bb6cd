"""The page of the commands, from the command line itself."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from functools import cache
from typing import Any, Final, Literal, NamedTuple, get_args, get_origin

from typer.main import get_command

import nornir_etcd
from docs.generator.markdown import anchor, blocks, code, codes, fenced, paragraph, table
from nornir_etcd.cli.main import app
from nornir_etcd.lab.cli import app as lab

SHARED_BY: Final = 4
"""An option that this many commands have is described once."""
HEADER: Final = ("option", "meaning", "default")

INTRODUCTION: Final = """
# Commands

Run the commands in a [workspace](../concepts/workspace.md), or pass `--config`. With `--help`, each command prints the
same texts as this page. See also [how to write values](values.md) and the [exit codes](exit-codes.md).
"""


class Command(NamedTuple):
    """A command that can be run.

    Attributes:
        name: its words, such as `certs renew`.
        panel: its heading in `--help`.
        parsed: Typer's object for it.
    """

    name: str
    panel: str
    parsed: Any

    @property
    def link(self) -> str:
        """A link to its section, from any page of the reference."""
        return f"[`{self.name}`](commands.md#{anchor(self.name)})"

    @property
    def function(self) -> str:
        """The name of its function in Python; empty if it has none."""
        name = self.name.removesuffix(" create").replace(" ", "_").replace("-", "_")
        return name if name in dir(nornir_etcd) else ""

    @property
    def paragraphs(self) -> list[str]:
        """Its help, the summary first."""
        return [text for text in self.parsed.help.replace("\b", "").split("\n\n") if text.strip()]

    @property
    def parameters(self) -> list[Any]:
        """The arguments and options that its help shows, without those for the shell's completion."""
        return [each for each in self.parsed.params if not each.name.endswith("_completion")]


@cache
def all_commands() -> list[Command]:
    """Return every command, in the order of `--help`."""
    program = get_command(app)
    children = dict(_children(program)) | {"lab": get_command(lab)}
    grouped = getattr(program, "command_groups", lambda names: {"All commands": names})
    commands: list[Command] = []
    for panel, names in grouped(list(children)).items():
        commands += [command for name in names for command in _runnable(name, panel, children[name])]
    return commands


def _children(group: Any) -> Iterator[tuple[str, Any]]:
    context = group.make_context("", [], resilient_parsing=True)
    children = ((name, group.get_command(context, name)) for name in group.list_commands(context))
    return ((name, child) for name, child in children if not child.hidden)


def _runnable(name: str, panel: str, parsed: Any) -> Iterator[Command]:
    is_group = hasattr(parsed, "commands")
    if not is_group or parsed.invoke_without_command:
        yield Command(name, panel, parsed)
    for word, child in _children(parsed) if is_group else ():
        yield from _runnable(f"{name} {word}", panel, child)


def _panel(thing: Any) -> str:
    panel = getattr(thing, "rich_help_panel", None)
    return panel if isinstance(panel, str) else ""


def _is_option(parameter: Any) -> bool:
    return bool(parameter.param_type_name == "option")


def flag(option: Any) -> str:
    """Return the long name of an option."""
    return str(max(option.opts, key=len))


def _placeholder(parameter: Any) -> str:
    if not _is_option(parameter):
        name = parameter.metavar or parameter.name.upper() + "..." * (parameter.nargs == -1)
        return str(name if parameter.required or name.startswith("[") else f"[{name}]")
    if parameter.is_flag:
        return ""
    if parameter.metavar and "|" not in parameter.metavar:
        return str(parameter.metavar)
    return str(flag(parameter).rpartition("-")[2].upper())


def _row(parameter: Any) -> tuple[str, str, str]:
    names = [*sorted(parameter.opts, key=len), *parameter.secondary_opts] if _is_option(parameter) else [""]
    names[-1] = f"{names[-1]} {_placeholder(parameter)}".strip()
    kind = parameter.type_descriptor.annotation
    choices = get_args(kind) if get_origin(kind) is Literal else (parameter.metavar or "").split("|")
    meaning = parameter.help or ""
    meaning += f" One of {codes(choices)}." if len(choices) > 1 else ""
    meaning += f" Environment variable: `{parameter.envvar}`." if parameter.envvar else ""
    default = code(parameter.default) if parameter.default else ""
    if parameter.default is True:
        default = code(flag(parameter))
    return codes(names), meaning, "required" if parameter.required else default


def _key(option: Any) -> tuple[str, str]:
    """Return what makes options the same. Some have one meaning in several wordings."""
    is_always_same = flag(option) in {"--config", "--set", "--ask-sudo-password"} and "--to-verify" not in option.help
    return flag(option), "" if is_always_same else _row(option)[1]


@cache
def _shared() -> dict[tuple[str, str], Any]:
    options = [each for command in all_commands() for each in command.parameters if _is_option(each)]
    counts = Counter(map(_key, options))
    of_verify = next(command.parameters for command in all_commands() if command.name == "verify")
    shared: dict[tuple[str, str], Any] = {}
    for option in (*of_verify, *options):
        if counts[_key(option)] >= SHARED_BY:
            shared.setdefault(_key(option), option)
    return shared


def _shared_options() -> Iterator[str]:
    yield "## Shared options"
    yield "The section of each command lists those that it takes."
    for panel in sorted(dict.fromkeys(map(_panel, _shared().values())), key=bool):
        yield f"### {panel}" if panel else ""
        yield table(HEADER, [_row(option) for option in _shared().values() if _panel(option) == panel])
    yield "## Options without a command"
    yield table(HEADER, map(_row, get_command(app).params))


def _section(command: Command) -> Iterator[str]:
    arguments = [_placeholder(each) for each in command.parameters if not _is_option(each)]
    options = [each for each in command.parameters if _is_option(each)]
    yield f"### {command.name}"
    yield fenced(" ".join(["Usage: nornir-etcd", command.name, *["[OPTIONS]"] * bool(options), *arguments]))
    yield from map(paragraph, command.paragraphs)
    if own := [each for each in command.parameters if _key(each) not in _shared()]:
        yield table(HEADER, map(_row, own))
    if shared := [flag(option) for option in options if _key(option) in _shared()]:
        yield paragraph(f"[Shared options](#shared-options): {codes(shared)}.")
    if command.function:
        yield f"In Python: [`{command.function}`](python.md#{command.function})."


def page() -> str:
    """Return the page."""
    panels = dict.fromkeys(command.panel for command in all_commands())
    by_panel = {panel: [command for command in all_commands() if command.panel == panel] for panel in panels}
    overview = [
        (f"[`{command.name}`](#{anchor(command.name)})", command.paragraphs[0])
        for commands in by_panel.values()
        for command in commands
    ]
    sections = []
    for panel, commands in by_panel.items():
        sections += [f"## {panel}", *(text for command in commands for text in _section(command))]
    return blocks(INTRODUCTION, table(["command", "what it does"], overview), *_shared_options(), *sections)
