"""What is found about encrypted Secrets is what real API servers do."""

from __future__ import annotations

import base64
import json
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from tests.kubernetes.plane import HOSTS, Plane, eventually
from tests.mentions import Mentions

if TYPE_CHECKING:
    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab

BOTH = FIRST, SECOND = HOSTS[:2]
FILE = "/etc/kubernetes/pki/encryption.yaml"
MANIFEST = "/etc/kubernetes/manifests/kube-apiserver.yaml"
SECRETS = [base64.b64encode(bytes(range(start, start + 32))).decode() for start in (0, 100, 200)]
OLD = {"aescbc": {"keys": [{"name": "old:1", "secret": SECRETS[0]}]}}
NEW = {"secretbox": {"keys": [{"name": "new", "secret": SECRETS[1]}]}}
NAMESAKE = {"secretbox": {"keys": [{"name": "new", "secret": SECRETS[2]}]}}
PLAIN: dict[str, Any] = {"identity": {}}
KIND = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration"}


def write_keys(plane: Plane, host: str, *providers: dict[str, Any]) -> None:
    config = KIND | {"resources": [{"resources": ["secrets"], "providers": list(providers)}]}
    plane.lab.node(host).write(FILE, json.dumps(config) if host == FIRST else yaml.safe_dump(config), 0o600)


def kubectl(plane: Plane, host: str, words: str) -> bool:
    """Return whether a command succeeds with the host's own API server."""
    server = f"https://{plane.lab.node(host).address}:6443"
    return plane.lab.run(host, f"kubectl --server {server} --request-timeout 20s {words}", check=False).returncode == 0


def load_keys(plane: Plane, hosts: tuple[str, ...], *providers: dict[str, Any]) -> None:
    """Give API servers keys, and restart them. One that cannot read all Secrets never gets ready."""

    def container(host: str) -> str:
        return plane.lab.run(host, "crictl ps -q --name '^kube-apiserver$'").stdout.strip()

    before = {host: container(host) for host in hosts}
    for host in hosts:
        write_keys(plane, host, *providers)
        pod = yaml.safe_load(plane.lab.run(host, f"cat {MANIFEST}").stdout)
        pod["metadata"]["annotations"]["restart"] = before[host]
        pod["spec"]["terminationGracePeriodSeconds"] = 1
        command = pod["spec"]["containers"][0]["command"]
        command[:] = dict.fromkeys([*command, f"--encryption-provider-config={FILE}"])
        plane.lab.node(host).write(MANIFEST, yaml.safe_dump(pod), 0o600)
    eventually(lambda: all(container(host) not in {"", before[host]} for host in hosts), "new API servers")
    eventually(lambda: all(kubectl(plane, host, "get namespace default") for host in hosts), "their answers")


def run(plane: Plane, *words: str) -> Run:
    done = plane.workspace.run(*words, timeout=300)
    files = [path.read_bytes() for path in plane.workspace.directory.rglob("*") if path.is_file()]
    assert not [key for key in SECRETS if key in done.out + done.err or key.encode() in b"".join(files)]
    return done


def found(plane: Plane) -> dict[tuple[str, str], str]:
    """Return severity, message and remedy of all that is not ok, by the end of its code and its host."""
    findings = run(plane, "verify", "--check", "encryption").cluster["findings"]
    assert findings
    return {
        (one["code"].partition(".")[2], one["subject"] if one["subject"] in BOTH else ""): (
            f"{one['severity']}: {one['message']}; {one['remedy']}"
        )
        for one in findings
        if one["severity"] != "ok"
    }


def keys_to_restore(plane: Plane) -> dict[str, str]:
    return {step["host"]: step["reason"] for step in run(plane, "restore", "--dry-run").steps("add-keys")}


def rewrite(plane: Plane) -> None:
    plane.lab.run(FIRST, "kubectl get secrets --all-namespaces -o json | kubectl replace -f -")


@pytest.mark.parametrize("plane", [2], indirect=True)
def test_keys_are_judged_as_the_api_servers_use_them(plane: Plane) -> None:
    plane.build()
    plane.adopt()
    plane.kubectl("create secret generic db --from-literal password=first")
    assert list(found(plane)) == [("plain", "")]
    audit = run(plane, "verify", "--check", "cis.1.2")
    assert (len(audit.findings("apiserver.tls", "ok")), len(audit.findings("encryption.plain", "advice"))) == (2, 1)

    load_keys(plane, BOTH, OLD, PLAIN)
    assert "still stored in plain text" in found(plane)["plain", ""]
    rewrite(plane)
    assert found(plane) == {}
    plane.run("backup", "create")

    # The file has lost the key, and the API server still has it.
    write_keys(plane, SECOND, NEW)
    pending = found(plane)
    assert kubectl(plane, SECOND, "get secrets --all-namespaces")
    assert set(pending) == {("unreadable", SECOND), ("unloaded", SECOND), ("keys", "")}
    assert all(text.startswith("warning") for text in pending.values())
    assert keys_to_restore(plane) == {SECOND: Mentions("aescbc key old")}
    proven = plane.workspace.finish(plane.workspace.start("backup", "check", "--rehearse"))
    assert proven.code == 0, proven.out + proven.err

    load_keys(plane, (SECOND,), OLD, NEW)
    assert found(plane) == {}
    load_keys(plane, (FIRST,), NEW, OLD)
    assert found(plane) == {}
    load_keys(plane, (SECOND,), NEW, OLD)
    rewrite(plane)
    load_keys(plane, (FIRST,), NEW)
    assert found(plane) == {}

    # The key is replaced under its name, which does no harm until the restart.
    write_keys(plane, SECOND, NAMESAKE, OLD)
    assert kubectl(plane, SECOND, "get secret db")
    assert set(found(plane)) == {("unloaded", SECOND), ("keys", "")}

    load_keys(plane, (SECOND,), NAMESAKE)
    assert not kubectl(plane, SECOND, "get secret db")
    broken = found(plane)
    assert set(broken) == {("unreadable", SECOND), ("keys", ""), ("backup", "")}
    assert broken["unreadable", SECOND] == Mentions("critical:", "cannot read secrets", "secretbox")
    assert broken["keys", ""].startswith("critical")
    assert "is another one" in broken["keys", ""]
    assert broken["backup", ""] == Mentions("aescbc key old", "no API server")
    assert keys_to_restore(plane) == {host: Mentions("aescbc key old") for host in BOTH}
    night = run(plane, "nightly").cluster
    assert not [note for note in night["notes"] if "not maintained" in note]
    assert {"save-backup", "prove-backup"} <= {step["action"] for step in night["plan"] if step["status"] == "done"}

    write_keys(plane, SECOND, NEW)
    assert "restart the API server" in found(plane)["unreadable", SECOND]
    load_keys(plane, (SECOND,), NEW)
    assert found(plane) == {}
