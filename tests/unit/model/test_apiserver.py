"""What is read of an API server's manifest, and what it needs of its host."""

from __future__ import annotations

import hashlib
import json
from typing import TYPE_CHECKING

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.deployment.files.pod_edit import edited_manifest
from nornir_etcd.model.apiserver import TRUSTED_CA, ApiServer, Mount, expected_flags, parse_apiserver, sees
from nornir_etcd.model.observation import FileState, HostObservation
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.apiserver.certificates import apiserver_file_differences, obstacles
from tests.mentions import Mentions
from tests.unit.builders import make_layout

if TYPE_CHECKING:
    from collections.abc import Mapping

KUBEADM = """\
apiVersion: v1
kind: Pod
metadata:
  annotations:
    kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint: 192.0.2.11:6443
  creationTimestamp: null
  labels:
    component: kube-apiserver
    tier: control-plane
  name: kube-apiserver
  namespace: kube-system
spec:
  containers:
  - command:
    - kube-apiserver
    - --advertise-address=192.0.2.11
    - --allow-privileged=true
    - --authorization-mode=Node,RBAC
    - --client-ca-file=/etc/kubernetes/pki/ca.crt
    - --enable-admission-plugins=NodeRestriction
    - --enable-bootstrap-token-auth=true
    - --etcd-cafile=/etc/kubernetes/pki/etcd/ca.crt
    - --etcd-certfile=/etc/kubernetes/pki/apiserver-etcd-client.crt
    - --etcd-keyfile=/etc/kubernetes/pki/apiserver-etcd-client.key
    - --etcd-servers=https://127.0.0.1:2379
    - --kubelet-client-certificate=/etc/kubernetes/pki/apiserver-kubelet-client.crt
    - --kubelet-client-key=/etc/kubernetes/pki/apiserver-kubelet-client.key
    - --kubelet-preferred-address-types=InternalIP,ExternalIP,Hostname
    - --proxy-client-cert-file=/etc/kubernetes/pki/front-proxy-client.crt
    - --proxy-client-key-file=/etc/kubernetes/pki/front-proxy-client.key
    - --requestheader-allowed-names=front-proxy-client
    - --requestheader-client-ca-file=/etc/kubernetes/pki/front-proxy-ca.crt
    - --requestheader-extra-headers-prefix=X-Remote-Extra-
    - --requestheader-group-headers=X-Remote-Group
    - --requestheader-username-headers=X-Remote-User
    - --secure-port=6443
    - --service-account-issuer=https://kubernetes.default.svc.cluster.local
    - --service-account-key-file=/etc/kubernetes/pki/sa.pub
    - --service-account-signing-key-file=/etc/kubernetes/pki/sa.key
    - --service-cluster-ip-range=10.96.0.0/12
    - --tls-cert-file=/etc/kubernetes/pki/apiserver.crt
    - --tls-private-key-file=/etc/kubernetes/pki/apiserver.key
    image: registry.k8s.io/kube-apiserver:v1.33.1
    imagePullPolicy: IfNotPresent
    livenessProbe:
      failureThreshold: 8
      httpGet:
        host: 192.0.2.11
        path: /livez
        port: probe-port
        scheme: HTTPS
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
    name: kube-apiserver
    ports:
    - containerPort: 6443
      name: probe-port
      protocol: TCP
    readinessProbe:
      failureThreshold: 3
      httpGet:
        host: 192.0.2.11
        path: /readyz
        port: probe-port
        scheme: HTTPS
      periodSeconds: 1
      timeoutSeconds: 15
    resources:
      requests:
        cpu: 250m
    startupProbe:
      failureThreshold: 24
      httpGet:
        host: 192.0.2.11
        path: /livez
        port: probe-port
        scheme: HTTPS
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
    volumeMounts:
    - mountPath: /etc/ssl/certs
      name: ca-certs
      readOnly: true
    - mountPath: /etc/kubernetes/pki
      name: k8s-certs
      readOnly: true
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  securityContext:
    seccompProfile:
      type: RuntimeDefault
  volumes:
  - hostPath:
      path: /etc/ssl/certs
      type: DirectoryOrCreate
    name: ca-certs
  - hostPath:
      path: /etc/kubernetes/pki
      type: DirectoryOrCreate
    name: k8s-certs
status: {}
"""
"""As kubeadm 1.33 writes it."""

