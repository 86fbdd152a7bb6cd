"""Chooses the workspace's file for a command line. That comes before Typer, because the file may add options."""

import os
from argparse import ArgumentError, ArgumentParser
from collections.abc import Sequence
from pathlib import Path

import typer

from nornir_etcd.cli.options import CommonOptions
from nornir_etcd.cli.parameters import declared_options, option_names
from nornir_etcd.cli.run_file import exit_with_error
from nornir_etcd.cli.wrong_usage import write_usage_error
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.exit_codes import USAGE
from nornir_etcd.runbooks.catalogue import commands
from nornir_etcd.runbooks.custom.decorator import Runbook, in_place_of, runbook
from nornir_etcd.runbooks.custom.files.workspace_file import find_runbook_file, load_runbook
from nornir_etcd.spelling import use_option_names


def workspace_runbooks(app: typer.Typer, words: Sequence[str]) -> dict[Runbook, Runbook]:
    """Return the user's runbook for the command that these words call; nothing if the built-in one runs.

    If the user's file is broken, this writes the error to the output files, prints it and exits.
    """
    by_name = {vars(function)["command_name"]: function for function in commands().values()}
    command = by_name.get(" ".join(words[:2])) or by_name.get(" ".join(words[:1]))
    workspace = _workspace_of(words)
    file = find_runbook_file(workspace, command) if command and workspace else None
    if command is None or workspace is None or file is None:
        return {}
    if not {"--help", "-h"}.isdisjoint(words):  # Asking for help must not run a file.
        return {command: in_place_of(command, runbook(_without_steps), file)}
    try:
        with use_option_names(option_names()):
            replacement = in_place_of(command, load_runbook(file, workspace), file)
        declared_options(replacement)  # This refuses a parameter that has the name of an option.
    except InventoryError as error:
        # The text of the user's exception may quote a secret.
        write_usage_error(app, words, f"{file.path} cannot be run: see the command's output")
        exit_with_error(words, USAGE, str(error) if file.path in str(error) else f"{file.path}: {error}")
    return {command: replacement}


def _without_steps(_run: object) -> None:
    """Stand for the user's function in the help."""


def _workspace_of(words: Sequence[str]) -> Path | None:
    """Return the workspace whose files a command line asks for; None if it has none, or declines them."""
    parser = ArgumentParser(add_help=False, allow_abbrev=False, exit_on_error=False)
    parser.add_argument("--config", default=str(CommonOptions().config))
    parser.add_argument("--endpoints")
    parser.add_argument("--builtin", action="store_true")
    try:
        options, _ = parser.parse_known_args(words)
    except ArgumentError:  # Typer reports it.
        return None
    config = os.path.expanduser(options.config)  # noqa: PTH111 - Path fails on an unknown user
    has_workspace = os.path.exists(config) and not options.endpoints  # noqa: PTH110 - Path fails in a closed folder
    return Path(config).parent if has_workspace and not options.builtin else None
