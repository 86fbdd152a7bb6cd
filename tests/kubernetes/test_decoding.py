"""The real kube-apiserver reads stored values, or shows why it cannot. It runs on loopback, without a lab."""

import json
import os
import socket
import ssl
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import grpc
import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from nornir_etcd.apply.temporary_etcd import on_controller
from nornir_etcd.apply.undelete.api import ApiServerAccess, KubernetesClient
from nornir_etcd.apply.undelete.search import decoder as programs
from nornir_etcd.apply.undelete.search.decoding import Decoder, UnreadableValue
from nornir_etcd.apply.undelete.search.reader import map_in_threads
from nornir_etcd.model.objects import DEFINITIONS, ObjectId
from tests.contract.etcd_cluster import etcd_binary
from tests.kubernetes.plane import eventually
from tests.kubernetes.shop import PASSWORD, key_of
from tests.needs import kubernetes_programs

pytestmark = pytest.mark.lab
LOOPBACK = "127.0.0.1"
PREFIX = b"/registry/"
SECRET = ObjectId("secrets", "shop", "db")
WIDGET = ObjectId("widgets.example.k8s.io", "shop", "a")
DELETED = {"deletionTimestamp": "2020-01-01T00:00:00Z", "finalizers": ["customresourcecleanup.apiextensions.k8s.io"]}
ENVELOPE = b"\x0a\x40" + b"d" * 64 + b"\x12\x01k\x1a\x01s"
"""An EncryptedObject of KMS v2: data, the ID of a key, and an encrypted key."""


def configuration(folder: Path) -> str:
    keys = {"keys": [{"name": "key1", "secret": key_of("key1")}, {"name": "key1", "secret": key_of("former")}]}
    providers: list[object] = [{provider: keys} for provider in ("aesgcm", "aescbc", "secretbox")]
    for name, version in {"down": "v2", "silent": "v1", "refusing": "v1"}.items():
        endpoint = f"unix://{folder}/{name}"
        providers.append({"kms": {"apiVersion": version, "name": name, "endpoint": endpoint, "timeout": "1s"}})
    resources = [{"resources": ["secrets", WIDGET.resource, DEFINITIONS], "providers": providers}]
    kind = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration"}
    return json.dumps(kind | {"resources": resources})


def start(opened: ExitStack, folder: Path, *words: str) -> int:
    with socket.create_server((LOOPBACK, 0)) as free:
        port: int = free.getsockname()[1]
    command = [word.replace("@PORT@", str(port)) for word in words]
    opened.callback(opened.enter_context(subprocess.Popen(command, cwd=folder)).kill)  # noqa: S603 - a test's

    def listens() -> bool:
        with suppress(OSError), socket.create_connection((LOOPBACK, port)):
            return True
        return False

    eventually(listens, words[0])
    return port


@pytest.fixture(scope="module")
def decoder(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Decoder]:
    folder = tmp_path_factory.mktemp("kms")
    files = on_controller.write_one_day_certificates(folder, LOOPBACK)
    (folder / "keys").write_text(configuration(folder))
    with ExitStack() as opened:
        plugin = grpc.server(ThreadPoolExecutor(1))  # It answers each call with an error.
        plugin.add_insecure_port(f"unix://{folder}/refusing")
        plugin.start()
        opened.callback(plugin.stop, None)
        urls = [f"--{kind}-client-urls=https://{LOOPBACK}:@PORT@" for kind in ("listen", "advertise")]
        target = f"{LOOPBACK}:{start(opened, folder, str(etcd_binary()), *programs._ETCD_FLAGS, *urls)}"
        flags = [*programs._APISERVER_FLAGS, f"--etcd-servers=https://{target}", "--encryption-provider-config=keys"]
        flags.append("--feature-gates=KMSv1=true")
        port = start(opened, folder, str(kubernetes_programs().folder / "kube-apiserver"), *flags)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(files["cacert"])
        context.load_cert_chain(files["cert"], files["key"])
        direct: Any = SimpleNamespace(dial=lambda host, port, timeout: socket.create_connection((host, port), timeout))
        api = opened.enter_context(
            closing(KubernetesClient(ApiServerAccess("node-1", LOOPBACK, port, context), direct))
        )
        programs._await_ready(api)
        yield Decoder(api, opened.enter_context(on_controller.connect_when_ready(files, target, timeout=60)), PREFIX)


def sealed(name: ObjectId, content: bytes, key: bytes = b"key1") -> bytes:
    nonce = os.urandom(12)
    return b"k8s:enc:aesgcm:v1:key1:" + nonce + AESGCM(key.ljust(32, b"-")).encrypt(nonce, content, name.key(PREFIX))


