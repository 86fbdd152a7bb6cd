"""`nornir-etcd safe-to-stop`: one line and an exit code, for drains and reboots."""

import logging
from pathlib import Path
from typing import Annotated

import typer

from nornir_etcd.cli.options import CommonOptions, ConfigOption, SettingsOption, check_command_options, split_pairs
from nornir_etcd.cli.prompts import errors_reported, say
from nornir_etcd.context.spelling import spelled_as_options
from nornir_etcd.exceptions import InventoryError

app = typer.Typer(add_completion=False, rich_markup_mode=None)


def _file(text: str) -> object:
    return typer.Option(metavar="FILE", help=f"{text} Requires --endpoints.")


@app.command("safe-to-stop")
def safe_to_stop(
    host: Annotated[str, typer.Argument(metavar="HOST", help="Inventory name or address of a host, or its member.")],
    *,
    hold: Annotated[
        str | None,
        typer.Option(metavar="TIME", help="If the answer is yes, keep the right for this time, such as 30m."),
    ] = None,
    release: Annotated[bool, typer.Option("--release", help="Give the hold for this host back.")] = False,
    owner: Annotated[
        str | None, typer.Option(metavar="NAME", help="Who has the hold. Default: user@hostname of this machine.")
    ] = None,
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    no_ssh: Annotated[bool, typer.Option("--no-ssh", help="Ask only the members, and read no host.")] = False,
    accept_unknown: Annotated[
        bool,
        typer.Option("--accept-unknown", help="Accept that an API server, another etcd or a link cannot be checked."),
    ] = False,
    endpoints: Annotated[
        list[str] | None,
        typer.Option(
            metavar="ADDRESS,...", help="Ask all members at these addresses, without inventory or SSH. Repeatable."
        ),
    ] = None,
    cacert: Annotated[Path | None, _file("CA certificate of etcd.")] = None,
    cert: Annotated[Path | None, _file("Client certificate.")] = None,
    key: Annotated[Path | None, _file("Private key of the client certificate.")] = None,
    ask_sudo_password: Annotated[
        bool, typer.Option("-K", "--ask-sudo-password", help="Ask for the sudo password.")
    ] = False,
) -> None:
    """Check whether quorum and API stay if a host stops.

    This covers every etcd on its machine, and whether its member starts again at boot.

    Prints one line. Exit code 0: yes. 1: no. 2: wrong usage. 4: not known. With --hold, nobody else gets a yes for
    another host, and deploy, upgrade and members stop no member, until the hold expires or is released.
    """
    from nornir_etcd.run import safe_to_stop as question
    from nornir_etcd.workspace import working_in

    options = {"hold": "--hold", "owner": "--owner", "accept_unknown": "--accept-unknown"}
    logging.lastResort = logging.NullHandler()  # messages from Nornir and paramiko belong only in the log
    addresses = ",".join(endpoints or ())
    session = CommonOptions(config, None, addresses, cacert, cert, key, ask_sudo_password=ask_sudo_password, quiet=True)
    with errors_reported(), spelled_as_options(options):
        if release and hold is not None:
            raise InventoryError("--release: cannot be used with --hold")
        check_command_options(session, {"overrides": settings})
        overrides = dict(split_pairs("--set", settings))
        with session.nornir() as nr, working_in(session.workspace()):
            if release:
                answer = question.release_hold(nr, host, owner=owner, ssh=not no_ssh, overrides=overrides)
            else:
                answer = question.safe_to_stop(
                    nr, host, hold=hold, owner=owner, ssh=not no_ssh, overrides=overrides, accept_unknown=accept_unknown
                )
    say(answer.line)
    raise SystemExit(answer.exit_code)
