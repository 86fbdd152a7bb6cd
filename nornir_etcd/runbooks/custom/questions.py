"""Implements `Run.confirm`."""

from nornir_etcd.exceptions import InventoryError, argument
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.runbooks.custom.session import RunbookSession


def confirm(session: RunbookSession, question: str) -> None:
    """Return if the operator confirms, or has done so in advance. Otherwise end the runbook.

    Raises:
        InventoryError: the runbook only reads, and so has no option to answer with.
    """
    if session.reads_only:
        raise InventoryError("run.confirm needs a runbook that may change hosts; remove reads_only=True")
    session.before_work()
    confirmations = session.run.options.confirmations
    cluster = session.cluster.name
    if confirmations.yes:
        return
    if session.run.dry_run:
        session.has_question = True
        session.add_note(f"the real run asks: {question}")
        return
    if confirmations.ask is None:
        remedy = f"nobody can be asked, so pass {argument('yes', '=True')} to confirm"
        raise session.refuse(Refusal("confirm.runbook", cluster, f"not confirmed: {question}", remedy=remedy))
    is_confirmed = confirmations.ask(f"{cluster}: {question}")
    session.before_work()  # A signal ends the question too.
    if not is_confirmed:
        raise session.stop(f"not confirmed: {question}")
