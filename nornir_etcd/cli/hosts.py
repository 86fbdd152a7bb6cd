"""`nornir-etcd hosts`: trust the SSH keys of the hosts."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from nornir_etcd.cli.options import ConfigOption

app = typer.Typer(description="Trust the SSH keys of the hosts.", no_args_is_help=True, rich_markup_mode=None)


@app.callback()
def _hosts() -> None:
    """Trust the SSH keys of the hosts."""


@app.command()
def trust(
    config: ConfigOption = Path("config.yaml"),
    hosts: Annotated[
        list[str] | None, typer.Option(metavar="NAME,...", description="Fetch keys from these hosts only. Repeatable.")
    ] = None,
    yes: Annotated[
        bool,
        typer.Option(
            "--yes", description="Trust the keys of new hosts without asking. A changed key is still refused."
        ),
    ] = False,
) -> None:
    """Fetch the SSH host keys and add new ones to known_hosts.

    Shows their fingerprints first. Before you confirm, compare them with the output of `ssh-keygen -lf` for
    /etc/ssh/ssh_host_*_key.pub on each host.
    """
    from nornir_etcd.cli.handlers.hosts import trust_hosts  # noqa: PLC0415 - keeps --help quick

    trust_hosts(config, hosts, yes=yes)
