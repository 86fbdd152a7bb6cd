"""Turns a runbook into a command: reads the options, runs it, prints the report and sets the exit code."""

from __future__ import annotations

import atexit
import gc
import logging
import os
import re
import sys
from collections.abc import Callable, Mapping
from contextlib import nullcontext
from inspect import Parameter, Signature, cleandoc
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING, Any

import typer

from nornir_etcd.cli import prompts
from nornir_etcd.cli.help import CommandWithHelp, GroupWithHelp
from nornir_etcd.cli.interrupt import UNCHANGED, finish_report, on_interrupt
from nornir_etcd.cli.lockfile import LockHeld, hold_lock_file
from nornir_etcd.cli.options import (
    CommonOptions,
    source_file,
    split_pairs,
)
from nornir_etcd.cli.parameters import option_names, option_values, typer_parameters, user_argument_names
from nornir_etcd.cli.streams import guard_streams, stdout_error
from nornir_etcd.cli.words import preprocess_arguments
from nornir_etcd.cli.wrong_usage import WRONG_USAGE, write_usage_error
from nornir_etcd.engine.restraint import MAIN_SCRIPT
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.report.exit_codes import NAGIOS_UNKNOWN, NOT_CHECKED, USAGE
from nornir_etcd.spelling import use_option_names

if TYPE_CHECKING:
    from nornir_etcd.report.model import Report


logger = logging.getLogger(__name__)

_SHORT_RUNS = tuple(
    f"nornir_etcd.runbooks.{name}" for name in ("verify", "deploy", "backup", "certs_status", "members_status")
)
"""Commands that read all hosts, and often nothing else. For them, the time of a login matters."""
_CHANGING_COMMANDS = {
    "init",
    "adopt",
    "safe-to-stop",
    "hosts trust",
    "images push",
    "images load",
    "backup prune",
    "lab up",
    "lab down",
}
"""The commands without a report whose work is done even if their output is lost."""
_FURTHER_OPTIONS = {
    "executor": "--dask",
    "accept_unknown": "--accept-unknown",
    "skip_unfinished": "--skip-unfinished",
    "yes": "--yes",
}
"""The options for the arguments that no built-in command has under the same name."""
CONTEXT_SETTINGS = {"help_option_names": ["--help", "-h"]}
"""Typer's `context_settings` for `nornir-etcd` and for scripts."""


def command(runbook: Callable[..., Report]) -> Callable[..., None]:
    """Return a Typer command that runs a runbook, prints its report and exits with its code.

    Args:
        runbook: takes Nornir, and some of the arguments of `nornir_etcd.runbooks`, which become options.
    """
    options = typer_parameters(runbook)

    def run(**typed: Any) -> None:
        MAIN_SCRIPT.allow_commands()
        values = option_values(options, typed)
        session = CommonOptions(**{name: values.pop(name) for name in CommonOptions._fields if name in values})
        if session.show_settings:
            from nornir_etcd.cli.handlers.settings import print_settings

            print_settings(session, values)
            return
        raise _RunbookExit(_run_and_print(runbook, session, values))

    # Typer reads the options from the signature, and their types from the annotations.
    run.__signature__ = Signature(options)  # type: ignore[attr-defined]  # as functools.wraps leaves it
    run.__annotations__ = {option.name: option.annotation for option in options}
    run.__doc__ = cleandoc(runbook.__doc__ or "").partition("\nArgs:")[0]
    run.runbook = runbook  # type: ignore[attr-defined]  # for `write_usage_error`
    return run


def commands(help_text: str, runbooks: Mapping[str, Callable[..., Report]]) -> typer.Typer:
    """Return a Typer application with a subcommand for each runbook.

    Args:
        help_text: the description that --help shows.
        runbooks: the runbooks, by the names of their subcommands.
    """
    app = typer.Typer(cls=GroupWithHelp, description=help_text, no_args_is_help=True, rich_markup_mode=None)
    for name, runbook in runbooks.items():
        app.command(name, cls=CommandWithHelp)(command(runbook))
    return app


def group(runbook: Callable[..., Report], subcommands: Mapping[str, Callable[..., Report]]) -> typer.Typer:
    """Return a Typer application that is a command itself and also has subcommands, such as `certs`.

    Args:
        runbook: the runbook that runs if no subcommand is given.
        subcommands: the other runbooks, by the names of their subcommands.
    """
    run_alone = command(runbook)

    def run(context: typer.Context, **values: Any) -> None:
        if context.invoked_subcommand is None:
            run_alone(**values)
        if any(str(getattr(context.get_parameter_source(name), "name", "")) == "COMMANDLINE" for name in values):
            context.fail(f"put the options after '{context.invoked_subcommand}'")

    options: Signature = run_alone.__signature__  # type: ignore[attr-defined]  # as `command` made it
    context = Parameter("context", Parameter.POSITIONAL_OR_KEYWORD, annotation=typer.Context)
    run.__signature__ = options.replace(parameters=[context, *options.parameters.values()])  # type: ignore[attr-defined]
    run.__annotations__ = {"context": typer.Context, **run_alone.__annotations__}
    run.runbook = runbook  # type: ignore[attr-defined]  # for `write_usage_error`
    app = commands(run_alone.__doc__ or "", subcommands)
    app.callback(invoke_without_command=True, no_args_is_help=False)(run)
    return app


class _RunbookExit(SystemExit):
    """The exit of a runbook's command. Unlike Typer's own exits, its code already follows --exit-style."""


