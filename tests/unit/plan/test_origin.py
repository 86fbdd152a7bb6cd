"""What others have started is recognised before anything is planned, and named in one line a host."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.model.observation import FileState, HostObservation, Listener
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import cluster_state
from nornir_etcd.pki.store_content import Pair
from nornir_etcd.plan.deployment import origin
from nornir_etcd.plan.members import data_directory
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import Node, World, deployed, differ
from tests.unit.commands import CERTS, DEPLOY, MEMBERS, RECOVER, RESTORE, ROTATE, UPGRADE
from tests.unit.refused import Refused
from tests.unit.simulation.truth import KUBEADM

if TYPE_CHECKING:
    from nornir_etcd.engine.command import Command

UNIT = "0::/system.slice/etcd.service"
DOCKER = f"0::/docker/{'d' * 64}"
SESSION = "0::/user.slice/session-3.scope"


def seen(world: World, **changes: object) -> World:
    """Change what every host said."""
    world.seen = world.observe()
    for name, host in world.seen.hosts.items():
        world.seen.hosts[name] = replace(host, **changes)  # type: ignore[arg-type]  # by name
    return world


def listener(cgroup: str, process: str = "etcd") -> tuple[Listener, ...]:
    return (Listener(2379, "127.0.0.1", 4711, process, cgroup, 999),)


def bare(node: Node) -> None:
    """Leave nothing of ours on a host but the data."""
    node.manifest = node.placed = node.ca = node.former = None
    node.up = False


@pytest.mark.parametrize(
    ("cgroup", "who"),
    [(UNIT, "pid 4711, unit etcd.service, user ID 999"), (DOCKER, "container dddddddddddd"), (SESSION, "pid 4711")],
)
def test_an_etcd_without_a_kubelet_is_refused_with_who_runs_it(cgroup: str, who: str) -> None:
    world = deployed()
    for node in world.nodes.values():
        bare(node)
    refused = seen(world, containers=(), listeners=listener(cgroup)).plan().refusals
    assert len(refused) == 3
    assert refused[0] == Refused("origin.process", "master-1", "kubelet", "pid 4711")
    assert all(who in line for line in as_lines(refused))


def test_a_member_whose_cgroup_does_not_name_its_container_is_ours() -> None:
    assert not seen(deployed(), listeners=listener("0::/")).plan().refusals


def test_a_runtime_that_is_not_the_kubelets_is_named_once_a_host() -> None:
    refusals = seen(deployed(), containers=(), listeners=listener(DOCKER)).plan().refusals
    assert refusals == tuple(
        Refused("origin.runtime", f"master-{number}", "set container_runtime") for number in (1, 2, 3)
    )


def test_a_manifest_of_kubeadm_is_refused_with_the_command_that_adopts_it() -> None:
    world = deployed()
    world[2].manifest = KUBEADM
    (refused,) = as_lines(world.plan().refusals)
    assert refused.startswith("master-2: /etc/kubernetes/manifests/etcd.yaml is kubeadm's")
    assert "run `nornir-etcd adopt root@192.0.2." in refused


@pytest.mark.parametrize("command", [DEPLOY, UPGRADE, MEMBERS, RESTORE, RECOVER])
def test_data_of_another_volume_is_not_looked_for_at_its_former_path(command: Command) -> None:
    world = deployed()
    assert world[2].manifest is not None
    world[2].manifest = re.sub(r"(\n +path: .?)/var/lib/etcd", r"\1/data/etcd", world[2].manifest)
    expected = Refused("data.elsewhere", "master-2", "/var/lib/etcd", "in /data/etcd", "inventory", "slow.md")
    assert world.plan(command=command).refusals == (expected,)
    assert list(data_directory.data_refusals(world.state.member("master-2"), world.state)) == [expected]
    assert not world.plan(command=CERTS).refusals  # they must not expire meanwhile


def test_data_that_is_lost_with_the_container_is_refused_with_a_remedy() -> None:
    world = deployed()
    assert world[2].manifest is not None
    world[2].manifest = world[2].manifest.replace("hostPath:", "emptyDir:")
    (refused,) = world.plan().refusals
    assert refused == Refused("data.elsewhere", "master-2", "lost", "container", "`nornir-etcd backup create`")


@pytest.mark.parametrize("text", [KUBEADM.replace("/pki/etcd/server.crt", "/x.pem"), "kind: Pod\n", "- : :"])
def test_any_other_manifest_is_left_alone(text: str) -> None:
    world = deployed()
    world[2].manifest = text
    assert world.plan().refusals[-1].remedy in (Mentions("correct it"), Mentions("`nornir-etcd adopt"))


def test_data_without_any_file_of_ours_are_started_only_with_a_marker_on_the_host() -> None:
    world = deployed()
    bare(world[2])
    for command in (DEPLOY, CERTS):
        (refusal,) = as_lines(world.plan(command=command).refusals)
        assert "run `touch /etc/kubernetes/etcd.yaml.former` on the host" in refusal
    world[2].files[layout(world[2].member.settings).former] = FileState("file", 0o600, "0:0")
    assert [step.action for step in world.plan().steps if step.host == "master-2"][-1] == "start-member"


@pytest.mark.parametrize("command", [DEPLOY, MEMBERS])
def test_an_address_that_the_host_does_not_have_is_refused(command: Command) -> None:
    """Of another machine, maybe: no peer finds anything wrong with it, and etcd could not listen there."""
    planned = seen(deployed(), has_address=False, listeners=()).plan(command=command)
    assert planned.refusals == tuple(
        Refused("origin.address", f"master-{number}", "etcd_address", f"192.0.2.1{number}", "not an address")
        for number in (1, 2, 3)
    )


def test_an_address_at_which_etcd_listens_is_right() -> None:
    assert not seen(deployed(), has_address=False).plan().refusals


def test_a_port_that_is_forwarded_to_another_etcd_is_refused() -> None:
    world = deployed()
    world.seen = world.observe()
    other = world.seen.hosts["master-2"]
    world.seen.hosts["master-2"] = replace(other, listeners=(), containers=(), data=other.data._replace(node_id=5))
    (refused,) = world.plan().refusals
    assert refused == Refused("origin.forwarded", "master-2", "192.0.2.12", "2379")


def test_hosts_that_could_not_be_read_are_left_to_other_checks() -> None:
    world = deployed()
    world[1].error = Unknown("master-1: no SSH session")
    assert origin.origin_refusals(world.state) == []


def test_members_that_report_different_lists_stop_everything() -> None:
    world = deployed()
    differ(world[1])
    world.seen = world.observe()
    told = world.seen.endpoints["master-3"].members
    assert not isinstance(told, Unknown)
    alone = told._replace(members=told.members[2:])
    world.seen.endpoints["master-3"] = world.seen.endpoints["master-3"]._replace(members=alone)
    (refused,) = world.plan().refusals
    assert refused == Refused("cluster.differing_lists", "example", "master-1, master-2:", "master-3:")


def test_for_a_second_controller_with_an_old_folder_the_error_names_what_to_fetch() -> None:
    """The host trusts two CAs, as after the first phase of a rotation; the folder has one of them."""
    world = deployed(etcd_ca="dedicated")
    old = world.store
    (step,) = world.plan(command=ROTATE).steps
    assert step.action == "add-ca"
    world.carry_out_step(step)
    for node in world.nodes.values():
        assert world.store.trusted is not None
        node.placed = (world.store.leaves.get(node.name, Pair()), world.store.trusted)
    world.store = old
    assert "rsync -a CONTROLLER:certs/example/ certs/example/" in world.refusals()


def test_data_of_another_user_are_no_fault_unless_the_template_forbids_them() -> None:
    world = deployed()
    differ(world[1])
    observation = world.observe()
    hosts: dict[str, HostObservation] = observation.hosts
    hosts["master-1"] = replace(hosts["master-1"], data_owners=frozenset({0, 999}))
    expected = {"master-1": world.expected["master-1"]}
    assert not list(as_lines(data_directory.ownership_refusals(cluster_state(world.cluster, observation), expected)))
    stricter = {"master-1": expected["master-1"].replace("        add:\n        - DAC_OVERRIDE\n", "")}
    (refused,) = data_directory.ownership_refusals(cluster_state(world.cluster, observation), stricter)
    assert refused == Refused("data.owner", "master-1", "ID 999 owns", "ID 0", "DAC_OVERRIDE")


def test_a_broken_manifest_of_ours_is_replaced() -> None:
    world = deployed()
    assert world[2].manifest is not None
    world[2].manifest += ": [\n"
    assert [step.id for step in world.plan().steps if step.disruptive] == ["master-2/replace-manifest"]
