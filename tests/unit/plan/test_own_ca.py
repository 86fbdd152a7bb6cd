"""Which CA a cluster gets if `etcd_ca` is unset or `intermediate`, and when a rotation waits for clients."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.model.apiserver import parse_apiserver
from nornir_etcd.model.clients import ConnectedClients
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.observe.clients import parse_sockets
from nornir_etcd.pki.authority import make_authority, make_intermediate
from nornir_etcd.pki.certificate import fingerprints, load_certificate, split_certificates
from nornir_etcd.pki.chain import may_sign_a_ca
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.certificates.ca_rotation import RotationOptions
from nornir_etcd.plan.clients import client_notes
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import NOW, World, authority, deployed, empty_store, intermediates
from tests.unit.checks.seen import OK, found
from tests.unit.plan.ca_rotation import next_plan
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from nornir_etcd.plan.step import Plan

APISERVER = """\
kind: Pod
spec:
  containers:
  - name: kube-apiserver
    command: [kube-apiserver, --etcd-certfile=/etc/kubernetes/pki/%s, "--etcd-servers=https://127.0.0.1:2379"]
    volumeMounts: [{mountPath: /etc/kubernetes/pki, name: pki}]
  volumes: [{name: pki, hostPath: {path: /etc/kubernetes/pki}}]
"""


def new_cluster(ca: Pair | None = None, **store: bool) -> World:
    return World(3, empty_store()._replace(ca=ca or Pair(), **store))


def cluster_ca() -> Pair:
    return Pair(authority().pem, b"key")


def new_cas(planned: Plan) -> list[str]:
    assert not planned.refusals
    return [step.action for step in planned.steps if step.action.startswith("make-")]


def rotate(world: World, options: RotationOptions) -> Plan:
    """Carry out a rotation until it pauses or ends, and return its last plan."""
    for _ in range(20):
        planned = next_plan(world, options)
        if not planned.steps:
            return planned
        world.carry_out(planned)
    raise AssertionError(world.done)


def test_members_of_a_new_cluster_trust_only_the_intermediate_and_hosts_get_the_clusters_ca() -> None:
    world = new_cluster()
    planned = world.plan()
    assert new_cas(planned) == ["make-ca", "make-etcd-ca"]
    world.carry_out(planned)
    own, root = split_certificates(intermediates()[0].pem)
    assert {(node.trusts, node.ca) for node in world.nodes.values()} == {(own, root)}
    assert world.store.trusted_with_issuers == own + root
    assert set(world.store.apiservers) == world.names
    assert not world.plan().steps
    assert found(world, "ca.shared", "example").severity is OK


def test_a_run_that_was_killed_between_the_two_cas_still_makes_the_second() -> None:
    world = new_cluster()
    world.carry_out(world.plan(), waves=1)
    assert new_cas(world.plan()) == ["make-etcd-ca"]


@pytest.mark.parametrize(
    ("ca", "reason"), [(lambda: Pair(authority().pem), "key"), (lambda: Pair(intermediates()[0].pem, b"key"), "sign")]
)
def test_a_ca_that_cannot_sign_a_ca_gives_a_self_signed_one(ca, reason: str) -> None:
    world = new_cluster(ca())
    planned = world.plan()
    assert planned.steps[0].reason == Mentions("self-signed", reason)
    world.carry_out(planned)
    assert world.store.trusted == world.store.trusted_with_issuers
    assert all(node.ca is None for node in world.nodes.values())
    assert not world.plan().steps


def test_an_intermediate_ends_with_its_issuer_and_signs_no_ca() -> None:
    issuer = make_authority("short", days=100, now=NOW)
    own = make_intermediate(issuer, "own", now=NOW)
    assert own.certificate.not_valid_after_utc == issuer.not_after
    assert make_intermediate(issuer, "own", days=10, now=NOW).not_after == NOW + timedelta(10)
    assert may_sign_a_ca(issuer.certificate, ())
    assert not may_sign_a_ca(own.certificate, own.issuers)


def test_a_ca_on_the_hosts_that_the_controller_lacks_is_not_bypassed() -> None:
    world = new_cluster()
    world[1].ca = authority().pem
    assert world.plan().refusals == (Refused("ca.missing", "master-1", "ca-key.pem", "dedicated"),)


@pytest.mark.parametrize("setting", [None, "intermediate", "dedicated"])
def test_a_running_cluster_keeps_its_ca(setting: str | None) -> None:
    assert not deployed(etcd_ca=setting).plan().steps


def test_a_first_deploy_that_has_issued_a_certificate_of_the_clusters_ca_continues_with_it() -> None:
    world = World(3, etcd_ca="cluster")
    world.carry_out(world.plan(), waves=2)
    planned = World(3, world.store).plan()
    assert new_cas(planned) == []
    assert "issue-apiserver" not in {step.action for step in planned.steps}


def test_the_ca_of_a_backup_stays() -> None:
    assert new_cas(new_cluster(cluster_ca(), has_trust_file=True).plan()) == []


@pytest.mark.parametrize(
    ("certificate", "expected"),
    [("kubernetes.pem", []), ("etcd.pem", ["make-etcd-ca"]), ("apiserver-etcd-client.pem", ["make-etcd-ca"])],
)
def test_an_api_server_that_waits_with_its_own_certificate_is_not_locked_out(
    certificate: str, expected: list[str]
) -> None:
    world = new_cluster(cluster_ca())
    world[1].apiserver = ApiServerState(parse_apiserver(APISERVER % certificate), ())
    assert new_cas(world.plan()) == expected


def test_a_rotation_to_an_intermediate_pauses_only_before_the_clusters_ca_is_dropped() -> None:
    world = deployed()
    world[1].apiserver = ApiServerState(parse_apiserver(APISERVER % "kubernetes.pem"), ())
    assert rotate(world, RotationOptions()).notes[-1] == Mentions("paused", "clients_use_new=True")
    leaves = [world.store.client, *world.store.leaves.values(), *world.store.apiservers.values()]
    issuers = {load_certificate(leaf.certificate or b"").issuer for leaf in leaves}
    assert issuers == {intermediates()[0].certificate.subject}
    rotate(world, RotationOptions(clients_use_new=True))
    assert not fingerprints(world.store.trusted or b"") & fingerprints(authority().pem)
    assert all(node.trusts == world.store.trusted for node in world.nodes.values())


def test_a_rotation_between_intermediates_waits_for_clients_that_trust_only_the_former() -> None:
    world = new_cluster()
    world.carry_out(world.plan())
    assert rotate(world, RotationOptions(force=True)).notes[-1] == Mentions("paused", "clients_trust_new=True")
    assert not fingerprints(world.store.trusted or b"") & fingerprints(authority().pem)


def test_the_remedy_for_an_expiring_intermediate_does_not_lead_below_the_same_ca() -> None:
    world = deployed(etcd_ca="intermediate", etcd_ca_warning_days=3000)
    assert found(world, "ca.expiring", "example").remedy == Mentions("etcd_ca", "dedicated")


def test_clients_are_named_by_process_or_address() -> None:
    first = """\
