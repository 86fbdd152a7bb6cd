"""What a host reports does not become a command, a template or a path on the controller."""

from pathlib import Path

import pytest

from nornir_etcd.adoption.adopt import _cluster_name
from nornir_etcd.adoption.members import ClusterMember, addresses_of, by_host_name, check_urls
from nornir_etcd.adoption.origin import Origin
from nornir_etcd.ansible.connection import Connection
from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.exceptions import InventoryError
from tests.unit.adoption.samples import found, inventory, member


@pytest.mark.parametrize(
    "address", ["a'$(id)'", "a\nMatch exec id", "[a;id]", "*", "a,b", "-oProxyCommand=id", "{{a}}"]
)
def test_ssh_gets_only_addresses_from_the_member_list(address: str) -> None:
    url = f"https://{address}:2380"
    with pytest.raises(InventoryError, match=r"etcd1: .*peer URL.*`etcdctl member update`"):
        check_urls([member(1, url)])
    assert addresses_of(MemberInfo(1, "a", (url, "https://192.0.2.1:2380"), (), is_learner=False)) == ["192.0.2.1"]


@pytest.mark.parametrize("address", ["192.0.2.1", "[2001:db8::1]", "etcd-1.example.com", "localhost"])
def test_real_addresses_are_accepted(address: str) -> None:
    assert addresses_of(member(1, f"https://{address}:2380")) == [address.strip("[]")]


@pytest.mark.parametrize("flag", ["data-dir", "key-file", "snapshot-count"])
@pytest.mark.parametrize("value", ["/data/{{ registry }}", "/data/{% if 1 %}a{% endif %}", "/data/{# #}a"])
def test_a_flag_is_no_template(flag: str, value: str) -> None:
    with pytest.raises(InventoryError, match=r"^node2: .*braces.*etcd_"):
        inventory(found(1), found(2, **{flag: value}))


def test_the_token_does_not_choose_a_folder(tmp_path: Path) -> None:
    """Jinja drops the comment, so the setting would be valid."""
    origin = Origin("nornir-etcd", "its annotation", "cfssl", "manifest")
    flag = "initial-cluster-token"
    assert _cluster_name(tmp_path, origin, {"node1": found(1, **{flag: "etcd-east"})}) == "east"
    with pytest.raises(InventoryError, match=r"^node1: .*name.*--initial-cluster-token"):
        _cluster_name(tmp_path, origin, {"node1": found(1, **{flag: "etcd-{#/../../../../#}east"})})


def test_a_host_without_any_valid_name_is_named_after_its_member_id() -> None:
    info = MemberInfo(171, "../a", ("https://[2001:db8::]:2380",), (), is_learner=False)
    assert list(by_host_name([ClusterMember("", info, Connection("2001:db8::"))])) == ["member-ab"]
