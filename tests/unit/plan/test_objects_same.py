"""What counts as finished or different, and what a rollout needs."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from nornir_etcd.model.objects import ObjectId, StoredObject
from nornir_etcd.plan.undelete.admission import would_block
from nornir_etcd.plan.undelete.differences import differences
from nornir_etcd.plan.undelete.finished import has_finished
from nornir_etcd.plan.undelete.helm import helm_releases, with_helm_remedies
from nornir_etcd.plan.undelete.item import BINDINGS, CLAIMS, VOLUMES, UndeleteItem
from nornir_etcd.plan.undelete.managers import restored_managers
from tests.mentions import Mentions
from tests.unit.plan.objects import WIDGETS, chosen, stored, volume

TIME = "2026-01-01T00:00:00Z"


def conditions(**values: str) -> dict[str, Any]:
    return {"conditions": [{"type": name, "status": value} for name, value in values.items()]}


@pytest.mark.parametrize(
    ("kind", "status", "expected"),
    [
        ("PipelineRun", conditions(Succeeded="False"), True),
        ("PipelineRun", conditions(Succeeded="Unknown"), False),
        ("Workflow", {"phase": "Error"}, True),
        ("Workflow", {"phase": "Running", "finishedAt": None}, False),
        ("Backup", {"phase": "completed"}, True),
        ("Restore", {"phase": "PartiallyFailed"}, True),
        ("SparkApplication", {"applicationState": {"state": "COMPLETED"}, "terminationTime": TIME}, True),
        ("ScheduledBackup", {"phase": "completed"}, False),
        ("ClusterServiceVersion", {"phase": "Succeeded", "conditions": [{"phase": "Succeeded"}]}, False),
        ("Database", {"phase": "Failed"}, False),
        ("Database", conditions(Ready="True", Succeeded="True"), False),
        ("Application", {"operationState": {"phase": "Succeeded", "finishedAt": TIME}}, False),
        ("Run", {"conditions": 1, "phase": []}, False),
        ("Run", "text", False),
    ],
)
def test_a_long_lived_resource_is_not_taken_for_a_finished_run(kind: str, status: Any, expected: bool) -> None:
    assert has_finished(stored(WIDGETS, kind=kind, status=status)) is expected


def test_a_finished_run_leaves_its_claim_and_is_only_written_to_a_file() -> None:
    run = replace(stored(WIDGETS, kind="Run", status={"phase": "Succeeded"}), is_named=True)
    claim, item = chosen(run, stored(CLAIMS, owners=("Widget/a",))).values()
    assert (claim.state, claim.owners, item.state) == ("planned", {}, "left-out")
    assert "--to-folder" in item.remedy
    assert chosen(run, creates=False)[str(run.id)].state == "planned"


@pytest.mark.parametrize(
    ("replicas", "available", "is_named", "expected"),
    [(0, 0, False, None), (0, 2, True, 0), (2, 0, False, 2), (2, 2, False, None), (2, 2, True, 0)],
)
def test_an_existing_owner_only_gets_the_replicas_that_it_misses(
    replicas: int, available: int, is_named: bool, expected: int | None
) -> None:
    owner = stored("deployments", spec={"replicas": 2}, status={"updatedReplicas": 2, "availableReplicas": available})
    revision = replace(stored("replicasets", owners=("Deployment/a",), spec={"replicas": replicas}), is_named=is_named)
    (item,) = chosen(revision, uids={owner.id: "old"}, objects={owner.id: owner.body}).values()
    assert (item.body.get("spec", {}).get("replicas"), item.remedy) == (expected, "")


def test_a_replica_set_from_before_a_complete_rollout_starts_no_pods() -> None:
    marks = {"annotations": {"deployment.kubernetes.io/revision": "2"}}
    owner = stored("deployments", metadata=marks, status={"replicas": 2, "updatedReplicas": 2})
    older = replace(stored("replicasets", owners=("Deployment/a",), spec={"replicas": 2}), source="an older backup")
    assert chosen(owner, older)["replicasets/a"].body["spec"] == {"replicas": 0}


def test_a_held_set_is_refused_without_its_revision() -> None:
    spec = {"replicas": 1, "updateStrategy": {"rollingUpdate": {"partition": 1}}}
    (item,) = chosen(
        stored("statefulsets", spec=spec, status={"currentRevision": "a-1", "updateRevision": "a-2"})
    ).values()
    assert item.state == "refused"
    assert "instead of revision a-1" in item.reason


def test_a_set_waits_for_the_claim_that_it_would_make_empty() -> None:
    claim = StoredObject(ObjectId(CLAIMS, "shop", "data-a-0"), "backup", problem="it needs a key")
    owner = stored("statefulsets", spec={"volumeClaimTemplates": [{"metadata": {"name": "data"}}]})
    assert chosen(owner, claim)["statefulsets/a"].needs == (claim.id,)


def test_a_pod_without_its_owner_is_not_said_to_be_made_again() -> None:
    pod = stored("pods", owners=("Widget/a",))
    (item,) = chosen(pod).values()
    assert (item.reason, item.remedy) == (Mentions("owner", "Widget a", "not come back"), "")
    (item,) = chosen(replace(pod, is_named=True)).values()
    assert f"`nornir-etcd undelete {WIDGETS}/a -n shop`" in item.remedy


@pytest.mark.parametrize(
    ("resource", "former", "present", "paths"),
    [
        ("secrets", {"data": {"a": "1", "b": "2"}}, {"data": {"a": "1"}}, ("data.b",)),
        ("services", {"spec": {"clusterIP": "10.0.0.1"}}, {"spec": {"clusterIP": "10.0.0.2"}}, ()),
        ("services", {"spec": {"clusterIP": "None"}}, {"spec": {"clusterIP": "10.0.0.2"}}, ("spec.clusterIP",)),
        ("clusterroles", {"aggregationRule": {"a": 1}, "rules": [1]}, {"aggregationRule": {"a": 1}}, ()),
        (WIDGETS, {"status": {"ready": True}, "metadata": {"finalizers": ["a"]}}, {}, ()),
    ],
)
def test_what_controllers_set_is_no_difference(resource: str, former: Any, present: Any, paths: Any) -> None:
    assert differences(ObjectId(resource, "shop", "a"), former, present) == paths


def test_a_new_claim_warns_if_its_former_volume_is_not_retained() -> None:
    former = replace(stored(CLAIMS, spec={"volumeName": "disk"}), exists=True)
    objects = {former.id: {"metadata": {"uid": "new"}, "spec": {}}, ObjectId(VOLUMES, "", "disk"): volume("Delete")}
    (item,) = chosen(former, objects=objects).values()
    assert item.reason == Mentions("volume disk", "being deleted", "reclaim policy")
    assert "Retain" in item.remedy


def test_a_manager_keeps_what_it_has_set_since_the_creation() -> None:
    now = [{"manager": name, "fieldsV1": {"f:b": {}}} for name in ("nornir-etcd", "operator")]
    former = [{"manager": "operator", "fieldsV1": {"f:a": {}}}]
    (entry,) = restored_managers(former, {"metadata": {"managedFields": now}}, {})
    assert entry == {"manager": "operator", "fieldsV1": {"f:a": {}, "f:b": {}}}
    assert restored_managers([], {"metadata": {"managedFields": now[:1]}}, {}) == [{}]


def test_a_release_that_was_only_found_as_uninstalling_has_a_remedy() -> None:
    labels = {"owner": "helm", "name": "web", "version": "2", "status": "uninstalling"}
    record = stored("secrets", metadata={"namespace": "shop", "labels": labels})
    (item,) = with_helm_remedies(list(chosen(record).values()), helm_releases([record.body]), {})
    assert "`helm rollback web 2 -n shop --no-hooks`" in item.remedy


@pytest.mark.parametrize(("resource", "expected"), [("secrets", True), ("services", False)])
def test_a_binding_only_waits_for_what_its_policy_judges(resource: str, expected: bool) -> None:
    rule = {"operations": ["CREATE"], "apiGroups": [""], "resources": ["secrets"]}
    bodies = {
        ObjectId("validatingadmissionpolicies", "", "a"): {"spec": {"matchConstraints": {"resourceRules": [rule]}}}
    }
    binding = UndeleteItem(ObjectId(BINDINGS[0], "", "a"), "", "planned", body={"spec": {"policyName": "a"}})
    missing = UndeleteItem(ObjectId(resource, "shop", "a"), "", "refused", body={"apiVersion": "v1"})
    assert would_block(binding, missing, bodies) is expected
