"""Runs a user's Nornir task, and turns its results into steps of the report."""

import json
import logging
import time
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Any, NamedTuple

from nornir.core import Nornir
from nornir.core.exceptions import NornirSubTaskError
from nornir.core.inventory import Host
from nornir.core.state import GlobalState
from nornir.core.task import AggregatedResult, MultiResult, Result, Task

from nornir_etcd.engine.files.put import put_file
from nornir_etcd.engine.public_tasks.shell import shell
from nornir_etcd.engine.scope import RunbookScope, in_runbook
from nornir_etcd.exceptions import CommandFailed, InventoryError, NornirEtcdError, one_line
from nornir_etcd.report.changes import change_of
from nornir_etcd.report.model import TASK, StepReport, StepStatus
from nornir_etcd.report.reviewed_plan import slow_digest, unreviewed_refusals
from nornir_etcd.report.task_output import failure_line
from nornir_etcd.runbooks.custom.session import RunbookSession
from nornir_etcd.util.fingerprint import fingerprint
from nornir_etcd.workspace import workspace_folder

logger = logging.getLogger(__name__)

MAX_OUTPUT_CHARACTERS = 100_000
"""Maximum length of a step's output, and of its diff, in the report. A longer text loses its beginning."""
HIDDEN = "its output is hidden"
_RUN_ARGUMENTS = ("severity_level", "raise_on_error", "on_good", "on_failed")
"""The arguments that `Nornir.run` does not pass to a task."""


class TaskCall(NamedTuple):
    """A user's task with its arguments. `Member.run` describes the other fields.

    Attributes:
        reads: whether the runbook has promised that the task changes nothing.
        action: the action that the report shows for the task's steps.
        turn_of: the host whose member the gate allows the task to disturb; empty if there is none.
    """

    task: Callable[..., object]
    arguments: Mapping[str, Any]
    name: str | None = None
    hide_output: bool = False
    in_dry_run: bool = False
    reads: bool = False
    action: str = TASK
    turn_of: str = ""

    @property
    def short_name(self) -> str:
        """The task's name in step IDs and in Nornir's results."""
        return " ".join(str(self.name or "").split()) or _function_name(self.task)

    @property
    def shown_command(self) -> str:
        """The command of `shell`, unless it is hidden; empty for any other task."""
        return str(self.arguments.get("command", "")) if self.task is shell and not self.hide_output else ""

    @property
    def description(self) -> str:
        """The text for the report: the task's name, or else its command or path. Other arguments may be secret."""
        if self.name or self.hide_output or self.task not in (shell, put_file):
            return self.short_name
        if self.task is put_file:
            return f"write {self.arguments.get('path', 'a file')}"
        return str(self.arguments.get("command", self.short_name))


def _function_name(task: Callable[..., object]) -> str:
    """Return the name of a function, of the function in a `partial`, or of a callable object's class."""
    if isinstance(task, partial) and not hasattr(task, "__name__"):
        return _function_name(task.func)
    return getattr(task, "__name__", type(task).__name__)


def run_task(session: RunbookSession, call: TaskCall, hosts: Sequence[str]) -> AggregatedResult:
    """Run a task on some hosts at once, and add a step for each. A dry run only lists a task that may change hosts.

    Raises:
        InventoryError: the task is not callable, or `put_file` would write in a dry run.
    """
    session.before_work(reading_continues=call.reads)
    if not callable(call.task):
        raise InventoryError(
            f"task: expected a Nornir task, found {type(call.task).__name__}; for a command, use shell"
        )
    call = _without_unset_arguments(call)
    if call.task is put_file:
        call = _put_file_call(call)
    steps = {host: reviewed_step(session, call, host) for host in hosts}
    is_dry = session.run.dry_run and not call.reads
    if is_dry and not call.in_dry_run:
        for step in steps.values():
            session.add_step(step)
        return empty_results(session.nr, call, hosts)
    if session.recording and not call.reads:
        session.recording.begin(steps.values())
    results = _run(session, call, steps, is_dry=is_dry)
    for host, step in steps.items():
        content = _hidden_content(call, results[host]) if is_dry else ""
        digested = step.model_copy(update={"content_digest": content and slow_digest(content, session.run.salt)})
        session.add_step(with_results(digested, call, results[host], is_dry=is_dry))
    return results


def _without_unset_arguments(call: TaskCall) -> TaskCall:
    """Return a call without those of Nornir's own arguments that are None, as a wrapper of `Nornir.run` passes them."""
    unset = {name for name in _RUN_ARGUMENTS if call.arguments.get(name) is None}
    return call._replace(arguments={name: value for name, value in call.arguments.items() if name not in unset})


