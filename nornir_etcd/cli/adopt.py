"""`nornir-etcd adopt`: write a workspace for a cluster that already runs."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from nornir_etcd.cli.options import ADOPT_DIRECTORY

app = typer.Typer(rich_markup_mode=None)


@app.command()
def adopt(
    hosts: Annotated[
        list[str] | None, typer.Argument(metavar="[USER@]HOST...", description="A host of the cluster. One is enough.")
    ] = None,
    directory: Annotated[
        Path, typer.Option(metavar="DIR", description="Workspace directory, new or empty. The cluster gets its name.")
    ] = ADOPT_DIRECTORY,
    from_ansible: Annotated[
        list[Path] | None,
        typer.Option(metavar="PATH", description="Take names and SSH settings from an Ansible inventory. Repeatable."),
    ] = None,
    group: Annotated[
        str, typer.Option(metavar="NAME", description="Group of the members in the Ansible inventory. Default: etcd.")
    ] = "",
    port: Annotated[int | None, typer.Option("-p", "--port", ge=0, le=65535, description="SSH port.")] = None,
    key: Annotated[Path | None, typer.Option("-i", "--key", metavar="FILE", description="SSH key.")] = None,
    jump: Annotated[str, typer.Option("-J", "--jump", metavar="[USER@]HOST", description="SSH jump host.")] = "",
    ask_sudo_password: Annotated[
        bool, typer.Option("-K", "--ask-sudo-password", description="Ask for the sudo password.")
    ] = False,
    host_timeout: Annotated[
        int | None,
        typer.Option(metavar="SECONDS", ge=1, le=86400, description="Time limit for reading a host. Default: 30."),
    ] = None,
    no_ca_key: Annotated[
        bool,
        typer.Option("--no-ca-key", description="Leave the private keys of the CAs on their hosts, also in backups."),
    ] = False,
    yes: Annotated[
        bool,
        typer.Option(
            "--yes", description="Trust unknown SSH host keys, and add new members to the inventory, without asking."
        ),
    ] = False,
) -> None:
    """Create a workspace for a cluster that already runs.

    Recognises clusters built by kubeadm, kubespray, the Ansible role etcd or nornir-etcd, and etcd as a systemd
    service. Reads one host, finds the others in etcd's member list, and changes nothing on them.

    In an existing workspace, adds members that have joined since then, for example with 'kubeadm join'.
    """
    from nornir_etcd.cli.handlers.adopt import adopt_cluster  # noqa: PLC0415 - keeps --help quick

    adopt_cluster(
        hosts,
        directory,
        from_ansible=from_ansible,
        group=group,
        port=port,
        key=key,
        jump=jump,
        ask_sudo_password=ask_sudo_password,
        host_timeout=host_timeout,
        no_ca_key=no_ca_key,
        yes=yes,
    )
