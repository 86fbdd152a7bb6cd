"""Plans `undelete`. Pure: no I/O."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from nornir_etcd.exceptions import argument
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.desired import Desired
from nornir_etcd.plan.objects.choice import Item
from nornir_etcd.plan.objects.request import Request
from nornir_etcd.plan.step import Consent, Plan, Step
from nornir_etcd.signers.content import StoreContent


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
    terminating: Sequence[str] = ()


def plan_undelete(desired: Desired, state: ClusterState, _store: StoreContent) -> Plan:
    """Return the plan: one step creates all objects, or writes them to files."""
    choice = desired.get(Choice)
    folder = desired.get(Request).folder
    planned = [item for item in choice.items if item.state == "planned"]
    unreadable = [item for item in choice.items if item.state == "unreadable"]
    if choice.terminating and folder is None:
        return Plan(refusals=tuple(_still_deleted(state.name, namespace) for namespace in choice.terminating))
    if unreadable and not planned:
        return Plan(refusals=(Refusal("undelete.unreadable", state.name, failure(unreadable)),))
    if not planned:
        return Plan()
    work = f"{_counted(len(planned), 'object')} from {' and '.join(dict.fromkeys(item.source for item in planned))}"
    if folder is not None:
        return Plan(((Step("", Action.WRITE_OBJECTS, f"{work}, to {folder}"),),))
    changes = [f"creates {work}"]
    if volumes := sum(bool(item.volume) for item in planned):
        changes.append(f"changes the claimRef of {_counted(volumes, 'released volume')}")
    if unreadable:
        changes.append(f"cannot read {_counted(len(unreadable), 'other object')}")
    consent = Consent("restore", state.name, f"this {', and '.join(changes)}; nothing else is changed")
    return Plan(((Step(choice.host, Action.CREATE_OBJECTS, work),),), consents=(consent,))


def failure(items: Sequence[Item]) -> str:
    """Return the first of the objects that do not come back, with its reason."""
    items = sorted(items, key=lambda item: bool(item.owners))  # an owner explains its dependents
    others = f" (and {_counted(len(items) - 1, 'other object')})" if len(items) > 1 else ""
    return f"{items[0].id}{others} did not come back: {items[0].reason}"


def _still_deleted(cluster: str, namespace: str) -> Refusal:
    wait = f"wait until it is gone (`kubectl describe namespace {namespace}` shows what holds it)"
    remedy = f"{wait}; meanwhile, a backup keeps etcd's history, and {argument('to_folder')} saves the objects"
    return Refusal("undelete.terminating", cluster, f"namespace {namespace} is still being deleted", remedy=remedy)


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"
