"""Runs a user's function on one cluster, and makes one report of all that it did."""

import logging
import traceback
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from nornir.core import Nornir
from nornir.core.inventory import Inventory

from nornir_etcd.engine.all_clusters import run_clusters
from nornir_etcd.engine.changes import STOPPED_NOTE, reread_if_degraded
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.interruption import advice_after_restore
from nornir_etcd.engine.isolation import users_code
from nornir_etcd.engine.one_cluster import nornir_of
from nornir_etcd.engine.options import FleetOptions, RunOptions
from nornir_etcd.engine.outcome import with_harm
from nornir_etcd.engine.recording import run_as_job
from nornir_etcd.exceptions import NornirEtcdError, one_line
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.plan.incidents import find_incidents
from nornir_etcd.plan.outcome import harm
from nornir_etcd.report.members import member_reports
from nornir_etcd.report.model import ClusterReport, Outcome, Report
from nornir_etcd.report.parts import merge_runbook_reports
from nornir_etcd.runbooks.calling import describe_call
from nornir_etcd.runbooks.custom.files.workspace_file import RunbookFile, load_runbook
from nornir_etcd.runbooks.custom.hosts import read_members
from nornir_etcd.runbooks.custom.run import Run
from nornir_etcd.runbooks.custom.session import CalledCommand, RunbookEnded, RunbookSession
from nornir_etcd.workspace import workspace_folder

logger = logging.getLogger(__name__)


class RunbookCall(NamedTuple):
    """The call of a user's runbook, as data that can be sent to another process.

    Attributes:
        runbook: the function that `@runbook` has returned, or the workspace's file that has it.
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
    """Run a user's runbook on the selected clusters, as a `Command` whose sequence calls the user's function.

    Args:
        call: the call. Its `shared` has all arguments that the user's function does not declare, such as `hosts`.
        name: the name for reports, events and locks.
        nr: Nornir with the inventory.
    """
    command_arguments = {name: value for name, value in call.shared.items() if name != "accept_unknown"}
    command = Command(
        name,
        implies=describe_call(call.options_of, nr, **command_arguments).implies if call.options_of else {},
        locks=None if call.reads_only else Locks(),
        loads=partial(load_runbook, call.runbook) if isinstance(call.runbook, RunbookFile) else None,
        sequence=partial(run_steps, call._replace(shared=inherited_arguments(call.shared))),
    )
    return run_clusters(command, nr, RunOptions().with_arguments(call.shared))


def inherited_arguments(arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments that commands within a runbook inherit by name, and not through the run's options."""
    taken = {*RunOptions._fields, *FleetOptions._fields, "last"}
    return {name: value for name, value in arguments.items() if name not in taken and not callable(value)}


def run_steps(
    call: RunbookCall, command: Command, nr: Nornir, inventory: Inventory, cluster: Cluster, run: RunContext
) -> ClusterReport:
    """Call the user's function, and return the cluster's report.

    Raises:
        InventoryError: the runbook's file cannot be loaded.
    """
    runbook: Any = call.runbook
    called = None
    files = []
    if isinstance(runbook, RunbookFile) and call.options_of:
        files.append(runbook.path)
        runbook = load_runbook(runbook, workspace_folder(inventory.defaults.data))
        called = CalledCommand(runbook.options_of, call.options_of, call.adjust)
    with ExitStack() as resources:
        limited = resources.enter_context(nornir_of(command, nr, inventory, cluster, run))

        def work(job: RunContext) -> ClusterReport:
            session = RunbookSession(limited, inventory, cluster, job, call.shared, call.reads_only, resources, called)
            return _run_function(runbook.steps, call.user_arguments, session)

        report = run_as_job(limited, run, work)
    notes = [f"{path} ran in place of the built-in runbook" for path in files]
    return report.model_copy(update={"runbook_files": files, "notes": [*notes, *report.notes]})


def _run_function(steps: Any, arguments: Mapping[str, Any], session: RunbookSession) -> ClusterReport:
    errors = [_error_of(partial(steps, Run(session), **arguments), steps, session)]
    errors += [_error_of(end, steps, session) for end in (session.close_loops, *session.unfinished_plans)]
    for error in filter(None, errors):
        session.add_part(session.part(Outcome.FAILED, error=error))
    session.end_steps()
    return _final_report(session)


def _error_of(work: Callable[[], object], steps: Any, session: RunbookSession) -> str:
    """Call the user's function `steps`, or finish what it has left. Return the error as one line; empty if none."""
    try:
        with users_code(dry_run=session.run.dry_run):
            work()
    except RunbookEnded:
        return ""
    except (Exception, SystemExit) as error:  # A user's code may raise anything.
        session.is_stopped = True
        logger.exception("runbook %s on cluster %s", session.run.name, session.cluster.name)
        frames = traceback.extract_tb(error.__traceback__)
        user_frames = [frame for frame in frames if frame.filename == steps.__code__.co_filename]
        place = (
            f"{Path(user_frames[-1].filename).name} line {user_frames[-1].lineno}" if user_frames else session.run.name
        )
        text = one_line(Exception(error))
        text = text if isinstance(error, NornirEtcdError) else f"{type(error).__name__}: {text}; see the log"
        return f"{session.cluster.name}: {place}: {text}"
    return ""


def _final_report(session: RunbookSession) -> ClusterReport:
    """Combine the reports of all parts of the runbook. Observe the members again if their state may be outdated."""
    parts = session.parts
    degradation = ""
    is_changed = session.is_stale and not session.run.dry_run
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
    if session.is_stopped and not session.has_failed:
        session.run.interrupted()  # If a signal has ended the question of `pause`, this counts the run as interrupted.
        advice = advice_after_restore(parts)
        notes.append(f"stopped between two steps, as requested; {advice}" if advice else STOPPED_NOTE)
    notes += session.cordoned.values()
    return with_harm(merge_runbook_reports(parts, notes, reads_only=session.reads_only), degradation)
