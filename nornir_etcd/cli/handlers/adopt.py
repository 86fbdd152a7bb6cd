"""The work of `nornir-etcd adopt`: asks its questions, calls `nornir_etcd.adoption`, and shows the result."""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.text import Text

from nornir_etcd.adoption.additions import append_hosts, find_additions, has_member
from nornir_etcd.adoption.adopt import Adopted, adopt, connections, discard_stages
from nornir_etcd.adoption.search import AnsibleHost, read_ansible_hosts
from nornir_etcd.adoption.session import HOST_TIMEOUT_SECONDS, SshLogin
from nornir_etcd.ansible.connection import Connection
from nornir_etcd.backups.workspace_key import PRIVATE_KEY
from nornir_etcd.checks.deployment.versions import missing_fixes
from nornir_etcd.cli import prompts
from nornir_etcd.cli.interrupt import UNCHANGED, on_interrupt
from nornir_etcd.cli.options import ADOPT_DIRECTORY
from nornir_etcd.deployment.modes import DEPLOY_MODES
from nornir_etcd.engine.nornir_config import init_nornir
from nornir_etcd.etcd.versions import version_or_none
from nornir_etcd.exceptions import InventoryError, NornirEtcdError
from nornir_etcd.report.console import print_view
from nornir_etcd.report.figures import plural
from nornir_etcd.report.layout import TableView
from nornir_etcd.spelling import use_option_names
from nornir_etcd.ssh.known_hosts import HostKey
from nornir_etcd.ssh.passwords import INVENTORY_FILES, prompted_sudo_password
from nornir_etcd.util.escape import escape_controls
from nornir_etcd.util.lists import split_items
from nornir_etcd.workspace import is_workspace

CONFIG = "config.yaml"


def adopt_cluster(
    hosts: list[str] | None,
    directory: Path,
    *,
    from_ansible: list[Path] | None,
    group: str,
    port: int | None,
    key: Path | None,
    jump: str,
    ask_sudo_password: bool,
    host_timeout: int | None,
    no_ca_key: bool,
    yes: bool,
) -> None:
    """Write a workspace for the cluster of these hosts, or add its new members to an existing workspace."""
    hosts = split_items(*hosts or ())
    with prompts.exit_on_error(), use_option_names({"group": "--group", "host_timeout": "--host-timeout"}):
        if group and not from_ansible:
            raise InventoryError("--group: requires --from-ansible")
        password = ""
        if ask_sudo_password:
            password = prompts.ask("-K", "password for sudo on the hosts", instead="log in as root")
            prompted_sudo_password[:] = [password]  # The hosts of an existing workspace need it too.
        on_interrupt(UNCHANGED, discard_stages)  # No copied private key may stay behind.
        login = SshLogin(port, key, jump, password)
        if config := _find_workspace_config(directory):
            ansible_hosts = read_ansible_hosts(from_ansible or [], group)
            named_connections = connections(hosts, ansible_hosts, login) if hosts else {}
            selected = named_connections or {host.name: host.connection for host in ansible_hosts if host.is_etcd}
            if config.parent == directory or not selected or _has_cluster(config, selected):
                _add_new_members(config, named_connections, ansible_hosts, host_timeout, confirmed=yes)
                return
        adopted = adopt(
            hosts,
            directory,
            login=login,
            inventories=from_ansible or [],
            group=group,
            host_timeout=host_timeout or HOST_TIMEOUT_SECONDS,
            ca_key=not no_ca_key,
            trust=partial(_confirm_host_keys, confirmed=yes),
        )
    print_view(_result_view(adopted))


def _find_workspace_config(directory: Path) -> Path | None:
    """Return the configuration file of the workspace in `directory`, or None if there is no workspace.

    If `directory` is the default, the working directory is tried too.
    """
    folders = (directory, *([Path()] if directory == ADOPT_DIRECTORY else []))
    return next((folder / CONFIG for folder in folders if is_workspace(folder)), None)


def _has_cluster(config: Path, connections: Mapping[str, Connection]) -> bool:
    """Return whether a workspace already has the cluster of these hosts. If not, they get a new workspace."""
    with suppress(NornirEtcdError):
        return has_member(init_nornir(config, prompts.warn), connections)
    return False


