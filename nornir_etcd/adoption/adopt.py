"""Writes a workspace for a cluster that already runs. Nothing is changed on its hosts."""

import re
import shutil
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.adoption.authorities import fetch_ca_keys
from nornir_etcd.adoption.members import ClusterMember, adoption_notes, check_name, inventory_of
from nornir_etcd.adoption.origin import Origin
from nornir_etcd.adoption.reading import Credentials, extend_credentials, read_refusal
from nornir_etcd.adoption.search import AnsibleHost, read_ansible_hosts, search
from nornir_etcd.adoption.session import HOST_TIMEOUT_SECONDS, Sessions, SshLogin, Trust, connection_of
from nornir_etcd.ansible.connection import Connection
from nornir_etcd.ansible.members import GROUP, ConvertedInventory, other_groups_remedy
from nornir_etcd.ansible.nornir_inventory import inventory_files, omission_notes
from nornir_etcd.engine.restraint import begin_command, is_within_dry_run
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.cluster import load_clusters
from nornir_etcd.pki.certificate import only_certificates
from nornir_etcd.settings.layers import HostVariables
from nornir_etcd.workspace import create_workspace

TOKEN_PREFIX = "etcd-"  # noqa: S105 - no secret
"""The prefix of the default etcd_initial_cluster_token. The cluster's name follows it."""
STAGING_PREFIX = ".nornir-etcd-"
"""The prefix of the name of the temporary folder in which a workspace is prepared."""
_STAGING_FOLDERS: set[str] = set()


class Adopted(NamedTuple):
    """A cluster that was taken over.

    Attributes:
        directory: the workspace.
        name: the cluster's name.
        origin: the tool that built the cluster, and the evidence for that.
        members: the cluster's members by the names of their hosts.
        credentials: the certificates and keys that were copied to the workspace.
        notes: what else the operator should know, one line each.
    """

    directory: Path
    name: str
    origin: Origin
    members: Mapping[str, ClusterMember]
    credentials: Credentials
    notes: tuple[str, ...]


def adopt(  # noqa: PLR0913 - one keyword for each option
    hosts: Sequence[str],
    directory: str | Path = "etcd",
    *,
    login: SshLogin = SshLogin(),  # noqa: B008 - it cannot be changed
    inventories: Sequence[Path] = (),
    ca_key: bool = True,
    trust: Trust = lambda _: False,
    group: str = "",
    host_timeout: int = HOST_TIMEOUT_SECONDS,
) -> Adopted:
    """Write a workspace for a cluster that already runs. Nothing is changed on its hosts.

    Args:
        hosts: hosts of the cluster as [USER@]HOST; one that can be reached is enough. With `inventories`, also their
            names there; without hosts, those of its group `etcd`.
        directory: the workspace, which must be new or empty. The cluster gets its name.
        login: how to log in. By default, as ssh does.
        inventories: Ansible inventories with names and SSH settings of the hosts.
        ca_key: also copy the key of etcd's CA, if a host has it. It is needed to renew certificates and to add members.
            If False, the inventory also keeps the keys of all CAs out of backups.
        trust: decides about host keys that are not in ~/.ssh/known_hosts. By default they are refused.
        group: the group of the members in `inventories`, if it is not `etcd`.
        host_timeout: seconds for a command that reads a host.

    Raises:
        InventoryError: the directory is in use, this is no cluster that can be taken over, or this is a dry run.
        NornirEtcdError: no host can be reached, or etcd does not answer.
    """
    begin_command()
    if is_within_dry_run():
        raise InventoryError("adopt writes a workspace, and has no dry run; call it in a real run")
    directory = Path(directory)
    with _staging_folder(directory) as stage:
        ansible_hosts = read_ansible_hosts(inventories, group)
        targets = hosts or [host.name for host in ansible_hosts if host.is_etcd]
        if inventories and not targets:
            fault = "no host was passed, and the group etcd has no hosts"
            raise InventoryError(f"{fault}; {other_groups_remedy(inventories)}")
        with closing(Sessions(stage, trust, host_timeout)) as sessions:
            logins = connections(targets, ansible_hosts, login)
            origin, members, credentials, doubts = search(sessions, logins, ansible_hosts, stage)
            credentials = extend_credentials(credentials, sessions, members)
            # Without mutual TLS no certificate is renewed, so the CA's key only serves to get a client certificate.
            keeps_key = ca_key and not any(member.tls_variables for member in members.values())
            if not credentials.is_anonymous and (keeps_key or credentials.client is None):
                credentials, unusable = fetch_ca_keys(credentials, sessions, members)
                doubts += unusable
            doubts += _refusal_notes(sessions, members, credentials, stage)
        name = _cluster_name(directory, origin, members)
        inventory = inventory_of(name, members, origin)
        if not ca_key:
            inventory.groups[GROUP]["etcd_backup_content"] = "without-ca-keys"
        _validate_inventory(inventory)
        workspace = stage / "workspace"
        create_workspace(
            workspace, inventory_files(inventory) | {"known_hosts": sessions.known_hosts.read_text(encoding="utf-8")}
        )
        credentials = credentials if keeps_key else credentials.without_ca_keys()
        credentials.write(workspace / "certs" / name, _issued_certificates(members) if origin.preset == "cfssl" else {})
        _publish(workspace, directory)
    differences = adoption_notes(name, members, origin, inventory, ca_key=bool(credentials.ca_key))
    return Adopted(directory, name, origin, members, credentials, (*doubts, *differences, *omission_notes(inventory)))


