"""Plans `undelete`."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Consent, Plan, Step
from nornir_etcd.plan.undelete.blockers import TerminatingNamespace, deletion_blockers
from nornir_etcd.plan.undelete.item import UndeleteItem
from nornir_etcd.plan.undelete.request import UndeleteRequest


@dataclass(frozen=True)
class ChosenObjects:
    """The input of the `undelete` planner: the objects that were found, with the decision for each.

    Attributes:
        items: the objects, in the order in which they are created.
        host: the host whose API server is used.
        terminating: the namespaces of these objects that are still being deleted.
    """

    items: Sequence[UndeleteItem] = field(default=(), repr=False)
    host: str = ""
    terminating: Sequence[TerminatingNamespace] = ()


def plan_undelete(desired: DesiredState, state: ClusterState, _store: StoreContent) -> Plan:
    """Return the plan: one step creates all objects that can be restored, or writes them to files.

    The plan is refused if objects are refused or unreadable and no other is left to restore. Unless it writes files, it
    is also refused while a namespace of the objects is still being deleted.
    """
    choice = desired.get(ChosenObjects)
    folder = desired.get(UndeleteRequest).folder
    planned = [item for item in choice.items if item.state == "planned"]
    failed = [item for item in choice.items if item.state in {"refused", "unreadable"}]
    if choice.terminating and folder is None:
        blockers = [blocker for namespace in choice.terminating for blocker in deletion_blockers(namespace)]
        refusals = (
            Refusal("undelete.terminating", state.name, blocker.problem, remedy=blocker.remedy) for blocker in blockers
        )
        return Plan(refusals=tuple(refusals))
    if failed and not planned:
        return Plan(refusals=(_all_failed_refusal(state.name, failed),))
    if not planned:
        return Plan()
    work = (
        f"{_format_count(len(planned), 'object')} from {' and '.join(dict.fromkeys(item.source for item in planned))}"
    )
    if folder is not None:
        return Plan(((Step("", Action.WRITE_OBJECTS, f"{work}, to {folder}"),),))
    changes = [f"create {work}"]
    if volumes := sum(bool(item.volume) for item in planned):
        changes.append(f"change the claimRef of {_format_count(volumes, 'released volume')}")
    text = f"this would {' and '.join(changes)}, and change nothing else"
    if failed:
        text += f"; {_format_count(len(failed), 'other object')} cannot come back"
    consent = Consent("restore", state.name, text)
    return Plan(((Step(choice.host, Action.CREATE_OBJECTS, work),),), consents=(consent,))


def failure_message(items: Sequence[UndeleteItem]) -> str:
    """Return the error message for objects that were not restored. It names one; the report has the remedies."""
    return f"{_subject(items)} did not come back: {_main_failure(items).reason}"


def _all_failed_refusal(cluster: str, items: Sequence[UndeleteItem]) -> Refusal:
    first = _main_failure(items)
    problem = f"{_subject(items)} cannot come back: {first.reason}"
    if first.state == "unreadable":
        return Refusal("undelete.unreadable", cluster, problem, remedy=first.remedy)
    return Refusal("undelete.refused", cluster, problem, remedy=first.remedy)


def _main_failure(items: Sequence[UndeleteItem]) -> UndeleteItem:
    """Return the failed item to name in a message: owners before dependents, then items with a remedy."""
    return min(items, key=lambda item: (bool(item.owners), not item.remedy))


def _subject(items: Sequence[UndeleteItem]) -> str:
    others = f" (and {_format_count(len(items) - 1, 'other object')})" if len(items) > 1 else ""
    return f"{_main_failure(items).id}{others}"


def _format_count(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"
