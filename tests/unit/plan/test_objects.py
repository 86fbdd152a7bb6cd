"""Which deleted objects come back, in which form and in which order."""

from __future__ import annotations

import base64
import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.exceptions import InventoryError, StepFailed
from nornir_etcd.model.objects import DEFINITIONS, ObjectId, StoredObject, object_id_of
from nornir_etcd.plan.undelete.item import CLAIMS, VOLUMES, file_name
from nornir_etcd.plan.undelete.rejection import redact_message
from nornir_etcd.plan.undelete.request import ResolvedTarget, UndeleteTarget, parse_targets, resolve_target
from tests.mentions import Mentions
from tests.unit.plan.objects import CATALOGUE, WIDGETS, chosen, stored, volume


@pytest.mark.parametrize(
    ("key", "name"),
    [
        (b"/registry/services/specs/shop/web", ObjectId("services", "shop", "web")),
        (b"/registry/ingress/shop/web", ObjectId("ingresses", "shop", "web")),
        (b"/registry/minions/node.example.com", ObjectId("nodes", "", "node.example.com")),
        (b"/registry/example.com/widgets/shop/a", ObjectId(WIDGETS, "shop", "a")),
        (b"/registry/apiextensions.k8s.io/customresourcedefinitions/a.b.c", ObjectId(DEFINITIONS, "", "a.b.c")),
    ],
)
def test_a_key_and_its_object_name_each_other(key: bytes, name: ObjectId) -> None:
    assert object_id_of(b"/registry/", key) == name
    assert name.key(b"/registry/") == key


@pytest.mark.parametrize(
    ("word", "namespace", "selection"),
    [
        ("shop", "", ResolvedTarget(ObjectId("namespaces", "", "shop"))),
        ("shop", "shop", ResolvedTarget(ObjectId("namespaces", "", "shop"))),
        ("ns/shop", "other", ResolvedTarget(ObjectId("namespaces", "", "shop"))),
        ("Deployment.apps/web", "shop", ResolvedTarget(ObjectId("deployments", "shop", "web"))),
        ("services/web", "shop", ResolvedTarget(ObjectId("services", "shop", "web"))),
        ("ksvc/web", "shop", ResolvedTarget(ObjectId("services.serving.knative.dev", "shop", "web"))),
        ("gone.example.com/a", "shop", ResolvedTarget(ObjectId("gone.example.com", "shop", "a"))),
        ("svc", "shop", ResolvedTarget(ObjectId("namespaces", "", "shop"), "services")),
    ],
)
def test_objects_are_named_as_for_kubectl(word: str, namespace: str, selection: ResolvedTarget) -> None:
    (target,) = parse_targets(word, namespace)
    assert resolve_target(target, namespace, CATALOGUE) == selection


@pytest.mark.parametrize(
    ("target", "namespace", "message"),
    [
        (UndeleteTarget("deploy", "web"), "", "deploy/web is in a namespace"),
        (UndeleteTarget("secrte", "db"), "shop", "has no resource secrte"),
        (UndeleteTarget("ns"), "shop", "namespaces are in no namespace"),
    ],
)
def test_an_unclear_target_is_refused(target: UndeleteTarget, namespace: str, message: str) -> None:
    with pytest.raises(StepFailed, match=message):
        resolve_target(target, namespace, CATALOGUE)


@given(st.text() | st.from_regex(r"[a-z]{1,3}/[./%a]{0,3}", fullmatch=True), st.sampled_from(["", "shop"]))
def test_no_word_names_anything_outside_its_folder(word: str, namespace: str) -> None:
    try:
        targets = parse_targets(word, namespace)
    except InventoryError:
        return
    assert not any("/" in target.resource + target.name or target.name in {".", ".."} for target in targets)


@given(st.lists(st.text(st.characters(exclude_categories=["Cs"]), min_size=1, max_size=253), unique=True))
def test_each_object_has_a_file_of_its_own_in_the_folder(names: list[str]) -> None:
    files = {file_name(ObjectId("roles", "shop", name)) for name in names}
    assert len({file.lower() for file in files}) == len(names)
    assert all("/" not in file and len(file.encode()) < 240 for file in files)


def test_what_others_need_comes_first_and_what_would_refuse_them_last() -> None:
    order = ["namespaces", "serviceaccounts", "secrets", "limitranges", "deployments", "resourcequotas"]
    assert [item.id.resource for item in chosen(*map(stored, reversed(order))).values()] == order


def test_an_owner_comes_after_its_secrets_and_before_its_other_objects() -> None:
    owned = [stored(resource, owners=("Widget/a",)) for resource in ("serviceaccounts", "secrets")]
    items = chosen(*owned, stored(WIDGETS, status={"ready": True}))
    assert list(items) == ["secrets/a", f"{WIDGETS}/a", "serviceaccounts/a"]
    assert list(items["secrets/a"].owners) == [ObjectId(WIDGETS, "shop", "a")]
    assert items[f"{WIDGETS}/a"].body == {"metadata": {"name": "a"}, "status": {"ready": True}}


