"""`nornir-etcd lab`: create, show, enter and remove labs."""

import os
import signal
import time
from pathlib import Path
from typing import Annotated, Any, NoReturn

import typer
from typer.core import TyperGroup

from nornir_etcd.lab import archives, clusters, debian
from nornir_etcd.lab.inventory import write_inventory
from nornir_etcd.lab.kubernetes import control_plane, programs
from nornir_etcd.lab.lab import Lab
from nornir_etcd.lab.machine import LabError
from nornir_etcd.lab.records import lab_names


class _LabCommands(TyperGroup):
    """Commands that print a LabError as one line and exit with 2, and end with one line on Ctrl-C."""

    def invoke(self, ctx: Any) -> Any:
        signal.signal(signal.SIGINT, _interrupt)
        try:
            return super().invoke(ctx)
        except KeyboardInterrupt:
            _exit_interrupted()
        except LabError as error:
            typer.echo(str(error), err=True)
            raise typer.Exit(2) from None


def _interrupt(*_: object) -> NoReturn:
    """Handle the first Ctrl-C, so that the command can clean up. A second Ctrl-C exits without cleaning up."""
    signal.signal(signal.SIGINT, _exit_interrupted)
    raise KeyboardInterrupt


def _exit_interrupted(*_: object) -> NoReturn:
    os.write(2, b"\ninterrupted; run the same command again: it starts from the beginning\n")
    os._exit(130)


app = typer.Typer(
    cls=_LabCommands,
    description="Create test hosts on this machine (requires root).",
    no_args_is_help=True,
    add_completion=False,
    rich_markup_mode=None,
    pretty_exceptions_enable=False,
)

TOOLS = ", ".join(clusters.KINDS)
NameOption = Annotated[str, typer.Option("--name", description="Name of the lab. Several labs can run at once.")]


@app.command()
def up(  # noqa: PLR0913, PLR0917 - one parameter for each option
    name: NameOption = "lab",
    hosts: Annotated[int, typer.Option(description="Number of hosts.")] = 3,
    delay: Annotated[
        str,
        typer.Option(
            description="Seconds until a kubelet reacts to a changed manifest. A range such as 7-17 varies it."
        ),
    ] = "0.2",
    preload: Annotated[bool, typer.Option("--preload", description="Pull all etcd images on all hosts.")] = False,
    docker: Annotated[
        int, typer.Option(description="Use Docker instead of containerd on this many hosts, starting with the last.")
    ] = 0,
    systemd: Annotated[
        bool, typer.Option("--systemd", description="Run systemd on the hosts, as on real ones.")
    ] = False,
    tool: Annotated[
        str, typer.Option("--as", metavar="TOOL", description=f"Build an etcd cluster as another tool does: {TOOLS}.")
    ] = "",
    version: Annotated[
        str, typer.Option("--etcd-version", metavar="TAG", description="Version of etcd for --as and --kubernetes.")
    ] = clusters.DEFAULT_VERSION,
    keep: Annotated[bool, typer.Option("--keep", description="Keep the lab if it is already running.")] = False,
    inventory: Annotated[
        Path | None,
        typer.Option(metavar="DIR", description="Write config.yaml and an inventory of the hosts to this directory."),
    ] = None,
    kubernetes: Annotated[
        bool,
        typer.Option(
            "--kubernetes", description="Build a real control plane with kubeadm. It takes about two minutes."
        ),
    ] = False,
    kubernetes_from: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR",
            envvar=programs.FOLDER_VARIABLE,
            description="Folder with the programs for --kubernetes. Without it, micromamba or conda installs them.",
        ),
    ] = None,
    etcd_archives: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR",
            envvar=archives.FOLDER_VARIABLE,
            description="Add the releases of etcd's archives in this folder.",
        ),
    ] = None,
) -> None:
    """Create a lab. An earlier lab of the same name is removed first."""
    cluster_kind = clusters.find_kind(tool) if tool else None
    _check_options(tool, kubernetes=kubernetes, keep=keep)
    if cluster_kind:
        systemd = systemd or cluster_kind.systemd
        docker = hosts if cluster_kind.docker else docker
    lab = Lab(
        name,
        hosts,
        delay,
        preload=preload,
        docker=docker,
        systemd=systemd,
        kubernetes=programs.find_programs(kubernetes_from) if kubernetes else None,
        etcd_archives=etcd_archives,
    )
    started = time.monotonic()
    if keep and lab.is_up():
        typer.echo(f"lab {name} is up")
    else:
        lab.up()
        typer.echo(f"lab {name} came up in {time.monotonic() - started:.1f} s")
        for suite, reason in debian.ready_build().missing.items():
            typer.echo(f"lab {name}: it lacks the etcd of Debian's {suite}: {reason}")
    if inventory is not None:
        write_inventory(lab, inventory)
    _show_lab(lab)
    if cluster_kind:
        _build_cluster(lab, tool, version)
    if kubernetes:
        _build_control_plane(lab, version)


