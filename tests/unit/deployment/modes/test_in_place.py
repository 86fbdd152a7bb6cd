"""Members that others built: their text changes by what the inventory sets and the release, and by nothing else."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Any

import pytest

from nornir_etcd.deployment.runtimes.container import Container
from nornir_etcd.etcd.flags import flag_faults, translate_flags
from nornir_etcd.etcd.versions import Version, parse_version
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.definition import command_flags
from nornir_etcd.model.in_place import (
    edited_in_place,
    flag_change_reasons,
    newest_tag,
    package_upgrade_warnings,
    settings_as_found,
    settings_for_release,
)
from nornir_etcd.model.kubeadm_config import with_image_tag
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import Process
from nornir_etcd.model.own_urls import lost_addresses
from nornir_etcd.plan.deployment import origin
from tests.mentions import Mentions
from tests.refusal_lines import as_line
from tests.unit.deployment.files.unit_samples import KUBESPRAY
from tests.unit.deployment.modes.members import changes, member
from tests.unit.program import ROOT

PKI = "/etc/kubernetes/pki/etcd"
KUBEADM = f"""\
apiVersion: v1
kind: Pod
metadata: {{name: etcd}}
spec:
  containers:
  - command:
    - etcd
    - --cert-file={PKI}/server.crt
    - --data-dir=/var/lib/etcd
    - --experimental-initial-corrupt-check=true
    - --experimental-watch-progress-notify-interval=5s
    - --initial-advertise-peer-urls=https://192.0.2.1:2380
    - --key-file={PKI}/server.key
    - --name=cp1
    - --peer-cert-file={PKI}/peer.crt
    - --peer-key-file={PKI}/peer.key
    - --peer-trusted-ca-file={PKI}/ca.crt
    - --snapshot-count=10000
    - --trusted-ca-file={PKI}/ca.crt
    image: registry.k8s.io/etcd:3.5.21-0
    name: etcd
    volumeMounts:
    - {{mountPath: /var/lib/etcd, name: data}}
  volumes:
  - hostPath: {{path: /var/lib/etcd}}
    name: data
