"""What `undelete` refuses and asks. tests/kubernetes/test_terminating.py runs the commands of the remedies."""

from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

import pytest

from nornir_etcd.model.objects import Body, Catalogue, ObjectId
from nornir_etcd.plan.step import Plan
from nornir_etcd.plan.undelete.blockers import TerminatingNamespace, deletion_blockers
from nornir_etcd.plan.undelete.item import UndeleteItem
from nornir_etcd.plan.undelete.planner import ChosenObjects, failure_message, plan_undelete
from nornir_etcd.plan.undelete.request import UndeleteRequest
from tests.mentions import Mentions

REFUSED = UndeleteItem(ObjectId("services", "shop", "web"), "history", "refused", "its port is taken", remedy="free it")
POD = ObjectId("pods", "shop", "db")


def planned(*items: UndeleteItem) -> Plan:
    desired: Any = {ChosenObjects: ChosenObjects(items, "node-1"), UndeleteRequest: UndeleteRequest()}
    state: Any = SimpleNamespace(name="example")
    return plan_undelete(desired, state, state)


def deleted(**fields: object) -> Body:
    return {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z", **fields}, "spec": {"nodeName": "a"}}


def advice(objects: dict[ObjectId, Body], minute: int = 1, error: str = "") -> str:
    condition = {"type": "NamespaceDeletionContentFailure", "status": str(bool(error)), "message": error}
    body = deleted(name="shop") | {"status": {"conditions": [condition]}}
    now = datetime(2026, 1, 1, 0, minute, tzinfo=UTC)
    return "\n".join(map("; ".join, deletion_blockers(TerminatingNamespace(body, now, Catalogue(), objects))))


def test_an_object_that_the_plan_refuses_is_a_refusal_with_its_remedy() -> None:
    (refusal,) = planned(REFUSED).refusals
    assert (refusal.code, refusal.remedy) == ("undelete.refused", "free it")
    assert failure_message([REFUSED]) == Mentions("services/web", "its port is taken")


def test_the_question_names_what_would_happen() -> None:
    (consent,) = planned(REFUSED, UndeleteItem(POD, "history", "planned")).consents
    assert consent.text.startswith("this would create 1 object")
    assert consent.text.endswith("1 other object cannot come back")


def test_a_pod_within_a_long_grace_period_only_needs_time() -> None:
    pod = deleted(deletionTimestamp="2026-01-01T01:00:00Z", deletionGracePeriodSeconds=3600)
    claim = {POD._replace(resource="persistentvolumeclaims"): deleted(finalizers=["kubernetes.io/pvc-protection"])}
    text = advice({POD: pod} | claim, minute=30)
    assert "wait until it is gone" in text
    assert "kubectl" not in text


@pytest.mark.parametrize(
    ("objects", "error", "expected"),
    [
        ({}, "", "kube-controller-manager"),
        ({}, "a policy has denied sesame", "kubectl describe"),
        ({POD: deleted(deletionGracePeriodSeconds=30)}, "", "log of the kubelet"),
        ({POD: deleted(finalizers=["example.com/a", "orphan"])}, "", '{"finalizers":["orphan"]}'),
    ],
)
def test_nobody_waits_for_a_deletion_that_hangs(objects: dict[ObjectId, Body], error: str, expected: str) -> None:
    text = advice(objects, 30, error)
    assert expected in text
    assert "wait until" not in text
    assert "sesame" not in text
