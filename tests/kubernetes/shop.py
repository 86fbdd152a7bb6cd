"""A namespace to delete, and the administrator's own connection to compare it with what comes back."""

from __future__ import annotations

import base64
import http.client
import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import yaml

from nornir_etcd.lab.provision import PAUSE_IMAGE
from tests.kubernetes.plane import eventually
from tests.kubernetes.writer import admin_context

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from nornir_etcd.lab import Lab

PASSWORD = "correct-horse-battery"  # noqa: S105 - the content of test Secrets
CONFIG = "/etc/kubernetes/pki/encryption.yaml"
MANIFEST = "/etc/kubernetes/manifests/kube-apiserver.yaml"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
VOLUMES = "/api/v1/persistentvolumes"
KINDS = {
    "Secret": ("v1", "secrets"),
    "ConfigMap": ("v1", "configmaps"),
    "Service": ("v1", "services"),
    "ServiceAccount": ("v1", "serviceaccounts"),
    "PersistentVolumeClaim": ("v1", "persistentvolumeclaims"),
    "Deployment": ("apps/v1", "deployments"),
    "CronJob": ("batch/v1", "cronjobs"),
    "Role": ("rbac.authorization.k8s.io/v1", "roles"),
    "RoleBinding": ("rbac.authorization.k8s.io/v1", "rolebindings"),
    "NetworkPolicy": ("networking.k8s.io/v1", "networkpolicies"),
    "Widget": ("example.com/v1", "widgets"),
}
OTHER_KINDS = {"Job": ("batch/v1", "jobs"), "Pod": ("v1", "pods"), "ResourceQuota": ("v1", "resourcequotas")}
SET_BY_SERVER = ("uid", "resourceVersion", "creationTimestamp", "generation", "managedFields")
POD = {
    "hostNetwork": True,
    "terminationGracePeriodSeconds": 0,
    "tolerations": [{"key": "node-role.kubernetes.io/control-plane"}],
    "containers": [{"name": "pause", "image": PAUSE_IMAGE}],
}


def key_of(name: str) -> str:
    return base64.b64encode(name.encode().ljust(32, b"-")).decode()


def encrypt(lab: Lab, hosts: Sequence[str], *keys: str, flags: Sequence[str] = ()) -> None:
    """Let the API servers encrypt Secrets and Widgets with the first of these keys."""
    provider = {"aesgcm": {"keys": [{"name": name, "secret": key_of(name)} for name in keys]}}
    resources = [{"resources": ["secrets", "widgets.example.com"], "providers": [provider, {"identity": {}}]}]
    config = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": resources}
    for host in hosts:
        lab.node(host).write(CONFIG, yaml.safe_dump(config))
        lines = "\\n".join(f"    - {flag}" for flag in (f"--encryption-provider-config={CONFIG}", *flags))
        add = f"sed -i 's#^    - kube-apiserver$#&\\n{lines}#' {MANIFEST}"
        lab.run(host, f"grep -q encryption-provider {MANIFEST} || {add}")
    for host in hosts:
        # The former process may still run, and answer, when the new one starts.
        ready = (
            "pgrep -f '^kube-apiserver .*encryption-provider' && ! pgrep -af '^kube-apiserver ' | grep -v encryption "
            "&& curl -fsk --noproxy '*' https://127.0.0.1:6443/readyz"
        )
        eventually(
            lambda host=host, ready=ready: lab.run(host, f"{ready} || true").stdout.endswith("ok"), "an API server"
        )


