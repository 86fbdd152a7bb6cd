"""etcd_metrics_address: its values, and the texts of members that follow from them."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.deployment.files.service import has_host_network
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.cluster import load_clusters
from nornir_etcd.model.definition import command_flags
from nornir_etcd.model.in_place import edited_in_place
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.metrics_urls import ALL_ADDRESSES, FLAG, bound_addresses, metrics_urls
from nornir_etcd.model.new_definitions import joining_definition
from nornir_etcd.model.observation import HostObservation
from nornir_etcd.model.uneditable import Uneditable
from nornir_etcd.settings import HostVariables
from tests.mentions import Mentions
from tests.unit.builders import make_cluster, template_of
from tests.unit.deployment.files.pod_samples import KUBEADM_ETCD
from tests.unit.deployment.files.unit_samples import KUBESPRAY
from tests.unit.deployment.modes.members import changes, member
from tests.unit.program import ROOT
from tests.unit.rendered import render

LOCAL = "http://127.0.0.1:2381"
OWN = "http://192.0.2.1:2381"
TEMPLATES = [*ROOT.glob("templates/etcd.*.j2"), *ROOT.glob("tests/data/releases/*/workspace/templates/etcd.*.j2")]


@pytest.mark.parametrize("mode", ["manifest", "systemd"])
@pytest.mark.parametrize(
    ("value", "urls"),
    [
        ("127.0.0.1", LOCAL),
        ("member", f"{LOCAL},http://192.0.2.11:2381"),
        ("198.51.100.7", f"{LOCAL},http://198.51.100.7:2381"),
        ("2001:DB8:0::7", f"{LOCAL},http://[2001:db8::7]:2381"),
        *((value, "http://0.0.0.0:2381") for value in ("all", "All", ALL_ADDRESSES, "::", "[::]")),
    ],
)
def test_only_the_flag_changes_in_our_texts(mode: str, value: str, urls: str) -> None:
    texts = []
    for data in ({}, {"etcd_metrics_address": value}):
        cluster = make_cluster(etcd_deploy_mode=mode, **data)
        texts.append(render(cluster.members[0], cluster, template=template_of(cluster.members[0]), trusted=b"CA"))
    unset, text = texts
    assert (command_flags(unset)[FLAG], command_flags(text)[FLAG]) == (LOCAL, urls)
    assert [line for line in changes(unset, text) if FLAG not in line] == []


def test_the_templates_of_all_releases_follow_it() -> None:
    assert len(TEMPLATES) > 2
    for path in TEMPLATES:
        mode = "systemd" if "service" in path.name else "manifest"
        cluster = make_cluster(etcd_deploy_mode=mode, etcd_metrics_address="all")
        text = render(cluster.members[0], cluster, template=path.read_text(), trusted=b"CA")
        assert command_flags(text)[FLAG] == "http://0.0.0.0:2381", path


@pytest.mark.parametrize("own", [f'"{LOCAL}"', '(metrics_url ~ ",http://" ~ member.address ~ ":2381")'])
def test_a_template_that_ignores_it_or_would_bind_twice_is_refused(own: str) -> None:
    unset, cluster = make_cluster(), make_cluster(etcd_metrics_address="member")
    template = template_of(cluster.members[0]).replace("{{ metrics_url |", "{{ " + own + " |")
    assert LOCAL in render(unset.members[0], unset, template=template, trusted=b"CA")
    with pytest.raises(InventoryError) as caught:
        render(cluster.members[0], cluster, template=template, trusted=b"CA")
    assert str(caught.value) == Mentions("etcd_metrics_address", "{{ metrics_url")


@pytest.mark.parametrize(
    ("data", "problem"),
    [
        *(({"etcd_metrics_address": value}, "the port is always 2381") for value in (LOCAL, "10.0.0.1:9", "[::1]:9")),
        *(({"etcd_metrics_address": value}, "expected member, all or an IP") for value in ("a.example", "", True, 1)),
        *(({"etcd_metrics_address": value}, "an address of this host") for value in ("224.0.0.1", "fe80::1")),
        ({"etcd_metrics_address": "member", "etcd_address": "a.example"}, "cannot listen at the name a.example"),
        ({"etcd_extra_args": {FLAG: LOCAL}}, "use etcd_metrics_address"),
    ],
)
def test_a_value_that_etcd_cannot_bind_is_refused(data: dict[str, Any], problem: str) -> None:
    with pytest.raises(InventoryError, match=problem):
        load_clusters([HostVariables("cp1", "192.0.2.1", (("host cp1", data),))])


HOSTS = st.sampled_from(["127.0.0.1", "localhost", "[::1]", ALL_ADDRESSES, "[::]", "192.0.2.1", "[2001:DB8::1]"])
URLS = st.lists(st.builds("http://{}:{}".format, HOSTS, st.sampled_from([2381, 12381])), unique=True, max_size=4)


@given(st.sampled_from([ALL_ADDRESSES, "127.0.0.1", "192.0.2.1", "2001:db8::1"]), URLS)
def test_each_socket_is_bound_once_and_other_ports_stay(address: str, present: list[str]) -> None:
    urls = metrics_urls(address, ",".join(present))
    bound = bound_addresses(urls)
    assert len(bound) == len(set(bound))
    assert set(bound) - {"::1"} == ({ALL_ADDRESSES} if address == ALL_ADDRESSES else {"127.0.0.1", address})
    assert [url for url in urls.split(",") if "12381" in url] == [url for url in present if "12381" in url]
    assert metrics_urls(address, urls) == urls


def kubeadms(urls: str, probed: str = "127.0.0.1") -> str:
    """kubeadm's manifest with other URLs for the metrics, and another host in its probes."""
    return KUBEADM_ETCD.replace(LOCAL, urls).replace("host: 127.0.0.1", f"host: '{probed}'")


