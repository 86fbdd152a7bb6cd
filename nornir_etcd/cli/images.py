"""`nornir-etcd images`: list and distribute images without internet access."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Literal

import typer

from nornir_etcd.cli.options import ConfigOption, SettingsOption

app = typer.Typer(description="Distribute images without internet access.", no_args_is_help=True, rich_markup_mode=None)

_FromOption = Annotated[
    list[Path], typer.Option("--from", metavar="DIR", description="Directory with image archives (*.tar). Repeatable.")
]


@app.command("list")
def list_(
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    output_format: Annotated[
        Literal["table", "json"], typer.Option("--format", description="Output format.")
    ] = "table",
) -> None:
    """List the images that the hosts need."""
    from nornir_etcd.cli.handlers.images import print_images  # noqa: PLC0415 - keeps --help quick

    print_images(config, settings, output_format)


@app.command()
def push(
    source: _FromOption,
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    ca: Annotated[
        Path | None, typer.Option(metavar="FILE", description="CA certificate of the registry, if it has a private CA.")
    ] = None,
    user: Annotated[
        str,
        typer.Option(metavar="NAME", description="User name for the registry. Asks for the password."),
    ] = "",
    password_env: Annotated[
        str, typer.Option(metavar="VARIABLE", description="Environment variable that contains the password.")
    ] = "",
    plain_http: Annotated[
        bool, typer.Option("--plain-http", description="Connect to the registry without TLS.")
    ] = False,
) -> None:
    """Push the images that the hosts need from archives to the registry."""
    from nornir_etcd.cli.handlers.images import push_images  # noqa: PLC0415 - keeps --help quick

    push_images(source, config, settings, ca=ca, user=user, password_env=password_env, plain_http=plain_http)


@app.command()
def load(
    source: _FromOption,
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    hosts: Annotated[
        list[str] | None, typer.Option(metavar="NAME,...", description="Load images on these hosts only. Repeatable.")
    ] = None,
    ask_sudo_password: Annotated[
        bool, typer.Option("-K", "--ask-sudo-password", description="Ask for the sudo password of the hosts.")
    ] = False,
) -> None:
    """Load images from archives onto the hosts, over SSH. Needs no registry, and resumes interrupted transfers."""
    from nornir_etcd.cli.handlers.images import load_images  # noqa: PLC0415 - keeps --help quick

    load_images(source, config, settings, hosts, asks_password=ask_sudo_password)