def _put_file_call(call: TaskCall) -> TaskCall:
    """Return a call of `put_file` that shows its diff in a dry run, and treats a file with hidden output as secret."""
    if call.reads:
        raise InventoryError("put_file changes hosts, so `read` cannot run it; use `on_all_hosts` or `member.run`")
    if call.arguments.get("dry_run") is not None:
        raise InventoryError("put_file: the runbook decides whether this is a dry run; remove dry_run")
    arguments = {**call.arguments, "secret": True} if call.hide_output else call.arguments
    return call._replace(arguments=arguments, in_dry_run=True)


def reviewed_step(session: RunbookSession, call: TaskCall, host: str) -> StepReport:
    """Return the step of a task that is about to run. End the runbook if a reviewed plan does not have this call.

    A dry run has no failures, so it cannot list the clean-up after one. Clean-up is therefore never refused here.
    """
    step = new_step(session, call, host)
    run = session.run
    if call.reads or not run.salt:
        return step
    planned = step.model_copy(update=_plan_fields(session, call)) if call.action == TASK else step
    if run.dry_run:
        return planned
    review = run.reviewed[session.cluster.name]
    refusals = unreviewed_refusals(session.cluster.name, review.tasks, frozenset({change_of(planned)}))
    if refusals and not session.is_cleaning_up:
        raise session.refuse(*refusals)
    return step


def _plan_fields(session: RunbookSession, call: TaskCall) -> dict[str, str]:
    """Return what a plan keeps of a call: the command that its description lacks, and a digest of all the rest."""
    command = call.shown_command
    shown = {*_RUN_ARGUMENTS, *(["command"] if command else [])}
    hidden = {name: value for name, value in call.arguments.items() if name not in shown}
    text = fingerprint((call.task, hidden), workspace_folder(session.whole_inventory.defaults.data))
    digest = slow_digest(text, session.run.salt) if hidden or not command else ""
    return {"target": command if call.name else "", "digest": digest}


def _hidden_content(call: TaskCall, results: MultiResult) -> str:
    """Return what a task would write, as far as the report does not show it."""
    diffs = [_as_text(result.diff) for result in results if call.hide_output]
    return "".join([*diffs, *(getattr(result, "hidden_sha256", "") for result in results)])


def new_step(session: RunbookSession, call: TaskCall, host: str) -> StepReport:
    """Return the task's step. A read is quiet by default, unless reading is all that the runbook does."""
    step = session.new_step(host, call.action, call.short_name, call.description, disruptive=call.action != TASK)
    if call.action != TASK:
        return step
    default_level = logging.DEBUG if call.reads and not session.reads_only else logging.INFO
    is_quiet = call.arguments.get("severity_level", default_level) < logging.INFO
    return step.model_copy(update={"quiet": is_quiet})


def empty_results(nr: Nornir, call: TaskCall, hosts: Sequence[str]) -> AggregatedResult:
    """Return the results of a task that has not run."""
    results = AggregatedResult(call.short_name)
    for host in hosts:
        results[host] = MultiResult(call.short_name)
        results[host].append(Result(nr.inventory.hosts[host], result="", name=call.short_name, exit_code=None))
    return results


def _run(session: RunbookSession, call: TaskCall, steps: dict[str, StepReport], *, is_dry: bool) -> AggregatedResult:
    """Run the task and record its times in `steps`. The arguments bypass Nornir, which would log them."""
    arguments = dict(call.arguments)
    level = arguments.pop("severity_level", logging.INFO)
    overrides = session.run.options.overrides or {}
    scope = RunbookScope(session.whole_inventory, session.cluster, overrides, call.turn_of, reads=call.reads)

    def run_timed(task: Task) -> Result:
        host = task.host
        with in_runbook(scope):
            work = partial(_result_of, call, host, partial(call.task, task, **arguments))
            steps[host.name], result = _timed(session, steps[host.name], work)
        return result

    nr = session.nr
    processors = [] if call.hide_output else nr.processors
    task_nr = Nornir(nr.inventory, nr.config, GlobalState(dry_run=is_dry), processors, nr.runner)  # type: ignore[arg-type]  # a list is enough
    chosen = task_nr.filter(filter_func=lambda host: host.name in steps)
    return chosen.run(task=run_timed, name=call.short_name, severity_level=level)


def run_on_controller(session: RunbookSession, call: TaskCall) -> object:
    """Call a user's function on the controller, add its step, and return its value. A dry run only lists it."""
    session.before_work(reading_continues=True)
    step = reviewed_step(session, call, "")
    if session.run.dry_run:
        session.applied.steps.append(step)
        return None
    step, result = _timed(session, step, partial(_result_of, call, None, call.task))
    results = MultiResult(call.short_name)
    results.append(result)
    step = with_results(step, call, results, is_dry=False)
    # What the function returns may be a token, and only the function knows whether it has changed anything.
    session.applied.steps.append(step.model_copy(update={"output": "", "changed": None}))
    return result.result


