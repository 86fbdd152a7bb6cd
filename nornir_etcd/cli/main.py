"""`nornir-etcd`: one command for each runbook, and the commands for hosts, images, reports and the lab."""

from __future__ import annotations

import os
import shlex
import sys
import warnings
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal

import typer
from typer.main import get_command, get_group

from nornir_etcd import runbooks
from nornir_etcd.cli import prompts
from nornir_etcd.cli.command import SETTINGS, command, commands, group, rarely_collect_garbage, run_app
from nornir_etcd.cli.help import COMMAND_GROUPS, MORE, CommandWithHelp, GroupWithHelp
from nornir_etcd.cli.interrupt import held
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks import catalogue
from nornir_etcd.spelling import spelled_as_options

if TYPE_CHECKING:
    from nornir_etcd.report.model import Report

COMPLETED = "_NORNIR_ETCD_COMPLETES"
"""The shell's completion sets this variable. The arguments are then the words up to the cursor."""


class _Commands(GroupWithHelp):
    """Loads the commands with their own module when one is called, listed or completed, and `lab` only when called."""

    def command_groups(self, names: Sequence[str]) -> Mapping[str, Sequence[str]]:
        grouped = {name for group in COMMAND_GROUPS.values() for name in group}
        return {**COMMAND_GROUPS, MORE: sorted(set(names) - grouped)}

    def list_commands(self, ctx: Any) -> list[str]:
        self._load()
        return super().list_commands(ctx)

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        if cmd_name not in self.commands:
            self._load()
        return super().get_command(ctx, cmd_name)

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        if args[0] == "lab":
            from nornir_etcd.lab.cli import app as lab_app

            self.commands["lab"] = get_group(lab_app)
        return super().resolve_command(ctx, args)

    def _load(self) -> None:
        from nornir_etcd.cli import adopt, backup, hosts, images, report, safe_to_stop

        for module in (safe_to_stop, adopt, backup, report, hosts, images):
            self.commands[module.__name__.rpartition(".")[2].replace("_", "-")] = get_command(module.app)


app = typer.Typer(
    name="nornir-etcd",
    cls=_Commands,
    help="Deploy, verify and operate the etcd of a Kubernetes control plane.",
    epilog="Run 'nornir-etcd COMMAND --help' for the details and options of a command.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,  # plain help: rich makes it slower by half
    context_settings=SETTINGS,
)


@app.callback(invoke_without_command=True)
def _program(
    *,
    version: Annotated[bool, typer.Option("--version", help="Show the version and exit.")] = False,
    install_completion: Annotated[
        bool, typer.Option("--install-completion", help="Install completion for this shell: bash, zsh or fish.")
    ] = False,
    show_completion: Annotated[
        bool, typer.Option("--show-completion", help="Print the completion script for this shell.")
    ] = False,
) -> None:
    if version:
        from importlib.metadata import version as installed

        prompts.say(f"nornir-etcd {installed('nornir-etcd')}")
    elif install_completion or show_completion:
        from nornir_etcd.cli import completion

        with prompts.errors_reported():
            sys.stdout.write(
                completion.install() if install_completion else completion.completion_script(completion.shell())
            )
    else:
        return
    raise typer.Exit


def _subcommands(group_name: str) -> dict[str, Callable[..., Report]]:
    """Return the runbooks of a group by subcommand: `certs_renew` is `certs renew`."""
    of_group = {name: runbook for name, runbook in catalogue.commands().items() if name.startswith(f"{group_name}_")}
    return {name.removeprefix(f"{group_name}_").replace("_", "-"): runbook for name, runbook in of_group.items()}


for name, runbook in catalogue.commands().items():
    if name.partition("_")[0] not in {"backup", "certs", "members"}:
        app.command(name.replace("_", "-"), cls=CommandWithHelp)(command(runbook))
app.add_typer(group(runbooks.certs, _subcommands("certs")), name="certs")
app.add_typer(commands("Show and change the members of the clusters.", _subcommands("members")), name="members")


@app.command()
def init(
    directory: Annotated[
        Path, typer.Argument(metavar="DIR", help="Workspace directory. Created if it does not exist.")
    ],
    from_ansible: Annotated[
        list[Path] | None,
        typer.Option(metavar="PATH", help="Import hosts and variables from an Ansible inventory. Repeatable."),
    ] = None,
    group: Annotated[
        str, typer.Option(metavar="NAME", help="Group of the members in the Ansible inventory. Default: etcd.")
    ] = "",
    playbook: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Also import the variables of the etcd plays in this playbook.")
    ] = None,
    to_verify: Annotated[
        bool,
        typer.Option(
            "--to-verify",
            help="Copy only what verify needs from the current workspace. Leaves out the CA's and the members' keys.",
        ),
    ] = False,
    config: Annotated[
        Path, typer.Option(metavar="FILE", help="Nornir configuration file to copy. Requires --to-verify.")
    ] = Path("config.yaml"),
    yes: Annotated[bool, typer.Option("--yes", help="Update an existing workspace without asking.")] = False,
) -> None:
    """Create a workspace for a new cluster.

    A workspace is a folder with the configuration, the inventory, runbooks and templates. Run the other commands in it.

    In an existing workspace, offers the files that are new or updated in this version. Keeps files that you changed.
    """
    from nornir_etcd.workspace import is_workspace, lay_out

    with prompts.errors_reported():
        if to_verify:
            _lay_out_to_verify(directory, config)
            return
        if is_workspace(directory) and not from_ansible:
            _offer(directory, confirmed=yes)
            return
        files_of_ansible, not_converted = _of_ansible(from_ansible or [], playbook, group)
        with held():
            lay_out(directory, files_of_ansible)
    for line in not_converted:
        prompts.say(f"not carried over: {line}")
    for line in _next_steps(directory, is_imported=bool(files_of_ansible)):
        prompts.say(line)


