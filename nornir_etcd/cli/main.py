"""`nornir-etcd`: one command for each runbook, and the commands for hosts, images, reports and the lab."""

from __future__ import annotations

import os
import sys
import warnings
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Annotated, Any, Literal

import typer
from typer.main import get_command, get_group

from nornir_etcd.cli import adopt, backup, completion, history, hosts, images, prompts, report, safe_to_stop
from nornir_etcd.cli.command import CONTEXT_SETTINGS, command, commands, group, rarely_collect_garbage, run_app
from nornir_etcd.cli.help import COMMAND_GROUPS, OTHER_COMMANDS_HEADING, CommandWithHelp, GroupWithHelp
from nornir_etcd.cli.interrupt import restore_default_handlers
from nornir_etcd.cli.run_file import run_file
from nornir_etcd.cli.workspace_runbook import workspace_runbooks
from nornir_etcd.runbooks.catalogue import subcommands
from nornir_etcd.runbooks.custom.decorator import Runbook

COMPLETION_VARIABLE = "_NORNIR_ETCD_COMPLETES"
"""The environment variable that a shell sets to ask for completion. The arguments are the words up to the cursor.

Users' shells have stored scripts with this name. If the program ignored it, the Tab key would run the command.
"""


class _TopLevelCommands(GroupWithHelp):
    """The top-level commands of `nornir-etcd`.

    Commands with a module of their own are built only when one is called, listed or completed. `lab` is imported only
    when it is called.
    """

    def command_groups(self, names: Sequence[str]) -> Mapping[str, Sequence[str]]:
        grouped = {name for group in COMMAND_GROUPS.values() for name in group}
        return {**COMMAND_GROUPS, OTHER_COMMANDS_HEADING: sorted(set(names) - grouped)}

    def list_commands(self, ctx: Any) -> list[str]:
        self._add_module_commands()
        return super().list_commands(ctx)

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        if cmd_name not in self.commands:
            self._add_module_commands()
        return super().get_command(ctx, cmd_name)

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        if args[0] == "lab":
            from nornir_etcd.lab.cli import app as lab_app  # noqa: PLC0415 - keeps --help quick

            restore_default_handlers()  # The lab has its own for Ctrl-C. Ours would claim that nothing was changed.
            self.commands["lab"] = get_group(lab_app)
        return super().resolve_command(ctx, args)

    def _add_module_commands(self) -> None:
        for module in (safe_to_stop, history, adopt, backup, report, hosts, images):
            self.commands[module.__name__.rpartition(".")[2].replace("_", "-")] = get_command(module.app)


app = typer.Typer(
    name="nornir-etcd",
    cls=_TopLevelCommands,
    description="Deploy, verify and operate the etcd of a Kubernetes control plane.",
    epilog="Run 'nornir-etcd COMMAND --help' for the details and options of a command.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,  # The help is plain text, because rich makes it 50 % slower.
    context_settings=CONTEXT_SETTINGS,
)


@app.callback(invoke_without_command=True)
def _handle_global_options(
    *,
    version: Annotated[bool, typer.Option("--version", description="Show the version and exit.")] = False,
    install_completion: Annotated[
        bool, typer.Option("--install-completion", description="Install completion for this shell: bash, zsh or fish.")
    ] = False,
    show_completion: Annotated[
        bool, typer.Option("--show-completion", description="Print the completion script for this shell.")
    ] = False,
) -> None:
    if version:
        from importlib.metadata import version as installed  # noqa: PLC0415 - keeps --help quick

        prompts.print_line(f"nornir-etcd {installed('nornir-etcd')}")
    elif install_completion or show_completion:
        with prompts.exit_on_error():
            sys.stdout.write(
                completion.install() if install_completion else completion.completion_script(completion.current_shell())
            )
    else:
        return
    raise typer.Exit


