"""A CA rotation on a cluster in memory: phases, pauses, refusals, and the same command after a kill anywhere."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.model.apiserver import parse_apiserver
from nornir_etcd.model.definition import trusted_ca
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.model.state import cluster_state
from nornir_etcd.pki.certificate import trust_anchors
from nornir_etcd.plan.certificates.ca_rotation import RotationOptions, RotationSeen, is_rotating
from nornir_etcd.unknown import Unknown
from tests.effort import examples
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import World, authority, deployed, differ, empty_store, more_authorities
from tests.unit.commands import command_of
from tests.unit.plan.ca_rotation import ALL, next_plan
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from nornir_etcd.plan.step import Plan, Step

KUBEADM = """\
apiVersion: v1
kind: Pod
metadata:
  name: kube-apiserver
spec:
  containers:
  - name: kube-apiserver
    command:
    - kube-apiserver
    - --etcd-cafile=/etc/kubernetes/pki/etcd/ca.crt
    - --etcd-certfile=/etc/kubernetes/pki/apiserver-etcd-client.crt
    - --etcd-keyfile=/etc/kubernetes/pki/apiserver-etcd-client.key
    - --etcd-servers=https://127.0.0.1:2379
    volumeMounts:
    - {mountPath: /etc/kubernetes/pki, name: k8s-certs}
  volumes:
  - name: k8s-certs
    hostPath:
      path: /etc/kubernetes/pki
"""
MAX_ROUNDS = 20


def rotating(size: int = 3) -> World:
    """Return a healthy cluster with the cluster's CA, whose inventory asks for one of its own."""
    return deployed(size, etcd_ca="dedicated")


def nobody_is_refused(world: World, step: Step) -> None:
    """Every member takes every other's certificate and the controller's, and the controller takes theirs."""
    trusted = world.store.trusted
    client = world.store.client.certificate
    assert trusted is not None
    assert client is not None
    for node in world.nodes.values():
        assert node.placed is not None
        assert node.trusts is not None
        leaf = node.placed[0].certificate
        assert leaf is not None
        assert trust_anchors(leaf, trusted), f"{step.id}: the controller refuses {node.name}"
        assert trust_anchors(client, node.trusts), f"{step.id}: {node.name} refuses the controller"
        for other in world.nodes.values():
            assert other.trusts is not None
            assert trust_anchors(leaf, other.trusts), f"{step.id}: {other.name} refuses {node.name}"


def carry_out(world: World, planned: Plan, limit: int) -> int:
    """Carry out at most so many steps, and return how many were."""
    done = 0
    for wave in planned.waves:
        for step in wave:
            if done == limit:
                return done
            if step.disruptive:
                assert len(wave) == 1
                assert len(world.running - {step.host}) >= world.voters // 2 + 1 or world.voters == 1
            world.carry_out_step(step)
            done += 1
            nobody_is_refused(world, step)
    return done


def complete(world: World, said: RotationOptions = ALL) -> list[str]:
    """Plan and carry out until nothing is left; return the steps."""
    for _ in range(MAX_ROUNDS):
        planned = next_plan(world, said)
        assert not planned.refusals
        if not planned.steps:
            return [step.id for step in world.done]
        assert planned.again
        carry_out(world, planned, 1000)
    raise AssertionError(world.done)


def is_rotated(world: World) -> bool:
    """Whether the new CA alone signs and is trusted, everywhere."""
    new = more_authorities()[0].pem
    leaves = [node.placed[0].certificate for node in world.nodes.values() if node.placed]
    return (
        world.store.ca.certificate == world.store.trusted == new
        and all(node.trusts == new for node in world.nodes.values())
        and all(leaf and trust_anchors(leaf, new) for leaf in (*leaves, world.store.client.certificate))
    )


@pytest.mark.costly
@pytest.mark.parametrize("size", [1, 3, 5])
def test_a_rotation_completes_and_nobody_is_refused_meanwhile(size: int) -> None:
    world = rotating(size)
    steps = complete(world)
    assert is_rotated(world)
    own = [step for step in steps if step.startswith("controller/")]
    phases = ["add-ca", "switch-signer", "issue-client", "retire-ca"]
    assert own == [f"controller/{action}" for action in phases]
    for name in world.names:
        assert steps.count(f"{name}/replace-manifest") == 2
        assert steps.count(f"{name}/issue-certificate") == 1


def test_the_same_command_again_begins_no_other_rotation() -> None:
    world = rotating()
    complete(world)
    again = next_plan(world)
    assert not again.steps
    assert again.notes == (Mentions("'etcd CA 0'", "0.1 hours", "24 hours", "force=True"),)
    assert [step.action for step in next_plan(world, RotationOptions(force=True)).steps] == ["add-ca"]