def stored(name: ObjectId, api_version: str, kind: str, spec: object = None, **fields: object) -> bytes:
    metadata = {"name": name.name, "namespace": name.namespace, "uid": "1", **fields}
    return json.dumps({"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}).encode()


CAUSES = {
    "name": (SECRET, b"k8s:enc:aesgcm:v1:old:" + bytes(64), "needs the aesgcm key old"),
    "plugin": (SECRET, b"k8s:enc:kms:v2:old:" + ENVELOPE, "needs the KMS plugin old"),
    "identity": (SECRET, stored(SECRET, "v1", "Secret"), "needs the provider identity"),
    "resource": (SECRET._replace(resource="configmaps"), sealed(SECRET, b""), "needs the aesgcm key key1"),
    "aesgcm": (SECRET, sealed(SECRET, b"{}", b"other"), "another key had that name"),
    "aescbc": (SECRET, b"k8s:enc:aescbc:v1:key1:" + bytes(64), "another key had that name"),
    "secretbox": (SECRET, b"k8s:enc:secretbox:v1:key1:" + bytes(64), "another key had that name"),
    "down": (SECRET, b"k8s:enc:kms:v2:down:" + ENVELOPE, "plugin down on node-1 does not answer"),
    "refusing": (SECRET, b"k8s:enc:kms:v1:refusing:\0\1" + bytes(64), "refuses to decrypt"),
    "silent": (SECRET, b"k8s:enc:kms:v1:silent:\0\1" + bytes(64), "does not answer"),
    "envelope": (SECRET, b"k8s:enc:kms:v2:down:" + ENVELOPE[:9], "^its stored value is damaged"),
    "short": (SECRET, b"k8s:enc:aesgcm:v1:key1:a", "^its stored value is damaged"),
    "protobuf": (SECRET, sealed(SECRET, b"k8s\0" + PASSWORD.encode()), "^its stored value is damaged"),
    "text": (SECRET._replace(resource="configmaps"), PASSWORD.encode(), "^its stored value is damaged"),
    "json": (WIDGET, sealed(WIDGET, json.dumps({"a": PASSWORD}).encode()), "^its stored value is damaged"),
    "custom": (WIDGET, sealed(WIDGET, b"{}", b"other"), "another key had that name"),
    "version": (SECRET, sealed(SECRET, stored(SECRET, "v1beta3", "Secret")), "stored in version v1beta3"),
    "forged": (SECRET, sealed(SECRET, stored(WIDGET, "v1", "Secret")), "does not match its key"),
}


@pytest.mark.parametrize("cause", CAUSES)
def test_each_cause_is_named_without_the_value(decoder: Decoder, cause: str) -> None:
    name, value, reason = CAUSES[cause]
    with pytest.raises(UnreadableValue, match=reason) as error:
        decoder.read(name, value, "example.k8s.io/v1" if name.is_custom else "v1")
    assert PASSWORD not in str(error.value)


def test_a_second_key_under_the_same_name_opens_its_values(decoder: Decoder) -> None:
    assert decoder.read(SECRET, sealed(SECRET, stored(SECRET, "v1", "Secret"), b"former"), "v1")["kind"] == "Secret"


def test_custom_objects_are_read_as_stored_between_any_states_of_their_definition(decoder: Decoder) -> None:
    definition = ObjectId(DEFINITIONS, "", WIDGET.resource)
    spec = {
        "group": "example.k8s.io",
        "names": {"plural": "widgets", "kind": "Widget"},
        "versions": [{"name": "v1", "served": False, "storage": True}],
        "conversion": {"strategy": "Webhook", "webhookClientConfig": {"service": {"namespace": "a", "name": "b"}}},
    }

    def read(number: int) -> None:
        fields = DELETED if number % 2 else {}
        if number % 7 == 0:
            value = stored(definition, "apiextensions.k8s.io/v1beta1", "CustomResourceDefinition", spec, **fields)
            body = decoder.read(definition, sealed(definition, value), "apiextensions.k8s.io/v1")
            assert body["spec"]["versions"] == spec["versions"]
            assert body["metadata"].get("finalizers") == fields.get("finalizers")
        version = f"example.k8s.io/v{number % 3 + 1}"
        value = stored(WIDGET, version, "Widget", {"n": number, "none": None}, **fields)
        body = decoder.read(WIDGET, sealed(WIDGET, value), "example.k8s.io/v1")
        assert (body["apiVersion"], body["kind"], body["spec"]) == (version, "Widget", {"n": number, "none": None})

    for number in range(15):
        read(number)
    map_in_threads(read, range(40))


def test_an_unreadable_definition_does_not_affect_later_values(decoder: Decoder) -> None:
    definition = ObjectId(DEFINITIONS, "", WIDGET.resource)
    with pytest.raises(UnreadableValue):
        decoder.read(definition, sealed(definition, b"{}", b"other"), "apiextensions.k8s.io/v1")
    name = WIDGET._replace(namespace="")
    assert decoder.read(name, sealed(name, stored(name, "example.k8s.io/v1", "Widget")), "example.k8s.io/v1")


@pytest.mark.parametrize(
    ("name", "version", "kind"),
    [
        (ObjectId("leases", "kube-system", "apiserver-a"), "coordination.k8s.io/v1", "Lease"),
        (ObjectId("namespaces", "", "default"), "v1", "Namespace"),
        (ObjectId("services", "default", "kubernetes"), "v1", "Service"),
        (ObjectId("clusterroles", "", "a b,c=d\\é"), "rbac.authorization.k8s.io/v1", "ClusterRole"),
        (ObjectId("apiservices.apiregistration.k8s.io", "", "v1.apps"), "apiregistration.k8s.io/v1", "APIService"),
    ],
)
def test_each_former_value_of_a_name_is_read(decoder: Decoder, name: ObjectId, version: str, kind: str) -> None:
    def read(uid: str) -> tuple[str, str]:
        body = decoder.read(name, stored(name, version, kind, uid=uid, **DELETED), version)
        return body["kind"], body["metadata"]["uid"]

    assert map_in_threads(read, "abcdefgh") == [(kind, uid) for uid in "abcdefgh"]
