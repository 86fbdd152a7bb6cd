"""A namespace hangs in its deletion. The commands that `undelete` prints release it."""

import re

import pytest

from tests.kubernetes.plane import Plane, eventually
from tests.kubernetes.shop import DEFINITIONS, POD, VOLUMES, Shop
from tests.kubernetes.undelete import ADMISSION, secret, states, undelete

pytestmark = pytest.mark.lab
HELD = {"metadata": {"finalizers": ["example.com/hold"]}}


def delete_until(shop: Shop, *errors: str) -> None:
    path = f"/api/v1/namespaces/{shop.name}"
    secret(shop)
    shop.must("DELETE", path)
    eventually(lambda: all(error in str(shop.must("GET", path)["status"]) for error in errors), "errors", timeout=150)


def release(plane: Plane, shop: Shop) -> str:
    """Run the commands of the refusal, bring the namespace back, and return the refusal."""
    text = "\n".join(undelete(plane, shop.name, code=3).cluster["refusals"])
    print(text)  # noqa: T201 - what the operator reads
    assert "wait until" not in text
    backup, *commands = re.findall("`(.*?)`", text)
    plane.run(*backup.split()[1:])
    later = [command for command in commands if '"Fail"' in command or command.startswith("nornir-etcd")]
    for command in commands:
        if command not in later:
            plane.lab.run("node-1", command)
    eventually(lambda: shop.ask("GET", f"/api/v1/namespaces/{shop.name}")[0] == 404, "no namespace", timeout=300)
    assert states(undelete(plane, shop.name), "secrets/db") == ["created"]
    for command in later:
        if command.startswith("kubectl"):
            plane.lab.run("node-1", command)
        else:
            assert undelete(plane, *command.split()[2:]).cluster["outcome"] == "changed"
    return text


def webhook(shop: Shop, operation: str, resource: str) -> dict[str, object]:
    return {
        "name": f"{resource}.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": shop.name}},
        "clientConfig": {"service": {"namespace": shop.name, "name": "gone"}},
        "rules": [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": [operation], "resources": [resource]}],
    }


def test_finalizers_webhooks_and_an_api_service_are_released(small: Plane, shop: Shop) -> None:
    for kind, names in {"Widget": "abcde", "ConfigMap": "ab"}.items():
        for name in names:
            shop.create(kind, name)
            shop.must("PATCH", shop.path(kind, name), HELD)
    shop.create("Role", "reader")
    path = f"/api/v1/namespaces/{shop.name}"
    spec = {"spec": {"finalizers": ["kubernetes", "example.com/spec"]}}
    shop.must("PUT", f"{path}/finalize", shop.must("PATCH", path, HELD) | spec)
    webhooks = [webhook(shop, "UPDATE", "widgets"), webhook(shop, "DELETE", "roles"), webhook(shop, "UPDATE", "jobs")]
    configuration = {"metadata": {"name": shop.name}, "webhooks": webhooks}
    shop.must("POST", f"{ADMISSION}/validatingwebhookconfigurations", configuration)
    services = "/apis/apiregistration.k8s.io/v1/apiservices"
    api = {"group": "metrics.example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}
    api["service"] = {"namespace": shop.name, "name": "gone"}
    shop.must("POST", services, {"metadata": {"name": "v1.metrics.example.com"}, "spec": api})
    try:
        delete_until(shop, "metrics.example.com", "roles.example.com", "example.com/hold")
        text = release(small, shop)
    finally:
        shop.ask("DELETE", f"{services}/v1.metrics.example.com")
    assert "the finalizer example.com/hold of configmaps/a, configmaps/b" in text
    assert "jobs.example.com" not in text


def test_a_pod_on_a_lost_node_is_released_and_its_data_stays(small: Plane, shop: Shop) -> None:
    status = {"conditions": [{"type": "Ready", "status": "Unknown"}]}
    shop.must("POST", "/api/v1/nodes", {"metadata": {"name": "lost"}, "status": status})
    shop.claim("data")
    shop.must("PATCH", f"{VOLUMES}/{shop.name}-data", {"spec": {"persistentVolumeReclaimPolicy": "Delete"}})
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    eventually(lambda: shop.ask("GET", shop.path("ServiceAccount", "default"))[0] == 200, "the account")
    shop.create("Pod", "db", spec=POD | {"nodeName": "lost", "terminationGracePeriodSeconds": 5, "volumes": volumes})
    shop.must("PATCH", shop.path("Pod", "db"), HELD)
    delete_until(shop)
    eventually(lambda: shop.get("Pod", "db")["metadata"].get("deletionTimestamp"), "the Pod's deletion")
    assert "pods/db on node lost" in release(small, shop)
    shop.await_bound("data")


def test_a_conversion_webhook_of_its_own_is_released(small: Plane, shop: Shop) -> None:
    spec = shop.must("GET", f"{DEFINITIONS}/widgets.example.com")["spec"]
    spec |= {"group": "example.org", "names": {"plural": "relics", "kind": "Relic"}}
    shop.must("POST", DEFINITIONS, {"metadata": {"name": "relics.example.org"}, "spec": spec})
    relic = {"apiVersion": "example.org/v1", "kind": "Relic", "metadata": {"name": "a"}}
    eventually(lambda: shop.ask("POST", f"/apis/example.org/v1/namespaces/{shop.name}/relics", relic)[0] == 201, "it")
    client = {"service": {"namespace": shop.name, "name": "gone"}}
    conversion = {"strategy": "Webhook", "webhook": {"conversionReviewVersions": ["v1"], "clientConfig": client}}
    versions = [*spec["versions"], spec["versions"][0] | {"name": "v2", "storage": False}]
    shop.must("PATCH", f"{DEFINITIONS}/relics.example.org", {"spec": {"versions": versions, "conversion": conversion}})
    delete_until(shop, "ContentDeletionFailed")
    assert "the conversion webhook of relics.example.org" in release(small, shop)
