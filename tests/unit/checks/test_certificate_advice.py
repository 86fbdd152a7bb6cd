"""An expired certificate has one remedy, `certs renew`, whichever check finds it. `certs` is for other faults."""

from dataclasses import replace
from datetime import timedelta

import pytest

from nornir_etcd.checks.certificates.served import RENEW
from nornir_etcd.plan.certificates.issue import leaf_request
from tests.unit.builders import NOW, authority, deployed, pair
from tests.unit.checks.seen import findings


@pytest.mark.parametrize(("age", "remedy"), [(400, RENEW), (1, "run `nornir-etcd certs`; if there is NAT")])
def test_a_certificate_that_peers_reject_is_renewed_if_it_has_expired(age: int, remedy: str) -> None:
    world = deployed()
    node = world[1]
    node.placed = (pair(authority(), leaf_request(node.member), now=NOW - timedelta(days=age)), node.placed[1])
    observation = world.observe()
    rejections = {world[2].member.address: "master-2 does not accept its certificate"}
    observation.hosts["master-1"] = replace(observation.hosts["master-1"], handshakes=rejections)
    assert findings(world, observation)["peer.mesh", "master-1"].remedy.startswith(remedy)