"""


def test_a_member_stays_as_it_is_if_the_inventory_sets_nothing() -> None:
    found = member(KUBEADM)
    assert edited_in_place(found) == KUBEADM
    assert (found.settings.etcd_version, found.settings.etcd_image) == ("3.5.21-0", "registry.k8s.io/etcd:3.5.21-0")
    service = {"etcd_preset": "found", "etcd_deploy_mode": "systemd"}
    assert edited_in_place(member(KUBESPRAY, **service)) == KUBESPRAY


def test_another_minor_release_gets_flags_that_it_knows_and_the_image_keeps_its_registry() -> None:
    found = member(KUBEADM, etcd_version="3.6.17-0", etcd_snapshot_count=5000)
    after = edited_in_place(found)
    assert [line.replace("    - ", "") for line in changes(KUBEADM, after) if not line.startswith("?")] == [
        "- --experimental-initial-corrupt-check=true",
        "- --experimental-watch-progress-notify-interval=5s",
        "- --snapshot-count=10000",
        "+ --snapshot-count=5000",
        "+ --feature-gates=InitialCorruptCheck=true",
        "+ --watch-progress-notify-interval=5s",
        "-     image: registry.k8s.io/etcd:3.5.21-0",
        "+     image: registry.k8s.io/etcd:3.6.17-0",
    ]
    assert not list(flag_faults(command_flags(after), parse_version("3.7.4")))
    assert flag_change_reasons([found]) == (
        Mentions("cp1:", "--experimental-initial-corrupt-check", "InitialCorruptCheck"),
        "cp1: --experimental-watch-progress-notify-interval is --watch-progress-notify-interval now",
    )


def test_a_version_without_more_gets_the_form_of_the_images_tags() -> None:
    assert member(KUBEADM, etcd_version="3.5.36").settings.etcd_image == "registry.k8s.io/etcd:3.5.36-0"
    service = {"etcd_preset": "found", "etcd_deploy_mode": "systemd"}
    image = "quay.io/coreos/etcd:{{ etcd_version }}"
    for typed in ("3.5.36", "v3.5.36", "3.5.36-0"):
        found = member(KUBESPRAY, etcd_version=typed, etcd_image=image, **service)
        assert found.settings.etcd_image == "quay.io/coreos/etcd:v3.5.36"


def test_the_release_of_the_newest_member_is_expected_on_all() -> None:
    behind = member(KUBEADM)
    ahead = member(KUBEADM.replace("3.5.21", "3.5.30"))
    assert settings_as_found(behind, KUBEADM, newest_tag([behind, ahead])).etcd_version == "3.5.30-0"
    assert settings_as_found(ahead, ahead.active_definition, newest_tag([behind])).etcd_version == "3.5.30-0"


def test_a_registry_in_the_inventory_names_the_image() -> None:
    found = member(KUBEADM, registry="registry.example.com", registry_project="mirror")
    assert found.settings.etcd_image == "registry.example.com/mirror/etcd:3.5.21-0"
    assert f"image: {found.settings.etcd_image}\n" in edited_in_place(found)


def test_flags_of_the_v2_api_and_its_proxy_are_dropped_for_3_6() -> None:
    flags = {
        "enable-v2": "true",
        "proxy": "off",
        "feature-gates": "X=true",
        "experimental-initial-corrupt-check": "True",
    }
    changed, why = translate_flags(flags, parse_version("3.6.17"))
    gates = "X=true,InitialCorruptCheck=true"
    gone = dict.fromkeys(("enable-v2", "proxy", "experimental-initial-corrupt-check"))
    assert (changed, len(why)) == ({**gone, "feature-gates": gates}, 3)
    assert translate_flags({"enable-v2": "true"}, parse_version("3.5.36")) == ({}, [])


@pytest.mark.parametrize(("running", "is_dropped"), [("3.5.36", True), ("3.6.17", False)])
def test_flags_are_translated_if_another_tool_has_replaced_only_the_programs(running: str, *, is_dropped: bool) -> None:
    text = KUBESPRAY.replace("3.5.16", "3.6.17")
    found = member(text, etcd_preset="found", etcd_deploy_mode="systemd")
    process = Container("1", "CONTAINER_RUNNING", "", 0, "5eed", 0, image=f"etcd:{running}")
    found = replace(found, host=replace(found.host, containers=(process,)))
    assert ("- ETCD_PROXY=off" in changes(text, edited_in_place(found))) is is_dropped


def test_a_pod_with_a_configuration_file_is_only_refused_if_a_setting_differs() -> None:
    text = KUBEADM.replace("--snapshot-count=10000", "--config-file=/etc/etcd.yaml")

    def running(count: int) -> MemberState:
        stopped = member(text, etcd_snapshot_count=count)
        process = Process(7, {"config-file": "/etc/etcd.yaml", "snapshot-count": "10000"}, ())
        return replace(stopped, host=replace(stopped.host, process=process))

    assert edited_in_place(member(text, etcd_snapshot_count=5000)) == text  # it is stopped, and starts as it did before
    assert edited_in_place(running(10000)) == text
    with pytest.raises(InventoryError, match=r"^cp1: .*by hand, set `snapshot-count: 5000` in /etc/etcd\.yaml"):
        edited_in_place(running(5000))


@pytest.mark.parametrize(
    ("data", "told"),
    [
        ({}, ""),
        ({"etcd_data_dir": "/data"}, Mentions("etcd_data_dir", "/data", "/var/lib/etcd")),
        ({"etcd_pki_dir": "/pki"}, Mentions("etcd_server_certificate", "/pki/server.crt", "FILE", f"{PKI}/server.crt")),
        ({"etcd_peer_key": "/x.key"}, Mentions("etcd_peer_key", "/x.key", "FILE", f"{PKI}/peer.key")),
        ({"etcd_address": "192.0.2.9"}, Mentions("etcd_address", "192.0.2.9", "peer URL", "192.0.2.1")),
        ({"etcd_name": "etcd1"}, Mentions("etcd_name", "etcd1", "FILE", "cp1")),
    ],
)
def test_an_inventory_that_does_not_match_is_refused_with_the_variable(
    data: dict[str, Any], told: Mentions | str
) -> None:
    found = member(KUBEADM, **data)
    fault = origin.inventory_mismatch(found) or origin.data_elsewhere(found)
    assert (fault.reason if fault else "").replace(found.starting_file, "FILE") == told
    assert bool(fault) == bool(told)


def test_flags_that_etcd_refuses_with_tls_1_3_alone_are_removed_with_the_reason() -> None:
    text = KUBEADM.replace("--snapshot-count=10000", "--cipher-suites=TLS_AES_128_GCM_SHA256")
    found = member(text, etcd_tls_min_version="TLS1.3")
    assert "cipher-suites" not in command_flags(edited_in_place(found))
    (reason,) = flag_change_reasons([found])
    assert reason == Mentions("cp1:", "--cipher-suites", "removed", "together")
    text = KUBEADM.replace("--snapshot-count=10000", "--tls-min-version=TLS1.3")
    with pytest.raises(InventoryError, match=r"--tls-max-version.*--tls-min-version"):
        edited_in_place(member(text, etcd_extra_args={"tls-max-version": "TLS1.2"}))


REGISTRY = "registry.k8s.io/etcd"


def test_kubeadms_configuration_gets_the_tag_and_keeps_all_else() -> None:
    text = "etcd:\n  local:\n    dataDir: /var/lib/etcd # here\nkind: ClusterConfiguration\n"
    once = with_image_tag(text, f"{REGISTRY}:3.6.17-0")
    assert changes(text, once) == ['+     imageTag: "3.6.17-0"']
    assert changes(once, with_image_tag(once, f"{REGISTRY}:3.6.18-0"))[::2][:1] == ['-     imageTag: "3.6.17-0"']
    assert with_image_tag(once, f"{REGISTRY}:3.6.17-0") == once
    for other in ("etcd: {external: {}}\n", "kind: X\n", "- a\n", "etcd: {local: null}\n"):
        with pytest.raises(ValueError, match=r"has no etcd\.local|not a YAML mapping"):
            with_image_tag(other, f"{REGISTRY}:3.6.17-0")


@pytest.mark.parametrize(
    ("kubernetes", "image", "told"),
    [
        ("v1.36.2", f"{REGISTRY}:3.6.17-0", ""),
        ("v1.36.2", f"{REGISTRY}:3.5.36-0", " --watch-progress-notify-interval.*3.5.36-0"),
        ("v1.35.0", f"{REGISTRY}:3.5.36-0", ""),
        ("v1.33.1", f"{REGISTRY}:3.5.36-0", ""),
        ("v1.33.1", f"{REGISTRY}:3.7.4-0", " --experimental-initial-corrupt-check.*3.7.4-0"),
        ("v1.36.2", "quay.io/coreos/etcd:v3.6.17", "registry.k8s.io/etcd:v3.6.17.*quay"),
    ],
)
def test_a_tag_with_which_kubeadm_could_not_start_etcd_is_refused(kubernetes: str, image: str, told: str) -> None:
    text = f"""\
