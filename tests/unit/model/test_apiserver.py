"""What is read of an API server's manifest, and what it needs of its host."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.deployment.files.pod_edit import edited_manifest
from nornir_etcd.model.apiserver import ApiServer, Mount, expected_flags, mounts_at_same_path, parse_apiserver
from nornir_etcd.model.observation import FileState, HostObservation
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.apiserver.certificates import apiserver_file_differences, obstacles
from tests.mentions import Mentions
from tests.unit.builders import make_layout
from tests.unit.deployment.files.pod_samples import ARGS, FLAGS, JSON, KUBEADM, TRUST

if TYPE_CHECKING:
    from collections.abc import Mapping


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
        token_key_files=("/etc/kubernetes/pki/sa.pub",),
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
        ("#" * 300_000, "Pod: more than 262144 bytes"),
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
    assert mounts_at_same_path(server, path) is seen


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