def _add_runbooks(replacements: Mapping[Runbook, Runbook]) -> None:
    """Add a command for each runbook, or for its replacement. A command replaces an earlier one of the same name."""

    def runbooks_in(words: str) -> dict[str, Runbook]:
        return {name: replacements.get(runbook, runbook) for name, runbook in subcommands(words).items()}

    for name, runbook in runbooks_in("").items():
        if below := runbooks_in(name):
            app.add_typer(group(runbook, below), name=name)
        else:
            app.command(name, cls=CommandWithHelp)(command(runbook))
    app.add_typer(commands("Show and change the members of the clusters.", runbooks_in("members")), name="members")


_add_runbooks({})


@app.command()
def init(
    directory: Annotated[
        Path, typer.Argument(metavar="DIR", description="Workspace directory. Created if it does not exist.")
    ],
    from_ansible: Annotated[
        list[Path] | None,
        typer.Option(metavar="PATH", description="Import hosts and variables from an Ansible inventory. Repeatable."),
    ] = None,
    group: Annotated[
        str, typer.Option(metavar="NAME", description="Group of the members in the Ansible inventory. Default: etcd.")
    ] = "",
    playbook: Annotated[
        Path | None,
        typer.Option(metavar="FILE", description="Also import the variables of the etcd plays in this playbook."),
    ] = None,
    to_verify: Annotated[
        bool,
        typer.Option(
            "--to-verify",
            description="Copy only what verify needs from the current workspace. "
            "Leaves out the CA's and the members' keys.",
        ),
    ] = False,
    config: Annotated[
        Path, typer.Option(metavar="FILE", description="Nornir configuration file to copy. Requires --to-verify.")
    ] = Path("config.yaml"),
    yes: Annotated[
        bool,
        typer.Option(
            "--yes", description="In an existing workspace, add new files and update unedited ones without asking."
        ),
    ] = False,
) -> None:
    """Create a workspace for a new cluster.

    A workspace is a folder with the configuration, the inventory, runbooks and templates. Run the other commands in it.

    In an existing workspace, offers the files that are new or updated in this version. Keeps files that you changed.
    """
    from nornir_etcd.cli.handlers.init import init_workspace  # noqa: PLC0415 - keeps --help quick

    init_workspace(
        directory,
        from_ansible=from_ansible,
        group=group,
        playbook=playbook,
        to_verify=to_verify,
        config=config,
        yes=yes,
    )


@app.command()
def checks(
    output_format: Annotated[
        Literal["table", "markdown", "json"], typer.Option("--format", description="Output format.")
    ] = "table",
) -> None:
    """List the checks of verify, with severities and settings."""
    from nornir_etcd.cli.handlers.checks import print_checks  # noqa: PLC0415 - keeps --help quick

    print_checks(output_format)


@app.command(context_settings={"allow_interspersed_args": False})
def run(
    file: Annotated[str, typer.Argument(metavar="FILE", description="Python file, such as runbooks/verify.py.")],
    arguments: Annotated[list[str] | None, typer.Argument(description="Options and arguments for that file.")] = None,
) -> None:
    """Run a runbook or another Python script.

    Works like `python FILE`, with the Python in which nornir-etcd is installed. The exit code is that of the script.

    A file that uses `runbook` or `script` takes options, including --help. Any other file gets its arguments after
    `--`. With --dry-run, no command or task of nornir-etcd changes anything.
    """
    run_file(file, arguments or ())


@app.command()
def lab() -> None:
    """Create test hosts on this machine (requires root)."""
    # This placeholder only appears in the list of commands. `_TopLevelCommands` loads the real command.


def main() -> None:
    """Run the command line."""
    match sys.argv[1:]:
        # A script must not inherit what this program sets up for itself, such as hidden warnings and Typer's handlers.
        case ["run", file, *arguments] if not file.startswith("-") and COMPLETION_VARIABLE not in os.environ:
            run(file, arguments)
            return
    # Warnings of libraries, for example about an odd certificate on a host, are only meant for developers.
    if not sys.warnoptions:
        warnings.simplefilter("ignore")
    rarely_collect_garbage()
    if COMPLETION_VARIABLE in os.environ:
        raise SystemExit(completion.complete_words(app, sys.argv[1:]))
    if replacements := workspace_runbooks(app, sys.argv[1:]):
        _add_runbooks(replacements)
    run_app(app)
