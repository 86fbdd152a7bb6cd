"""What `undelete` brings back is the same as before, or its row has a remedy that works."""

from __future__ import annotations

import json
import os
import re
import subprocess
import threading
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.apply.undelete.search.present import read_existing, read_items
from nornir_etcd.apply.undelete.stages import create_objects
from nornir_etcd.apply.undelete.undeletion import Undeletion
from nornir_etcd.model.objects import ObjectId, StoredObject
from nornir_etcd.plan.undelete.accident import SAME_COMMAND
from tests.kubernetes.plane import Plane, eventually
from tests.kubernetes.shop import PASSWORD, POD, VOLUMES, Shop
from tests.kubernetes.undelete import password, rows, secret, states, undelete
from tests.mentions import Mentions
from tests.needs import helm_program, kubernetes_programs

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.apply.undelete.api import KubernetesClient
    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab
WORKLOADS = "deployments,statefulsets,daemonsets,replicasets,controllerrevisions,pods"
CONVERTER = """
import http.server, json, ssl

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        version = request["desiredAPIVersion"]
        for body in request["objects"]:
            field = "size" if version.endswith("v1") else "length"
            body.update(apiVersion=version, spec={field: value for value in body.get("spec", {}).values()})
        review["response"] = dict(uid=request["uid"], convertedObjects=request["objects"], result={"status": "Success"})
        answer = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("/etc/kubernetes/pki/apiserver.crt", "/etc/kubernetes/pki/apiserver.key")
server = http.server.ThreadingHTTPServer(("", 9443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""


class Admin:
    """A shell in the workspace, whose kubectl uses the namespace of the test."""

    def __init__(self, plane: Plane, shop: Shop) -> None:
        self.plane = plane
        self.namespace = shop.name
        config = plane.directory / "admin.conf"
        text = plane.lab.run("node-1", "cat /etc/kubernetes/admin.conf").stdout
        address = plane.lab.node("node-1").address
        config.write_text(re.sub("server: .*", f"server: https://{address}:6443", text))
        path = f"{kubernetes_programs().folder}:{helm_program().parent}:{os.environ['PATH']}"
        self._environment = {"PATH": path, "KUBECONFIG": str(config), "HOME": str(plane.directory)}
        self.sh(f"rm -rf former; kubectl config set-context --current --namespace {shop.name}")

    def sh(self, script: str, text: str = "") -> str:
        folder = self.plane.workspace.directory
        done = subprocess.run(  # noqa: S603 - the commands of a test
            ["/bin/sh", "-ec", script],
            input=text,
            text=True,
            capture_output=True,
            cwd=folder,
            env=self._environment,
            check=False,
            timeout=300,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def apply(self, version: str, kind: str, name: str, **fields: Any) -> Any:
        body = {"apiVersion": version, "kind": kind, "metadata": {"name": name, **fields.pop("metadata", {})}, **fields}
        return json.loads(self.sh("kubectl apply --server-side --field-manager ci -o json -f -", json.dumps(body)))

    def get(self, resources: str) -> dict[str, Any]:
        bodies = json.loads(self.sh(f"kubectl get {resources} --show-managed-fields -o json"))["items"]
        return {f"{body['kind'].lower()}s/{body['metadata']['name']}": body for body in bodies}

    def define(self, kind: str, *versions: tuple[str, bool, bool], **spec: Any) -> str:
        """Apply a definition. Each version has its name, whether it is served, and whether it is stored."""
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        spec["versions"] = [
            {"name": name, "served": served, "storage": storage, "schema": schema, "subresources": {"status": {}}}
            for name, served, storage in versions or [("v1", True, True)]
        ]
        spec |= {"group": "example.com", "scope": "Namespaced", "names": {"plural": f"{kind.lower()}s", "kind": kind}}
        name = f"{kind.lower()}s.example.com"
        self.apply("apiextensions.k8s.io/v1", "CustomResourceDefinition", name, spec=spec)
        self.sh(f"sleep 1; kubectl wait --for condition=established crd/{name}")
        return name

    def webhook(self, name: str, *resources: str) -> None:
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": resources}
        webhook = {"name": f"{name}.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None"}
        webhook |= {"rules": [rule], "timeoutSeconds": 1, "objectSelector": {"matchLabels": {"app": name}}}
        webhook["clientConfig"] = {"service": {"name": name, "namespace": self.namespace}}
        self.apply("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", name, webhooks=[webhook])

    def undelete(self, *words: str, code: int = 0) -> Run:
        return self.run(self.namespace, *words, code=code)

    def run(self, *words: str, code: int = 0) -> Run:
        """Run `undelete`, and drop the rows about what other tests have deleted in their namespaces."""
        run = undelete(self.plane, *words, code=code)
        run.cluster["objects"] = [row for row in run.cluster["objects"] if row["namespace"] in {"", self.namespace}]
        return run

    def follow(self, row: Any) -> None:
        """Type the commands of a remedy, apart from those for this program."""
        commands = re.findall("`((?:kubectl|helm|for) [^`]+)`", row["remedy"])
        assert commands, row
        self.sh("\n".join(commands))


@pytest.fixture
def admin(small: Plane, shop: Shop) -> Admin:
    return Admin(small, shop)


def attention(run: Run) -> dict[str, Any]:
    """Return the rows of the namespace that have a remedy or differences."""
    return {name: row for name, row in rows(run).items() if row["namespace"] and (row["remedy"] or row["differences"])}


def workload(admin: Admin, kind: str, name: str, image: str, **spec: Any) -> None:
    container = {"name": "c", "image": image, "imagePullPolicy": "Never", "args": ["a && b > é"]}
    template = {"metadata": {"labels": {"app": name}}, "spec": POD | {"containers": [container]}}
    admin.apply("apps/v1", kind, name, spec={"selector": {"matchLabels": {"app": name}}, "template": template, **spec})


def observed_workloads(admin: Admin) -> dict[str, Any] | None:
    """Return the workloads, or None while a status is still that of an earlier spec."""
    bodies = admin.get(WORKLOADS)
    controlled = (body for body in bodies.values() if body["kind"] not in {"Pod", "ControllerRevision"})
    is_behind = any(body["status"].get("observedGeneration", 0) < body["metadata"]["generation"] for body in controlled)
    return None if is_behind else bodies


def rollout_state(admin: Admin) -> tuple[dict[str, Any], list[tuple[str, str]]]:
    bodies = eventually(lambda: observed_workloads(admin), "the controllers to see every change")
    pods = sorted(image_of(body) for body in bodies.values() if body["kind"] == "Pod")
    fields = ("currentRevision", "updateRevision", "collisionCount")
    others = {
        name: [
            body.get("spec"),
            body.get("revision"),
            len(body["metadata"].get("ownerReferences", ())),
            *map(body.get("status", {}).get, fields),
        ]
        for name, body in bodies.items()
        if body["kind"] != "Pod"
    }
    return others, pods


def image_of(pod: Any) -> tuple[str, str]:
    labels = pod["metadata"]["labels"]
    return labels.get("statefulset.kubernetes.io/pod-name", labels["app"]), pod["spec"]["containers"][0]["image"]


def pods_since(admin: Admin, version: str) -> list[tuple[str, str]]:
    """Return every Pod that was created after a resourceVersion, even if it is gone."""
    url = f"/api/v1/namespaces/{admin.namespace}/pods?watch=1&timeoutSeconds=3&resourceVersion={version}"
    events = map(json.loads, admin.sh(f"kubectl get --raw '{url}'").splitlines())
    return sorted(image_of(event["object"]) for event in events if event["type"] == "ADDED")


def test_rollouts_stand_where_they_were_and_no_other_pod_starts(admin: Admin, shop: Shop) -> None:
    held = {"updateStrategy": {"rollingUpdate": {"partition": 1}}, "replicas": 2}
    on_delete = {"updateStrategy": {"type": "OnDelete"}}
    for image in ("old", "new"):
        workload(admin, "StatefulSet", "held", image, podManagementPolicy="Parallel", **held)
        workload(admin, "StatefulSet", "ordered", image, **held)
        workload(admin, "StatefulSet", "manual", image, podManagementPolicy="Parallel", replicas=2, **on_delete)
        workload(admin, "DaemonSet", "agent", image, **on_delete)
        workload(admin, "Deployment", "stuck", image)
        workload(admin, "Deployment", "paused", image, paused=image == "new")
        eventually(lambda: len(admin.get("pods")) >= 8, "the Pods")
    admin.sh("kubectl delete pod manual-1")
    admin.sh("""kubectl patch sts/held deploy/stuck --subresource status -p '{"status":{"collisionCount":2}}'""")
    updated = {(name, "new") for name in ("held-1", "manual-1", "stuck")}
    eventually(lambda: updated <= set(rollout_state(admin)[1]), "the updated Pods")
    before = rollout_state(admin)
    shop.delete()
    version = shop.must("GET", shop.path("Pod"))["metadata"]["resourceVersion"]

    assert attention(admin.undelete()) == {}
    assert attention(admin.undelete()) == {}
    assert rollout_state(admin) == before
    assert pods_since(admin, version) == before[1]
    assert "nornir-etcd" not in json.dumps(admin.get(WORKLOADS))

    admin.sh("kubectl delete sts/held deploy/stuck --cascade=orphan")
    assert attention(admin.run("sts/held", "deploy/stuck", "-n", shop.name)) == {}
    assert rollout_state(admin) == before
    assert pods_since(admin, version) == before[1]
    admin.sh("kubectl rollout undo deploy/stuck sts/held ds/agent")
    images = admin.sh("kubectl get deploy/stuck sts/held ds/agent -o jsonpath={..image}")
    assert images.split() == ["old"] * 3
    shop.delete()


def test_a_run_continues_after_any_write(
    admin: Admin, shop: Shop, api: KubernetesClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    for image in ("old", "new"):
        workload(admin, "StatefulSet", "db", image, updateStrategy={"rollingUpdate": {"partition": 1}})
        eventually(lambda: admin.get("pods"), "the Pod")
    operator = shop.create("Widget", "operator")
    owners = shop.create("Secret", "db", operator)["metadata"]["ownerReferences"]
    admin.sh(f"kubectl patch sts/db -p '{json.dumps({'metadata': {'ownerReferences': owners}})}'")
    shop.must("PATCH", shop.path("ServiceAccount", "default"), {"imagePullSecrets": [{"name": "registry"}]})
    before = rollout_state(admin)
    everything = f"{WORKLOADS},secrets,serviceaccounts"
    bodies = {
        ObjectId(name.split("/")[0], shop.name, name.split("/")[1]): body
        for name, body in admin.get(everything).items()
    }
    bodies[ObjectId("widgets.example.com", shop.name, "operator")] = operator
    bodies[ObjectId("namespaces", "", shop.name)] = shop.must("GET", f"/api/v1/namespaces/{shop.name}")
    shop.delete()
    version = shop.must("GET", shop.path("Pod"))["metadata"]["resourceVersion"]
    send = api._send
    writes = set()
    cut = threading.Event()

    def send_until_new_write(method: str, path: str, body: Any, headers: Any) -> Any:
        if cut.is_set():
            raise InterruptedError
        answer = send(method, path, body, headers)
        write = (method, path, re.sub(r'"resourceVersion": "\d+"', "", json.dumps(body)))
        if method != "GET" and answer.is_ok and write not in writes:
            writes.add(write)
            cut.set()
        return answer

    monkeypatch.setattr(api, "_send", send_until_new_write)
    catalogue = api.catalogue()
    for _ in range(40):
        cut.clear()
        existing = read_existing(api, catalogue, bodies)
        objects = [StoredObject(name, "a list", body, exists=name in existing) for name, body in bodies.items()]
        items, present = read_items(api, catalogue, objects, creates=True)
        work = Undeletion(api, {item.id: item for item in items}, dict(present.uids), lambda: None)
        if not work.with_state("planned"):
            break
        with suppress(InterruptedError):
            create_objects(work, lambda *_: None)
    assert [item for item in items if item.state != "exists" or item.remedy] == []
    assert rollout_state(admin)[0]["statefulsets/db"] == before[0]["statefulsets/db"]
    assert pods_since(admin, version) == [("db-0", "old")]
    assert "nornir-etcd" not in json.dumps(admin.get(f"{everything},widgets"))
    assert shop.get("ServiceAccount", "default")["imagePullSecrets"] == [{"name": "registry"}]


def test_a_set_waits_for_an_older_pod_that_is_still_being_deleted(admin: Admin, shop: Shop) -> None:
    for image in ("old", "new"):
        workload(admin, "StatefulSet", "db", image, updateStrategy={"type": "OnDelete"})
        eventually(lambda: admin.get("pods"), "the Pod")
    version = shop.must("PATCH", shop.path("Pod", "db-0"), {"metadata": {"finalizers": ["example.com/hold"]}})[
        "metadata"
    ]["resourceVersion"]
    admin.sh("kubectl delete sts/db")
    eventually(lambda: shop.get("Pod", "db-0")["metadata"].get("deletionTimestamp"), "the garbage collector")
    run = admin.run("sts/db", "-n", shop.name, code=3)
    admin.follow(rows(run)["statefulsets/db"])
    assert attention(admin.run("sts/db", "-n", shop.name)) == {}
    assert pods_since(admin, version) == [("db-0", "old")]


def test_field_managers_return_also_through_files(admin: Admin, shop: Shop) -> None:
    widget = shop.create("Widget", "operator")
    secret(shop, owner=widget)
    shop.claim("data", widget)
    admin.apply("v1", "ConfigMap", "settings", data={"size": "1"})
    admin.apply("v1", "ServiceAccount", "default", imagePullSecrets=[{"name": "registry"}])
    shop.create("Service", "web", spec={"ports": [{"port": 80}], "type": "NodePort", "selector": {"app": "web"}})
    shop.create("Pod", "bare", spec=POD)
    shop.create("Job", "waiting", spec={"template": {"spec": POD | {"restartPolicy": "Never"}}, "suspend": True})

    def managers() -> str:
        entries = [body["metadata"].get("managedFields") for body in admin.get("secrets,sa,svc,widgets").values()]
        return json.dumps(entries).replace(shop.get("Widget", "operator")["metadata"]["uid"], "owner")

    before = managers()
    shop.delete()
    assert attention(admin.undelete()) == {}
    shop.await_bound("data")
    assert attention(admin.undelete()) == {}
    assert managers() == before
    assert "nornir-etcd" not in json.dumps(admin.get("pv,pvc,ns,cm,pods,jobs"))
    admin.apply("v1", "ConfigMap", "settings", data={"size": "2"})
    admin.sh("kubectl delete cm settings")
    run = admin.run("cm/settings", "-n", shop.name, "--to-folder", "former")
    admin.sh("kubectl create -f former")
    admin.follow(rows(run)["configmaps/settings"])
    admin.apply("v1", "ConfigMap", "settings", data={"size": "3"})


def test_finished_runs_stay_away_and_old_versions_return(admin: Admin, shop: Shop) -> None:
    runs, relics, fossils = map(admin.define, ("Run", "Relic", "Fossil"))
    secret(shop, owner=admin.apply("example.com/v1", "Run", "a"))
    status = json.dumps({"status": {"conditions": [{"type": "Succeeded", "status": "True"}]}})
    admin.sh(f"kubectl patch run a --subresource status --type merge -p '{status}'")
    for kind in ("Relic", "Fossil"):
        admin.apply("example.com/v1", kind, "a", spec={"size": 1})
    shop.delete()
    client = {"service": {"name": "converter", "namespace": "default"}}
    conversion = {"strategy": "Webhook", "webhook": {"clientConfig": client, "conversionReviewVersions": ["v1"]}}
    admin.define("Relic", ("v1", False, False), ("v2", True, True))
    admin.define("Fossil", ("v1", False, False), ("v2", True, True), conversion=conversion)

    admin.undelete("--to-folder", "former")
    assert admin.sh("grep -h ^apiVersion former/*relics*.yaml former/*fossils*.yaml").split()[1::2] == [
        "example.com/v2",
        "example.com/v1",
    ]
    run = admin.undelete(code=3)
    assert states(run, f"{runs}/a", "secrets/db", f"{relics}/a", f"{fossils}/a") == [
        "left-out",
        "created",
        "created",
        "refused",
    ]
    admin.apply("example.com/v2", "Relic", "a", spec={"size": 2})
    admin.follow(rows(run)[f"{fossils}/a"])
    assert "conversion webhook, whose Service is gone" in rows(admin.undelete("--dry-run"))[f"{fossils}/a"]["reason"]
    assert "Service default/converter" in rows(admin.undelete(code=3))[f"{fossils}/a"]["remedy"]
    with converter(admin) as client_config:
        patch = [{"op": "replace", "path": "/spec/conversion/webhook/clientConfig", "value": client_config}]
        admin.sh(f"kubectl patch crd {fossils} --type json -p '{json.dumps(patch)}'")
        assert states(admin.undelete(), f"{fossils}/a") == ["created"]
        assert admin.get(fossils)["fossils/a"]["spec"] == {"length": 1}
        admin.sh(f"kubectl delete crd {fossils}")
    admin.run("run/a", "-n", shop.name, "--to-folder", "former")
    admin.sh("kubectl create -f former/*_runs.*.yaml")


@contextmanager
def converter(admin: Admin) -> Iterator[dict[str, str]]:
    """Run a conversion webhook on the host, and yield its clientConfig."""
    lab = admin.plane.lab
    lab.node("node-1").write("/root/converter.py", CONVERTER)
    pid = lab.run("node-1", "python3 /root/converter.py >/dev/null 2>&1 & echo $!").stdout.strip()
    authority = lab.run("node-1", "base64 -w0 /etc/kubernetes/pki/ca.crt").stdout
    try:
        yield {"url": f"https://{lab.node('node-1').address}:9443", "caBundle": authority}
    finally:
        lab.run("node-1", f"kill {pid}")


def test_what_was_made_again_has_a_remedy_that_works(admin: Admin, shop: Shop) -> None:
    def install(text: str, port: int) -> None:
        secret(shop, password=text)
        shop.create("ConfigMap", "fixed", data={"port": str(port)}, immutable=True)
        shop.create("Service", "web", spec={"ports": [{"port": port, "targetPort": 80}]})
        shop.create("Service", "same", spec={"ports": [{"port": 80}]})
        shop.deployment("same")

    install(PASSWORD, 80)
    shop.claim("data")
    spec = shop.get("PersistentVolumeClaim", "data")["spec"]
    shop.delete()
    shop.begin()
    install("random", 81)
    shop.create("PersistentVolumeClaim", "data", spec=spec | {"volumeName": None})

    differing = attention(admin.undelete())
    assert {name: row["differences"] for name, row in differing.items()} == {
        "secrets/db": ["data.password"],
        "configmaps/fixed": ["data.port"],
        "services/web": ["spec.ports[0].port"],
        "persistentvolumeclaims/data": ["spec.volumeName"],
    }
    admin.undelete("--to-folder", "former")
    assert len(admin.sh("ls former").split()) == len(differing)
    for row in differing.values():
        admin.follow(row)
    shop.await_bound("data")
    assert shop.get("PersistentVolumeClaim", "data")["spec"] == spec
    assert password(shop) == PASSWORD
    assert shop.get("ConfigMap", "fixed")["data"] == {"port": "80"}


def test_orphans_held_objects_and_changes_by_admission_are_named(admin: Admin, shop: Shop) -> None:
    secret(shop, owner=shop.create("Widget", "operator"))
    admin.apply("v1", "ConfigMap", "held", metadata={"finalizers": ["example.com/hold"]})
    shop.claim("data")
    shop.must("PATCH", f"{VOLUMES}/{shop.name}-data", {"spec": {"persistentVolumeReclaimPolicy": "Delete"}})
    shop.create("Pod", "user", spec=POD | {"volumes": [{"name": "a", "persistentVolumeClaim": {"claimName": "data"}}]})
    shop.create("Pod", "bare", spec=POD)
    eventually(lambda: shop.get("Pod", "user")["spec"].get("nodeName"), "a node")
    admin.apply("v1", "LimitRange", "limits", spec={"limits": [{"type": "Container", "default": {"memory": "64Mi"}}]})
    admin.sh("kubectl delete widget/operator pod/bare --cascade=orphan; kubectl delete cm/held pvc/data --wait=false")

    run = admin.undelete(code=3)
    held = ("configmaps/held", "persistentvolumeclaims/data")
    assert states(run, *held) == ["refused"] * 2
    assert "used by Pod user" in rows(run)[held[1]]["reason"]
    assert "spec.containers[0].resources.limits" in rows(run)["pods/bare"]["differences"]
    assert rows(run)["secrets/db"]["differences"] == ["metadata.ownerReferences"]
    admin.undelete("--to-folder", "former")
    for name in (*held, "secrets/db"):
        admin.follow(rows(run)[name])
    assert shop.get("Secret", "db")["metadata"]["ownerReferences"]
    # A person needs that long to read the remedy, so the deletion of the Pod counts as a later command.
    admin.sh(f"sleep {SAME_COMMAND.seconds}; kubectl delete pod/user pvc/data --ignore-not-found")
    for name in held:
        (words,) = re.findall("`nornir-etcd undelete ([^`]+)`", rows(run)[name]["remedy"])
        assert states(admin.run(*words.split()), name) == ["created"]
    assert "pods/user" not in admin.get("pods,configmaps")
    shop.await_bound("data")


def test_webhooks_and_node_ports_are_no_dead_end(admin: Admin, shop: Shop) -> None:
    door = {"type": "LoadBalancer", "externalTrafficPolicy": "Local", "ports": [{"port": 80}]}
    port = shop.create("Service", "door", spec=door)["spec"]["healthCheckNodePort"]
    secret(shop, "door", shop.create("Widget", "operator"))
    shop.create("ConfigMap", "hook")
    shop.create("Service", "hook", spec={"ports": [{"port": 443}], "selector": {"app": "hook"}})
    shop.deployment("hook")
    admin.webhook("hook", "configmaps", "pods")
    admin.webhook("door", "secrets", "services")
    returning = "validatingwebhookconfigurations/door"
    admin.sh(f"kubectl delete {returning}")
    shop.delete()
    admin.sh(f"kubectl create service nodeport taker -n default --tcp 80 --node-port {port}")

    plan = rows(admin.undelete(returning, "--dry-run"))
    assert plan["services/door"]["reason"] == Mentions(f"healthCheckNodePort {port}", "default/taker", lines=1)
    assert "blocks its Pods" in plan["services/hook"]["reason"]
    run = admin.undelete(returning, code=3)
    blocked = ("configmaps/hook", "services/door", returning)
    assert states(run, *blocked) == ["refused"] * 3
    assert rows(run)["configmaps/hook"]["remedy"] == plan["configmaps/hook"]["remedy"]
    admin.follow(plan["configmaps/hook"])
    admin.sh(f"KUBE_EDITOR='sed -i s/{port}$/30007/' kubectl edit services/taker -n default")
    assert states(admin.undelete(returning), *blocked) == ["created"] * 3
    assert "nornir-etcd" not in json.dumps(admin.get("secrets,services,validatingwebhookconfigurations"))
    admin.sh("kubectl delete validatingwebhookconfigurations hook door; kubectl delete service taker -n default")


def test_helm_upgrades_a_release_that_came_back(admin: Admin, shop: Shop) -> None:
    admin.sh("mkdir -p chart/templates; cat > chart/Chart.yaml", "{apiVersion: v2, name: tiny, version: 1.0.0}")
    template = 'apiVersion: v1\nkind: ConfigMap\nmetadata: {name: tiny}\ndata: {v: "{{ .Values.v }}"}\n'
    admin.sh("cat > chart/templates/tiny.yaml; helm install tiny chart --set v=1", template)
    shop.delete()
    assert attention(admin.undelete()) == {}
    admin.sh("helm upgrade tiny chart --set v=2; helm uninstall tiny --keep-history")
    admin.follow(rows(admin.undelete())["secrets/sh.helm.release.v1.tiny.v2"])
    admin.sh("helm upgrade tiny chart --set v=3")
    assert not any("Helm" in row["reason"] for row in rows(admin.undelete()).values())
