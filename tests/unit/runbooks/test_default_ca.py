"""With `etcd_ca` unset, a new cluster gets a CA of its own, and an existing one keeps what it has."""

import shutil

import pytest

import nornir_etcd
from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.certificates.installed import has_certificate_in_advance
from nornir_etcd.signers.store import store_of
from tests.unit.simulation.harness import Harness, text_of

pytestmark = pytest.mark.costly

KINDS = ["cluster", "intermediate", "dedicated"]


def unset(harness):
    del harness.settings["etcd_ca"]
    harness.set()


def test_a_new_cluster_gets_an_intermediate_ca(tmp_path):
    with Harness(tmp_path, deployed=False) as harness:
        unset(harness)
        assert nornir_etcd.deploy(harness.nr).clusters[0].authority.kind == "intermediate"
        assert len(harness.hosts_of("place-apiserver-files")) == 3
        assert not nornir_etcd.deploy(harness.nr).clusters[0].plan


@pytest.mark.parametrize("is_clone", [False, True])
@pytest.mark.parametrize("kind", KINDS)
def test_an_existing_cluster_sees_no_change(tmp_path, kind, is_clone):
    with Harness(tmp_path, etcd_ca=kind) as harness:
        unset(harness)
        if is_clone:
            shutil.rmtree(harness.workspace / "certs/example")
        for command in (nornir_etcd.deploy, nornir_etcd.certs, nornir_etcd.members_apply):
            report = command(harness.nr)
            (cluster,) = report.clusters
            assert (cluster.refusals, cluster.plan, cluster.authority.kind) == ([], [], kind), text_of(report)
        assert harness.log == []


@pytest.mark.parametrize(
    ("kind", "next_kind"), [*zip(KINDS, ["intermediate", "intermediate", "dedicated"], strict=True)]
)
def test_a_rotation_gives_etcd_its_own_ca_of_the_kind_that_it_has(tmp_path, kind, next_kind):
    with Harness(tmp_path, etcd_ca=kind) as harness:
        unset(harness)
        report = nornir_etcd.certs_rotate_ca(harness.nr, force=True, clients_trust_new=True, clients_use_new=True)
        assert not report.failed, text_of(report)
        assert (report.clusters[0].authority.kind, report.clusters[0].authority.phase) == (next_kind, "settled")


@pytest.mark.parametrize("kind", KINDS)
def test_a_host_that_leaves_only_loses_a_client_certificate_that_was_placed_in_advance(tmp_path, kind):
    with Harness(tmp_path, etcd_ca=kind) as harness:
        unset(harness)
        member = cluster_state(harness.cluster, harness.observe(harness.cluster.members)).members[0]
        member.host.texts[member.paths.apiserver_certificate] = (
            store_of(harness.cluster).read().client.certificate.decode()
        )
        assert has_certificate_in_advance(member) == (kind == "intermediate")
