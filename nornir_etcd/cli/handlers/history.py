"""The work of `nornir-etcd history`."""

import logging

from pydantic_core import to_json

from nornir_etcd.cli.handlers.runbook import show_progress
from nornir_etcd.cli.handlers.startup import load_nornir
from nornir_etcd.cli.options import CommonOptions, split_pairs
from nornir_etcd.cli.prompts import exit_on_error, print_line, warn
from nornir_etcd.report.console import print_view, table_view
from nornir_etcd.report.exit_codes import NOT_CHECKED
from nornir_etcd.runbooks.commands.history import history
from nornir_etcd.workspace import change_directory


def print_history(
    session: CommonOptions, hosts: list[str], settings: list[str] | None, *, last: int, output_format: str
) -> None:
    """Print the runs, and a warning for each host that could not be read."""
    logging.lastResort = logging.NullHandler()  # Messages from Nornir and paramiko belong only in the log.
    with exit_on_error():
        overrides = dict(split_pairs("--set", settings))
        with show_progress(session, load_nornir(session)) as nr, change_directory(session.workspace()):
            runs = history(nr, hosts=hosts or None, last=last or None, overrides=overrides)
    for error in runs.errors:
        warn(error)
    if output_format == "json":
        print_line(to_json(list(runs)).decode())
    else:
        print_view(table_view(runs))
    raise SystemExit(NOT_CHECKED if runs.unread else 0)
