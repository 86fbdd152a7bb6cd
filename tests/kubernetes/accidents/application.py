"""An application with all that makes it hard to bring back. No node takes its Pods, so its rollouts never end."""

from __future__ import annotations

import json
import os
import random
from typing import TYPE_CHECKING, Any

from tests.kubernetes.accidents.comparison import Name, has_finished
from tests.kubernetes.plane import eventually

if TYPE_CHECKING:
    from tests.kubernetes.accidents.admin import Admin
    from tests.kubernetes.accidents.comparison import Objects

SEED = os.environ.get("FAULT_SEED", "1")
OTHER_NAMESPACE = "kube-public"
RBAC = "rbac.authorization.k8s.io"
APPLY = "apply --server-side --validate=false"


def api_object(version: str, kind: str, namespace: str, name: str, **fields: object) -> Any:
    metadata = {"name": name, "labels": {"app": name}}
    if namespace:
        metadata["namespace"] = namespace
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def reference(owner: Any) -> Any:
    metadata = owner["metadata"]
    return {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": metadata["name"], "uid": metadata["uid"]}


def owned_by(owner: Any, body: Any) -> Any:
    body["metadata"]["ownerReferences"] = [reference(owner) | {"controller": True, "blockOwnerDeletion": True}]
    return body


class Application:
    """A manifest or a Helm release, and what an operator has made for its Database.

    Its name is that of its namespace, and part of every name outside it.
    """

    def __init__(self, admin: Admin, name: str, *, uses_helm: bool = False, has_operator: bool = True) -> None:
        self.admin = admin
        self.name = name
        self.uses_helm = uses_helm
        self.has_operator = has_operator
        self.group = f"{name}.example.com"
        self.databases = f"databases.{self.group}"
        self.random = random.Random(f"{SEED} {name}")  # noqa: S311 - it must be repeatable
        self._replicas = self.random.randint(1, 3)
        self._password = self._new_password()

    def _new_password(self) -> str:
        return self.random.randbytes(12).hex()

    def namespace(self) -> Any:
        return api_object("v1", "Namespace", "", self.name)

    def definition(self) -> Any:
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        version = {"name": "v1", "served": True, "storage": True, "schema": schema, "subresources": {"status": {}}}
        names = {"plural": "databases", "kind": "Database"}
        spec = {"group": self.group, "scope": "Namespaced", "names": names, "versions": [version]}
        return api_object("apiextensions.k8s.io/v1", "CustomResourceDefinition", "", self.databases, spec=spec)

    def foundation(self) -> list[Any]:
        """Return what must exist first. Helm does not count these as parts of a release."""
        return [self.namespace(), self.definition()] if self.has_operator else [self.namespace()]

    def manifest(self, version: int = 2) -> list[Any]:
        """Return its other objects. The second version begins a stuck, a paused and a partitioned rollout."""
        name = self.name
        image = f"app:{version}"
        held = {"podManagementPolicy": "Parallel", "updateStrategy": {"rollingUpdate": {"partition": self._replicas}}}
        service = {"type": "NodePort", "selector": {"app": "web"}, "ports": [{"port": 80}]}
        grant = {
            "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": name},
            "subjects": [{"kind": "ServiceAccount", "name": "app", "namespace": name}],
        }
        rule = {"apiGroups": [""], "resources": ["podtemplates"]}
        webhook = {
            "name": self.group,
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "clientConfig": {"service": {"name": "web", "namespace": name}},
            "rules": [rule | {"apiVersions": ["v1"], "operations": ["CREATE"]}],
        }
        admission = "admissionregistration.k8s.io/v1"
        objects = [
            api_object("v1", "ServiceAccount", name, "app"),
            api_object("v1", "ConfigMap", name, "settings", data={"month": "08", "version": str(version)}),
            api_object("v1", "Service", name, "web", spec=service),
            self._secret("token", self._password),
            self._volume("uploads"),
            self._claim("uploads"),
            self._workload("Deployment", "web", image),
            self._workload("Deployment", "paused", image, paused=version > 1),
            self._workload("StatefulSet", "queue", image, **held),
            api_object(f"{RBAC}/v1", "ClusterRole", "", name, rules=[rule | {"verbs": ["get"]}]),
            api_object(f"{RBAC}/v1", "ClusterRoleBinding", "", name, **grant),
            api_object(f"{RBAC}/v1", "RoleBinding", OTHER_NAMESPACE, name, **grant),
            api_object(admission, "ValidatingWebhookConfiguration", "", name, webhooks=[webhook]),
        ]
        if self.has_operator:
            objects += [self._database(name, "main"), self._database(OTHER_NAMESPACE, "replica")]
        return objects

    def _database(self, namespace: str, name: str) -> Any:
        return api_object(f"{self.group}/v1", "Database", namespace, name, spec={"instances": self._replicas})

    def _secret(self, name: str, password: str) -> Any:
        return api_object("v1", "Secret", self.name, name, stringData={"password": password})

    def _storage(self, name: str) -> Any:
        return {"accessModes": ["ReadWriteOnce"], "storageClassName": f"{self.name}-{name}"}

    def _volume(self, name: str) -> Any:
        spec = {"capacity": {"storage": "1Gi"}, "hostPath": {"path": "/srv"}, "persistentVolumeReclaimPolicy": "Retain"}
        return api_object("v1", "PersistentVolume", "", f"{self.name}-{name}", spec=spec | self._storage(name))

    def _claim(self, name: str) -> Any:
        spec = {"resources": {"requests": {"storage": "1Gi"}}, **self._storage(name)}
        return api_object("v1", "PersistentVolumeClaim", self.name, name, spec=spec)

    def _workload(self, kind: str, name: str, image: str, **fields: object) -> Any:
        labels = {"app": name}
        template = {"metadata": {"labels": labels}, "spec": _pod(image)}
        spec = {"replicas": self._replicas, "selector": {"matchLabels": labels}, "template": template, **fields}
        return api_object("apps/v1", kind, self.name, name, spec=spec)

    def deploy(self, objects: list[Any]) -> None:
        """Apply objects on the server's side, which fails if another manager has a field that changes."""
        if not self.uses_helm:
            self.admin.kubectl(APPLY, objects)
            return
        chart = self.admin.directory / self.name
        (chart / "templates").mkdir(parents=True, exist_ok=True)
        (chart / "Chart.yaml").write_text("apiVersion: v2\nname: app\nversion: 1.0.0\n")
        (chart / "templates/all.yaml").write_text("".join(f"---\n{json.dumps(body)}\n" for body in objects))
        self.admin.helm(f"upgrade --install app ./{self.name} --namespace {self.name} --disable-openapi-validation")

    def install(self) -> None:
        """Create all objects. The definition must be served already."""
        # A claim that comes before its volume is available waits for the controller's next round.
        volumes = [self._volume("data")] if self.has_operator else []
        if not self.uses_helm:
            volumes.append(self._volume("uploads"))
        self.admin.kubectl(APPLY, [self.namespace(), *volumes])
        self.deploy(self.manifest(1))
        if self.has_operator:
            self._operate()
        assert self._has_started(self.admin.objects_when(self._has_started, 120))
        self.deploy(self.manifest(2))
        self.admin.kubectl(f"annotate deployment/web secret/token --namespace {self.name} reviewed=yes")

    def _has_started(self, objects: Objects) -> bool:
        ready = {
            "deployments": lambda body: body["status"].get("replicas") == self._replicas,
            "statefulsets": lambda body: body["status"].get("replicas") == self._replicas,
            "persistentvolumeclaims": lambda body: body["status"]["phase"] == "Bound",
            "jobs": has_finished,
        }
        own = (name for name in objects if name.namespace == self.name and name.resource in ready)
        return all(ready[name.resource](objects[name]) for name in own)

    def _get(self, name: str) -> Any:
        return json.loads(self.admin.kubectl(f"get {name} --namespace {self.name} --output json"))

    def _create(self, objects: list[Any]) -> None:
        self.admin.kubectl("create --validate=false --field-manager operator", objects)

    def _patch(self, name: str, patch: object, options: str = "") -> None:
        target = f"{self.databases}/{name} --namespace {self.name}"
        self.admin.kubectl(f"patch {target} --type merge --patch '{json.dumps(patch)}' {options}")

    def _operate(self) -> None:
        database, namespace = self._get(f"{self.databases}/main namespace/{self.name}")["items"]
        job = {"completions": 0, "template": {"spec": _pod("migration:1") | {"restartPolicy": "Never"}}}
        finished = self._database(self.name, "import") | {"spec": {"importFrom": "dump"}}
        # The garbage collector looks for new definitions every 30 s. It shows that it knows this one by removing the
        # reference to an owner that does not exist.
        absent = reference(namespace) | {"name": "absent", "uid": "absent"}
        finished["metadata"]["ownerReferences"] = [reference(namespace), absent]
        self._create(
            [
                finished,
                owned_by(database, self._secret("main", self._new_password())),
                owned_by(database, self._claim("data")),
                owned_by(database, self._workload("Deployment", "pooler", "pooler:1")),
                owned_by(namespace, api_object(f"{RBAC}/v1", "ClusterRole", "", f"{self.name}-tenant")),
                api_object("batch/v1", "Job", self.name, "migration", spec=job),
            ]
        )
        status = {"conditions": [{"type": "Succeeded", "status": "True"}]}
        self._patch("import", {"status": status}, "--subresource status")
        eventually(
            lambda: absent not in self._get(f"{self.databases}/import")["metadata"]["ownerReferences"],
            "the garbage collector",
        )

    def make_part_again(self, present: Objects) -> list[Any]:
        """Create the Database, its claim and the Secrets if they are gone, with new passwords. Return what is new."""

        def lacks(resource: str, name: str, group: str = "") -> bool:
            return Name(resource, group, self.name, name) not in present

        names = {(name.resource, name.name) for name in present}
        foundation = [
            body for body in self.foundation() if (f"{body['kind'].lower()}s", body["metadata"]["name"]) not in names
        ]
        if foundation:
            self.admin.kubectl(APPLY, foundation)
            self.admin.kubectl("wait --for condition=established", [self.definition()])
        deployed = []
        if lacks("secrets", "token"):
            deployed.append(self._secret("token", self._new_password()))
        if lacks("databases", "main", self.group):
            deployed.append(self._database(self.name, "main"))
        self.deploy(deployed)
        database = self._get(f"{self.databases}/main")
        operated = [owned_by(database, self._secret("main", self._new_password()))]
        if lacks("persistentvolumeclaims", "data"):
            operated.append(owned_by(database, self._claim("data")))
        self._create(operated)
        return foundation + deployed + operated

    def remove(self) -> None:
        """Begin to delete whatever is left. A namespace without claims is gone in half the time."""
        built_in = [body for body in self.manifest() if body["kind"] != "Database"]
        objects = [*self.foundation(), *built_in, self._claim("data"), self._volume("data")]
        self.admin.kubectl("delete --ignore-not-found --wait=false", objects)


def _pod(image: str) -> Any:
    containers = [{"name": "app", "image": f"example.invalid/{image}"}]
    return {"schedulerName": "none", "terminationGracePeriodSeconds": 0, "containers": containers}