def _add_new_members(
    config: Path,
    connections: Mapping[str, Connection],
    ansible_hosts: Sequence[AnsibleHost],
    host_timeout: int | None,
    *,
    confirmed: bool,
) -> None:
    """Show the members that a workspace lacks, and add them if the user confirms it."""
    nr = init_nornir(config, prompts.warn)
    inventory = nr.config.inventory
    if inventory.plugin != "SimpleInventory":
        expected = "expected the inventory in files of SimpleInventory, to add hosts to it"
        raise InventoryError(f"{config}: {expected}, found {inventory.plugin}; add new members where it reads them")
    host_file = config.parent / Path(inventory.options.get("host_file", INVENTORY_FILES["host_file"])).expanduser()
    trust = partial(_confirm_host_keys, confirmed=confirmed)
    additions = find_additions(nr, host_file, connections, ansible_hosts, trust, host_timeout=host_timeout)
    for note in additions.notes:
        prompts.print_line(f"! {note}")
    if additions.hosts:
        print(f"{host_file}:\n{escape_controls(additions.texts[host_file])}")  # noqa: T201 - output of a command
        if not confirmed and not (prompts.is_interactive() and prompts.confirm("These hosts are added.")):
            raise InventoryError(f"{host_file}: nothing was added; pass --yes to confirm")
        append_hosts(additions)
        prompts.print_line(f"{plural(len(additions.hosts), 'host')} added; check the cluster with `nornir-etcd verify`")
    elif not additions.unread and not additions.notes:
        prompts.print_line("every member is in the inventory")
    if additions.unread:
        raise InventoryError(*additions.unread)


def _confirm_host_keys(keys: Mapping[str, Sequence[HostKey]], *, confirmed: bool) -> bool:
    """Show new host keys, and return whether to trust them."""
    for host, offered in sorted(keys.items()):
        for key in offered:
            prompts.print_line(f"new host key of {host}: {key.kind} {key.fingerprint}")
    if confirmed or not prompts.is_interactive():
        return confirmed
    return prompts.confirm("Compare them with `ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub` on the hosts.")


def _result_view(adopted: Adopted) -> RenderableType:
    """Return the final output: the cluster that was recognised, the files that were written, and the next commands."""
    heading = Text.assemble((adopted.name, "bold"), f": {plural(len(adopted.members), 'member')}, built by ")
    heading.append(adopted.origin.builder, "bold").append(f" (recognised by {adopted.origin.evidence})")
    heading.append("\nNothing was changed on the hosts.")
    blocks: list[RenderableType] = [
        TableView(
            ["host", "address", "member", "version", "started by", "SSH"], list(_member_rows(adopted)), ("member",)
        ),
        TableView(["file", "content"], list(_file_rows(adopted))),
        *(Text(f"! {escape_controls(note)}", "yellow") for note in adopted.notes),
        *_advice_lines(adopted),
        TableView(["next", ""], list(_next_command_rows(adopted))),
    ]
    return Group(heading, *(Padding(block, (1, 0, 0, 2)) for block in blocks))


def _advice_lines(adopted: Adopted) -> Iterator[Text]:
    """Yield the advice on the oldest release. All other advice needs the readings of `verify`, the next command."""
    releases = [release for member in adopted.members.values() if (release := version_or_none(member.version))]
    if releases and (fault := missing_fixes(min(releases))):
        yield Text(f"advice: {fault.remedy} (check version.floor)", "dim")


def _member_rows(adopted: Adopted) -> Iterator[list[str]]:
    for name, member in adopted.members.items():
        ssh = "no SSH" if member.problem else "ok"
        yield [name, member.address, member.info.name, member.version, member.started_by, ssh]


def _file_rows(adopted: Adopted) -> Iterator[list[str | Text]]:
    """Yield a table row for each file that was written: its path, and what it contains."""
    folder = adopted.directory
    credentials = adopted.credentials
    certs = f"{folder}/certs/{adopted.name}"
    host = credentials.source.partition(":")[0]
    yield [f"{folder}/inventory/", "hosts, SSH settings and variables"]
    yield [f"{folder}/{PRIVATE_KEY}", "a new key that decrypts the CAs and keys in backups: keep a copy elsewhere"]
    if credentials.ca:
        yield [f"{certs}/ca.pem", "etcd's CA"]
    if credentials.is_anonymous:
        return
    if credentials.ca_key:
        copied = f"its private key, copied from {host}: protect it (or pass --no-ca-key)"
        yield [f"{certs}/ca-key.pem", Text(copied, "yellow")]
    for name, pair in credentials.others.items():
        content = f"the CA of the {name} certificates"
        yield [f"{certs}/authorities/{name}/", Text(f"{content}, and its key", "yellow") if pair.key else content]
    # If the source is the CA's key, that key has signed a new client certificate.
    is_new = credentials.source.endswith((".key", "key.pem"))
    yield [f"{certs}/client.pem", "a new client certificate" if is_new else f"the client certificate of {host}"]
    yield [f"{certs}/client-key.pem", "its private key"]


def _next_command_rows(adopted: Adopted) -> Iterator[list[str]]:
    yield [f"cd {shlex.quote(str(adopted.directory))}", ""]
    yield ["nornir-etcd verify", "check the cluster"]
    lacks_tls = any(member.tls_variables for member in adopted.members.values())
    if DEPLOY_MODES[adopted.origin.mode].can_start and not lacks_tls:
        yield ["nornir-etcd deploy --dry-run", "compare it with the inventory"]
    yield ["nornir-etcd backup create", "save it"]
