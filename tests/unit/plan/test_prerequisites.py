"""The programs, the release and the hosts with which a restore or recovery works."""

from dataclasses import replace

import pytest

from nornir_etcd.deployment.files.service import docker_image
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.model.observation import DataDirectory
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe.prerequisites import parse_prerequisites
from nornir_etcd.plan.data.prerequisites import HostPrerequisites, Prerequisites, Program
from nornir_etcd.plan.data.present_release import installed_release, unknown_release_refusals
from nornir_etcd.unknown import Unknown
from tests.unit.builders import deployed
from tests.unit.plan.test_recovery import actions, disk, lost, planned
from tests.unit.refused import Refused


def services(version="3.5.16-0", **settings):
    update = {"etcd_deploy_mode": "systemd", "etcd_version": version, **settings}
    members = deployed(3).cluster.members
    return [replace(member, settings=member.settings.model_copy(update=update)) for member in members]


def having(*names, release="3.5.16", machine="x86_64"):
    programs = tuple(Program(name, parse_version(release), f"/opt/{name}", 9) for name in names)
    return HostPrerequisites(machine, programs)


def test_lines_of_another_format_are_skipped():
    text = "machine x86_64\nprogram etcd 3.5.30 9 /opt/my etcd/etcd\nprogram sh 3.5.30 9 /bin/sh\nprogram etcd x 9 /a\n"
    host = parse_prerequisites(f"{text}data \ndatabase 2\ncopy 3 .replay-a\n")
    assert host.programs == (Program("etcd", parse_version("3.5.30"), "/opt/my etcd/etcd", 9),)
    assert (host.data_bytes, host.database_bytes, host.copies) == (0, 2048, {".replay-a": 3072})


@pytest.mark.parametrize(
    ("release", "names", "tool", "missing"),
    [
        ("3.5.16", ("etcd", "etcdctl", "etcdutl"), "/opt/etcdutl", []),
        ("3.5.16", ("etcd", "etcdctl"), "/opt/etcdctl", []),
        ("3.4.23", ("etcd",), "etcdctl", ["etcdctl"]),
        ("3.6.5", ("etcdctl",), "etcdutl", ["etcd", "etcdutl"]),
    ],
)
def test_a_service_restores_with_any_tool_of_its_release_that_can(release, names, tool, missing):
    member = services(release)[0]
    prerequisites = Prerequisites({member.name: having(*names, release=release)})
    assert prerequisites.commands(member).tool == tool
    assert prerequisites.missing_programs(member, needs_server=True) == missing


@pytest.mark.parametrize(
    ("second", "origin"),
    [
        (having("etcd", "etcdutl"), "master-2"),
        (having("etcd"), ""),
        (having("etcd", "etcdutl", release="3.5.30"), ""),
        (having("etcd", "etcdutl", machine="aarch64"), ""),
        (having("etcd", "etcdutl")._replace(docker_image="a/etcd:v3.5.16"), ""),
        (Unknown("no answer"), ""),
    ],
)
def test_programs_only_come_from_a_host_that_has_all_of_the_release_and_architecture(second, origin):
    members = services()
    prerequisites = Prerequisites({"master-1": having(), "master-2": second})
    assert prerequisites.host_with_programs(members[0], members) == origin
    assert prerequisites.host_with_programs(services(etcd_programs="/srv/etcd")[0], members) == ""


@pytest.mark.parametrize("image", ["quay.io/coreos/etcd:v3.5.16", "mirror.example:5000/a/etcd:3.5.16-0"])
def test_the_image_of_a_service_is_found_among_the_options_of_docker(image):
    assert docker_image(f"/usr/bin/docker run \\\n -v /etc/ssl:/etc/ssl:ro \\\n {image} \\\n /bin/etcd\n") == image


@pytest.mark.parametrize(
    ("other", "written_by", "release"),
    [("3.5.30", None, "3.5.30"), ("3.4.23", "3.5.0", "3.5.30"), ("3.5.16", "3.5.0", None), ("3.5.30", "3.6.0", None)],
)
def test_installed_programs_only_show_the_release_if_one_alone_fits_the_data(other, written_by, release):
    world = deployed(3)
    hosts = {"master-1": having("etcd", release="3.5.30"), "master-2": having("etcd", release=other)}
    state = cluster_state(world.cluster, world.observe())
    installed = installed_release(Prerequisites(hosts), state, written_by and parse_version(written_by))
    assert installed == (release and parse_version(release))


def test_an_unknown_release_is_refused_with_the_series_of_the_data():
    world = lost(3, 1)
    refusals = unknown_release_refusals(cluster_state(world.cluster, world.observe()), parse_version("3.6.0"))
    assert refusals == (Refused("version.unknown", "example", "etcd 3.6", "set etcd_version"),)


def test_a_host_that_could_not_join_is_refused_before_the_stop_unless_it_is_named_as_lost():
    world = lost(3, 1)
    world[3].data = DataDirectory("other", content=("notes.txt",))
    disks = {1: disk(world, 4, 31)}
    assert planned(world, disks).refusals == (Refused("data.foreign", "master-3", "notes.txt"),)
    accepted = planned(world, disks, gone={"master-3"})
    assert [step.host for step in accepted.steps if step.action == "add-learner"] == ["master-2"]


def test_a_new_image_on_the_newest_disks_host_is_tried_before_the_stop():
    world = lost(3, 1)
    world[1].images = frozenset()
    plan = planned(world, {1: disk(world, 4, 31)})
    assert actions(plan)[: plan.horizon] == [("pull-image", 1)]


def test_a_lost_host_without_a_runtime_does_not_block_the_recovery():
    world = lost(3, 1)
    world[3].manifest = None
    observation = world.observe()
    silent = Unknown("crictl: not found")
    blank = replace(observation.hosts["master-3"], containers=silent, images=silent, apiserver=silent)
    world.seen = replace(observation, hosts=observation.hosts | {"master-3": blank})
    disks = {1: disk(world, 4, 31)}
    assert planned(world, disks).refusals == (Refused("runtime.silent", "master-3"),)
    accepted = planned(world, disks, gone={"master-3"})
    assert accepted.steps, accepted.refusals
    assert "master-3" not in {step.host for step in accepted.steps}