0 0 127.0.0.1:2379 127.0.0.1:40000 users:(("etcd",pid=7,fd=9))
0 0 127.0.0.1:40000 127.0.0.1:2379 users:(("etcd",pid=7,fd=10))
0 0 127.0.0.1:2379 127.0.0.1:40001 users:(("etcd",pid=7,fd=11))
0 0 127.0.0.1:40001 127.0.0.1:2379 users:(("kube-apiserver",pid=8,fd=3))
0 0 [::ffff:192.0.2.11]:2379 [::ffff:192.0.2.12]:40000 users:(("etcd",pid=7,fd=12))
0 0 [2001:db8::11]:2379 [2001:db8::50]:40000 users:(("etcd",pid=7,fd=13))
0 0 192.0.2.11:2379 192.0.2.1:40000
0 0 1.2:2379 abc:1
"""
    second = '0 0 192.0.2.12:40000 192.0.2.11:2379 users:(("calico-node",pid=9,fd=3))\n'
    sockets = {"master-1": parse_sockets(first), "master-2": parse_sockets(second), "master-3": Unknown("no ss")}
    connected = ConnectedClients(sockets, frozenset({"192.0.2.1"}))
    assert list(client_notes(connected, deployed().state, ["master-1"])) == [
        Mentions("API server on master-1", "ready"),
        Mentions("master-3", "not known", "no ss"),
        Mentions("192.0.2.1 (this machine", "2001:db8::50", "calico-node on master-2", without=["etcd on", "kube-api"]),
    ]
