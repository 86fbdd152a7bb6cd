"""Runs a runbook for the command line: shows its progress, writes the output files, and prints the report."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from inspect import signature
from pathlib import Path
from typing import Any

from nornir.core import Nornir

from nornir_etcd.cli import last_run, prompts
from nornir_etcd.cli.fleet import JsonLinesWriter, executor_for, interrupt_workers
from nornir_etcd.cli.handlers.arguments import arguments_for
from nornir_etcd.cli.interrupt import RERUN_ADVICE, UNCHANGED, finish_report, is_stop_requested, on_interrupt
from nornir_etcd.cli.options import CommonOptions
from nornir_etcd.cli.progress import ProgressProcessor, ResultProcessor
from nornir_etcd.cli.run_outputs import RunOutputs
from nornir_etcd.cli.streams import stdout_error
from nornir_etcd.engine.interruption import RunInterrupted
from nornir_etcd.engine.restraint import users_code
from nornir_etcd.report.advised_commands import with_config
from nornir_etcd.report.console import print_report
from nornir_etcd.report.events import broadcast_to
from nornir_etcd.report.exit_codes import INTERRUPTED, NAGIOS_UNKNOWN, USAGE, status_line
from nornir_etcd.report.model import Report, Severity
from nornir_etcd.report.news import is_change
from nornir_etcd.report.outputs import write_outputs
from nornir_etcd.report.problems import verdict
from nornir_etcd.report.summary import exit_code
from nornir_etcd.report.undelete.attention import attention_counts
from nornir_etcd.workspace import change_directory


def run_and_report(
    runbook: Callable[..., Report],
    session: CommonOptions,
    nr: Nornir,
    values: Mapping[str, Any],
    user_arguments: dict[str, Any],
    *,
    outputs: RunOutputs,
) -> int:
    """Run a runbook, then write and print its report. Return the exit code.

    The caller holds the file of --lock, if there is one, so that no other run writes the same output files meanwhile.

    Args:
        runbook: the runbook to run.
        session: the options that all runbooks share.
        nr: Nornir with the loaded inventory.
        values: the values of the runbook's options, by argument name.
        user_arguments: the arguments that a user's `@runbook` has added. They are passed on unchanged.
        outputs: the record of what was written, which the caller needs if this function raises an error.
    """
    is_shipped = runbook.__module__.startswith("nornir_etcd.runbooks") or hasattr(runbook, "steps")
    dry_run = bool(values.get("dry_run"))
    if dry_run:  # A user's function may not pass the argument on to its tasks.
        nr.data.dry_run = True
    only_reads = dry_run or (is_shipped and "dry_run" not in signature(runbook).parameters)
    interruption = ""
    then = UNCHANGED if only_reads else RERUN_ADVICE
    stream = JsonLinesWriter(session.output or [], whole=session.verbose or bool(session.only_changes))
    outputs.stream = stream
    with (
        executor_for(session.processes, session.dask) as executor,
        show_progress(session, nr, then, outputs.write_interruption) as nr_with_progress,
    ):
        fleet = {"executor": executor, "results": stream if stream.paths else None}
        arguments = arguments_for(runbook, nr_with_progress, session, {**values, **fleet}) | user_arguments
        if events := arguments.get("events"):
            arguments["events"] = broadcast_to(events, outputs.note_event)
        try:
            with change_directory(session.workspace()), users_code(dry_run=dry_run):
                report = runbook(nr_with_progress, **arguments)
        except RunInterrupted as error:
            report = error.report
            interruption = _interruption_line(error, "" if is_shipped else runbook.__name__)
        if interruption:
            finish_report(INTERRUPTED, "the report is incomplete")
        else:
            finish_report(exit_code(report, session.exit_style), "the run has ended, but its report is incomplete")
    report = stream.with_full_reports(report)
    if stream.has_begun:
        session = session._replace(output=[path for path in session.output or [] if path not in stream.paths])
    if session.config != CommonOptions().config:
        report = with_config(report, session.config)
    if interruption:  # The report of an interrupted run is incomplete, so --only-changes must not keep it.
        session = session._replace(only_changes=None)
    outputs.has_report = True
    code = _write_and_print(session, report, stream.failures)
    code = _code_with_stdout(code, session.exit_style, is_only_product=bool(only_reads) and not outputs.has_files)
    if interruption:
        return prompts.print_failure(session.exit_style, INTERRUPTED, interruption)
    if is_stop_requested() and not any(cluster.stopped for cluster in report.clusters):
        prompts.warn(f"the signal has stopped nothing: {report.runbook} is complete")
    return code


def _code_with_stdout(code: int, style: str, *, is_only_product: bool) -> int:
    """Say so if the report could not be printed, and return the exit code. A change must not seem to have failed."""
    if error := stdout_error():
        prompts.print_errors(code, f"stdout cannot be written: {error}")
        if is_only_product and not code:
            return NAGIOS_UNKNOWN if style == "nagios" else USAGE
    return code


def _interruption_line(error: RunInterrupted, function: str) -> str:
    """Return what a signal has left undone; empty if nothing. `function` names a user's code that called the run."""
    if not error.is_complete:
        return f"interrupted; {error.advice or RERUN_ADVICE}"
    if function:
        return f"interrupted; {error.report.runbook} has run to its end, and any code after it in {function} has not"
    return ""


@contextmanager
def show_progress(
    session: CommonOptions, nr: Nornir, then: str = UNCHANGED, save: Callable[[str], None] = lambda _: None
) -> Iterator[Nornir]:
    """Yield Nornir with a processor that shows progress or, with -v, every task result. Also handle signals.

    Args:
        session: the options that all runbooks share.
        nr: Nornir from `load_nornir`.
        then: the text to print on Ctrl-C, after the tasks in progress.
        save: a function that writes that line to the output files, if the process ends at once.
    """
    results = [ResultProcessor()] if session.verbose and session.may_print_results else []
    with ProgressProcessor(drawn=not results) as progress:

        def finish() -> bool:
            if not progress.finish():
                return False
            interrupt_workers()
            return True

        on_interrupt(then, progress.interrupted, finish=finish, save=save)
        yield nr.with_processors([*nr.processors, *results, progress])


def _write_and_print(session: CommonOptions, report: Report, unwritten: Mapping[Path, str]) -> int:
    """Write and print the report, and return the exit code."""
    failures = [f"--output: {path}: {reason}" for path, reason in unwritten.items()]
    failures += write_outputs(session.output or [], report)
    code = exit_code(report, session.exit_style)
    if failures and not report.changed:
        code = prompts.print_failure(session.exit_style, USAGE, *failures)
    else:
        prompts.print_errors(code, *failures)  # A change keeps its exit code, so that nobody repeats it.
        if session.exit_style == "nagios":
            prompts.print_line(status_line(code, verdict(report)[1]))
    has_problems = bool(code or report.count(Severity.WARNING) or attention_counts(report.clusters))
    if session.only_changes:
        with last_run.news_since(session.only_changes, report) as news:
            for line in news:
                prompts.print_line(line)
            if news and has_problems:
                prompts.print_line("")
                print_report(report, verbose=session.verbose)
    elif has_problems or not session.quiet or any(map(is_change, report.plan)):
        print_report(report, verbose=session.verbose)
    return code