ARGS = """\
# written by hand
apiVersion: "v1"
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system}   # no annotations yet
spec:
    hostNetwork: true
    containers:
        - name: sidecar
          command: ['kube-apiserver', '--etcd-cafile=/not/this/one']
        - name: kube-apiserver
          image: 'rancher/hardened-kubernetes:v1.30.2'
          command: [ kube-apiserver ]
          args:
            - '--etcd_cafile=/old/ca.crt'   # the CA
            - "--etcd-keyfile"
            - "/old/client.key"   # two words

            - --etcd-servers=https://192.0.2.11:2379
            - --etcd-servers=https://192.0.2.12:2379,https://192.0.2.13:2379
            - --secure-port
            - "6444"
            - --bind-address=192.0.2.11
            - --v=2      # the last one
          volumeMounts:
            - { name: tls, mountPath: /srv/tls/ , subPath: etcd }
            - { name: scratch, mountPath: /srv/tls/scratch }
          securityContext: { runAsUser: 998 }
    volumes:
        - name: tls
          hostPath: { path: /srv/tls }
        - name: scratch
          emptyDir: {}
"""
"""Two words, underscores, a list that goes on, comments everywhere; kubelets take all of it."""

JSON = json.dumps(yaml.safe_load(KUBEADM), indent=2) + "\n"

FLAGS = {
    "etcd-cafile": "/etc/kubernetes/pki/etcd/ca.pem",
    "etcd-certfile": "/etc/kubernetes/pki/apiserver-etcd-client.pem",
    "etcd-keyfile": "/etc/kubernetes/pki/apiserver-etcd-client-key.pem",
}
TRUST = {TRUSTED_CA: "5e:ed"}
PATHS = make_layout("/etc/kubernetes/pki", "/etc/kubernetes", "/var/lib/etcd")


def test_kubeadms_manifest_is_read() -> None:
    assert parse_apiserver(KUBEADM) == ApiServer(
        files={
            "etcd-cafile": "/etc/kubernetes/pki/etcd/ca.crt",
            "etcd-certfile": "/etc/kubernetes/pki/apiserver-etcd-client.crt",
            "etcd-keyfile": "/etc/kubernetes/pki/apiserver-etcd-client.key",
        },
        etcd_servers=("https://127.0.0.1:2379",),
        trusted_ca="",
        mounts=(Mount("/etc/ssl/certs", "/etc/ssl/certs"), Mount("/etc/kubernetes/pki", "/etc/kubernetes/pki")),
        kubelet_client=(
            "/etc/kubernetes/pki/apiserver-kubelet-client.crt",
            "/etc/kubernetes/pki/apiserver-kubelet-client.key",
        ),
    )
    assert parse_apiserver(JSON) == parse_apiserver(KUBEADM)


def test_a_manifest_with_flags_and_values_as_separate_args_is_read() -> None:
    assert parse_apiserver(ARGS) == ApiServer(
        files={"etcd-cafile": "/old/ca.crt", "etcd-certfile": "", "etcd-keyfile": "/old/client.key"},
        etcd_servers=("https://192.0.2.11:2379", "https://192.0.2.12:2379", "https://192.0.2.13:2379"),
        trusted_ca="",
        mounts=(Mount("/srv/tls", "/srv/tls/etcd"), Mount("/srv/tls/scratch", "")),
        user=998,
        address="192.0.2.11",
        port=6444,
    )


