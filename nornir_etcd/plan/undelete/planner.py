"""Plans `undelete`."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.desired import Desired
from nornir_etcd.plan.step import Consent, Plan, Step
from nornir_etcd.plan.undelete.holds import Terminating, holds
from nornir_etcd.plan.undelete.item import Item
from nornir_etcd.plan.undelete.request import Request


@dataclass(frozen=True)
class Choice:
    """What was found for `undelete`.

    Attributes:
        items: each object, in the order in which they are created.
        host: the one whose API server is used.
        terminating: the namespaces of these objects that are still being deleted.
    """

    items: Sequence[Item] = field(default=(), repr=False)
    host: str = ""
    terminating: Sequence[Terminating] = ()


def plan_undelete(desired: Desired, state: ClusterState, _store: StoreContent) -> Plan:
    """Return the plan: one step creates all objects, or writes them to files."""
    choice = desired.get(Choice)
    folder = desired.get(Request).folder
    planned = [item for item in choice.items if item.state == "planned"]
    failed = [item for item in choice.items if item.state in {"refused", "unreadable"}]
    if choice.terminating and folder is None:
        lines = [hold for namespace in choice.terminating for hold in holds(namespace)]
        refusals = (Refusal("undelete.terminating", state.name, hold.problem, remedy=hold.remedy) for hold in lines)
        return Plan(refusals=tuple(refusals))
    if failed and not planned:
        return Plan(refusals=(_nothing_possible(state.name, failed),))
    if not planned:
        return Plan()
    work = f"{_counted(len(planned), 'object')} from {' and '.join(dict.fromkeys(item.source for item in planned))}"
    if folder is not None:
        return Plan(((Step("", Action.WRITE_OBJECTS, f"{work}, to {folder}"),),))
    changes = [f"create {work}"]
    if volumes := sum(bool(item.volume) for item in planned):
        changes.append(f"change the claimRef of {_counted(volumes, 'released volume')}")
    text = f"this would {' and '.join(changes)}, and change nothing else"
    if failed:
        text += f"; {_counted(len(failed), 'other object')} cannot come back"
    consent = Consent("restore", state.name, text)
    return Plan(((Step(choice.host, Action.CREATE_OBJECTS, work),),), consents=(consent,))


def failure(items: Sequence[Item]) -> str:
    """Return the first of the objects that did not come back, with its reason. Its row has the remedy."""
    return f"{_subject(items)} did not come back: {_first(items).reason}"


def _nothing_possible(cluster: str, items: Sequence[Item]) -> Refusal:
    first = _first(items)
    problem = f"{_subject(items)} cannot come back: {first.reason}"
    if first.state == "unreadable":
        return Refusal("undelete.unreadable", cluster, problem, remedy=first.remedy)
    return Refusal("undelete.refused", cluster, problem, remedy=first.remedy)


def _first(items: Sequence[Item]) -> Item:
    """Return the object that explains most: an owner before its dependents, and then one with a remedy."""
    return min(items, key=lambda item: (bool(item.owners), not item.remedy))


def _subject(items: Sequence[Item]) -> str:
    others = f" (and {_counted(len(items) - 1, 'other object')})" if len(items) > 1 else ""
    return f"{_first(items).id}{others}"


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"
