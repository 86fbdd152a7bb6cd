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
from inspect import Parameter, Signature, cleandoc, signature
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING, Any

import typer

from nornir_etcd.cli import prompts
from nornir_etcd.cli.help import CommandWithHelp, GroupWithHelp
from nornir_etcd.cli.interrupt import CONTINUES, UNCHANGED, on_interrupt
from nornir_etcd.cli.lockfile import LockHeld, locked
from nornir_etcd.cli.options import (
    CommonOptions,
    arguments_for,
    check_command_options,
    source_file,
    split_pairs,
)
from nornir_etcd.cli.parameters import offered, option_names, option_values, own_arguments
from nornir_etcd.cli.streams import outlive_readers
from nornir_etcd.cli.words import read_words
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.report.exit_codes import INTERRUPTED, NOT_CHECKED, USAGE
from nornir_etcd.spelling import spelled_as_options

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


logger = logging.getLogger(__name__)

_SHORT_RUNS = ("nornir_etcd.runbooks.verify", "nornir_etcd.runbooks.deploy")
"""Commands that read all hosts, and often nothing else. For them, the time of a login matters."""
SETTINGS = {"help_option_names": ["--help", "-h"]}
"""Typer's settings for a whole command line."""


def command(runbook: Callable[..., Report]) -> Callable[..., None]:
    """Return a Typer command that runs a runbook, prints its report and exits with its code.

    Args:
        runbook: takes Nornir, and some of the arguments of `nornir_etcd.runbooks`, which become options.
    """
    options = offered(runbook)

    def run(**typed: Any) -> None:
        values = option_values(options, typed)
        session = CommonOptions(**{name: values.pop(name) for name in CommonOptions._fields if name in values})
        raise _Ended(_run_and_print(runbook, session, values))

    # Typer reads the options from the signature, and their types from the annotations.
    run.__signature__ = Signature(options)  # type: ignore[attr-defined]  # as functools.wraps leaves it
    run.__annotations__ = {option.name: option.annotation for option in options}
    run.__doc__ = cleandoc(runbook.__doc__ or "").partition("\nArgs:")[0]
    return run


def commands(help_text: str, runbooks: Mapping[str, Callable[..., Report]]) -> typer.Typer:
    """Return a Typer application with a subcommand for each runbook.

    Args:
        help_text: shown by --help.
        runbooks: by subcommand.
    """
    app = typer.Typer(cls=GroupWithHelp, help=help_text, no_args_is_help=True, rich_markup_mode=None)
    for name, runbook in runbooks.items():
        app.command(name, cls=CommandWithHelp)(command(runbook))
    return app


def group(runbook: Callable[..., Report], subcommands: Mapping[str, Callable[..., Report]]) -> typer.Typer:
    """Return a Typer application that runs a runbook, or another one if a subcommand is given.

    Args:
        runbook: runs without a subcommand.
        subcommands: runbooks by subcommand.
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
    app = commands(run_alone.__doc__ or "", subcommands)
    app.callback(invoke_without_command=True, no_args_is_help=False)(run)
    return app


class _Ended(SystemExit):
    """The command has finished. The exit code already follows --exit-style."""


def run_app(app: typer.Typer) -> None:
    """Run a command line. With --exit-style=nagios, usage errors follow that style too.

    Typer exits on a usage error before it has parsed the options.
    """
    outlive_readers()
    _read_environment()
    words, warnings = read_words(app, sys.argv[1:])
    for warning in warnings:
        prompts.warn(warning)
    try:
        with spelled_as_options({**option_names(), "executor": "--dask", "accept_unknown": "--accept-unknown"}):
            app(words)
    except _Ended:
        raise
    except SystemExit as end:
        if end.code == USAGE and ("--exit-style=nagios" in words or ("--exit-style", "nagios") in pairwise(words)):
            raise SystemExit(_print_failure("nagios", USAGE, "wrong usage: see --help")) from end
        raise


def _read_environment() -> None:
    """Correct variables that would leave the output empty, or create a folder called ~. Units and cron expand no ~."""
    if not re.fullmatch("[1-9][0-9]{0,4}", os.environ.get("COLUMNS", "")):
        os.environ.pop("COLUMNS", None)
    for name in ("XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME"):
        if name in os.environ:
            os.environ[name] = os.path.expanduser(os.environ[name])  # noqa: PTH111 - Path fails on an unknown user


def rarely_collect_garbage() -> None:
    """Tune garbage collection for a short process. By default it takes a third of the CPU time.

    Imports create some 100,000 objects that live until the end. By default (700, 10, 10), Python scans them repeatedly,
    and once more at exit. It does not scan frozen objects.
    """
    gc.set_threshold(300_000, 10, 10)  # `verify` of three hosts stays below; one scan takes 0.05 s
    atexit.register(gc.freeze)


def run_as_script(runbook: Callable[..., Report]) -> None:
    """Do the work of `nornir_etcd.cli.script`."""
    app = typer.Typer(add_completion=False, pretty_exceptions_enable=False, rich_markup_mode=None)
    with prompts.errors_reported():
        app.command(cls=CommandWithHelp, context_settings=SETTINGS)(command(runbook))
    rarely_collect_garbage()
    run_app(app)


def _run_and_print(runbook: Callable[..., Report], session: CommonOptions, values: Mapping[str, Any]) -> int:
    """Run a runbook, write and print its report, and return the exit code."""
    own = {name: values[name] for name in own_arguments(runbook)}
    values = {name: value for name, value in values.items() if name not in own}
    needs_hosts = "dry_run" in values or not source_file(values)  # a file alone can only be counted
    logging.lastResort = logging.NullHandler()  # messages from Nornir and paramiko belong only in the log
    style = session.exit_style
    last_report = None
    try:
        if session.only_changes:
            from nornir_etcd.cli.last_run import checked

            last_report = checked(session.only_changes)
        check_command_options(session, values)
        with locked(session.lock) if session.lock else nullcontext():
            nr = session.nornir(needs_hosts=needs_hosts)
            if _reads_all_hosts_from_here(runbook, session, values):
                from nornir_etcd.engine.early_logins import begin_logins

                begin_logins(nr, dict(split_pairs("--set", values.get("overrides"))))
            code, interrupted = _run_locked(runbook, session, nr, values, own)
        return _print_failure(style, INTERRUPTED, f"interrupted; {CONTINUES}") if interrupted else code
    except LockHeld as error:
        return _print_failure(style, NOT_CHECKED, str(error))
    except NornirEtcdError as error:
        lines = str(error).split("\n")
    except Exception as error:  # a bug: one line here, the traceback in the log
        logger.exception("the run ended early")
        lines = [f"internal error: {type(error).__name__}: {' '.join(str(error).split())}; see the log"]
    from nornir_etcd.cli.last_run import is_new_failure

    is_known = last_report and not is_new_failure(last_report, runbook.__name__, lines)
    return USAGE if is_known and style != "nagios" and not prompts.is_there() else _print_failure(style, USAGE, *lines)


def _reads_all_hosts_from_here(
    runbook: Callable[..., Report], session: CommonOptions, values: Mapping[str, Any]
) -> bool:
    """Whether it is certain that this process logs in to every member's host, with the present working directory."""
    is_limited = session.filters or session.endpoints or values.get("hosts") or values.get("ssh")  # --no-ssh
    is_elsewhere = session.processes or session.dask or session.workspace().resolve() != Path.cwd()
    return runbook.__module__ in _SHORT_RUNS and not is_limited and not is_elsewhere