def test_files_have_their_paths_on_the_host() -> None:
    moved = KUBEADM.replace("path: /etc/kubernetes/pki\n", "path: /srv/pki\n")
    assert set(parse_apiserver(moved).files.values()) == {
        "/srv/pki/etcd/ca.crt",
        "/srv/pki/apiserver-etcd-client.crt",
        "/srv/pki/apiserver-etcd-client.key",
    }
    paths = PATHS._replace(
        trusted_ca="/srv/pki/etcd/ca.crt",
        apiserver_certificate="/srv/pki/apiserver-etcd-client.crt",
        apiserver_key="/srv/pki/apiserver-etcd-client.key",
    )
    files = {path: FileState("file") for path in expected_flags(paths).values()}
    assert obstacles(parse_apiserver(moved), paths, HostObservation("m1", files=files)) == []


def test_servers_of_single_resources_are_read() -> None:
    flag = (
        "--etcd-servers-overrides=/events#https://192.0.2.21:2379;https://192.0.2.22:2379,apps/deployments#http://x:1"
    )
    assert parse_apiserver(KUBEADM.replace("--secure-port=6443", flag)).etcd_servers_overrides == (
        ("/events", ("https://192.0.2.21:2379", "https://192.0.2.22:2379")),
        ("apps/deployments", ("http://x:1",)),
    )


@pytest.mark.parametrize(
    ("old", "new", "address"),
    [
        ("--secure-port=6443", "--secure-port=0", ""),
        ("hostNetwork: true", "hostNetwork: false", ""),
        ("--secure-port=6443", "'--bind-address=::'", "127.0.0.1"),
        ("--secure-port=6443", "--bind-address=192.0.2.11", "192.0.2.11"),
    ],
)
def test_it_is_asked_at_the_address_that_it_serves(old: str, new: str, address: str) -> None:
    assert parse_apiserver(KUBEADM.replace(old, new)).address == address


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("", "not the manifest of a Pod"),
        ("kind: Pod\nspec: {containers: [{name: etcd}]}", "it has no container named kube-apiserver"),
        (KUBEADM.replace("    - --", "    - \t:- *&"), "not valid YAML:"),
        (KUBEADM.replace("- kube-apiserver\n", "- /bin/sh\n    - -c\n    - kube-apiserver --v=2\n"), "'/bin/sh -c'"),
        (KUBEADM.replace("- kube-apiserver\n", "- /bin/sh\n    - -ec\n    - kube-apiserver\n"), "'/bin/sh -ec'"),
        (KUBEADM.replace("--secure-port=6443", "--"), "has the argument --"),
        (KUBEADM.replace("--secure-port=6443", "6443"), "list of strings"),
        (ARGS.replace("--v=2", "--etcd-certfile"), "--etcd-certfile has no value"),
        ("kind: Pod\nspec: {containers: [{name: kube-apiserver}]}", "its command does not start kube-apiserver"),
        ("a: !!bool x", "not valid YAML:"),
        ("[" * 5000, "Pod: more than 262144 bytes, 1000 brackets"),
    ],
    ids=range(11),
)
def test_what_is_no_api_server_is_one_line(text: str, line: str) -> None:
    for call in (parse_apiserver, lambda it: edited_manifest(it, flags=FLAGS, annotations=TRUST)):
        with pytest.raises(ValueError, match=r".") as caught:
            call(text)
        assert line in str(caught.value)
        assert len(str(caught.value).splitlines()) == 1


@pytest.mark.parametrize(
    "start",
    [
        "/usr/local/bin/kube-apiserver",
        "/go-runner\n    - --log-file=/var/log/kube-apiserver.log\n    - /usr/local/bin/kube-apiserver",
        "/hyperkube\n    - apiserver",
        "--anonymous-auth=true",
    ],
)
def test_an_api_server_may_be_started_in_several_ways(start: str) -> None:
    text = KUBEADM.replace("    - kube-apiserver\n", f"    - {start}\n")
    assert parse_apiserver(text) == parse_apiserver(KUBEADM)
    assert (
        parse_apiserver(edited_manifest(text, flags=FLAGS, annotations={})).files["etcd-cafile"] == FLAGS["etcd-cafile"]
    )


