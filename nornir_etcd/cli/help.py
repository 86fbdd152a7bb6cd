"""The layout of --help: commands and options in groups. It is plain text, because rich makes it 50 % slower."""

from collections.abc import Mapping, Sequence
from contextvars import ContextVar
from inspect import cleandoc
from typing import Any

from typer.core import TyperCommand, TyperGroup

from nornir_etcd.cli.suggestions import suggested_commands

COMMAND_GROUPS = {
    "Start": ("init", "adopt", "hosts", "deploy"),
    "Look": ("verify", "diagnose", "usage", "history", "safe-to-stop", "report", "checks"),
    "Routine": ("backup", "certs", "upgrade", "members", "maintain", "nightly", "run"),
    "Disaster": ("undelete", "restore", "recover"),
}
"""The commands of `nornir-etcd` by heading, in the order of its help. Other commands appear under "More"."""
OTHER_COMMANDS_HEADING = "More"

WITHOUT_INVENTORY = "Options without an inventory"
OPTION_GROUPS = {
    "Options for output": ("output", "events", "exit_style", "quiet", "only_changes", "verbose"),
    WITHOUT_INVENTORY: ("endpoints", "cacert", "cert", "key"),
    "Options for many clusters": ("canary", "batch", "max_failures", "processes", "dask"),
}
"""The extra headings in a command's help, each with the runbook arguments whose options appear under it."""

SCRIPT_NAME: ContextVar[str | None] = ContextVar("script_name", default=None)
"""The name of a script in its help and its usage errors, if `nornir-etcd run` has started it."""

_Rows = list[tuple[str, str]]


def option_group(argument: str) -> str | None:
    """Return the heading under which --help lists an argument's option, or None for the default heading."""
    return next((heading for heading, arguments in OPTION_GROUPS.items() if argument in arguments), None)


class CommandWithHelp(TyperCommand):
    """A command whose help shows its options in groups."""

    def main(self, *args: Any, **kwargs: Any) -> Any:
        """Run the command as a whole program, as a script does."""
        kwargs.setdefault("prog_name", SCRIPT_NAME.get())
        return super().main(*args, **kwargs)

    def format_options(self, ctx: Any, formatter: Any) -> None:
        """Write the arguments and options."""
        _write_sections(formatter, _option_rows(self, ctx))


class GroupWithHelp(TyperGroup):
    """A command with subcommands. Its help shows them first, and never shortens their summaries."""

    def command_groups(self, names: Sequence[str]) -> Mapping[str, Sequence[str]]:
        """Return the names of the subcommands by heading."""
        return {"Commands": names}

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        """Return a subcommand with its summary. Typer would shorten it in help and completion."""
        command = super().get_command(ctx, cmd_name)
        if command is not None:
            command.short_help = _first_sentence(command.help or "")
        return command

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Find the subcommand that the arguments name. For a word of another tool, fail with the commands to use."""
        if self.get_command(ctx, args[0]) is None and not ctx.resilient_parsing:
            words = [ctx.info_name, *args] if ctx.parent else args
            if commands := suggested_commands(words):
                choices = " or ".join(repr(f"nornir-etcd {command}") for command in commands)
                ctx.fail(f"No such command {args[0]!r}. Did you mean {choices}?")
        return super().resolve_command(ctx, args)

    def format_options(self, ctx: Any, formatter: Any) -> None:
        """Write the subcommands, then the options."""
        names = self.list_commands(ctx)
        width = max(map(len, names))  # The summaries of all groups begin in the same column.
        rows = {name: (name.ljust(width), self.get_command(ctx, name).short_help) for name in names}
        groups = self.command_groups(names)
        _write_sections(formatter, {heading: [rows[name] for name in group] for heading, group in groups.items()})
        _write_sections(formatter, _option_rows(self, ctx))


def _first_sentence(text: str) -> str:
    paragraph = " ".join(cleandoc(text).partition("\n\n")[0].split())
    sentence, end, _ = paragraph.partition(". ")
    return f"{sentence}{end}".strip()


def _option_rows(command: Any, context: Any) -> dict[str, _Rows]:
    """Return the help of each argument and option that is not hidden, by heading."""
    rows: dict[str, _Rows] = {heading: [] for heading in ("Arguments", "Options", *OPTION_GROUPS)}
    for parameter in command.get_params(context):
        if row := parameter.get_help_record(context):
            default_heading = "Arguments" if parameter.param_type_name == "argument" else "Options"
            rows[getattr(parameter, "rich_help_panel", None) or default_heading].append(row)
    return rows


def _write_sections(formatter: Any, sections: Mapping[str, _Rows]) -> None:
    for heading, rows in sections.items():
        if rows:
            with formatter.section(heading):
                formatter.write_dl(rows)
