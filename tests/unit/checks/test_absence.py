"""A cluster without etcd on its hosts is one problem, whose remedy depends on whether the cluster has existed."""

import re

import pytest

from nornir_etcd.checks.absence import with_absence
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.lineage import NewestBackups
from nornir_etcd.model.observation import DataDirectory
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.plan.members.absence import absence, refusals_for_absence
from nornir_etcd.report.model import Finding, Severity
from nornir_etcd.unknown import Maybe, Unknown
from tests.unit.builders import NOW, World, deployed
from tests.unit.checks.seen import explained

NO_BACKUP = NewestBackups()
A_BACKUP = NewestBackups(begun=NOW)
NEW = Fault("it is new", "deploy it")


def advised(world: World, backups: Maybe[NewestBackups] = NO_BACKUP, *, issued: bool = False) -> list[str]:
    fault = absence(world.state, backups, world.names if issued else ())
    return re.findall("`nornir-etcd ([^`]*)`", fault.remedy) if fault else []


def test_a_new_cluster_is_deployed_and_a_lost_one_is_restored() -> None:
    assert advised(World()) == ["deploy"]
    assert advised(World(), A_BACKUP) == ["restore"]
    assert advised(World(), A_BACKUP, issued=True) == ["restore"]


def test_a_cluster_that_may_have_existed_is_not_called_new() -> None:
    assert advised(World(), issued=True) == ["restore", "deploy"]
    assert advised(World(), Unknown("the store does not answer")) == ["restore", "deploy --accept-empty"]
    assert advised(World(etcd_preset="kubeadm")) == ["restore"]


def test_a_host_that_does_not_answer_may_have_the_data_of_a_cluster_that_has_existed() -> None:
    world = World()
    world[3].error = Unknown("no route")
    assert advised(world) == ["deploy"]
    assert advised(world, A_BACKUP) == advised(world, issued=True) == ["verify", "restore"]
    world[2].error = Unknown("no route")
    assert advised(world, A_BACKUP) == [], "two hosts may run the cluster"
    world[1].error = Unknown("no route")
    assert advised(world) == []


@pytest.mark.parametrize(
    "data",
    [
        DataDirectory("member", 1, 2),
        DataDirectory("other"),
        DataDirectory("empty", former=((1, 2),)),
        DataDirectory("empty", restored=("token",)),
        Unknown("permission denied"),
    ],
)
def test_one_host_that_may_have_data_is_a_sign_of_a_cluster(data: Maybe[DataDirectory]) -> None:
    world = World()
    world[2].data = data
    assert advised(world) == []


def test_a_manifest_is_a_sign_of_a_cluster() -> None:
    world = World()
    world[2].manifest = deployed()[2].manifest
    assert advised(world) == []


def test_all_findings_are_kept_and_only_those_of_the_hosts_remain_problems_of_their_own() -> None:
    world = World()
    full_disk = Finding(code="host.space", severity=Severity.CRITICAL, subject="master-1", message="the disk is full")
    before = [*explained(world), full_disk]
    after = with_absence(before, NEW, world.state)
    assert sorted(finding.code for finding in after) == sorted(finding.code for finding in before)
    problems = [finding for finding in after if finding.counts and finding.severity is not Severity.OK]
    assert [(finding.code, finding.remedy) for finding in problems] == [
        ("cluster.quorum", NEW.remedy),
        ("host.space", ""),
    ]


def test_a_command_whose_checks_need_no_member_gets_no_problem() -> None:
    placed = Finding(code="cert.placed", severity=Severity.OK, subject="master-1", message="the files are there")
    assert with_absence([placed], NEW, World().state) == [placed]


def test_only_a_command_that_needs_the_cluster_is_refused_for_its_absence() -> None:
    no_backup = Refusal("restore.source", "example", "there is no backup")
    assert refusals_for_absence([no_backup], NEW, "example") == (no_backup,)
    refusals = [Refusal("rotation.shared_ca", "example"), Refusal("quorum.none", "example")]
    assert refusals_for_absence(refusals, NEW, "example") == (NEW.refusal("quorum.none", "example"),)