def run_app(app: typer.Typer) -> None:
    """Run a Typer application with the arguments of this process.

    A usage error is written to the output files, and follows --exit-style. Typer exits on such an error before it has
    parsed the options, so they are looked up in the raw arguments.
    """
    guard_streams()
    _correct_environment()
    words, warnings = preprocess_arguments(app, sys.argv[1:])
    for warning in warnings:
        prompts.warn(warning)
    try:
        with use_option_names(option_names() | _FURTHER_OPTIONS):
            app(words)
    except _RunbookExit:
        raise
    except SystemExit as end:
        if error := stdout_error():
            prompts.print_errors(USAGE, f"stdout cannot be written: {error}")
            if not end.code and _CHANGING_COMMANDS.isdisjoint({" ".join(words[:1]), " ".join(words[:2])}):
                raise SystemExit(USAGE) from end
        if end.code != USAGE:
            raise
        write_usage_error(app, words)
        if "--exit-style=nagios" in words or ("--exit-style", "nagios") in pairwise(words):
            raise SystemExit(prompts.print_failure("nagios", USAGE, WRONG_USAGE)) from end
        raise


def _correct_environment() -> None:
    """Remove an invalid COLUMNS from the environment, and expand ~ in the XDG variables.

    An invalid width would leave the output empty. systemd and cron do not expand ~, so the program would create a
    folder with that name.
    """
    if not re.fullmatch("[1-9][0-9]{0,4}", os.environ.get("COLUMNS", "")):
        os.environ.pop("COLUMNS", None)
    for name in ("XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME"):
        if name in os.environ:
            os.environ[name] = os.path.expanduser(os.environ[name])  # noqa: PTH111 - Path fails on an unknown user


def rarely_collect_garbage() -> None:
    """Tune garbage collection for a short process. By default it takes a third of the CPU time.

    Imports create some 100,000 objects that live until the end. By default, Python scans them repeatedly, and once more
    at exit. It does not scan frozen objects. The scan at exit alone would add 9 % to a `verify`. In return, garbage
    stays longer, which costs about 60 MiB with a thousand hosts.
    """
    gc.set_threshold(300_000, 10, 10)  # `verify` of three hosts stays below this threshold. One scan takes 0.05 s.
    atexit.register(gc.freeze)


def run_as_script(runbook: Callable[..., Report]) -> None:
    """Run one runbook as a whole command line. This is the implementation of `nornir_etcd.cli.script`."""
    app = typer.Typer(add_completion=False, pretty_exceptions_enable=False, rich_markup_mode=None)
    with prompts.exit_on_error():
        app.command(cls=CommandWithHelp, context_settings=CONTEXT_SETTINGS)(command(runbook))
    rarely_collect_garbage()
    run_app(app)


def _run_and_print(runbook: Callable[..., Report], session: CommonOptions, values: Mapping[str, Any]) -> int:
    """Run a runbook, write and print its report, and return the exit code."""
    from nornir_etcd.cli import last_run
    from nornir_etcd.cli.handlers.startup import check_command_options, load_nornir
    from nornir_etcd.cli.run_outputs import RunOutputs

    user_arguments = {name: values[name] for name in user_argument_names(runbook)}
    values = {name: value for name, value in values.items() if name not in user_arguments}
    # Only `usage --from FILE` needs no inventory. The other commands that take --from have --dry-run.
    needs_hosts = "dry_run" in values or not source_file(values)
    logging.lastResort = logging.NullHandler()  # Messages from Nornir and paramiko belong only in the log.
    style = session.exit_style
    outputs = RunOutputs(runbook, session, values)
    try:
        if session.only_changes:
            last_run.check_report_path(session.only_changes)
        check_command_options(session, values)
        with hold_lock_file(session.lock) if session.lock else nullcontext():
            on_interrupt(UNCHANGED, save=outputs.write_interruption)
            nr = load_nornir(session, needs_hosts=needs_hosts)
            if _reads_all_hosts_from_here(runbook, session, values):
                from nornir_etcd.engine.early_logins import begin_logins

                begin_logins(nr, dict(split_pairs("--set", values.get("overrides"))))
            # This import loads rich and the checks, while the logins are under way.
            from nornir_etcd.cli.handlers.runbook import run_and_report

            return run_and_report(runbook, session, nr, values, user_arguments, outputs=outputs)
    except LockHeld as error:
        return prompts.print_failure(style, NOT_CHECKED, str(error))
    except NornirEtcdError as error:
        lines = str(error).split("\n")
        saved_error = "; ".join(lines)
    except Exception as error:  # A bug gets one line on stderr, and its traceback goes to the log.
        logger.exception("the run ended early")
        lines = [f"internal error: {type(error).__name__}: {' '.join(str(error).split())}; see the log"]
        saved_error = f"internal error: {type(error).__name__}; see the log"  # Its text may quote a secret.
    finish_report(NAGIOS_UNKNOWN if style == "nagios" else USAGE, saved_error)
    is_new = outputs.write_error(saved_error)
    if not is_new and style != "nagios" and not prompts.is_interactive():
        return USAGE
    return prompts.print_failure(style, USAGE, *lines)


def _reads_all_hosts_from_here(
    runbook: Callable[..., Report], session: CommonOptions, values: Mapping[str, Any]
) -> bool:
    """Whether it is certain that this process logs in to every member's host, with the present working directory."""
    is_limited = session.filters or session.endpoints or values.get("hosts") or values.get("ssh")  # --no-ssh
    is_elsewhere = session.processes or session.dask or session.workspace().resolve() != Path.cwd()
    return runbook.__module__ in _SHORT_RUNS and not is_limited and not is_elsewhere