def test_owners_in_a_circle_end() -> None:
    items = chosen(stored(WIDGETS, "a", ("Widget/b",)), stored(WIDGETS, "b", ("Widget/a",)))
    assert sorted(len(item.owners) for item in items.values()) == [0, 1]


def test_an_object_follows_an_owner_that_is_left_out_or_unreadable_and_loses_one_that_is_gone() -> None:
    locked = StoredObject(ObjectId(WIDGETS, "shop", "locked"), "backup", problem="it needs a key")
    owners = {"scratch": "Pod/web", "hidden": "Widget/locked", "orphan": "Widget/gone"}
    secrets = [stored("secrets", name, (owner,)) for name, owner in owners.items()]
    items = chosen(locked, stored("pods", "web", ("ReplicaSet/web",)), *secrets)
    assert [items[f"secrets/{name}"].state for name in owners] == ["left-out", "unreadable", "planned"]
    assert items["secrets/orphan"].reason == Mentions("without its owner", "Widget gone")
    assert items["secrets/orphan"].owners == {}


@pytest.mark.parametrize(
    ("deleted", "state"),
    [
        (stored("replicasets", owners=("Deployment/web",)), "left-out"),
        (stored("replicasets"), "planned"),
        (stored("jobs", owners=("CronJob/nightly",)), "left-out"),
        (stored("jobs", status={"conditions": [{"type": "Failed", "status": "True"}]}), "left-out"),
        (stored("pods", status={"phase": "Succeeded"}), "left-out"),
        (stored("endpoints", metadata={"managedFields": [{"manager": "kube-controller-manager"}]}), "left-out"),
        (stored("endpoints"), "planned"),
        (stored("endpointslices"), "planned"),
    ],
)
def test_only_what_is_made_again_or_has_ended_is_left_out(deleted: StoredObject, state: str) -> None:
    assert [item.state for item in chosen(deleted).values()] == [state]


@pytest.mark.parametrize(
    ("present", "keeps", "changes", "reason"),
    [
        (volume(), True, True, Mentions("whose claimRef is changed")),
        (volume(uid=""), True, False, Mentions("it gets its volume disk again")),
        (volume(name="other"), False, False, Mentions("another claim", "not come back")),
        (volume("Delete"), False, False, Mentions("reclaim policy", "not come back")),
        (None, False, False, Mentions("gone", "not come back")),
    ],
)
def test_a_claim_only_takes_a_volume_that_still_names_it(
    present: Any, keeps: bool, changes: bool, reason: Mentions
) -> None:
    volumes = {ObjectId(VOLUMES, "", "disk"): present} if present else {}
    (item,) = chosen(stored(CLAIMS, spec={"volumeName": "disk"}), objects=volumes).values()
    assert ("volumeName" in item.body["spec"], bool(item.volume)) == (keeps, changes)
    assert item.reason == reason


def test_a_claim_keeps_a_volume_that_comes_back_with_it() -> None:
    items = chosen(stored(CLAIMS, spec={"volumeName": "disk"}), stored(VOLUMES, "disk", spec=volume()["spec"]))
    first, second = items.values()
    assert first.body["spec"]["claimRef"] == {"namespace": "shop", "name": "a"}
    assert second.body["spec"] == {"volumeName": "disk"}


def test_no_representation_has_the_content() -> None:
    secret = stored("secrets", data={"password": "c2VzYW1l"})
    assert "c2VzYW1l" not in repr((secret, chosen(secret)))


@pytest.mark.costly
@given(st.text(st.characters(exclude_categories=["C", "Z"]), min_size=12))
def test_a_rejection_never_quotes_a_secret(text: str) -> None:
    encoded = base64.b64encode(text.encode()).decode()
    message = f"denied: {text} {encoded} {json.dumps(text, ensure_ascii=False)}"
    assert redact_message(message, {"data": {"password": encoded}}) == 'denied: (hidden) (hidden) "(hidden)"'


def test_a_rejection_keeps_the_field_and_the_rule() -> None:
    message = 'Widget "a" is invalid: spec.pin: Invalid value: 123: must be at least 1000'
    assert redact_message(message, {"spec": {"pin": 123}}) == message.replace("123", "(hidden)")


def test_a_volume_snapshot_is_not_taken_again_under_its_former_name() -> None:
    spec = {"source": {"persistentVolumeClaimName": "data"}}
    status = {"boundVolumeSnapshotContentName": "content-1"}
    (item,) = chosen(stored("volumesnapshots.snapshot.storage.k8s.io", spec=spec, status=status)).values()
    assert item.state == "left-out"
    assert "content-1" in item.remedy


def test_a_load_balancer_that_had_an_address_needs_attention() -> None:
    status = {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}
    (item,) = chosen(stored("services", spec={"type": "LoadBalancer"}, status=status)).values()
    assert item.state == "planned"
    assert "address" in item.remedy
