"""The work of `nornir-etcd safe-to-stop`."""

import logging

from nornir_etcd.cli.handlers.runbook import show_progress
from nornir_etcd.cli.handlers.startup import check_command_options, load_nornir
from nornir_etcd.cli.options import CommonOptions, split_pairs
from nornir_etcd.cli.prompts import exit_on_error, print_line
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.runbooks.commands import safe_to_stop as question
from nornir_etcd.spelling import use_option_names
from nornir_etcd.workspace import change_directory


def print_answer(
    host: str,
    session: CommonOptions,
    settings: list[str] | None,
    *,
    hold: str | None,
    release: bool,
    owner: str | None,
    no_ssh: bool,
    accept_unknown: bool,
) -> None:
    """Check whether a host can stop, or release its hold. Print the answer as one line, and exit with its code."""
    options = {"hold": "--hold", "owner": "--owner", "accept_unknown": "--accept-unknown"}
    logging.lastResort = logging.NullHandler()  # Messages from Nornir and paramiko belong only in the log.
    with exit_on_error(), use_option_names(options):
        if release and hold is not None:
            raise InventoryError("--release: cannot be used with --hold")
        check_command_options(session, {"overrides": settings})
        overrides = dict(split_pairs("--set", settings))
        with show_progress(session, load_nornir(session)) as nr, change_directory(session.workspace()):
            if release:
                answer = question.release_hold(nr, host, owner=owner, ssh=not no_ssh, overrides=overrides)
            else:
                answer = question.safe_to_stop(
                    nr, host, hold=hold, owner=owner, ssh=not no_ssh, overrides=overrides, accept_unknown=accept_unknown
                )
    print_line(answer.line)
    raise SystemExit(answer.exit_code)
