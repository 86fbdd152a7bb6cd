"""Each finding about what is stored: the same everywhere, with room left, and nothing wrong with it."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.checks.data.maintenance import alarm_remedy
from nornir_etcd.checks.members import data as data_checks
from nornir_etcd.etcd.answers import Alarm, HashKv, NotScanned
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.night import Comparison, NightRecord
from nornir_etcd.model.observation import DataDirectory
from nornir_etcd.model.state import cluster_state
from nornir_etcd.unknown import NOT_READ, Unknown
from tests.mentions import Mentions
from tests.unit.builders import deployed
from tests.unit.checks.seen import (
    ADVICE,
    CRITICAL,
    OK,
    UNKNOWN,
    WARNING,
    bad,
    endpoint,
    evidence,
    explained,
    findings,
    found,
    metrics,
    status,
)

if TYPE_CHECKING:
    from nornir_etcd.report.model import Severity
    from nornir_etcd.unknown import Maybe
    from tests.unit.builders import World

CLUSTER = "example"
GB = 10**9


def hashed(*hashes: Maybe[HashKv]) -> World:
    """Return a cluster whose members tell these hashes."""
    world = deployed(len(hashes))
    for node, one in zip(world.nodes.values(), hashes, strict=True):
        node.hash = one
    return world


A = HashKv(0xA, 7, 3)
B = HashKv(0xB, 7, 3)


@pytest.mark.parametrize(
    ("hashes", "severity", "message"),
    [
        ((A, A, A), OK, Mentions("same hash")),
        ((A,), OK, Mentions("same hash")),
        ((A, B, A), CRITICAL, Mentions("master-2", "other data", without=["master-1", "master-3"])),
        ((B, A, A), CRITICAL, Mentions("master-1", "other data", without=["master-2", "master-3"])),
        ((A, B, HashKv(0xC, 7, 3)), CRITICAL, Mentions("master-1, master-2, master-3", "no majority")),
        ((A, B, NOT_READ), CRITICAL, Mentions("master-1, master-2", "no majority", without=["master-3"])),
        ((A, B, A, B), CRITICAL, Mentions("master-1, master-2, master-3, master-4", "no majority")),
        (
            (A, A, B, B, A),
            CRITICAL,
            Mentions("master-3, master-4", "other data", without=["master-1", "master-2", "master-5"]),
        ),
        # Two of three that were compared are none of five.
        (
            (A, A, B, NOT_READ, NOT_READ),
            CRITICAL,
            Mentions("master-1, master-2, master-3", "no majority", without=["master-4"]),
        ),
        ((A, A, NOT_READ), UNKNOWN, Mentions("no hash of master-3: not read")),
        ((Unknown("compacted"), NOT_READ, A), UNKNOWN, Mentions("no hash of master-1, master-2: compacted")),
        ((NOT_READ, NOT_READ, NOT_READ), UNKNOWN, Mentions("master-1, master-2, master-3", "not read")),
        # What was hashed is not the same.
        ((A, A, HashKv(0xB, 8, 3)), UNKNOWN, Mentions("different revisions")),
        ((A, A, HashKv(0xB, 7, 4)), UNKNOWN, Mentions("different revisions")),
        ((A, A, HashKv(0xA, 7, 4)), UNKNOWN, Mentions("different revisions")),
        ((A, B, HashKv(0xB, 7, 4)), CRITICAL, Mentions("master-1, master-2", "no majority", without=["master-3"])),
    ],
)
def test_hashes_are_compared_whenever_possible(
    hashes: tuple[Maybe[HashKv], ...], severity: Severity, message: Mentions
) -> None:
    one = found(hashed(*hashes), "cluster.hash", CLUSTER)
    assert (one.severity, one.message) == (severity, message)
    read = {f"master-{number}" for number, each in enumerate(hashes, start=1) if isinstance(each, HashKv)}
    assert set(one.evidence) == read


def test_the_evidence_has_the_hash_and_both_revisions() -> None:
    assert found(hashed(A), "cluster.hash", CLUSTER).evidence == {
        "master-1": "0000000a at revision 7, compacted at 3",
    }


def test_different_data_is_critical_between_releases_too() -> None:
    world = hashed(A, A, B)
    world[3].version = "3.6.17"
    assert found(world, "cluster.hash", CLUSTER).severity is CRITICAL


@pytest.mark.parametrize(
    ("size", "severity", "percent"),
    [
        (0.5, OK, 50),
        (0.8, OK, 80),
        (0.801, WARNING, 80),
        (0.949, WARNING, 95),
        (0.95, CRITICAL, 95),
        (1.2, CRITICAL, 120),
    ],
)
@pytest.mark.parametrize("source", ["status", "metrics", "flags"])
def test_a_database_near_its_quota_is_reported(size: float, severity: Severity, percent: int, source: str) -> None:
    world = deployed(etcd_quota_backend_bytes=GB if source == "flags" else 8 * GB)
    told = GB if source == "metrics" else Unknown("x") if source == "flags" else 8 * GB
    metrics(world, "master-1", quota=told)
    used = round(size * GB)
    status(world, "master-1", db_size=used, db_size_in_use=used, db_size_quota=GB if source == "status" else 0)
    one = found(world, "member.db.size")
    assert (one.severity, f"{percent} % of its quota" in one.message) == (severity, True), one.message
    assert one.evidence["quota"] == str(GB)


def test_a_member_without_a_quota_is_not_held_against_one() -> None:
    world = deployed()
    metrics(world, "master-1", quota=-1)
    status(world, "master-1", db_size=2**50, db_size_in_use=2**50)
    one = found(world, "member.db.size")
    assert (one.severity, one.message.endswith("and no quota")) == (OK, True)


@pytest.mark.parametrize(
    ("total", "free", "severity"),
    [
        (101, 100, OK),
        (102, 101, WARNING),
        (1000, 450, OK),
        (1000, 451, WARNING),
        (6500, 700, OK),
        (7000, 700, OK),  # near the quota
        (7000, 701, WARNING),
    ],
)
def test_free_space_inside_the_file_is_reported(total: int, free: int, severity: Severity) -> None:
    world = deployed(etcd_quota_backend_bytes=8 * 2**30)
    status(world, "master-1", db_size=total * 2**20, db_size_in_use=(total - free) * 2**20)
    assert found(world, "member.db.fragmentation").severity is severity
    assert {code for code, _ in bad(world)} <= {"member.db.fragmentation", *["member.db.size"] * (total == 7000)}


@pytest.mark.parametrize("limit", [200 * 2**20, str(200 * 2**20)])
def test_a_limit_in_bytes_that_the_inventory_sets_decides_alone_as_in_the_releases(limit: object) -> None:
    for free, severity in ((200, OK), (201, WARNING)):
        world = deployed(etcd_fragmentation_warning_bytes=limit)
        status(world, "master-1", db_size=1000 * 2**20, db_size_in_use=(1000 - free) * 2**20)
        assert found(world, "member.db.fragmentation").severity is severity


@pytest.mark.parametrize(
    ("version", "first"),
    [
        ("3.3.27", "upgrade to 3.4.45 or later"),
        ("3.5.22", "run `nornir-etcd maintain --accept-restart`"),
        ("3.5.23", "run `nornir-etcd maintain`"),
    ],
)
def test_no_release_is_to_defragment_that_can_damage_data_by_it(version: str, first: Mentions) -> None:
    world = deployed(etcd_quota_backend_bytes=8 * GB)
    status(world, "master-1", version=version, db_size=2 * GB, db_size_in_use=2**20)
    assert found(world, "member.db.fragmentation").remedy.startswith(first)


def test_errors_of_a_status_are_critical_and_named_in_one_line() -> None:
    world = deployed()
    status(world, "master-1", errors=("etcdserver: no leader", "memberID:7 alarm:NOSPACE\n"))
    one = found(world, "member.errors")
    assert one.severity is CRITICAL
    assert one.message == "reports errors: etcdserver: no leader; memberID:7 alarm:NOSPACE"


@pytest.mark.parametrize(
    ("versions", "storage", "severity", "message"),
    [
        (("3.5.16",) * 3, ("", "", ""), OK, Mentions("releases before 3.6")),
        (("3.6.4",) * 3, ("3.6.0", "3.6.0", "3.6.0"), OK, Mentions("the storage version is 3.6")),
        (
            ("3.6.4",) * 3,
            ("3.6.0", "3.5.0", "3.6.0"),
            WARNING,
            Mentions("storage version", "master-2", "not 3.6", without=["master-1", "master-3"]),
        ),
        (
            ("3.6.4",) * 3,
            ("3.6.0", "", "3.6.0"),
            UNKNOWN,
            Mentions("storage version", "master-2", "not known", without=["master-1", "master-3"]),
        ),
        (
            ("3.6.4", "3.5.26", "3.6.4"),
            ("3.5.0", "", "3.5.0"),
            OK,
            Mentions("releases before 3.6"),
        ),  # an upgrade goes on
        (("3.6.4", "3.7.1", "3.6.4"), ("3.6.0", "3.6.0", "3.6.0"), OK, Mentions("the storage version is 3.6")),
        (
            ("3.6.4", "?", "3.6.4"),
            ("3.6.0", "3.6.0", "3.6.0"),
            UNKNOWN,
            Mentions("version", "master-2", "not known", without=["storage"]),
        ),
    ],
)
def test_the_storage_has_the_version_of_the_cluster(
    versions: tuple[str, ...], storage: tuple[str, ...], severity: Severity, message: Mentions
) -> None:
    world = deployed()
    for name, version, stored in zip(sorted(world.names), versions, storage, strict=True):
        status(world, name, version=version, storage_version=stored)
    one = found(world, "cluster.storage_version", CLUSTER)
    assert (one.severity, one.message) == (severity, message)


def test_members_that_have_just_started_may_still_convert_their_storage() -> None:
    world = deployed()
    for name in world.names:
        status(world, name, version="3.6.4", storage_version="3.5.0")
    assert found(world, "cluster.storage_version", CLUSTER).severity is WARNING
    metrics = world.seen.endpoints["master-3"].metrics
    endpoint(world, "master-3", metrics=metrics._replace(started_at=world.seen.taken_at - 5))
    assert found(world, "cluster.storage_version", CLUSTER).severity is OK


@pytest.mark.parametrize(
    "code", ["member.db.size", "member.db.fragmentation", "member.errors", "member.lag", "member.slow"]
)
def test_of_a_member_that_does_not_answer_nothing_is_known(code: str) -> None:
    world = deployed()
    endpoint(world, "master-1", status=Unknown("shut"), read_seconds=Unknown("shut"))
    assert found(world, code).severity is UNKNOWN
    assert found(world, "cluster.storage_version", CLUSTER).severity is UNKNOWN


def test_an_alarm_names_its_member_even_if_the_list_is_not_known() -> None:
    world = deployed()
    for name in world.names:
        endpoint(world, name, members=Unknown("shut"), alarms=(Alarm(world.entry(world[2]).id, "NOSPACE"),))
    assert findings(world)["cluster.alarm", CLUSTER].message == Mentions("master-2", "NOSPACE", "writes")


def test_data_that_an_interrupted_restore_needs_is_not_called_foreign() -> None:
    """Whoever followed that advice would move the data away, or deploy in the middle of a restore."""
    world = deployed()
    for node in world.nodes.values():
        assert isinstance(node.data, DataDirectory)
        node.up = False
        node.manifest = None
        node.data = node.data._replace(cluster_id=5, replaced=("20260102T030405Z-ab-1",))
    root, *others = (one for one in explained(world) if one.remedy and one.severity is not ADVICE)
    assert (root.code, root.severity) == ("cluster.unfinished", CRITICAL)
    assert root.remedy == Mentions("`nornir-etcd restore`", without=["--abort"])
    assert {"member.data", "manifest.drift", "container.down"} <= {one.code for one in others}
    assert {one.remedy for one in others} == {root.remedy}


@pytest.mark.parametrize(
    ("mebibytes", "quota", "is_full"),
    [
        (990, 1000 * 2**20, True),
        (900, 1000 * 2**20, True),
        (899, 1000 * 2**20, False),
        (3, 4 * 2**20, True),  # 75 %, but one request does not fit
        (2, 4 * 2**20, False),
        (990, -1, False),  # no quota
    ],
)
def test_maintain_is_the_remedy_for_the_alarm_nospace(mebibytes: int, quota: int, is_full: bool) -> None:
    world = deployed()
    for name in world.names:
        status(world, name, version="3.5.30", db_size=mebibytes * 2**20, db_size_quota=quota, revision=7)
        endpoint(world, name, alarms=(Alarm(0, "NOSPACE"),))
    alarm = findings(world)["cluster.alarm", CLUSTER]
    assert alarm.remedy == "run `nornir-etcd maintain`" + ": it saves a backup first" * is_full
    assert ("database full" in alarm.message) == is_full


@pytest.mark.parametrize(
    ("versions", "declared", "first"),
    [
        (("3.5.30", "3.5.22", "3.5.30"), True, Mentions("`nornir-etcd maintain`", "backup", "restarts")),
        (("3.5.30", "3.5.22", "3.5.30"), False, Mentions("`etcdctl defrag`", "damage", "3.5.22")),
        (
            ("3.4.23", "3.3.27", "3.4.23"),
            True,
            Mentions("etcd_quota_backend_bytes", "`nornir-etcd deploy`", "3.4.45"),
        ),
        (("3.4.23", "3.3.27", "3.4.23"), False, Mentions("--quota-backend-bytes", without=["etcdctl compact"])),
        (("3.5.23",), True, Mentions("run `nornir-etcd maintain --accept-downtime`")),
        (
            ("3.5.23",),
            False,
            Mentions("`etcdctl compact 7; etcdctl defrag --command-timeout=10m; etcdctl alarm disarm`"),
        ),
    ],
)
def test_the_remedy_for_a_full_database_can_be_followed(
    versions: tuple[str, ...], declared: bool, first: Mentions
) -> None:
    world = deployed(len(versions))
    for name, version in zip(world.names, versions, strict=True):
        status(world, name, version=version, db_size=GB, db_size_quota=GB, revision=7)
    state = cluster_state(replace(world.cluster, declared=declared), world.seen)
    assert alarm_remedy("NOSPACE", state).partition("still full")[0] == first


SHRINK = Mentions("`nornir-etcd maintain`", "backup")
SHRINK_BY_HAND = Mentions("`etcdctl compact 7; etcdctl defrag --command-timeout=10m; etcdctl alarm disarm`")


@pytest.mark.parametrize(
    ("compacted", "in_use", "declared", "first", "then"),
    [
        (7, GB, True, SHRINK, "etcd_quota_backend_bytes"),
        (7, GB, False, SHRINK_BY_HAND, "--quota-backend-bytes"),
        (6, GB, True, SHRINK, ""),
        (7, GB // 2, True, SHRINK, ""),
    ],
)
def test_a_full_database_without_old_revisions_gets_a_second_remedy(
    compacted: int, in_use: int, declared: bool, first: Mentions, then: str
) -> None:
    world = deployed()
    for name in world.names:
        status(world, name, version="3.5.30", db_size=GB, db_size_in_use=in_use, db_size_quota=GB, revision=7)
        endpoint(world, name, compact_revision=compacted)
    state = cluster_state(replace(world.cluster, declared=declared), world.seen)
    shrink, _, second = alarm_remedy("NOSPACE", state).partition("still full")
    assert shrink == first
    assert second == (Mentions("delete keys", then) if then else "")


@pytest.mark.parametrize(
    ("record", "replaced", "severity"),
    [
        ({}, False, ADVICE),
        ({"uncompared": "it timed out"}, False, UNKNOWN),
        ({"problem": "master-3 has other data"}, False, CRITICAL),
        ({"problem": "master-3 has other data"}, True, ADVICE),
    ],
)
def test_a_comparison_that_is_left_to_the_night_has_the_result_of_the_last_one(record, replaced, severity):
    facts = evidence(hashed(*[NotScanned("too large")] * 3))
    member_ids = ["f" * 16] if replaced else [hexadecimal(info.id) for info in facts.state.listed]
    comparison = Comparison(at=facts.now, member_ids=member_ids, problem=record.get("problem", ""), remedy="repair")
    night = NightRecord(at=facts.now, parts=(), comparison=comparison, uncompared=record.get("uncompared", ""))
    findings = data_checks.check(replace(facts, night=night))
    assert [finding.severity for finding in findings if finding.code == "cluster.hash"] == [severity]