@pytest.mark.costly
def test_a_ca_of_etcds_own_follows_on_another_one() -> None:
    world = rotating()
    complete(world)
    carry_out(world, next_plan(world, ALL._replace(force=True)), 1)
    assert len(complete(world)) > 0
    assert world.store.ca.certificate == world.store.trusted == more_authorities()[1].pem


@pytest.mark.costly
@examples(40)
@given(st.lists(st.integers(0, 6), max_size=30))
def test_a_rotation_that_is_killed_after_any_steps_is_completed_by_the_same_command(kills: list[int]) -> None:
    world = rotating()
    for limit in kills:
        planned = next_plan(world)
        assert not planned.refusals
        carry_out(world, planned, limit)
    complete(world)
    assert is_rotated(world)


def test_without_confirmation_about_clients_it_stops_before_new_certificates_are_served() -> None:
    world = rotating()
    complete(world, RotationOptions())
    planned = next_plan(world, RotationOptions())
    assert "clients_trust_new=True" in planned.notes[0]
    assert "trusted.pem" in planned.notes[0]
    assert world.store.trust.phase == "trust-both"
    assert all(node.trusts == world.store.trusted for node in world.nodes.values())
    assert world.store.ca.certificate == authority().pem


def test_and_again_before_the_former_ca_is_dropped() -> None:
    world = rotating()
    said = RotationOptions(clients_trust_new=True)
    complete(world, said)
    planned = next_plan(world, said)
    assert "clients_use_new=True" in planned.notes[0]
    assert "'etcd CA 0'" in planned.notes[0]
    assert world.store.trust.phase == "new-leaves"


def test_deploy_in_the_middle_of_a_rotation_goes_no_phase_further() -> None:
    world = rotating()
    carry_out(world, next_plan(world), 1)
    planned = world.plan()
    assert {step.action for step in planned.steps} == {"place-files", "replace-manifest", "move-leader"}
    carry_out(world, planned, 1000)
    assert not world.plan().steps
    assert world.store.trust.phase == "trust-both"


def test_no_phase_begins_while_a_container_is_older_than_its_manifest() -> None:
    world = rotating()
    complete(world, RotationOptions())
    world[2].manifest_age = 100.0
    world[2].late = -50.0
    (refused,) = next_plan(world).refusals
    assert refused == Refused("member.overdue", "master-2")


def test_a_manifest_that_was_only_touched_stops_no_rotation() -> None:
    world = rotating()
    complete(world, RotationOptions())
    world[2].former_age = 5000.0
    world[2].manifest_age = 100.0
    world[2].late = -50.0
    assert not next_plan(world).refusals


def test_a_member_that_its_kubelet_is_about_to_restart_is_waited_for() -> None:
    world = rotating()
    complete(world, RotationOptions())
    world[2].manifest_age = 10.0
    world[2].late = -50.0
    planned = next_plan(world)
    assert [step.id for step in planned.steps] == ["master-2/await-restart"]


def test_no_phase_begins_while_a_member_is_down_or_its_containers_unknown() -> None:
    world = rotating()
    complete(world, RotationOptions())
    world[3].up = False
    world[3].manifest_age = 1000.0
    assert "master-3: does not answer" in as_lines(next_plan(world).refusals)[0]
    world[3].up = True
    world[3].images = Unknown("crictl: no such file")
    assert "master-3: the runtime does not answer" in as_lines(next_plan(world).refusals)[0]


def test_other_differences_are_not_changed_as_a_side_effect() -> None:
    world = rotating()
    differ(world[2])
    (refused,) = next_plan(world).refusals
    assert refused == Refused(
        "rotation.drift", "master-2", "/etc/kubernetes/manifests/etcd.yaml", "`nornir-etcd deploy`"
    )


def test_the_clusters_ca_is_not_replaced() -> None:
    (refused,) = next_plan(deployed(etcd_ca="cluster")).refusals
    assert refused == Refused("rotation.shared_ca", "example", "etcd_ca", "'cluster'")


def test_a_selection_that_leaves_out_a_member_is_refused() -> None:
    world = rotating()
    planned = world.plan(["master-1"], command=command_of("certs_rotate_ca", **ALL._asdict()))
    assert planned.refusals == (
        Refused("selection.partial", "example", "CA", "master-2, master-3", without=["master-1"]),
    )


def test_a_cluster_that_is_not_there_has_no_ca_to_rotate() -> None:
    world = World(3, etcd_ca="dedicated")
    assert next_plan(world).refusals[0] == Refused("quorum.none", "example", "quorum")


def test_a_new_cluster_gets_a_ca_of_its_own_at_once() -> None:
    world = World(3, etcd_ca="dedicated")
    planned = world.plan()
    assert [step.action for step in planned.waves[0]] == ["make-etcd-ca"]
    world.carry_out(planned)
    assert world.store.ca.certificate == world.store.trusted == more_authorities()[0].pem
    assert not world.plan().steps
    assert all(node.ca is None for node in world.nodes.values()), "the cluster's CA on the host is not etcd's to write"