etcd:
  local:
    dataDir: /var/lib/etcd
    imageTag: 3.6.13-0
imageRepository: registry.k8s.io
kubernetesVersion: {kubernetes}
"""
    if not told:
        assert f"imageTag: {image.rpartition(':')[2]}" in with_image_tag(text, image).replace('"', "")
        return
    with pytest.raises(ValueError, match=f"^kubeadm .*{told}"):
        with_image_tag(text, image)


def test_a_member_whose_host_has_another_address_gets_it_everywhere() -> None:
    """Also in the annotation by which kubeadm finds its members."""
    text = (ROOT / "tests/data/kubeadm/etcd.yaml").read_text()
    found = member(text, etcd_address="10.90.0.99")
    assert "peer URL has 10.90.0.11" in as_line(origin.inventory_mismatch(found)), "the inventory may be wrong"
    for held, result in (
        ({"10.90.0.99"}, text.replace("10.90.0.11", "10.90.0.99")),
        ({"10.90.0.99", "10.90.0.11"}, text),
    ):
        seen = replace(found, host=replace(found.host, addresses=frozenset(held)))
        assert edited_in_place(seen) == result
        assert ("etcd_address" in as_line(origin.inventory_mismatch(seen))) == (result == text)


@pytest.mark.parametrize("flag", ["advertise-client-urls", "listen-client-urls", "listen-peer-urls"])
def test_a_further_address_that_the_host_does_not_have_stays(flag: str) -> None:
    """Such as that of a router or a load balancer in front of it, or one that several hosts take in turn."""
    text = (ROOT / "tests/data/kubeadm/etcd.yaml").read_text()
    text = re.sub(f"(--{flag}=.*)", r"\1,https://203.0.113.7:2379", text)
    found = member(text, etcd_address="10.90.0.11")
    found = replace(found, host=replace(found.host, addresses=frozenset({"10.90.0.11", "127.0.0.1"})))
    assert not lost_addresses(found)
    assert edited_in_place(found) == text


def test_files_of_packages_are_named_once_for_all_hosts_with_a_remedy() -> None:
    files = {"/lib/systemd/system/etcd.service": "etcd-server", "/usr/bin/etcd": "etcd-server"}
    program, service = sorted(package_upgrade_warnings({"m1": files, "m2": files}), reverse=True)
    assert program == Mentions("m1, m2:", "etcd-server", "/usr/bin/etcd", "hold")
    assert service == Mentions("m1, m2:", "etcd-server", "/lib/systemd/system/etcd.service", "/etc/systemd/system")


@pytest.mark.parametrize(
    ("variables", "image", "expected"),
    [
        ({}, "", "example.com/etcd:3.6.4-0"),
        ({}, "other.example.com/etcd:3.6.4-2", "example.com/etcd:3.6.4-2"),
        ({"etcd_image": "quay.io/coreos/etcd:{{ etcd_version }}"}, "etcd:3.6.4", "quay.io/coreos/etcd:v3.6.4"),
        ({"etcd_version": "3.5.30-0"}, "", "example.com/etcd:3.5.30-0"),
        ({"etcd_preset": "cfssl"}, "", "example.com/etcd:3.5.16-0"),
    ],
)
def test_a_reported_release_replaces_only_the_default_of_an_adopted_cluster(
    variables: dict[str, str], image: str, expected: str
) -> None:
    adopted = member("", **{"etcd_image": "example.com/etcd:{{ etcd_version }}", **variables})
    assert settings_for_release(adopted, Version(3, 6, 4), image).etcd_image == expected
