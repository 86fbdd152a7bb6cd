"""Which release `verify` expects of a member."""

import pytest

from nornir_etcd.checks.deployment.versions import check
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.model.state import cluster_state
from nornir_etcd.unknown import NOT_READ
from tests.unit.builders import NOW, deployed, make_cluster
from tests.unit.checks.seen import OK, WARNING, host


@pytest.mark.parametrize(("variables", "severity"), [({}, OK), ({"etcd_version": "3.5.21-0"}, WARNING)])
def test_without_ssh_an_adopted_cluster_is_only_held_to_a_release_that_is_set(variables: dict, severity: str) -> None:
    world = deployed(etcd_version="3.5.30-0")
    for name in world.names:
        host(world, name, error=NOT_READ)
    state = cluster_state(make_cluster(3, etcd_preset="kubeadm", **variables), world.seen)
    findings = check(ClusterFacts(state, {}, NOW, world.expected))
    assert {finding.severity for finding in findings if finding.code == "member.version"} == {severity}
