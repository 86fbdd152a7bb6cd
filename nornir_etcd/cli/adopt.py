"""`nornir-etcd adopt`: write a workspace for a cluster that already runs."""

from __future__ import annotations

import shlex
import signal
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from nornir_etcd.cli import prompts
from nornir_etcd.cli.interrupt import UNCHANGED, on_interrupt
from nornir_etcd.exceptions import InventoryError, NornirEtcdError
from nornir_etcd.report.figures import plural
from nornir_etcd.spelling import spelled_as_options
from nornir_etcd.util.escape import harmless
from nornir_etcd.util.lists import items_in

if TYPE_CHECKING:
    from rich.console import RenderableType
    from rich.text import Text

    from nornir_etcd.adoption.adopt import Adopted
    from nornir_etcd.adoption.search import AnsibleHost
    from nornir_etcd.ansible.connection import Connection
    from nornir_etcd.ssh.known_hosts import HostKey

app = typer.Typer(rich_markup_mode=None)
CONFIG = "config.yaml"
DIRECTORY = Path("etcd")


@app.command()
def adopt(
    hosts: Annotated[
        list[str] | None, typer.Argument(metavar="[USER@]HOST...", help="A host of the cluster. One is enough.")
    ] = None,
    directory: Annotated[
        Path, typer.Option(metavar="DIR", help="Workspace directory, new or empty. The cluster gets its name.")
    ] = DIRECTORY,
    from_ansible: Annotated[
        list[Path] | None,
        typer.Option(metavar="PATH", help="Take names and SSH settings from an Ansible inventory. Repeatable."),
    ] = None,
    group: Annotated[
        str, typer.Option(metavar="NAME", help="Group of the members in the Ansible inventory. Default: etcd.")
    ] = "",
    port: Annotated[int | None, typer.Option("-p", "--port", min=0, max=65535, help="SSH port.")] = None,
    key: Annotated[Path | None, typer.Option("-i", "--key", metavar="FILE", help="SSH key.")] = None,
    jump: Annotated[str, typer.Option("-J", "--jump", metavar="[USER@]HOST", help="SSH jump host.")] = "",
    ask_sudo_password: Annotated[
        bool, typer.Option("-K", "--ask-sudo-password", help="Ask for the sudo password.")
    ] = False,
    host_timeout: Annotated[
        int | None,
        typer.Option(metavar="SECONDS", min=1, max=86400, help="Time limit for reading a host. Default: 30."),
    ] = None,
    no_ca_key: Annotated[
        bool, typer.Option("--no-ca-key", help="Leave the private key of etcd's CA on its host.")
    ] = False,
    yes: Annotated[
        bool, typer.Option("--yes", help="Trust new SSH host keys, and add new members, without asking.")
    ] = False,
) -> None:
    """Create a workspace for a cluster that already runs.

    Recognises clusters built by kubeadm, kubespray, the Ansible role etcd or nornir-etcd, and etcd as a systemd
    service. Reads one host, finds the others in etcd's member list, and changes nothing on them.

    In an existing workspace, adds members that have joined since then, for example with 'kubeadm join'.
    """
    from nornir_etcd.adoption.adopt import adopt as run
    from nornir_etcd.adoption.adopt import connections, discard_stages
    from nornir_etcd.adoption.search import read_ansible_hosts
    from nornir_etcd.adoption.session import HOST_TIMEOUT, SshLogin
    from nornir_etcd.report.console import print_view

    hosts = items_in(*hosts or ())
    with prompts.errors_reported(), spelled_as_options({"group": "--group", "host_timeout": "--host-timeout"}):
        if group and not from_ansible:
            raise InventoryError("--group: requires --from-ansible")
        password = ""
        if ask_sudo_password:
            password = prompts.ask("-K", "password for sudo on the hosts", instead="log in as root")
        # A closed terminal must not leave a private key behind either.
        on_interrupt(UNCHANGED, discard_stages, (signal.SIGINT, signal.SIGTERM, signal.SIGHUP))
        login = SshLogin(port, key, jump, password)
        if config := _workspace(directory):
            in_ansible = read_ansible_hosts(from_ansible or [], group)
            named = connections(hosts, in_ansible, login) if hosts else {}
            selected = named or {host.name: host.connection for host in in_ansible if host.is_etcd}
            if config.parent == directory or not selected or _has_cluster(config, selected):
                _add(config, named, in_ansible, host_timeout, confirmed=yes)
                return
        adopted = run(
            hosts,
            directory,
            login=login,
            inventories=from_ansible or [],
            group=group,
            host_timeout=host_timeout or HOST_TIMEOUT,
            ca_key=not no_ca_key,
            trust=partial(_trusted, confirmed=yes),
        )
    print_view(_view(adopted))


def _workspace(directory: Path) -> Path | None:
    """Return the configuration of an existing workspace: in the directory, or in this one; None if there is none."""
    from nornir_etcd.workspace import is_workspace

    folders = (directory, *([Path()] if directory == DIRECTORY else []))
    return next((folder / CONFIG for folder in folders if is_workspace(folder)), None)


