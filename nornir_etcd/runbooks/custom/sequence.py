"""Runs a runbook's function on one cluster, and makes one report of all that it did."""

import logging
import traceback
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from datetime import UTC, datetime
from functools import partial
from inspect import unwrap
from pathlib import Path
from typing import Any, NamedTuple

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.engine.all_clusters import run_clusters
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.interruption import STOPPED_NOTE, advice_after_restore
from nornir_etcd.engine.one_cluster import nornir_of
from nornir_etcd.engine.options import FleetOptions, RunOptions
from nornir_etcd.engine.outcome import with_harm
from nornir_etcd.engine.restraint import users_code, within_runbook
from nornir_etcd.exceptions import NornirEtcdError, one_line
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.members import member_reports
from nornir_etcd.report.model import ClusterReport, Outcome, Report
from nornir_etcd.report.parts import is_one_command, merge_runbook_reports
from nornir_etcd.runbooks.custom.commands import bind_command
from nornir_etcd.runbooks.custom.files.workspace_file import RunbookFile, load_runbook
from nornir_etcd.runbooks.custom.run import Run
from nornir_etcd.runbooks.custom.session import CalledCommand, RunbookEnded, RunbookSession, Undone
from nornir_etcd.runbooks.custom.undone import with_undone
from nornir_etcd.runbooks.describing import describe_call
from nornir_etcd.workspace import workspace_folder

# `verify` does without the planners and actions, whose import would add a third to its start.
lazy from nornir_etcd.engine.changes import ChangeRunner, reread_if_degraded
lazy from nornir_etcd.engine.recording import run_as_job
lazy from nornir_etcd.plan.incidents import find_incidents
lazy from nornir_etcd.plan.outcome import harm
lazy from nornir_etcd.runbooks.custom.hosts import read_members
lazy from nornir_etcd.runbooks.custom.planned import undone_plan

logger = logging.getLogger(__name__)


class RunbookCall(NamedTuple):
    """The call of a runbook, as data that can be sent to another process.

    Attributes:
        runbook: the function that `@runbook` has returned, or the file that has it.
        user_arguments: the arguments of the user's function.
        shared: the arguments that commands within the runbook inherit.
        reads_only: whether the runbook has promised to change nothing.
        options_of: the command whose arguments the runbook takes, if any. A file runs in place of this command.
        adjust: see `CalledCommand`.
    """

    runbook: Callable[..., object] | RunbookFile
    user_arguments: Mapping[str, Any]
    shared: Mapping[str, Any]
    reads_only: bool
    options_of: Callable[..., Report] | None = None
    adjust: Callable[[Command], Command] | None = None


def run_runbook(call: RunbookCall, name: str, nr: Nornir) -> Report:
    """Run a runbook on the selected clusters, as a `Command` whose sequence calls its function.

    Args:
        call: the call. Its `shared` has all arguments that the user's function does not declare, such as `hosts`.
        name: the name for reports, events and locks.
        nr: Nornir with the inventory.
    """
    options = RunOptions().with_arguments(call.shared)
    described = Command()
    if call.options_of:
        declared = call.options_of.__annotations__
        described = describe_call(
            call.options_of, nr, **{key: call.shared[key] for key in call.shared if key in declared}
        )
    if isinstance(call.runbook, RunbookFile) and options.fleet.executor:
        call = call._replace(runbook=call.runbook.for_workers(workspace_folder(nr.inventory.defaults.data)))
    command = Command(
        name,
        implies=described.implies,
        surveys=described.surveys,
        hosts="with former" if described.hosts == "with former" else "members",
        locks=None if call.reads_only else Locks(),
        loads=partial(load_runbook, call.runbook) if isinstance(call.runbook, RunbookFile) else None,
        sequence=partial(run_steps, call._replace(shared=inherited_arguments(call.shared))),
    )
    # A command that retires clusters also runs on one that seems to be retired already.
    return run_clusters(command._replace(retires=command) if described.retires else command, nr, options)


