"""Where files lie: ours, and another tool's."""

from __future__ import annotations

from typing import Any

import pytest

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.paths import Layout, layout
from nornir_etcd.settings import HostVariables, load_settings
from tests.mentions import Mentions


def paths(**data: Any) -> Layout:
    settings, _ = load_settings([HostVariables("m1", "192.0.2.11", (("group etcd", data),))])
    return layout(settings["m1"])


def problems(**data: Any) -> tuple[str, ...]:
    with pytest.raises(InventoryError) as caught:
        paths(**data)
    return caught.value.problems


def test_our_own_layout_is_the_roles() -> None:
    ours = paths()
    assert (ours.ca_dir, ours.kube_base_dir, ours.data) == ("/etc/kubernetes/pki", "/etc/kubernetes", "/var/lib/etcd")
    assert (ours.apiserver_certificate, ours.apiserver_key, ours.apiserver_manifest) == (
        "/etc/kubernetes/pki/apiserver-etcd-client.pem",
        "/etc/kubernetes/pki/apiserver-etcd-client-key.pem",
        "/etc/kubernetes/manifests/kube-apiserver.yaml",
    )
    assert ours.certificate == ours.peer_certificate == "/etc/kubernetes/pki/etcd/etcd.pem"
    assert ours.trusted_ca == ours.peer_trusted_ca == "/etc/kubernetes/pki/etcd/ca.pem"
    assert ours.texts == (
        "/etc/kubernetes/pki/ca.pem",
        "/etc/kubernetes/pki/etcd/etcd.pem",
        "/etc/kubernetes/pki/etcd/ca.pem",
        "/etc/kubernetes/pki/apiserver-etcd-client.pem",
        "/etc/kubernetes/manifests/etcd.yaml",
        "/etc/kubernetes/manifests/kube-apiserver.yaml",
        "/etc/kubernetes/etcd.yaml.former",
        "/etc/systemd/etcd.service.former",
        "/etc/kubernetes/etcd.yaml.stopped",
        "/etc/kubernetes/etcd.yaml.out",
        "/etc/kubernetes/pki/etcd.pem",
        "/etc/kubernetes/pki/etcd/ca.pem.former",
        "/var/lib/nornir-etcd-divergence/var-lib-etcd.json",
    )


def test_kubeadms_layout_is_kubeadms() -> None:
    theirs = paths(etcd_preset="kubeadm")
    folder = "/etc/kubernetes/pki/etcd"
    assert theirs.texts == (
        "/etc/kubernetes/pki/ca.crt",
        f"{folder}/server.crt",
        f"{folder}/peer.crt",
        f"{folder}/ca.crt",
        "/etc/kubernetes/pki/apiserver-etcd-client.crt",
        f"{folder}/healthcheck-client.crt",
        "/etc/kubernetes/manifests/etcd.yaml",
        "/etc/kubernetes/manifests/kube-apiserver.yaml",
        "/etc/kubernetes/etcd.yaml.former",
        "/etc/systemd/etcd.service.former",
        "/etc/kubernetes/etcd.yaml.stopped",
        "/etc/kubernetes/etcd.yaml.out",
        f"{folder}/ca.crt.former",
        "/var/lib/nornir-etcd-divergence/var-lib-etcd.json",
    )
    assert theirs.keys == (f"{folder}/server.key", f"{folder}/peer.key")
    assert theirs.modes == {f"{folder}/server.key": 0o600, f"{folder}/peer.key": 0o600}
    assert theirs.links == {}
    assert theirs.etcd == folder
    assert theirs.manifests == "/etc/kubernetes/manifests"


def test_the_state_of_every_file_is_observed_once() -> None:
    for one in (paths(), paths(etcd_preset="kubeadm")):
        assert len(set(one.observed)) == len(one.observed)
        assert {*one.texts, *one.keys, *one.modes, one.apiserver_key} <= {*one.observed, one.divergence}


def test_no_key_is_ever_read() -> None:
    for one in (paths(), paths(etcd_preset="kubeadm")):
        assert not {*one.keys, one.apiserver_key} & set(one.texts)