def _has_cluster(config: Path, connections: Mapping[str, Connection]) -> bool:
    """Whether a workspace has the cluster of these hosts. Otherwise they get one of their own, as in any project."""
    from nornir_etcd.adoption.additions import has_member
    from nornir_etcd.engine.nornir_config import init_nornir

    with suppress(NornirEtcdError):
        return has_member(init_nornir(config, prompts.warn), connections)
    return False


def _add(
    config: Path,
    connections: Mapping[str, Connection],
    ansible_hosts: Sequence[AnsibleHost],
    host_timeout: int | None,
    *,
    confirmed: bool,
) -> None:
    """Show the members that a workspace lacks, and add them if the user confirms it."""
    from nornir_etcd.adoption.additions import append_hosts, find_additions
    from nornir_etcd.engine.inventory_files import FILES
    from nornir_etcd.engine.nornir_config import init_nornir, workspace_of

    nr = init_nornir(config, prompts.warn)
    inventory = nr.config.inventory
    if inventory.plugin != "SimpleInventory":
        expected = "expected the inventory in files of SimpleInventory, to add hosts to it"
        raise InventoryError(f"{config}: {expected}, found {inventory.plugin}; add new members where it reads them")
    host_file = workspace_of(config) / Path(inventory.options.get("host_file", FILES["host_file"])).expanduser()
    trust = partial(_trusted, confirmed=confirmed)
    additions = find_additions(nr, host_file, connections, ansible_hosts, trust, host_timeout=host_timeout)
    for note in additions.notes:
        prompts.say(f"! {note}")
    if additions.hosts:
        print(f"{host_file}:\n{harmless(additions.texts[host_file])}")  # noqa: T201 - output of a command
        if not confirmed and not (prompts.is_there() and prompts.confirm("These hosts are added.")):
            raise InventoryError(f"{host_file}: nothing was added; pass --yes to confirm")
        append_hosts(additions)
        prompts.say(f"{plural(len(additions.hosts), 'host')} added; check the cluster with `nornir-etcd verify`")
    elif not additions.unread and not additions.notes:
        prompts.say("every member is in the inventory")
    if additions.unread:
        raise InventoryError(*additions.unread)


def _trusted(keys: Mapping[str, Sequence[HostKey]], *, confirmed: bool) -> bool:
    """Show new host keys, and return whether to trust them."""
    for host, offered in sorted(keys.items()):
        for key in offered:
            prompts.say(f"new host key of {host}: {key.kind} {key.fingerprint}")
    if confirmed or not prompts.is_there():
        return confirmed
    return prompts.confirm("Compare them with `ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub` on the hosts.")


def _view(adopted: Adopted) -> RenderableType:
    """Return what was recognised, what was copied, and what to do next."""
    from rich.console import Group
    from rich.padding import Padding
    from rich.text import Text

    from nornir_etcd.report.layout import TableView

    heading = Text.assemble((adopted.name, "bold"), f": {plural(len(adopted.members), 'member')}, built by ")
    heading.append(adopted.origin.builder, "bold").append(f" (recognised by {adopted.origin.evidence})")
    heading.append("\nNothing was changed on the hosts.")
    blocks: list[RenderableType] = [
        TableView(["host", "address", "member", "version", "started by", "SSH"], list(_members(adopted)), ("member",)),
        TableView(["file", "content"], list(_files(adopted))),
        *(Text(f"! {harmless(note)}", "yellow") for note in adopted.notes),
        TableView(["next", ""], list(_commands(adopted))),
    ]
    return Group(heading, *(Padding(block, (1, 0, 0, 2)) for block in blocks))


def _members(adopted: Adopted) -> Iterator[list[str]]:
    for name, member in adopted.members.items():
        ssh = "no SSH" if member.problem else "ok"
        yield [name, member.address, member.info.name, member.version, member.started_by, ssh]


def _files(adopted: Adopted) -> Iterator[list[str | Text]]:
    """Yield the files that were written, with where they come from."""
    from rich.text import Text

    folder = adopted.directory
    credentials = adopted.credentials
    certs = f"{folder}/certs/{adopted.name}"
    host = credentials.source.partition(":")[0]
    yield [f"{folder}/inventory/", "hosts, SSH settings and variables"]
    if credentials.ca:
        yield [f"{certs}/ca.pem", "etcd's CA"]
    if credentials.is_anonymous:
        return
    if credentials.ca_key:
        copied = f"its private key, copied from {host}: protect it (or pass --no-ca-key)"
        yield [f"{certs}/ca-key.pem", Text(copied, "yellow")]
    is_new = credentials.source.endswith((".key", "-key.pem"))  # the CA's key has signed it
    yield [f"{certs}/client.pem", "a new client certificate" if is_new else f"the client certificate of {host}"]
    yield [f"{certs}/client-key.pem", "its private key"]


def _commands(adopted: Adopted) -> Iterator[list[str]]:
    from nornir_etcd.deployment.modes import FORMS

    yield [f"cd {shlex.quote(str(adopted.directory))}", ""]
    yield ["nornir-etcd verify", "check the cluster"]
    lacks_tls = any(member.tls_variables for member in adopted.members.values())
    if FORMS[adopted.origin.mode].can_start and not lacks_tls:
        yield ["nornir-etcd deploy --dry-run", "compare it with the inventory"]
    yield ["nornir-etcd backup create", "save it"]