def test_a_ca_of_the_cluster_that_lies_there_does_not_sign_for_a_new_etcd_that_shall_have_its_own() -> None:
    world = World(3, empty_store()._replace(ca=deployed().store.ca), etcd_ca="dedicated")
    for node in world.nodes.values():
        node.ca = authority().pem
    world.carry_out(world.plan())
    assert world.store.trust.trusted == ("etcd-1",)
    assert not world.plan().steps


def test_the_clusters_ca_is_not_gone_back_to() -> None:
    world = rotating()
    complete(world)
    back = deployed(etcd_ca="cluster")
    back.store = world.store
    assert Refused("ca.setting", "example", "'cluster'", "separate") in back.plan().refusals


@pytest.mark.costly
def test_the_manifest_records_with_which_cas_a_member_is_started() -> None:
    world = rotating()
    before = trusted_ca(world.expected["master-1"])
    carry_out(world, next_plan(world), 1)
    both = trusted_ca(world.expected["master-1"])
    complete(world)
    assert len({before, both, trusted_ca(world.expected["master-1"])}) == 3


def with_apiserver(world: World, *numbers: int) -> None:
    """Let API servers run on hosts, as kubeadm has them: with files of the cluster's CA under names of its own."""
    for number in numbers:
        world[number].apiserver = ApiServerState(parse_apiserver(KUBEADM), ())


@pytest.mark.costly
def test_api_servers_get_certificates_and_both_cas_before_new_certificates_are_served() -> None:
    world = rotating()
    with_apiserver(world, 1, 2, 3)
    steps = complete(world)
    assert is_rotated(world)
    at = {
        step: [i for i, one in enumerate(steps) if one.endswith(step)]
        for step in {one.rpartition("/")[2] for one in steps}
    }
    both = at["replace-apiserver"][:3]
    drop = at["replace-apiserver"][3:]
    (switch,) = at["switch-signer"]
    (retire,) = at["retire-ca"]
    assert len(drop) == 3
    assert max(both) < switch < retire < min(drop)
    assert max(at["replace-manifest"][:3]) < min(both), "members first"
    assert switch < min(at["issue-apiserver"][3:]) < max(at["place-apiserver-files"][3:]) < retire
    new = more_authorities()[0].pem
    assert all(pair.certificate and trust_anchors(pair.certificate, new) for pair in world.store.apiservers.values())
    assert not next_plan(world, RotationOptions()).steps


@pytest.mark.costly
def test_a_run_that_begins_after_any_step_of_a_rotation_begins_no_other() -> None:
    world = rotating()
    with_apiserver(world, 1, 2, 3)
    in_progress = []
    while (planned := next_plan(world)).steps:
        in_progress.append(is_rotating(cluster_state(world.cluster, world.observe()), world.store))
        carry_out(world, planned, 1)
        assert len(in_progress) < 100
    assert world.done[-1].action == "replace-apiserver"
    begun = [step.action for step in world.done].index("add-ca") + 1
    assert in_progress == [False] * begun + [True] * (len(world.done) - begun)
    assert not is_rotating(cluster_state(world.cluster, world.observe()), world.store)
    world.inputs = (RotationSeen(),)
    last = next_plan(world, ALL._replace(force=True))
    assert ([step.action for step in last.steps], last.again) == (["save-backup"], False)
    assert last.notes == ("the rotation is complete: only 'etcd CA 0' is trusted",)


def test_an_api_server_that_cannot_see_our_files_is_named_and_waited_for() -> None:
    world = rotating()
    with_apiserver(world, 1)
    world[1].apiserver = ApiServerState(
        parse_apiserver(KUBEADM.replace("path: /etc/kubernetes/pki", "path: /elsewhere")), ()
    )
    complete(world, RotationOptions())
    notes = next_plan(world, RotationOptions()).notes
    assert Mentions("master-1", "/etc/kubernetes/pki/etcd/ca.pem", "not mounted") in notes
    assert "clients_trust_new=True" in notes[-1]
    assert world.store.trust.phase == "trust-both"


def test_an_api_server_of_another_etcd_is_none_of_ours() -> None:
    world = rotating()
    world[1].apiserver = ApiServerState(
        parse_apiserver(KUBEADM.replace("https://127.0.0.1:2379", "https://198.51.100.1:2379")), ()
    )
    steps = complete(world)
    assert not any(step.endswith("replace-apiserver") for step in steps)


def test_an_api_server_whose_manifest_is_not_found_is_named() -> None:
    world = rotating()
    world[2].apiserver = ApiServerState(None, ())
    complete(world, RotationOptions())
    note = next_plan(world, RotationOptions()).notes[0]
    assert note == Mentions("master-2", "kube-apiserver", "manifest", "not at /")
