"""Handles Ctrl-C, SIGTERM and SIGHUP: the steps in progress are finished or rolled back, and no further step starts.

A signal is only a request. A run that has no step left, or must not stop, does all its work in spite of it. Such a run
is complete, and nothing may advise repeating it: a second restore would discard all writes since the first.
"""

import logging
import signal
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from types import FrameType

from nornir_etcd.plan.actions import Action
from nornir_etcd.report.model import ClusterReport, Report, StepStatus
from nornir_etcd.util.signals import STOP_SIGNALS, VERIFY_ADVICE

logger = logging.getLogger(__name__)

STOPPED_NOTE = "stopped between two steps, as requested; run the same command again to continue"
_DEFAULT_HANDLERS = dict.fromkeys(STOP_SIGNALS, signal.SIG_DFL) | {signal.SIGINT: signal.default_int_handler}


@dataclass(eq=False)
class Interruption:
    """The request to stop one run, and what has come of it.

    It has no lock, because the handler of one signal can be interrupted by that of the next.

    Attributes:
        is_requested: whether the run was asked to stop.
        has_left_work: whether the run has left work undone because of that.
        is_abandoned: whether the caller no longer waits for the steps in progress, whose outcome is thus unknown.
        signals: the signals that `interruptible` has handled.
    """

    is_requested: bool = False
    has_left_work: bool = False
    is_abandoned: bool = False
    signals: set[int] = field(default_factory=set)

    def stops_work(self) -> bool:
        """Return whether the work that is due must be left undone. After a yes, the run is not complete."""
        if not self.is_requested:
            return False
        self.has_left_work = True
        return True


_PROCESS = Interruption()
_RUNNING: set[Interruption] = set()


class RunInterrupted(KeyboardInterrupt):
    """The program was asked to stop during a run. Unless the run is complete, run it again to continue.

    Attributes:
        report: what was done, and what was not.
        is_complete: whether the run has come to its end all the same, even if that is a failure. Do not repeat it then.
        advice: what to do about a run that is not complete.
    """

    def __init__(self, report: Report, *, is_complete: bool = False, advice: str = "") -> None:
        self.report = report
        self.is_complete = is_complete
        self.advice = advice
        if not is_complete:
            message = f"{report.runbook} was interrupted; {advice or 'run it again to continue'}"
        elif any(cluster.stopped for cluster in report.clusters):
            message = f"{report.runbook} has failed or was refused; the program stops here, as requested"
        else:
            message = f"{report.runbook} is complete; the program stops here, as requested"
        super().__init__(message)

    def _render_traceback_(self) -> list[str]:
        """Return the single line that a notebook shows instead of a traceback. IPython calls this method."""
        return [f"{type(self).__name__}: {self}; sys.last_value.report shows what was done"]


def raise_if_requested(interruption: Interruption, report: Report) -> None:
    """Raise `RunInterrupted` if the run was asked to stop. Even after a complete run, its caller must not go on."""
    if interruption.is_requested:
        advice = VERIFY_ADVICE if interruption.is_abandoned else advice_after_restore(report.clusters)
        raise RunInterrupted(report, is_complete=not interruption.has_left_work, advice=advice)


def advice_after_restore(clusters: Iterable[ClusterReport]) -> str:
    """Return the advice for a stopped run that has completed a restore, and so must not be repeated; else empty."""
    last_step = (Action.KEEP_FORMER_DATA, StepStatus.DONE)
    names = [cluster.name for cluster in clusters if last_step in {(step.action, step.status) for step in cluster.plan}]
    if not names:
        return ""
    return f"the restore of {', '.join(dict.fromkeys(names))} is complete, so run only what is left"


def interrupt() -> None:
    """Interrupt all runs of this process, as Ctrl-C does.

    Python delivers signals only to the main thread, so use this function for runs in other threads. These runs then
    raise RunInterrupted too.
    """
    for interruption in tuple(_RUNNING):
        interruption.is_requested = True


def interrupt_process() -> None:
    """Interrupt all runs of this process, including those that begin later."""
    _PROCESS.is_requested = True
    interrupt()


def abandon() -> None:
    """Interrupt all runs of this process, and record that nobody waits for their steps in progress."""
    for interruption in tuple(_RUNNING):
        interruption.is_requested = True
        interruption.has_left_work = True
        interruption.is_abandoned = True


@contextmanager
def interruptible() -> Iterator[Interruption]:
    """Yield the request to stop, which Ctrl-C, SIGTERM and SIGHUP set. Only a second Ctrl-C raises in the block.

    SIGTERM and SIGHUP never count as a second one: a closing terminal and systemd send several.
    """
    interruption = Interruption()

    def handle(number: int, frame: FrameType | None) -> None:
        if number == signal.SIGINT and number in interruption.signals:
            signal.default_int_handler(number, frame)
        is_first = not interruption.signals
        interruption.signals.add(number)
        interrupt()
        if is_first or number == signal.SIGINT:
            logger.warning("interrupted: the running steps are finished first; a second Ctrl-C stops waiting")

    # If the program has its own handler, as the command line does, that handler stays. So does an ignored signal.
    is_main = threading.current_thread() is threading.main_thread()
    taken = [number for number, default in _DEFAULT_HANDLERS.items() if is_main and signal.getsignal(number) is default]
    _RUNNING.add(interruption)
    try:
        if _PROCESS.is_requested:
            interruption.is_requested = True
        for number in taken:
            signal.signal(number, handle)
        yield interruption
    except BaseException:  # This includes an exception from the program's own signal handler.
        interruption.is_requested = True
        raise
    finally:
        for number in taken:
            signal.signal(number, _DEFAULT_HANDLERS[number])
        _RUNNING.discard(interruption)