def _timed(session: RunbookSession, step: StepReport, work: Callable[[], Result]) -> tuple[StepReport, Result]:
    """Do the work between the step's events. Return the step with its times, and the result."""
    announce = session.run.announcer(session.cluster)
    announce("step-started", host=step.host, step=step.id)
    started_at = datetime.now(tz=UTC)
    start = time.monotonic()
    result = work()
    status = StepStatus.FAILED if result.failed else StepStatus.DONE
    announce("step-finished", host=step.host, step=step.id, status=status.value)
    return step.model_copy(update={"started_at": started_at, "seconds": time.monotonic() - start}), result


def _result_of(call: TaskCall, host: Host | None, work: Callable[[], object]) -> Result:
    """Do the work, and convert an exception to a failed result. Nornir would put the traceback into the result."""
    try:
        result = work()
    except (Exception, SystemExit) as error:  # A user's task may raise anything.
        if not call.hide_output and not isinstance(error, NornirEtcdError | NornirSubTaskError):
            logger.exception("%s: task %s", host or "controller", call.short_name)
        return Result(host, failed=True, exception=error)
    return result if isinstance(result, Result) else Result(host, result=result)


def with_results(step: StepReport, call: TaskCall, results: MultiResult, *, is_dry: bool) -> StepReport:
    """Return the step with the results of its task and subtasks. A subtask's handled failure does not fail the step."""
    has_failed = results[0].failed
    if has_failed:
        status = StepStatus.FAILED
    elif is_dry and results.changed:
        status = StepStatus.PLANNED
    else:
        status = StepStatus.DONE
    shown = [] if call.hide_output else [*results[1:], results[0]]
    outputs = (_as_text(result.result) for result in shown if not _is_traceback(result))
    output = _truncate("\n".join(filter(None, outputs)))
    update = {
        "status": status,
        "changed": None if status is StepStatus.PLANNED else results.changed and not is_dry,
        "output": output,
        "diff": _truncate("\n".join(dict.fromkeys(_as_text(result.diff) for result in shown if result.diff))),
        "error": _error_line(step, call, results[0], output) if has_failed else "",
    }
    return step.model_copy(update=update)


def _is_traceback(result: Result) -> bool:
    """Whether Nornir has put a traceback in the place of a subtask's result."""
    return result.exception is not None and result.exception.__traceback__ is not None


def _as_text(value: object) -> str:
    if value is None or isinstance(value, Result | MultiResult):  # A subtask's result is shown separately.
        return ""
    if isinstance(value, bytes):
        return value.decode(errors="replace")
    if isinstance(value, set | frozenset):
        return "\n".join(sorted(map(str, value)))
    if isinstance(value, dict | list):
        try:
            return json.dumps(value, indent=2, ensure_ascii=False, default=str)
        except TypeError, ValueError:  # The value has keys that JSON does not allow, or contains itself.
            return str(value)
    return str(value)


def _truncate(text: str) -> str:
    """Return the last `MAX_OUTPUT_CHARACTERS` of a text, and replace characters that UTF-8 cannot encode."""
    text = text.encode(errors="replace").decode()
    excess = len(text) - MAX_OUTPUT_CHARACTERS
    return text if excess <= 0 else f"[{excess:,} earlier characters left out]\n{text[excess:]}"


def _error_line(step: StepReport, call: TaskCall, result: Result, output: str) -> str:
    """Return a line that names the failed task, the error of its innermost subtask, and its last line of output.

    `output` includes all subtasks. It is not used if a command or a subtask has failed, because the output of an
    earlier one would look like the cause.
    """
    is_own_failure = not isinstance(result.exception, NornirSubTaskError | NornirEtcdError)
    while isinstance(result.exception, NornirSubTaskError):
        result = result.exception.result[0]
    host = step.host or "controller"
    error = result.exception
    name = step.title.removeprefix(f"{TASK} ")
    failed = f'{host}: the task "{name}" failed'
    own_output = "" if call.hide_output or _is_traceback(result) else _truncate(_as_text(result.result))
    last_line = failure_line(output if is_own_failure else own_output)
    ending = f"; its last output was: {last_line}" if last_line else ""
    exit_code = getattr(result, "exit_code", None)
    if error is None or (isinstance(error, CommandFailed) and exit_code is not None):
        if exit_code is not None:
            failed += f" with exit code {exit_code}"
        return f"{failed}; {HIDDEN}" if call.hide_output else f"{failed}: {last_line or 'it has no output'}"
    if isinstance(error, NornirEtcdError):
        reason = one_line(error).removeprefix(f"{host}: ") + ending
        return f"{failed}: {reason}" if call.action == TASK else f"{host}: {reason}"
    details = f"; {HIDDEN}" if call.hide_output else f": {_truncate(one_line(Exception(error)))[:300]}; see the log"
    return f"{host}: the task {call.short_name} raised {type(error).__name__}{details}{ending}"