def inherited_arguments(arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments that commands within a runbook inherit by name, and not through the run's options."""
    taken = {*RunOptions._fields, *FleetOptions._fields, "last"}
    return {name: value for name, value in arguments.items() if name not in taken and not callable(value)}


def run_steps(
    call: RunbookCall, _command: Command, nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext
) -> ClusterReport:
    """Call the runbook's function, and return the cluster's report.

    Raises:
        InventoryError: the runbook's file cannot be loaded.
    """
    file = call.runbook if isinstance(call.runbook, RunbookFile) else None
    runbook: Any = load_runbook(file, workspace_folder(inventory.defaults.data)) if file else call.runbook
    is_packaged = file is not None and file.is_packaged
    with ExitStack() as resources:
        limited = resources.enter_context(nornir_of(Command(), nr, inventory, cluster, run))

        def work(job: RunContext) -> ClusterReport:
            session = RunbookSession(limited, inventory, cluster, job, call.shared, call.reads_only, resources)
            session.function = runbook.__name__
            session.is_packaged = is_packaged
            session.called = call.options_of and CalledCommand(runbook.options_of, call.options_of, call.adjust)
            return _run_function(runbook.steps, call.user_arguments, session)

        # A packaged runbook takes the locks once, so its record can end with them, without another round trip.
        report = work(run) if is_packaged else run_as_job(limited, run, work)
    if file is None or is_packaged:
        return report
    notes = [f"{file.path} ran in place of the built-in runbook", *report.notes]
    return report.model_copy(update={"runbook_files": [file.path], "notes": notes})


def _run_function(steps: Any, arguments: Mapping[str, Any], session: RunbookSession) -> ClusterReport:
    errors = [_error_of(partial(steps, Run(session), **arguments), steps, session)]
    finish_plans = partial(session.finish_plans, needs_locks=True)
    ends: list[Callable[[], object]] = [session.close_loops, *session.endings, finish_plans]
    ends.append(partial(_report_unused_command, session))
    errors += [_error_of(end, steps, session) for end in ends]
    for error in filter(None, errors):
        session.add_part(session.part(Outcome.FAILED, error=error))
    session.end_steps()
    return _final_report(session)


def _error_of(work: Callable[[], object], steps: Any, session: RunbookSession) -> str:
    """Call the user's function `steps`, or finish what it has left. Return the error as one line; empty if none."""
    try:
        with users_code(dry_run=session.run.dry_run), within_runbook():
            work()
    except RunbookEnded:
        return ""
    except (Exception, SystemExit) as error:  # A user's code may raise anything.
        if session.is_packaged:  # The line of a file that the user has never seen would explain nothing.
            raise
        session.is_stopped = True
        session.has_raised = True
        logger.exception("runbook %s on cluster %s", session.run.name, session.cluster.name)
        frames = traceback.extract_tb(error.__traceback__)
        user_frames = [frame for frame in frames if frame.filename == unwrap(steps).__code__.co_filename]
        place = (
            f"{Path(user_frames[-1].filename).name} line {user_frames[-1].lineno}" if user_frames else session.run.name
        )
        text = one_line(Exception(error))
        text = text if isinstance(error, NornirEtcdError) else f"{type(error).__name__}: {text}; see the log"
        return f"{session.cluster.name}: {place}: {text}"
    return ""


def _report_unused_command(session: RunbookSession) -> None:
    """If the runbook has ended without running the command that it stands for, report what that would have done."""
    called = session.called
    if called is None or session.has_failed or session.is_cut_off:
        return
    name = vars(called.function).get("command_name")
    if name is None or name in session.commands:
        return
    bound = bind_command(session, called.in_file, {})
    command, cluster, run = bound
    undone = Undone(name, run.scope, f"all of {name}", f"the runbook must call `run.plan({called.in_file.__name__})`")
    if command.plans and command.sequence is None:
        silent = run._replace(dry_run=True, options=run.options._replace(events=None))
        with nornir_of(command, session.nr, session.inventory, cluster, silent) as nr:
            planned = ChangeRunner(command._replace(asks=()), command.plans).prepare(nr, cluster, silent).plan
        if not planned.refusals:
            if not planned.steps:
                return
            undone = undone._replace(work=undone_plan(bound, planned.waves).work)
    session.undone.append(undone)


def _final_report(session: RunbookSession) -> ClusterReport:
    """Combine the reports of all parts of the runbook. Observe the members again if their state may be outdated."""
    parts = session.parts
    degradation = ""
    is_changed = session.is_stale and not session.run.dry_run and not is_one_command(parts)
    has_failed_at_work = session.has_failed and session.first_state is not None
    if is_changed or has_failed_at_work or not any(part.members or part.is_retired for part in parts):
        parts = [part.model_copy(update={"findings": [], "hidden": []}) if is_changed else part for part in parts]
        situation = read_members(session)
        if session.first_state is not None and not session.has_failed:
            situation = reread_if_degraded(Command(session.run.name), session.first_state, situation)
            degradation = harm(session.first_state, situation.state)
        now = datetime.now(tz=UTC)
        members = member_reports(session.cluster, situation.observation, changed=(), now=now)
        incidents = find_incidents(session.first_state, situation.state) if session.first_state else []
        name = session.cluster.name
        parts.append(ClusterReport(name=name, outcome=Outcome.CHECKED, members=members, setbacks=incidents))
    notes = []
    if session.is_cut_off and not session.has_failed:
        advice = advice_after_restore(parts)
        notes.append(f"stopped between two steps, as requested; {advice}" if advice else STOPPED_NOTE)
    notes += session.cordoned.values()
    report = merge_runbook_reports(parts, notes, reads_only=session.reads_only)
    if session.has_question:
        report = report.model_copy(update={"confirmations": list(dict.fromkeys([*report.confirmations, "--yes"]))})
    return with_undone(with_harm(report, degradation), session)
