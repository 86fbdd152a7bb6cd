"""A cluster that the Ansible role has deployed: recognised, and brought over one member at a time."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.plan.deployment.ansible_role import is_deployed_by_role
from nornir_etcd.plan.step import Plan
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.refusal_lines import as_lines
from tests.unit.builders import World, deployed
from tests.unit.commands import CERTS, UPGRADE
from tests.unit.plan.deployments import PKI, RolesWorld
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from tests.unit.builders import Node


def flagged(node: Node, *flags: str) -> None:
    assert node.manifest is not None
    more = "".join(f"    - {flag}\n" for flag in flags)
    node.manifest = node.manifest.replace("    - --snapshot-count=10000\n", f"    - --snapshot-count=10000\n{more}")


def told(world: World) -> str:
    planned = world.plan()
    assert not planned.refusals, planned.refusals
    return "\n".join(planned.notes)


def test_a_dry_run_shows_each_change_with_its_reason() -> None:
    world = RolesWorld()
    flagged(world[2], "--auto-compaction-retention=8")
    said = told(world)
    assert Mentions("master-1, master-2, master-3", "Ansible role", "key for master-1") in said.splitlines()
    assert Mentions(f"{PKI}/etcd.pem", f"{PKI}/etcd-key.pem", "links", "kept") in said.splitlines()
    assert Mentions("/var/lib/etcd/member", "must exist") in said.splitlines()
    assert "flag: --quota-backend-bytes=2147483648, not set before (etcd_quota_backend_bytes)" in said
    assert "flag: --initial-cluster-token=" in said
    assert Mentions("--auto-compaction-retention=8", "removed", "etcd_extra_args", "master-2") in said.splitlines()
    for same in ("listen-client-urls", "snapshot-count", "cert-file", "image:"):
        assert same not in said


def test_an_order_of_urls_is_no_change_and_a_value_is() -> None:
    world = RolesWorld()
    manifest = world[1].manifest or ""
    urls = manifest.partition("--listen-client-urls=")[2].partition("\n")[0].split(",")
    world[1].manifest = manifest.replace(",".join(urls), ",".join(reversed(urls))).replace("count=10000", "count=500")
    said = told(world)
    assert "listen-client-urls" not in said
    assert "flag: --snapshot-count=10000, was 500 (etcd_snapshot_count) on master-1" in said


def test_members_are_brought_over_one_at_a_time_the_leader_last() -> None:
    world = RolesWorld()
    planned = world.plan()
    placed = [[step.host for step in wave] for wave in planned.waves if wave[0].action == "place-files"]
    assert placed == [["master-1"], ["master-2"], ["master-3"]]
    rolled = [step for step in planned.steps if step.action == "replace-manifest"]
    assert [step.host for step in rolled] == ["master-1", "master-3", "master-2"], "master-2 leads"
    assert all(step.reason.startswith("replaces the Ansible role's manifest") for step in rolled)
    assert all("2 of 3 voters stay" in step.margin for step in rolled)
    assert all(
        step.reason == Mentions(f"{PKI}/etcd-key.pem is a file", "link")
        for step in planned.steps
        if step.action == "place-files"
    )
    world.carry_out(planned)
    assert world.plan() == Plan()


@pytest.mark.parametrize("steps", range(1, 12))
def test_a_run_that_is_ended_after_any_step_is_resumed(steps: int) -> None:
    world = RolesWorld()
    for wave in world.plan().waves[:steps]:
        for step in wave:
            world.carry_out_step(step)
    world.settle()
    again = world.plan()
    left = {member.name for member in world.state.members if is_deployed_by_role(member)}
    assert {step.host for step in again.steps if step.action == "replace-manifest"} == left
    assert bool(again.notes) == bool(left)
    world.carry_out(again)
    assert world.plan().steps == ()
    assert len({node.placed[0].key for node in world.nodes.values() if node.placed}) == 3


def test_without_the_roles_certificate_on_the_controller_files_come_first_and_nobody_is_restarted() -> None:
    world = RolesWorld()
    seen = world.observe()
    blind = Unknown("certs/example: expected a CA and a client certificate of the controller, found none")
    for name, one in seen.endpoints.items():
        seen.endpoints[name] = one._replace(status=blind, members=blind, alarms=blind, read_seconds=blind, blind=blind)
    world.seen = seen
    planned = world.plan()
    assert {step.action for step in planned.steps} == {"issue-client", "issue-certificate", "place-files"}
    assert planned.again
    assert "deployed by the Ansible role" in planned.notes[0]


def test_the_selected_host_alone_is_changed_and_the_rest_stays_the_roles() -> None:
    world = RolesWorld()
    planned = world.plan({"master-1"})
    world.carry_out(planned)
    assert [is_deployed_by_role(member) for member in world.state.members] == [False, True, True]
    assert Mentions("master-2, master-3:", "Ansible role") in told(world).splitlines()


def test_certificates_alone_are_served_after_deploy_and_that_is_reported() -> None:
    planned = RolesWorld().plan(command=CERTS)
    assert [step.host for step in planned.steps if step.action == "place-files"] == ["master-1", "master-2", "master-3"]
    assert planned.notes[-1] == Mentions("`nornir-etcd deploy`", "manifests")


@pytest.mark.parametrize(
    ("flag", "said"),
    [
        ("--peer-cert-allowed-cn=etcd", "master-1: --peer-cert-allowed-cn=etcd: it would refuse members"),
        ("--client-cert-allowed-hostname=a", "master-1: --client-cert-allowed-hostname=a: it would refuse members"),
    ],
)
def test_what_would_cut_a_member_off_is_refused(flag: str, said: str) -> None:
    world = RolesWorld()
    flagged(world[1], flag)
    assert said in world.refusals()
    assert said in "".join(as_lines(world.plan(command=CERTS).refusals))


def test_data_at_another_path_than_the_inventorys_is_refused() -> None:
    world = RolesWorld()
    assert world[1].manifest is not None
    world[1].manifest = world[1].manifest.replace("path: /var/lib/etcd", "path: /data/etcd")
    assert Refused("data.elsewhere", "master-1", "/var/lib/etcd", "in /data/etcd") in world.plan().refusals


@pytest.mark.parametrize("text", ["", "a: [", "kind: Pod", "kind: Pod\nspec: {containers: [{name: etcd}]}", "- 1"])
def test_what_is_not_the_roles_is_not_taken_for_it(text: str) -> None:
    world = deployed()
    member = world.state.member("master-1")
    assert not is_deployed_by_role(member)
    assert not is_deployed_by_role(replace(member, host=replace(member.host, texts={member.paths.definition: text})))
    assert not is_deployed_by_role(replace(member, host=replace(member.host, texts={})))
    assert world.plan().notes == ()


def test_an_upgrade_is_refused_until_the_members_are_brought_over() -> None:
    world = RolesWorld()
    assert not world.plan(command=UPGRADE).refusals, "every member runs the version already"
    world.want(etcd_version="3.5.33-0")
    refusals = world.plan(command=UPGRADE).refusals
    assert Refused("role.not_taken_over", "example", "`nornir-etcd deploy`") in refusals


def test_a_member_that_lets_in_certain_names_alone_would_refuse_others_that_are_changed() -> None:
    world = RolesWorld()
    flagged(world[2], "--peer-cert-allowed-cn=etcd")
    assert "master-2: --peer-cert-allowed-cn=etcd: it would refuse members" in world.refusals({"master-1"})
