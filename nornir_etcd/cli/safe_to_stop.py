"""`nornir-etcd safe-to-stop`: tells scripts that drain or reboot a host whether it can stop without an outage."""

from pathlib import Path
from typing import Annotated

import typer

from nornir_etcd.cli.help import WITHOUT_INVENTORY, CommandWithHelp
from nornir_etcd.cli.options import CommonOptions, ConfigOption, SettingsOption
from nornir_etcd.util.lists import split_items

app = typer.Typer(add_completion=False, rich_markup_mode=None)


def _tls_file_option(text: str) -> object:
    return typer.Option(metavar="FILE", description=f"{text} Requires --endpoints.", rich_help_panel=WITHOUT_INVENTORY)


@app.command("safe-to-stop", cls=CommandWithHelp)
def safe_to_stop(
    host: Annotated[
        str, typer.Argument(metavar="HOST", description="A host's name or address, or the name of its member.")
    ],
    *,
    hold: Annotated[
        str | None,
        typer.Option(metavar="TIME", description="If it is safe, reserve the stop for this long, such as 30m."),
    ] = None,
    release: Annotated[bool, typer.Option("--release", description="End the hold for this host.")] = False,
    owner: Annotated[
        str | None,
        typer.Option(metavar="NAME", description="Owner of the hold. Default: user@hostname of this machine."),
    ] = None,
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    no_ssh: Annotated[
        bool, typer.Option("--no-ssh", description="Check etcd only, without connecting to the hosts.")
    ] = False,
    accept_unknown: Annotated[
        bool,
        typer.Option(
            "--accept-unknown",
            description="Accept that the next start, an API server, another etcd or a link cannot be checked.",
        ),
    ] = False,
    endpoints: Annotated[
        list[str] | None,
        typer.Option(
            metavar="ADDRESS,...",
            description="Ask all members at these addresses, without inventory or SSH. Repeatable.",
            rich_help_panel=WITHOUT_INVENTORY,
        ),
    ] = None,
    cacert: Annotated[Path | None, _tls_file_option("CA certificate of etcd.")] = None,
    cert: Annotated[Path | None, _tls_file_option("Client certificate.")] = None,
    key: Annotated[Path | None, _tls_file_option("Private key of the client certificate.")] = None,
    ask_sudo_password: Annotated[
        bool, typer.Option("-K", "--ask-sudo-password", description="Ask for the sudo password.")
    ] = False,
) -> None:
    """Check whether a host can stop without an outage.

    Checks that every etcd cluster on the host keeps its quorum, that the Kubernetes API stays available, and that the
    member starts again at boot.

    Prints one line. Exit code 0: safe. 1: not safe. 2: wrong usage. 4: unknown. Until a hold (--hold) expires or is
    released, no other host is reported as safe, and deploy, upgrade and members do not stop a member.
    """
    from nornir_etcd.cli.handlers.safe_to_stop import print_answer  # noqa: PLC0415 - keeps --help quick

    addresses = split_items(*endpoints or ())
    session = CommonOptions(config, None, addresses, cacert, cert, key, ask_sudo_password=ask_sudo_password, quiet=True)
    print_answer(
        host, session, settings, hold=hold, release=release, owner=owner, no_ssh=no_ssh, accept_unknown=accept_unknown
    )