def _check_options(tool: str, *, kubernetes: bool, keep: bool) -> None:
    if tool and kubernetes:
        raise LabError("lab: --as and --kubernetes both build a cluster; omit one")
    if keep and (tool or kubernetes):
        raise LabError(f"lab: {'--as' if tool else '--kubernetes'} needs new hosts; omit --keep")


@app.command()
def down(
    name: NameOption = "lab",
    every: Annotated[bool, typer.Option("--all", description="Remove every lab on this machine.")] = False,
) -> None:
    """Remove a lab and everything that belongs to it."""
    for lab_name in lab_names() if every else [name]:
        Lab(lab_name).down()
        typer.echo(f"lab {lab_name}: removed")


@app.command("status")
def show_labs(name: Annotated[str, typer.Option(description="Show only this lab.")] = "") -> None:
    """Show the labs on this machine and their hosts."""
    for lab_name in lab_names():
        if name in {"", lab_name}:
            _show_lab(Lab(lab_name))


def _show_lab(lab: Lab) -> None:
    typer.echo(f"lab {lab.name}: registry.ikubeops.local at {lab.registry_address}; etcd {', '.join(lab.versions)}")
    for node in lab.nodes:
        state = "running" if lab.is_running(node.name) else "off"
        typer.echo(f"  {node.name}  {node.address}  {node.address6}  {node.runtime}  {state}")


def _build_cluster(lab: Lab, tool: str, version: str) -> None:
    """Build a cluster, and print what was built and how to continue."""
    site = clusters.build(lab, tool, version=version)
    first = lab.nodes[0]
    kind = clusters.KINDS[tool]
    typer.echo(f"etcd {version} runs as {kind.description}")
    typer.echo(f"  nornir-etcd adopt root@{first.address} --key {lab.key_file}")
    typer.echo(f"  nornir-etcd lab ssh --name {lab.name} {first.name} {kind.client(first.name).etcdctl} member list")
    typer.echo(f"  SSH keys of the hosts: {lab.known_hosts}")
    if site.directory.exists():
        typer.echo(f"  generate_certs_dir: {site.directory}")


def _build_control_plane(lab: Lab, version: str) -> None:
    """Build a control plane, and print its progress and how to continue."""
    first, *joining_nodes = lab.nodes
    typer.echo(f"{first.name}: kubeadm init")
    control_plane.build(lab, version=version, size=1)
    for node in joining_nodes:
        typer.echo(f"{node.name}: kubeadm join")
        control_plane.join(lab, node.name)
    typer.echo(f"Kubernetes {lab.kubernetes_version} runs with etcd {version}")
    typer.echo(f"  nornir-etcd adopt root@{first.address} --key {lab.key_file}")
    typer.echo(f"  nornir-etcd lab ssh --name {lab.name} {first.name} kubectl get nodes")
    typer.echo(f"  SSH keys of the hosts: {lab.known_hosts}")


@app.command(context_settings={"allow_interspersed_args": False})
def ssh(
    node: Annotated[str, typer.Argument(description="Name of the host, such as node-1.")],
    command: Annotated[
        list[str] | None, typer.Argument(description="Command to run. Without it, a shell opens.")
    ] = None,
    name: NameOption = "lab",
) -> None:
    """Log in to a host, or run a command there as ssh does."""
    lab = Lab(name)
    options = [f"UserKnownHostsFile={lab.known_hosts}", "StrictHostKeyChecking=yes", "IdentitiesOnly=yes"]
    argv = ["ssh", "-i", str(lab.key_file), *(word for option in options for word in ("-o", option))]
    argv += [f"root@{lab.node(node).address}", *(command or [])]
    os.execvp(argv[0], argv)  # noqa: S606 - ssh replaces this process, so it has the terminal and sets the exit code