def test_a_dollar_is_doubled_for_the_kubelet_and_read_back() -> None:
    after = edited_manifest(KUBEADM, flags={"etcd-cafile": "/a$b"}, annotations={})
    assert "--etcd-cafile=/a$$b" in after
    assert parse_apiserver(after).files["etcd-cafile"] == "/a$b"


@pytest.mark.parametrize(
    ("mounts", "path", "seen"),
    [
        ((("/etc/kubernetes/pki", "/etc/kubernetes/pki"),), "/etc/kubernetes/pki/etcd/ca.pem", True),
        ((("/etc/kubernetes/pki", "/etc/kubernetes/pki"),), "/etc/kubernetes/pki", True),
        ((("/etc/kubernetes/pki", "/etc/kubernetes/pki"),), "/etc/kubernetes/pki2/ca.pem", False),
        ((("/etc/kubernetes/pki", "/srv/pki"),), "/etc/kubernetes/pki/ca.pem", False),
        ((("/etc", "/etc"), ("/etc/kubernetes", "")), "/etc/kubernetes/pki/ca.pem", False),
        ((("/etc", ""), ("/etc/kubernetes", "/etc/kubernetes")), "/etc/kubernetes/pki/ca.pem", True),
        ((("/", "/"),), "/etc/kubernetes/pki/ca.pem", True),
        ((), "/etc/kubernetes/pki/ca.pem", False),
    ],
)
def test_a_path_is_seen_through_its_nearest_mount(mounts: tuple[tuple[str, str], ...], path: str, seen: bool) -> None:
    server = ApiServer({}, (), "", tuple(Mount(*mount) for mount in mounts))
    assert sees(server, path) is seen


def test_what_would_keep_it_from_starting_is_reported_at_once() -> None:
    files = {path: FileState("file") for path in expected_flags(PATHS).values()}
    assert obstacles(parse_apiserver(KUBEADM), PATHS, HostObservation("m1", files=files)) == []
    files[PATHS.apiserver_key] = FileState("absent")
    assert obstacles(parse_apiserver(ARGS), PATHS, HostObservation("m1", files=files)) == [
        Mentions(PATHS.trusted_ca, "not mounted"),
        Mentions(PATHS.apiserver_certificate, "not mounted"),
        Mentions(PATHS.apiserver_key, "not mounted"),
        f"{PATHS.apiserver_key} is absent",
        Mentions("user 998", "cannot read", PATHS.apiserver_key),
    ]


def test_files_differ_in_content_and_in_mode() -> None:
    pair = Pair(b"certificate", b"key")

    def state(content: bytes, mode: int) -> FileState:
        return FileState("file", mode=mode, sha256=hashlib.sha256(content).hexdigest())

    def differences(certificate: FileState, key: FileState) -> Mapping[str, str]:
        files = {PATHS.apiserver_certificate: certificate, PATHS.apiserver_key: key}
        return apiserver_file_differences(PATHS, pair, HostObservation("m1", files=files))

    assert differences(state(b"certificate", 0o644), state(b"key", 0o600)) == {}
    assert differences(state(b"old", 0o644), state(b"key", 0o640)) == {
        PATHS.apiserver_certificate: "differs",
        PATHS.apiserver_key: "has mode 0640, expected 0600",
    }
    assert set(differences(FileState("absent"), FileState("absent")).values()) == {"is absent"}


@given(st.text(max_size=200) | st.text("{}[]:-,&*!|>'\"#% \nabkindPodspec", max_size=60))
def test_no_text_raises_anything_but_a_value_error(text: str) -> None:
    for call in (parse_apiserver, lambda it: edited_manifest(it, flags=FLAGS, annotations=TRUST)):
        with pytest.raises(ValueError, match=r"^(not valid YAML|not the manifest|too large|it has)"):
            call(text)