def _run_locked(
    runbook: Callable[..., Report],
    session: CommonOptions,
    nr: Nornir,
    values: Mapping[str, Any],
    own: dict[str, Any],
) -> tuple[int, bool]:
    """Run and report, before another run may write the same files. Return the exit code, and if it was interrupted."""
    from nornir_etcd.cli.fleet import Lines, executor_for
    from nornir_etcd.engine.interruption import RunInterrupted
    from nornir_etcd.report.advised_commands import with_config
    from nornir_etcd.workspace import working_in

    is_shipped = runbook.__module__.startswith("nornir_etcd.runbooks") or hasattr(runbook, "steps")
    only_reads = values.get("dry_run") or (is_shipped and "dry_run" not in signature(runbook).parameters)
    interrupted = False
    stream = Lines(session.output or [], whole=session.verbose or bool(session.only_changes))
    with (
        executor_for(session.processes, session.dask) as executor,
        session.with_progress(nr, UNCHANGED if only_reads else CONTINUES) as shown,
    ):
        fleet = {"executor": executor, "results": stream if stream.paths else None}
        arguments = arguments_for(runbook, shown, session, {**values, **fleet}) | own
        try:
            with working_in(session.workspace()):
                report = runbook(shown, **arguments)
        except RunInterrupted as error:
            report = error.report
            interrupted = True
    on_interrupt("the run was complete, but its report is not")
    report = stream.completed(report)
    if stream.has_begun:
        session = session._replace(output=[path for path in session.output or [] if path not in stream.paths])
    if session.config != CommonOptions().config:
        report = with_config(report, session.config)
    if interrupted:  # its report shows nothing about the clusters
        session = session._replace(only_changes=None)
    return _finish(session, report, stream.failures), interrupted


def _finish(session: CommonOptions, report: Report, unwritten: Mapping[Path, str]) -> int:
    """Write and print the report, and return the exit code."""
    from nornir_etcd.cli import last_run
    from nornir_etcd.report.console import print_report
    from nornir_etcd.report.exit_codes import exit_code, status_line
    from nornir_etcd.report.model import Severity
    from nornir_etcd.report.news import is_change
    from nornir_etcd.report.outputs import write_outputs
    from nornir_etcd.report.problems import verdict
    from nornir_etcd.report.undelete.attention import attention_counts

    failures = [f"--output: {path}: {reason}" for path, reason in unwritten.items()]
    failures += write_outputs(session.output or [], report)
    code = exit_code(report, session.exit_style)
    if failures:
        code = _print_failure(session.exit_style, USAGE, *failures)
    elif session.exit_style == "nagios":
        prompts.say(status_line(code, verdict(report)[1]))
    has_problems = bool(code or report.count(Severity.WARNING) or attention_counts(report.clusters))
    if session.only_changes:
        with last_run.news_since(session.only_changes, report) as news:
            for line in news:
                prompts.say(line)
            if news and has_problems:
                prompts.say("")
                print_report(report, verbose=session.verbose)
    elif has_problems or not session.quiet or any(map(is_change, report.plan)):
        print_report(report, verbose=session.verbose)
    return code


def _print_failure(style: str, code: int, *lines: str) -> int:
    """Print why the report is missing or incomplete, and return the exit code: 3 (unknown) for Nagios."""
    prompts.refuse(code, *lines)
    if style != "nagios":
        return code
    from nornir_etcd.report.exit_codes import NAGIOS_UNKNOWN, status_line

    prompts.say(status_line(NAGIOS_UNKNOWN, "; ".join(lines)))
    return NAGIOS_UNKNOWN