def _refusal_notes(
    sessions: Sessions, members: Mapping[str, ClusterMember], credentials: Credentials, folder: Path
) -> list[str]:
    """Return a note if etcd's authentication refuses the workspace's certificate. Asking one member is enough."""
    member = next(member for member in members.values() if member.host.flags)
    refusal = read_refusal(sessions, member.session, member.host, credentials, folder)
    return [str(refusal.fault)] if refusal else []


def _cluster_name(directory: Path, origin: Origin, members: Mapping[str, ClusterMember]) -> str:
    """Return the cluster's name: from its token if this program has deployed it, or else from the directory's name."""
    host = next(host for host, member in members.items() if not member.problem)
    token = members[host].host.flags.get("initial-cluster-token", "")
    if origin.preset == "cfssl" and token.startswith(TOKEN_PREFIX):
        name = token.removeprefix(TOKEN_PREFIX)
        # The name becomes part of a path on the controller.
        check_name(host, "the cluster's name in --initial-cluster-token", name)
        return name
    return re.sub(r"[^A-Za-z0-9._-]+", "-", directory.resolve().name).strip("-._") or "etcd"


def _issued_certificates(members: Mapping[str, ClusterMember]) -> dict[str, bytes]:
    """Return the members' certificates by host name, for a cluster that this program has deployed.

    The workspace keeps them as the issued certificates, and later runs compare them with those on the hosts.
    """
    hosts = {name: member.host for name, member in members.items() if member.host.flags}
    return {name: only_certificates(host.certificates[host.flags["cert-file"]]) for name, host in hosts.items()}


def connections(targets: Sequence[str], ansible_hosts: Sequence[AnsibleHost], login: SshLogin) -> dict[str, Connection]:
    """Return the connection settings by host name: from the Ansible inventory, or else those that ssh would use."""
    if not targets:
        raise InventoryError("no host was passed; pass a host of the cluster as [USER@]HOST")
    by_name = {name: host.connection for host in reversed(ansible_hosts) for name in (*host.addresses, host.name)}
    return {target.rpartition("@")[2]: by_name.get(target) or connection_of(target, login) for target in targets}


def _validate_inventory(inventory: ConvertedInventory) -> None:
    """Validate the new inventory's variables, as every later run with the workspace will.

    Raises:
        InventoryError: a variable is invalid. The error lists all problems.
    """
    groups = tuple((f"group {name}", data) for name, data in inventory.groups.items())
    load_clusters(
        [
            HostVariables(name, member.connection.hostname, ((f"host {name}", member.data), *groups))
            for name, member in inventory.members.items()
        ]
    )


@contextmanager
def _staging_folder(directory: Path) -> Iterator[Path]:
    """Yield a private temporary folder for preparing a workspace, so that an interruption leaves no partial one.

    Raises:
        InventoryError: the workspace is in use, or cannot be written.
    """
    try:
        if directory.exists() and (not directory.is_dir() or any(directory.iterdir())):
            problem = "it is not a new or empty directory, so nothing was changed"
            raise InventoryError(f"{directory}: {problem}; pass another one with --directory")
        parent = directory if directory.is_dir() else directory.absolute().parent
        parent.mkdir(parents=True, exist_ok=True)
        stage = tempfile.mkdtemp(prefix=STAGING_PREFIX, dir=parent)  # The folder gets mode 0700.
    except OSError as error:
        raise InventoryError(f"{directory}: cannot be written: {error.strerror}") from error
    _STAGING_FOLDERS.add(stage)
    try:
        yield Path(stage)
    finally:
        _discard_stage(stage)


def _discard_stage(stage: str) -> None:
    shutil.rmtree(stage, ignore_errors=True)
    _STAGING_FOLDERS.discard(stage)


def discard_stages() -> str:
    """Delete the temporary folders in which this process has prepared workspaces, and return an empty string."""
    for stage in list(_STAGING_FOLDERS):
        _discard_stage(stage)
    return ""


def _publish(workspace: Path, directory: Path) -> None:
    """Move a complete workspace to `directory`, which is on the same file system, and is absent or empty.

    Raises:
        InventoryError: the directory is no longer free.
    """
    try:
        if not directory.is_dir():
            workspace.rename(directory)
            return
        # The configuration comes last, because it makes a directory a workspace.
        for path in sorted(workspace.iterdir(), key=lambda path: path.name == "config.yaml"):
            path.rename(directory / path.name)
    except OSError as error:
        raise InventoryError(f"{directory}: the workspace cannot be moved there: {error.strerror}") from error
