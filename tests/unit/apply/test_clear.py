"""Which of etcd's certificate files go with a member, and which stay for an API server."""

from __future__ import annotations

import pytest

from nornir_etcd.apply.members.clear import _removable_files
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ApiServerState, HostObservation
from nornir_etcd.unknown import NOT_READ, Maybe, Unknown
from tests.unit.builders import make_cluster

MEMBER = make_cluster(1).members[0]
ALL = ("etcd.pem", "etcd-key.pem", "ca.pem")
PKI = "/etc/kubernetes/pki"


def removable(apiserver: Maybe[ApiServerState | None]) -> tuple[str, ...]:
    return _removable_files(MemberState.of(MEMBER, HostObservation(MEMBER.name, apiserver=apiserver)))


def uses(*files: str) -> ApiServerState:
    ca, certificate, key = files
    return ApiServerState(ApiServer({"ca": ca, "certificate": certificate, "key": key}, (), "", ()), ())


def test_all_are_removed_if_the_host_has_no_api_server() -> None:
    assert removable(None) == ALL


def test_the_ca_stays_for_an_api_server_that_asks_etcd_by_it() -> None:
    own = (f"{PKI}/apiserver-etcd-client.pem", f"{PKI}/apiserver-etcd-client-key.pem")
    assert removable(uses(f"{PKI}/etcd/ca.pem", *own)) == ALL[:2]
    assert removable(uses(f"{PKI}/ca.pem", *own)) == ALL


def test_certificate_and_key_stay_for_an_api_server_that_uses_the_roles_links() -> None:
    assert removable(uses(f"{PKI}/ca.pem", f"{PKI}/etcd.pem", f"{PKI}/etcd-key.pem")) == ("ca.pem",)


def test_a_file_stays_by_any_of_its_paths() -> None:
    assert removable(uses("/", "", "")) == ALL
    assert removable(uses(f"{PKI}/etcd/..data/ca.pem", "", "")) == ALL[:2]


@pytest.mark.parametrize(
    ("state", "found"),
    [
        (NOT_READ, "not read"),
        (ApiServerState(Unknown("kube-apiserver.yaml: expected a Pod"), ()), "expected a Pod"),
        (ApiServerState(None, ()), "no manifest at /etc/kubernetes/manifests/kube-apiserver.yaml"),
    ],
)
def test_none_is_removed_if_it_is_not_known_what_an_api_server_uses(
    state: Maybe[ApiServerState | None], found: str
) -> None:
    with pytest.raises(StepFailed, match=rf"^{MEMBER.name}: nothing was removed.* {found}.*etcd_apiserver_m"):
        removable(state)
