"""Shows the plan of `undelete` before the operator confirms it."""

import shutil
from collections.abc import Callable

from nornir_etcd.engine.command import Command
from nornir_etcd.engine.context import RunContext
from nornir_etcd.engine.situation import Situation
from nornir_etcd.plan.step import Plan
from nornir_etcd.report.commands import WIDTH
from nornir_etcd.report.model import ClusterReport, ObjectReport, Outcome
from nornir_etcd.report.undelete.console import question_text


def with_plan_in_question(
    command: Command, run: RunContext, rows: Callable[[], list[ObjectReport]]
) -> tuple[Command, RunContext]:
    """Return copies whose question for the cluster's name begins with the objects and the notes.

    It is all one question, so that the plan of another cluster cannot come between a plan and its prompt.

    Args:
        command: of one cluster.
        run: stays as it is if nobody is asked.
        rows: returns the objects, once they are read.
    """
    confirm = run.options.confirmations.confirm
    if not callable(confirm):
        return command, run
    notes: list[str] = []

    def keep_notes(plan: Plan, situation: Situation) -> Situation:
        notes[:] = [*situation.notes, *plan.notes]
        return situation

    def ask(question: str) -> str:
        planned = ClusterReport(name="", outcome=Outcome.PLANNED, members=[], objects=rows(), notes=notes)
        return confirm(question_text(planned, question, shutil.get_terminal_size((WIDTH, 0)).columns or WIDTH))

    options = run.options._replace(confirmations=run.options.confirmations._replace(confirm=ask))
    return command._replace(asks=(*command.asks, keep_notes)), run._replace(options=options)
