"""The administrator of a control plane, who has kubectl and Helm, and lists all objects."""

from __future__ import annotations

import http.client
import json
import os
import shlex
import subprocess
import time
from contextlib import closing
from typing import TYPE_CHECKING, Any

import yaml

from tests.kubernetes.accidents.comparison import Name, Objects, differences, lasting_name
from tests.kubernetes.writer import admin_context
from tests.needs import helm_program, kubernetes_programs

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

    from nornir_etcd.lab import Lab

DISCOVERY = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
RUNNING_STATE = frozenset(("componentstatuses", "events", "leases", "nodes"))
"""These resources change by themselves, like the mirrors of static Pods. They are not compared."""
CONTROLLER_SECONDS = 20.0
"""Controllers get this time to finish. The one for volumes may only try again after 15 s."""
DELETION_SECONDS = 180.0
PAUSE = 0.5


class Admin:
    def __init__(self, lab: Lab, directory: Path, ignored_namespace: str | None = None) -> None:
        self.directory = directory
        self._ignored_namespace = ignored_namespace
        self._address = lab.node("node-1").address
        self._context = admin_context(lab, directory)
        self._kubectl = kubernetes_programs().folder / "kubectl"
        config = yaml.safe_load(lab.run("node-1", "cat /etc/kubernetes/admin.conf").stdout)
        config["clusters"][0]["cluster"]["server"] = f"https://{self._address}:6443"
        self._config = directory / "admin.conf"
        self._config.touch(mode=0o600)
        self._config.write_text(json.dumps(config))

    def kubectl(self, words: str, objects: Sequence[Any] = ()) -> str:
        """Run kubectl, with these objects as its file. It must succeed."""
        if objects:
            words += " --filename -"
        return self._run(self._kubectl, words, "\n".join(map(json.dumps, objects)))

    def helm(self, words: str) -> str:
        return self._run(helm_program(), words, "")

    def _run(self, program: Path, words: str, text: str) -> str:
        # The user's own clusters, plugins and proxies stay out of the test.
        environment = {"HOME": str(self.directory), "KUBECONFIG": str(self._config), "PATH": os.defpath}
        process = subprocess.run(  # noqa: S603 - the test's own commands
            [program, *shlex.split(words)],
            input=text,
            env=environment,
            cwd=self.directory,
            capture_output=True,
            text=True,
            timeout=DELETION_SECONDS,
            check=False,
        )
        assert process.returncode == 0, f"{program.name} {words}: {process.stderr}"
        return process.stdout

    def objects(self) -> Objects:
        """Return the objects of every resource that discovery shows.

        Each gets the field `hasStatusSubresource`. The first of a generated name has the others in `siblings`.
        """
        objects: Objects = {}
        with closing(http.client.HTTPSConnection(self._address, 6443, timeout=60, context=self._context)) as connection:
            for group, path, resource in _resources(connection):
                plural = resource["resource"]
                has_status = any(part["subresource"] == "status" for part in resource.get("subresources", ()))
                query = ""
                if self._ignored_namespace and resource["scope"] == "Namespaced":
                    query = f"?fieldSelector=metadata.namespace!={self._ignored_namespace}"
                for body in _items(connection, path + query):
                    metadata = body["metadata"]
                    name = Name(plural, group, metadata.get("namespace", ""), lasting_name(plural, body))
                    if name in objects:
                        objects[name].setdefault("siblings", []).append(body)
                    elif "kubernetes.io/config.mirror" not in metadata.get("annotations", {}):
                        objects[name] = body | {"hasStatusSubresource": has_status}
        return objects

    def objects_when(self, holds: Callable[[Objects], bool], seconds: float = CONTROLLER_SECONDS) -> Objects:
        """Return the objects as soon as a condition holds, or else as they are when the time is over."""
        end = time.monotonic() + seconds
        while not holds(objects := self.objects()) and time.monotonic() < end:
            time.sleep(PAUSE)
        return objects

    def settled_objects(self) -> Objects:
        """Return the objects when the controllers have finished their work."""
        end = time.monotonic() + DELETION_SECONDS
        former: Objects = {}
        while True:
            present = self.objects()
            busy = [name for name, body in present.items() if _is_in_work(name, body)]
            busy = busy or list(differences(former, present))
            if not busy:
                return present
            assert time.monotonic() < end, f"these objects keep changing: {busy}"
            former = present
            time.sleep(PAUSE)

    def await_gone(self, names: set[Name]) -> Objects:
        """Return the objects when these are deleted."""
        objects = self.objects_when(names.isdisjoint, DELETION_SECONDS)
        assert names & objects.keys() == set()
        return objects


def _is_in_work(name: Name, body: Any) -> bool:
    metadata = body["metadata"]
    if "deletionTimestamp" in metadata:
        return True
    if name.resource not in {"deployments", "replicasets", "statefulsets", "daemonsets"}:
        return False
    return body["status"].get("observedGeneration") != metadata["generation"]


def _resources(connection: http.client.HTTPSConnection) -> Iterator[tuple[str, str, Any]]:
    """Yield group, path and description of each resource that can be listed, in its preferred version."""
    for group in _items(connection, "/api", DISCOVERY) + _items(connection, "/apis", DISCOVERY):
        name = group["metadata"].get("name", "")
        prefix = f"/apis/{name}" if name else "/api"
        skipped = set(RUNNING_STATE)
        for version in group["versions"]:
            for resource in version.get("resources", ()):
                plural = resource["resource"]
                if "list" in resource["verbs"] and plural not in skipped:
                    skipped.add(plural)
                    yield name, f"{prefix}/{version['version']}/{plural}", resource


def _items(connection: http.client.HTTPSConnection, path: str, accept: str = "application/json") -> list[Any]:
    """Return a list. The server answers 429 while its cache fills, and 404 if the definition has just been deleted."""
    for _ in range(100):
        connection.request("GET", path, headers={"Accept": accept})
        response = connection.getresponse()
        text = response.read()
        if response.status != 429:
            break
        time.sleep(0.2)
    assert response.status in {200, 404}, f"{path}: {text!r}"
    return json.loads(text).get("items", []) if response.status == 200 else []
