"""`nornir-etcd history`: shows who has changed the clusters, and when."""

from pathlib import Path
from typing import Annotated, Literal

import typer

from nornir_etcd.cli.help import CommandWithHelp
from nornir_etcd.cli.options import CommonOptions, ConfigOption, SettingsOption
from nornir_etcd.util.lists import split_items

app = typer.Typer(add_completion=False, rich_markup_mode=None)


@app.command(cls=CommandWithHelp)
def history(
    *,
    config: ConfigOption = Path("config.yaml"),
    hosts: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME,...", description="Select the clusters of these hosts. Repeatable."),
    ] = None,
    settings: SettingsOption = None,
    last: Annotated[
        int, typer.Option(metavar="N", ge=0, description="Show this many of the newest runs. 0: all.")
    ] = 20,
    output_format: Annotated[
        Literal["table", "json"], typer.Option("--format", description="Output format.")
    ] = "table",
    ask_sudo_password: Annotated[
        bool, typer.Option("-K", "--ask-sudo-password", description="Ask for the sudo password.")
    ] = False,
) -> None:
    """Show the runs that have changed the clusters.

    Reads the records on the hosts, so it shows the runs of all users and machines. A run that was killed, or still
    runs, is shown as begun. Exit code 4: no host of a cluster could be read.
    """
    from nornir_etcd.cli.handlers.history import print_history  # noqa: PLC0415 - keeps --help quick

    session = CommonOptions(config, ask_sudo_password=ask_sudo_password, quiet=True)
    print_history(session, split_items(*hosts or ()), settings, last=last, output_format=output_format)