class Shop:
    def __init__(self, lab: Lab, directory: Path, name: str = "shop") -> None:
        self.name = name
        self._address = lab.node("node-1").address
        self._context = admin_context(lab, directory)

    def ask(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        connection = http.client.HTTPSConnection(self._address, 6443, timeout=60, context=self._context)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        try:
            connection.request(method, path, body and json.dumps(body), {"Content-Type": kind})
            response = connection.getresponse()
            text = response.read()
            return response.status, json.loads(text) if text.startswith(b"{") else text
        finally:
            connection.close()

    def must(self, method: str, path: str, body: object = None) -> Any:
        """Ask again after a 429, as client-go does: the first list of a resource gets that while its cache fills."""
        for _ in range(10):
            status, answer = self.ask(method, path, body)
            if status != 429:
                break
            time.sleep(1)
        assert status < 300, answer
        return answer

    def path(self, kind: str, name: str = "") -> str:
        version, plural = (KINDS | OTHER_KINDS)[kind]
        return f"/{'apis' if '/' in version else 'api'}/{version}/namespaces/{self.name}/{plural}/{name}".rstrip("/")

    def get(self, kind: str, name: str) -> Any:
        return self.must("GET", self.path(kind, name))

    def create(self, kind: str, name: str, owner: Any = None, **fields: object) -> Any:
        metadata: dict[str, Any] = {"name": name, "labels": {"app": name}}
        if owner:
            reference = {field: owner[field] for field in ("apiVersion", "kind")}
            reference |= {field: owner["metadata"][field] for field in ("name", "uid")}
            metadata["ownerReferences"] = [reference | {"controller": True}]
        body = {"apiVersion": (KINDS | OTHER_KINDS)[kind][0], "kind": kind, "metadata": metadata, **fields}
        return self.must("POST", self.path(kind), body)

    def begin(self) -> None:
        """Create the namespace, and the definition of Widgets."""
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        spec = {
            "group": "example.com",
            "scope": "Namespaced",
            "names": {"plural": "widgets", "kind": "Widget"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        }
        self.ask("POST", DEFINITIONS, {"metadata": {"name": "widgets.example.com"}, "spec": spec})
        self.must("POST", "/api/v1/namespaces", {"metadata": {"name": self.name, "labels": {"team": "sales"}}})
        eventually(lambda: self.ask("GET", self.path("Widget"))[0] == 200, "the definition")

    def claim(self, name: str, owner: Any = None) -> None:
        """Create a claim that is bound to a retained volume of the same name."""
        size = {"storage": "1Gi"}
        modes = {"accessModes": ["ReadWriteOnce"], "storageClassName": f"{self.name}-{name}"}
        volume = {"capacity": size, "hostPath": {"path": "/srv"}, "persistentVolumeReclaimPolicy": "Retain", **modes}
        self.must("POST", VOLUMES, {"metadata": {"name": f"{self.name}-{name}"}, "spec": volume})
        self.create("PersistentVolumeClaim", name, owner, spec={"resources": {"requests": size}, **modes})
        self.await_bound(name)

    def await_bound(self, name: str) -> None:
        eventually(lambda: self.get("PersistentVolumeClaim", name)["status"]["phase"] == "Bound", f"{name} to be bound")

    def deployment(self, name: str, replicas: int = 0, owner: Any = None) -> None:
        template = {"metadata": {"labels": {"app": name}}, "spec": POD}
        spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
        self.create("Deployment", name, owner, spec=spec)

    def fill(self, sets: int) -> None:
        """Create a claim, and this many sets of objects of ten other kinds."""
        self.begin()
        self.claim("data")
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(self._fill_set, range(sets)))

    def _fill_set(self, number: int) -> None:
        name = f"app-{number}"
        widget = self.create("Widget", name, spec={"size": number, "note": "naïve: yes"}, status={"ready": True})
        self.create("Secret", name, widget, stringData={"password": f"{PASSWORD}-{number}"})
        self.create("ConfigMap", name, data={"number": str(number)}, binaryData={"blob": "AAEC/w=="})
        self.create("Service", name, spec={"selector": {"app": name}, "ports": [{"port": 80}], "type": "NodePort"})
        self.create("ServiceAccount", name)
        self.create("Role", name, rules=[{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}])
        role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name}
        self.create("RoleBinding", name, roleRef=role, subjects=[{"kind": "ServiceAccount", "name": name}])
        self.create("NetworkPolicy", name, spec={"podSelector": {"matchLabels": {"app": name}}})
        job = {"spec": {"template": {"spec": POD | {"restartPolicy": "Never"}}}}
        self.create("CronJob", name, spec={"schedule": "0 0 1 1 *", "suspend": True, "jobTemplate": job})
        self.deployment(name, int(number == 0), widget)

    def await_server(self) -> None:
        """Wait until the API server of these requests is ready. One that is starting forbids everything."""

        def is_ready() -> bool:
            with suppress(OSError, http.client.HTTPException):
                return self.ask("GET", "/readyz")[0] == 200
            return False

        eventually(is_ready, "a ready API server")

    def content(self) -> dict[str, Any]:
        """Return each object without what the server sets. An owner's UID becomes whether it is the right one."""
        objects = {
            f"{kind}/{item['metadata']['name']}": item
            for kind in KINDS
            for item in self.must("GET", self.path(kind))["items"]
        }
        objects["Namespace"] = self.must("GET", f"/api/v1/namespaces/{self.name}")
        uids = {name: item["metadata"]["uid"] for name, item in objects.items()}
        for name, item in objects.items():
            metadata = item["metadata"]
            for field in SET_BY_SERVER:
                metadata.pop(field, None)
            for owner in metadata.get("ownerReferences", ()):
                owner["uid"] = owner["uid"] == uids.get(f"{owner['kind']}/{owner['name']}")
            if name.startswith(("Deployment", "PersistentVolumeClaim")):  # their controllers count and mark them
                metadata.pop("annotations", None)
            if not name.startswith("Widget"):
                item.pop("status", None)
        return objects

    def delete(self) -> None:
        self.must("DELETE", f"/api/v1/namespaces/{self.name}")
        eventually(lambda: self.ask("GET", f"/api/v1/namespaces/{self.name}")[0] == 404, "no namespace", timeout=300)