def _next_steps(directory: Path, *, is_imported: bool) -> list[str]:
    """Return the steps from a new workspace to a running cluster."""
    hosts = "Check the imported hosts in" if is_imported else "Enter your hosts in"
    return [
        f"Created the workspace {directory}. To get a running cluster:",
        "",
        f"1. cd {shlex.quote(str(directory))}",
        f"2. {hosts} inventory/hosts.yaml. Each needs a kubelet and",
        "   containerd or Docker. For hosts without these, set etcd_deploy_mode: systemd.",
        f"3. {'Check' if is_imported else 'Set'} the SSH user and key, etcd_version and the registry in",
        "   inventory/groups.yaml. The default registry is a private one. To use the",
        "   public registry of Kubernetes instead, set:",
        "     registry: registry.k8s.io",
        '     registry_project: ""',
        "     etcd_version: 3.5.34-0",
        "4. nornir-etcd hosts trust       # confirm the SSH keys of the hosts",
        "5. nornir-etcd deploy --dry-run  # check the hosts and show the plan",
        "6. nornir-etcd deploy            # create the cluster",
    ]


def _offer(directory: Path, *, confirmed: bool) -> None:
    """Show what this version has for an existing workspace, and add it if the user agrees."""
    from nornir_etcd.workspace import accept, offer

    offered = offer(directory)
    if not offered.new and not offered.updates:
        prompts.say(f"{directory}: this workspace has all files of this version")
        return
    for word, names in (("new", offered.new), ("update", offered.updates), ("keep", offered.kept)):
        for name in names:
            prompts.say(f"{word:8}{name}")
    if any(name.startswith("templates/") for name in offered.updates):
        prompts.say("With new templates, the next deploy may restart members: deploy --dry-run shows what changes")
    if not confirmed and not prompts.is_there():
        raise InventoryError(f"{directory}: nothing was changed, because there is no terminal to ask on; pass --yes")
    if confirmed or prompts.confirm("This adds what is new, and keeps your own changes."):
        with held():
            accept(directory, offered)


def _lay_out_to_verify(directory: Path, config: Path) -> None:
    from nornir_etcd.engine import verifier
    from nornir_etcd.engine.nornir_config import init_nornir
    from nornir_etcd.workspace import working_in

    nr = init_nornir(config, prompts.warn)
    with working_in(config.parent):
        files, outside = verifier.files_of(Path(config.name), nr)
    with held():
        verifier.write_verifier_workspace(directory, files)
    prompts.say(f"{directory}: copied {len(files)} files; the client key is the only private key")
    if logins := [host.name for host in nr.inventory.hosts.values() if host.password]:
        prompts.say(f"copied the inventory with its SSH passwords; use SSH keys instead ({', '.join(logins)})")
    for path in outside:
        prompts.say(f"not copied, because it is outside this workspace: {path}")


def _of_ansible(inventories: list[Path], playbook: Path | None, group: str) -> tuple[dict[str, str], list[str]]:
    """Return workspace files made from an Ansible inventory, and what was not converted."""
    if not inventories:
        if playbook or group:
            raise InventoryError(f"{'--playbook' if playbook else '--group'}: requires --from-ansible")
        return {}, []
    if playbook and group:
        raise InventoryError("--group: cannot be used with --playbook, whose plays name the group")
    from nornir_etcd.ansible.members import GROUP, load_members
    from nornir_etcd.ansible.nornir_inventory import inventory_files, left_out

    with spelled_as_options({"group": "--group"}):
        carried = load_members(inventories, playbook, group or GROUP, secrets=False)
    return inventory_files(carried), left_out(carried)


@app.command()
def checks(
    form: Annotated[Literal["table", "markdown", "json"], typer.Option("--format", help="Output format.")] = "table",
) -> None:
    """List the checks of verify, with severities and settings."""
    from nornir_etcd.engine.checks_list import catalogue
    from nornir_etcd.report.catalogue import FORMS

    FORMS[form](catalogue())


@app.command()
def lab() -> None:
    """Create test hosts on this machine (requires root)."""  # for the list; `_Commands` loads the real one


def main() -> None:
    """Run the command line."""
    if not sys.warnoptions:  # library warnings, for example about an odd certificate on a host, are for developers
        warnings.simplefilter("ignore")
    rarely_collect_garbage()
    if COMPLETED in os.environ:
        from nornir_etcd.cli.completion import complete_words

        raise SystemExit(complete_words(app, sys.argv[1:]))
    # Typer would build the options of all commands, which takes 30 ms.
    if called := [info for info in app.registered_commands if [info.name] == sys.argv[1:2]]:
        app.registered_commands = called
        app.registered_groups = []
    run_app(app)
