"""The command line: its commands, options, questions and output.

Typer needs the signature of every command for `--help` and for completion, and both must be quick. But the work of a
command needs Nornir, paramiko and pydantic, which take several times as long to load as the rest. So a command has two
halves. Its signature and help text stand in `main`, or in the module with the command's name, and load no heavy
package. Its work stands in `handlers/`, which the command imports only when it runs.

For example, `nornir-etcd backup prune --dry-run` calls `backup.prune`, which imports `handlers.backup` and calls
`prune_backups`. Most commands are runbooks and have no module here: for `nornir-etcd verify`, `command.command` makes
the options from the arguments of `runbooks.verify`, and `handlers.runbook` runs it and prints the report.

Begin reading at `main`, then `command`. The modules `endpoints`, `fleet`, `last_run`, `progress` and `run_outputs`
load heavy packages too, so a module with a command's signature must not import them.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

from nornir_etcd.cli.interrupt import UNCHANGED, on_interrupt
from nornir_etcd.engine.restraint import begin_script, hold_dry_run

if TYPE_CHECKING:
    from nornir_etcd.report.model import Report

__all__ = ["script"]


def script(runbook: Callable[..., Report]) -> None:
    """Run a runbook as a script, with the options, report and exit code of `nornir-etcd`.

    Args:
        runbook: a runbook from `nornir_etcd`, or your own function with some of the same keywords.
    """
    begin_script()
    on_interrupt(UNCHANGED)
    hold_dry_run(sys.argv[1:])
    from nornir_etcd.cli.command import run_as_script  # noqa: PLC0415 - Ctrl-C must work while Typer loads

    run_as_script(runbook)