@pytest.mark.parametrize(
    ("present", "probed", "value", "urls"),
    [
        (LOCAL, "127.0.0.1", "member", f"{LOCAL},{OWN}"),
        (f"{OWN},{LOCAL}", "192.0.2.1", "member", f"{OWN},{LOCAL}"),
        (OWN, "192.0.2.1", "all", "http://0.0.0.0:2381"),
        ("http://[::]:2381", "::", "all", "http://[::]:2381"),
        ("http://[::]:2381", "::", "127.0.0.1", f"{LOCAL},http://[::1]:2381"),
        ("http://0.0.0.0:2381", ALL_ADDRESSES, "member", f"{LOCAL},{OWN}"),
        (f"{LOCAL},https://192.0.2.1:9979", "127.0.0.1", "all", "http://0.0.0.0:2381,https://192.0.2.1:9979"),
    ],
)
def test_an_adopted_pod_keeps_its_probes_working(present: str, probed: str, value: str, urls: str) -> None:
    text = kubeadms(present, probed)
    assert edited_in_place(member(text)) == text
    after = edited_in_place(member(text, etcd_metrics_address=value))
    assert command_flags(after)[FLAG] == urls
    assert [line for line in changes(text, after) if FLAG not in line] == []
    assert (after == text) == (urls == present)


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        (kubeadms(OWN, "192.0.2.1"), r"probes.* 2381 .*192\.0\.2\.1"),
        (kubeadms("http://0.0.0.0:2381", ""), "probes.* 2381 .*node's address"),
        (kubeadms("https://192.0.2.1:2381"), "would replace it with plain HTTP"),
        (kubeadms("http://$(HOST_IP):9979"), "has a variable"),
        (kubeadms(OWN).replace("hostNetwork: true", "hostNetwork: false"), "does not use the host's network"),
        (kubeadms("http://127.0.0.1:9979").replace("127.0.0.1:2379", "127.0.0.1:2381"), "client-urls has port 2381"),
    ],
    ids=["probe", "probe of the node", "tls", "variable", "network", "clients"],
)
def test_an_adopted_pod_that_would_break_is_refused(text: str, problem: str) -> None:
    assert edited_in_place(member(text)) == text
    with pytest.raises(Uneditable, match=problem):
        edited_in_place(member(text, etcd_metrics_address="127.0.0.1"))


def test_kubesprays_service_gets_a_variable() -> None:
    found = member(KUBESPRAY, etcd_preset="found", etcd_deploy_mode="systemd", etcd_metrics_address="all")
    assert changes(KUBESPRAY, edited_in_place(found)) == ["+ ETCD_LISTEN_METRICS_URLS=http://0.0.0.0:2381"]


@pytest.mark.parametrize(
    ("options", "has"), [("--net=host", True), ("--network host", True), ("--net=hosts", False), ("-p 1:1", False)]
)
def test_a_docker_container_needs_the_network_of_its_host(options: str, *, has: bool) -> None:
    assert has_host_network(f"[Service]\nExecStart=/usr/bin/docker run {options} etcd:v3.5.16 etcd\n") == has


def test_a_new_member_gets_its_own_address_and_not_that_of_its_sibling() -> None:
    sibling = member(kubeadms(f"{LOCAL},http://198.51.100.1:2381"))
    data = {"etcd_preset": "kubeadm", "etcd_metrics_address": "198.51.100.2"}
    (cluster,), _ = load_clusters([HostVariables("cp2", "192.0.2.2", (("host cp2", data),))])
    new = MemberState.of(cluster.members[0], HostObservation("cp2"))
    assert command_flags(joining_definition(new, [sibling], None) or "")[FLAG] == f"{LOCAL},http://198.51.100.2:2381"