@pytest.mark.parametrize(
    "name",
    [
        *("etcd_server_certificate", "etcd_peer_certificate", "etcd_trusted_ca", "etcd_general_ca"),
        *("etcd_manifest_path", "etcd_apiserver_certificate", "etcd_apiserver_manifest"),
    ],
)
@pytest.mark.parametrize("path", ["/etc/kubernetes/pki/etcd/server.key", "/x/member-key.pem", "/x/any.key"])
def test_a_key_with_the_path_of_a_certificate_is_refused(name: str, path: str) -> None:
    line = Mentions(f"m1: {name}", "private key", f"'{path}'", "group etcd")
    assert line in problems(etcd_preset="kubeadm", **{name: path})


def test_another_tools_paths_are_kept() -> None:
    theirs = paths(
        etcd_preset="kubeadm",
        etcd_pki_dir="/var/lib/rancher/rke2/server/tls/etcd",
        etcd_server_certificate="{{ etcd_pki_dir }}/server-client.crt",
        etcd_peer_certificate="{{ etcd_pki_dir }}/peer-server-client.crt",
        etcd_trusted_ca="{{ etcd_pki_dir }}/server-ca.crt",
        etcd_peer_trusted_ca="{{ etcd_pki_dir }}/peer-ca.crt",
        etcd_manifest_path="/var/lib/rancher/rke2/agent/pod-manifests/etcd.yaml",
    )
    assert theirs.peer_trusted_ca == "/var/lib/rancher/rke2/server/tls/etcd/peer-ca.crt"
    assert theirs.manifests == "/var/lib/rancher/rke2/agent/pod-manifests"
    assert theirs.keys[0] == "/var/lib/rancher/rke2/server/tls/etcd/server.key"


def test_the_paths_that_deploy_writes_cannot_be_set_file_by_file() -> None:
    (line,) = problems(etcd_server_certificate="/etc/ssl/etcd/member.pem")
    assert line == Mentions(
        "m1: etcd_server_certificate",
        "/etc/kubernetes/pki/etcd/etcd.pem",
        "'/etc/ssl/etcd/member.pem'",
        "etcd_preset to kubeadm",
        "group etcd",
    )


def test_a_preset_that_is_none_is_one_line() -> None:
    assert problems(etcd_preset="kops") == (
        Mentions("m1: etcd_preset", "'cfssl'", "'kubeadm'", "'found'", "found 'kops'", "group etcd"),
    )


def test_the_names_of_an_api_servers_files_are_chosen_apart_from_etcds() -> None:
    pki = "/etc/kubernetes/pki"
    mixed = paths(etcd_apiserver_preset="kubeadm")
    theirs = paths(etcd_preset="kubeadm")
    for one in (mixed, theirs):
        assert one.apiserver_certificate == f"{pki}/apiserver-etcd-client.crt"
        assert one.apiserver_key == f"{pki}/apiserver-etcd-client.key"
    assert mixed.certificate == f"{pki}/etcd/etcd.pem"


@pytest.mark.parametrize(
    ("name", "path", "line"),
    [
        *(
            ("etcd_apiserver_certificate", f"/etc/kubernetes/pki/{file}", "expected a separate file")
            for file in ("ca.pem", "ca.crt", "etcd.pem", "apiserver.crt", "sa.pub")
        ),
        *(
            ("etcd_apiserver_key", f"/etc/kubernetes/pki/{file}", "expected a separate file")
            for file in ("ca-key.pem", "ca.key", "etcd-key.pem", "sa.key")
        ),
        ("etcd_apiserver_key", "/etc/kubernetes/pki/etcd/x.pem", "expected a file outside /etc/kubernetes/pki/etcd"),
        ("etcd_apiserver_key", "/etc/kubernetes/manifests/x", "expected a file outside /etc/kubernetes/manifests"),
        ("etcd_apiserver_manifest", "/etc/kubernetes/x.yaml", "expected a file in /etc/kubernetes/manifests"),
        ("etcd_apiserver_manifest", "/etc/kubernetes/manifests/etcd.yaml", "expected another file than etcd's"),
    ],
)
def test_what_is_not_the_api_servers_is_never_written_in_its_name(name: str, path: str, line: str) -> None:
    assert any(f"{name}: {line}" in problem for problem in problems(**{name: path}))
    if not path.endswith("key"):
        paths(**{name: path}, etcd_preset="kubeadm")


def test_certificate_and_key_of_an_api_server_are_two_files() -> None:
    same = dict.fromkeys(("etcd_apiserver_certificate", "etcd_apiserver_key"), "/etc/ssl/api.pem")
    assert len(problems(**same)) == 1
