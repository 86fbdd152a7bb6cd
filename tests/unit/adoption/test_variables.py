"""The inventory of a cluster that was taken over has the values as found, and only those that defaults do not have."""

from __future__ import annotations

import pytest

from nornir_etcd.adoption.host_facts import APISERVER, EtcdProcess
from nornir_etcd.adoption.members import ClusterMember, adoption_notes, by_host_name, check_urls
from nornir_etcd.adoption.origin import Origin
from nornir_etcd.ansible.connection import Connection
from nornir_etcd.ansible.nornir_inventory import inventory_files
from nornir_etcd.exceptions import InventoryError
from tests.mentions import Mentions
from tests.unit.adoption.samples import KUBESPRAY, SSL, found, inventory, member


def test_paths_with_a_hosts_name_are_the_same_for_the_whole_group() -> None:
    one = inventory(found(2), found(1))
    assert one.groups["etcd"] == {
        "deploy_name": "prod",
        "etcd_preset": "found",
        "etcd_image": "quay.io/coreos/etcd:{{ etcd_version }}",
        "etcd_deploy_mode": "systemd",
        "ca_dir": SSL,
        "etcd_pki_dir": SSL,
        "etcd_server_certificate": f"{SSL}/member-{{{{ inventory_hostname }}}}.pem",
        "etcd_server_key": f"{SSL}/member-{{{{ inventory_hostname }}}}-key.pem",
        "etcd_peer_certificate": f"{SSL}/member-{{{{ inventory_hostname }}}}.pem",
        "etcd_peer_key": f"{SSL}/member-{{{{ inventory_hostname }}}}-key.pem",
        "etcd_heartbeat_interval": 250,
        "etcd_election_timeout": 5000,
    }
    assert {name: host.data for name, host in one.members.items()} == {
        f"node{number}": {"etcd_name": f"etcd{number}", "etcd_address": f"10.0.0.{number}"} for number in (1, 2)
    }


def test_certificates_that_come_and_go_with_hosts_are_not_listed() -> None:
    """kubespray copies those of all etcd hosts to each of them."""
    members = [found(1), found(2)]
    files = {path for one in members if one.host for path in one.host.certificates}
    keys = frozenset(key for one in members if one.host for key in one.host.keys)
    both = [
        one._replace(host=one.host._replace(certificates=dict.fromkeys(files, b""), keys=keys))
        for one in members
        if one.host
    ]
    assert "etcd_client_certificates" not in inventory(*both).groups["etcd"]


def test_a_value_of_one_host_stays_with_this_host() -> None:
    one = inventory(found(1), found(2, **{"data-dir": "/data/etcd"}))
    assert "etcd_data_dir" not in one.groups["etcd"]
    assert one.members["node2"].data["etcd_data_dir"] == "/data/etcd"


def test_a_host_that_cannot_be_reached_is_in_the_inventory() -> None:
    silent = ClusterMember(
        "10.0.0.3", member(3), Connection("10.0.0.3", username="root"), problem="10.0.0.3: no answer"
    )
    one = inventory(found(1), silent)
    assert list(one.members) == ["etcd3", "node1"]
    assert one.members["etcd3"].data == {}
    assert "hostname: 10.0.0.3" in inventory_files(one)["inventory/hosts.yaml"]


def test_the_version_stays_out_so_that_the_tools_of_others_can_change_it() -> None:
    assert "etcd_version" not in inventory(found(1), found(2)).groups["etcd"]


@pytest.mark.parametrize("url", ["unix://10.0.0.1:2380", "https://10.0.0.1:2382"])
def test_other_peer_urls_are_refused(url: str) -> None:
    with pytest.raises(InventoryError, match=f"etcd1: .*peer URL.*{url}"):
        check_urls([member(1, url)])


def test_equal_names_of_hosts_are_replaced() -> None:
    one = found(1)
    other = found(2)
    both = [
        item._replace(name="", host=item.host and item.host._replace(hostname="localhost")) for item in (one, other)
    ]
    plain = [
        item._replace(host=item.host and item.host._replace(processes=()), session=str(at))
        for at, item in enumerate(both)
    ]
    assert sorted(by_host_name(plain)) == ["etcd2", "localhost"]


def test_what_the_workspace_leaves_out_is_named() -> None:
    """kubespray's second etcd for events, a host without SSH, and an upgrade that was not completed."""
    one = found(1)
    other = found(2)
    assert one.host is not None
    assert other.host is not None
    events = EtcdProcess({"name": "etcd1-events", "listen-client-urls": "https://10.0.0.1:2383"})
    newer = other.host.processes[0]._replace(release="3.5.36")
    members = {
        "node1": one._replace(host=one.host._replace(processes=(*one.host.processes, events))),
        "node2": other._replace(host=other.host._replace(processes=(newer,))),
        "node3": ClusterMember("10.0.0.3", member(3), Connection("10.0.0.3"), problem="10.0.0.3: no answer"),
    }
    assert list(adoption_notes("prod", members, KUBESPRAY, inventory(*members.values()), ca_key=False)) == [
        Mentions("node1", "etcd1-events"),
        Mentions("node3", "no answer"),
        Mentions("v3.5.16, v3.5.36", "`nornir-etcd upgrade --to v3.5.36`"),
        Mentions("certs/prod/ca-key.pem", "0600"),
    ]


def test_data_that_its_tool_does_not_know_is_noted() -> None:
    one = found(1, **{"data-dir": "/data/etcd"})
    other = found(2, **{"data-dir": ""})
    members = {"node1": one, "node2": other}
    kubeadm = Origin("kubeadm", "its annotation", "kubeadm", "manifest")
    first, second = adoption_notes("prod", members, kubeadm, inventory(*members.values()), ca_key=True)
    assert first == Mentions("node1:", "/data/etcd", "--etcd-upgrade=false")
    assert second == Mentions("node2:", "lost", "container")
    assert not list(adoption_notes("prod", {"node1": one}, KUBESPRAY, inventory(one), ca_key=True))


def test_the_cas_of_kubeadm_stay_in_their_folder_if_etcds_files_were_moved() -> None:
    one = found(1, **{"cert-file": "/data/tls/server.crt", "key-file": "/data/tls/server.key"})
    assert one.host is not None
    pki = "/etc/kubernetes/pki"
    flag = "--etcd-certfile=/etc/kubernetes/pki/apiserver-etcd-client.crt"
    container = f"{{name: kube-apiserver, command: [kube-apiserver, {flag}]}}"
    host = one.host._replace(texts={APISERVER: f"kind: Pod\nspec: {{containers: [{container}]}}\n"})
    kubeadm = Origin("kubeadm", "its annotation", "kubeadm", "manifest")
    data = inventory(one._replace(host=host), origin=kubeadm).groups["etcd"]
    assert (data.get("ca_dir", pki), data["etcd_pki_dir"]) == (pki, "/data/tls")
