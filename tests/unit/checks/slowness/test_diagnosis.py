"""The rules of `diagnose` name a cause once, and never without its evidence."""

from graphlib import TopologicalSorter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.checks.slowness.ranking import POSSIBLE_CAUSES
from nornir_etcd.etcd.counters import Counters, Gauges, parse_counters
from nornir_etcd.model.activity.host import HostInterval, ProcessActivity
from nornir_etcd.model.activity.log import EventKind, LogEvents
from nornir_etcd.model.activity.member import TimedRequest, WrittenKey
from nornir_etcd.unknown import Unknown
from tests.effort import examples
from tests.mentions import Mentions
from tests.unit.builders import deployed
from tests.unit.checks.seen import evidence
from tests.unit.checks.slowness.watched import DISK, MIB, NIGHT, START, Changes, causes, diagnosed

SLOW = {"read": 0.4}
SLOW_FSYNC = SLOW | {"fsync_seconds": 0.6}
NO_SSH = {"host": Unknown("no SSH"), "log": Unknown("no SSH")}
IMPORTER = ProcessActivity("dd", 99, "Pod shop/importer-0", 0.1, 80 * MIB, frozenset({"/dev/sdb"}))
BUSY_DISK = {"others": (IMPORTER,), "wal_disk": DISK._replace(bytes_per_second=81 * MIB)}
LISTS = LogEvents("large_read", START, START + 19, 30, 15, 0.8, "/registry/pods/shop/", 1800 * MIB, 90_000, "10.9.9.9")
EVENTS = [WrittenKey(b"/registry/events/ci/%d" % number, 500) for number in range(9)]
MANY_WRITES = {"puts": 4000, "put_bytes": 20 * MIB}


@pytest.mark.parametrize(
    ("changes", "code", "facts"),
    [
        ({}, "slow.disk", ("slow disk /dev/sdb", "60.0 ms")),
        (BUSY_DISK, "slow.disk", ("busy disk /dev/sdb", "Pod shop/importer-0", "80.0 MiB/s")),
        ({"wal_disk": DISK._replace(limit="wiops=20")}, "slow.disk", ("wiops=20",)),
        (
            {"wal_disk": DISK._replace(limit="wiops=2", bytes_per_second=81 * MIB), "others": (IMPORTER,)},
            "slow.disk",
            ("wiops=2", "dd"),
        ),
        ({"fsyncs": 0, "commits": 0, "is_waiting_for_disk": True}, "slow.disk", ("/dev/sdb", "20.0 s")),
        ({"fsync_seconds": 3, "during": [9]}, "slow.disk", ("/dev/sdb", "3.0 s")),
        ({"throttled_share": 0.9, "cpu_limit_cores": 0.1, "waiting_seconds": 3}, "slow.cpu", ("0.1 CPUs", "90 %")),
        ({"steal_share": 0.4}, "slow.cpu", ("steal", "40 %")),
        ({"waiting_seconds": 3, "others": (ProcessActivity("xz", 9, cores=3.9),)}, "slow.cpu", ("xz", "3.9")),
        ({"major_faults": 200, "memory_limit_hits": 9, "memory_limit_bytes": 200 * MIB}, "slow.memory", ("200 MiB",)),
        ({"major_faults": 200, "swapped_in_pages": 9, "swapped_bytes": 300 * MIB}, "slow.memory", ("swap", "300")),
        ({"is_stopped": True, "during": range(8)}, "slow.stall", ("7.0 s",)),
        ({"seconds": 6, "ping": 3, "fsync_seconds": 5, "during": [9]}, "slow.stall", ("host", "5.0 s")),
        ({"logged": (LISTS,), "sent_bytes": 90 * MIB}, "slow.reads", ("pods in shop", "60.0 MiB", "90", "10.9.9.9")),
        ({"lead_in": (LISTS,), "sent_bytes": 90 * MIB}, "slow.reads", ("pods in shop", "10.9.9.9")),
        ({"defragmentations": 1}, "slow.maintenance", ("defragmentation", "20.0 s")),
        ({"snapshot_seconds": 0.9, "sent_bytes": 90 * MIB}, "slow.maintenance", ("snapshot",)),
    ],
)
def test_slow_fsyncs_are_only_the_disk_if_nothing_else_explains_them(
    changes: Changes, code: str, facts: tuple[str, ...]
) -> None:
    assert causes(SLOW_FSYNC | changes) == [(code, Mentions("master-2", *facts))]


def test_one_hash_of_a_second_is_named_as_a_pause() -> None:
    ((code, message),) = causes({"hash_seconds": 0.9, "during": [9]})
    assert (code, message) == ("slow.maintenance", Mentions("hashing on master-2", "blocked"))


def test_a_writer_to_another_disk_is_not_blamed() -> None:
    for devices in (frozenset(), None):
        ((_, message),) = causes(SLOW_FSYNC | {"others": (IMPORTER._replace(devices=devices),)})
        assert "importer" not in message


@pytest.mark.parametrize(
    ("link", "figure"), [({"round_trip_seconds": 0.15}, "150 ms"), ({"resent_segments": 5}, "10 %")]
)
def test_a_bad_link_is_named_by_its_two_ends(link: Changes, figure: str) -> None:
    found = causes({"read": 0.152} | link | {"to": ["master-1"]}, first=link | {"to": ["master-2"]})
    assert found == [("slow.network", Mentions("master-1", "master-2", figure))]
    assert "master-3" not in found[0][1]


def test_without_ssh_slow_reads_are_only_the_network_if_the_disk_is_fast() -> None:
    assert causes(SLOW, everyone=NO_SSH) == [("slow.network", Mentions("master-1", "master-2"))]
    assert causes(SLOW_FSYNC, everyone=NO_SSH) == [("slow.disk", Mentions("slow or busy", "master-2"))]


def test_many_writes_explain_all_disks_but_not_a_single_one() -> None:
    assert causes(everyone=SLOW_FSYNC | MANY_WRITES, written=EVENTS) == [("slow.writes", Mentions("events in ci"))]
    assert causes(SLOW_FSYNC, everyone=MANY_WRITES)[0] == ("slow.disk", Mentions("master-2"))


def test_small_writes_or_a_busy_machine_do_not_excuse_slow_disks() -> None:
    for load in ({"puts": 400, "put_bytes": 40_000}, {"waiting_seconds": 0.4}):
        assert causes(everyone=SLOW_FSYNC | load)[0] == ("slow.disk", Mentions("master-1", "master-2", "master-3"))


def test_a_disk_just_above_its_limit_is_only_a_cause_if_requests_are_slow() -> None:
    assert causes(everyone={"fsync_seconds": 0.15}) == []
    assert causes(everyone=SLOW | {"fsync_seconds": 0.15}) == [("slow.disk", Mentions("15.0 ms"))]


def test_a_member_that_does_not_hear_the_leader_is_cut_off() -> None:
    assert causes({"has_leader": 0}) == [("slow.network", Mentions("cut", "master-1", "master-2"))]


def test_small_slow_reads_are_only_expensive_if_the_member_computes() -> None:
    logged = {"logged": (LogEvents("slow_request", START, START + 19, 100, 15, 0.2, "/registry/secrets/", 6600, 100),)}
    assert causes(logged | {"cpu_seconds": 0.8}) == [("slow.reads", Mentions("secrets", "150 ms"))]
    assert [code for code, _ in causes(logged | SLOW_FSYNC)] == ["slow.disk"]


def test_two_faults_are_both_named() -> None:
    assert [code for code, _ in causes(SLOW_FSYNC, first={"throttled_share": 0.9})] == ["slow.cpu", "slow.disk"]


def test_slow_watchers_are_named_with_the_keys_that_change() -> None:
    found = causes({"slow_watchers": 12, "watchers": 80}, written=EVENTS)
    assert found == [("slow.watchers", Mentions("master-2", "12", "/registry/events/ci/"))]


@pytest.mark.parametrize(
    "changes",
    [
        {},
        SLOW_FSYNC | {"during": [5]},
        {"ping": 0.3, "read": 0.301},  # The controller is far away.
        MANY_WRITES,
        {"lead_in": (LISTS,)},
        BUSY_DISK,
        {"major_faults": 200, "available_bytes": 8000 * MIB},  # The member has just started.
        {"compaction_milliseconds": 300},
        {"logged": (LISTS._replace(occurrences=1, size_bytes=60 * MIB, seconds=0.3),)},
    ],
)
def test_what_does_not_slow_the_cluster_is_no_cause(changes: Changes) -> None:
    findings, diagnosis = diagnosed(everyone=changes)
    assert (findings, diagnosis.verdict) == ([], "not_slow")


def test_only_what_was_measured_everywhere_is_ruled_out() -> None:
    _, complete = diagnosed(everyone=SLOW)
    _, partial = diagnosed(NO_SSH, everyone=SLOW | {"fsyncs": 0})
    assert complete.verdict == partial.verdict == "unexplained"
    assert {"a slow disk", "too little CPU", "packet loss"} <= set(complete.ruled_out) - set(partial.ruled_out)
    assert Mentions("master-2", "no SSH") in partial.unread


def test_a_pause_of_the_controller_is_no_stall_of_a_member() -> None:
    pings = [TimedRequest(START + 1, 0.001), TimedRequest(START + 4, 3), TimedRequest(START + 5, 0.001)]
    assert causes(everyone=NO_SSH | {"pings": pings}) == []
    assert causes({"pings": pings}, everyone=NO_SSH) == [("slow.stall", Mentions("master-2", "3.0 s"))]


def test_a_member_that_never_answers_is_unknown_and_no_lossy_link() -> None:
    lost = [TimedRequest(START + 3, 3, "timeout", "no answer")]
    silent = NO_SSH | {"pings": lost, "reads": lost, "readings": Unknown("no answer")}
    found = causes(silent, first={"resent_segments": 50, "to": ["master-2"]})
    assert found == [("slow.unmeasured", Mentions("master-2"))]


def test_a_host_that_dies_during_the_watch_is_unknown_and_no_short_stall() -> None:
    requests = [TimedRequest(START + 1, 0.001), TimedRequest(START + 4, 3, "timeout", "no answer")]
    requests += [TimedRequest(START + second, 0.001, "failed", "no connection") for second in (5, 6, 7)]
    assert causes(NO_SSH | {"pings": requests, "reads": requests})[0] == ("slow.unmeasured", Mentions("master-2"))


def test_a_waived_cause_leaves_the_first_line_to_the_next() -> None:
    cluster = evidence(deployed(etcd_waivers='[{"code": "slow.cpu", "reason": "a test cluster"}]'))
    _, diagnosis = diagnosed(SLOW_FSYNC, first={"throttled_share": 0.9}, cluster=cluster)
    assert diagnosis.summary == Mentions("/dev/sdb")


def test_the_timeline_has_the_latency_the_cause_and_the_election() -> None:
    _, diagnosis = diagnosed(SLOW_FSYNC, first={"leader_changes": 1, "during": [7]})
    latency, fsync = diagnosis.timeline.tracks
    assert [point.value for point in latency.points["master-2"]] == [0.399] * 20
    assert [point.value for point in fsync.points["master-2"]] == [0.06] * 20
    assert [(change.at.timestamp(), change.leader) for change in diagnosis.timeline.elections] == [
        (START + 7, "master-1")
    ]


def at_night(kind: EventKind, count: int = 1, seconds: float = 4) -> LogEvents:
    return LogEvents(kind, NIGHT, NIGHT, count, count * seconds, seconds)


@pytest.mark.parametrize(
    ("events", "code"),
    [
        ([], "slow.unexplained"),
        ([at_night("compaction", seconds=0.1)], "slow.unexplained"),
        ([at_night("slow_fsync")], "slow.disk"),
        ([at_night("slow_fsync"), at_night("defragmentation")], "slow.maintenance"),
        ([at_night("compaction")], "slow.maintenance"),
        ([LISTS._replace(first_at=NIGHT, last_at=NIGHT + 20)], "slow.reads"),
    ],
)
def test_slow_requests_at_night_have_the_cause_that_was_logged_then(events: list[LogEvents], code: str) -> None:
    found = causes({"at_night": [at_night("slow_request", 200), *events]})
    assert found == [(code, Mentions("master-2", "02:00:00"))]


def test_a_restart_or_a_harmless_backup_at_night_is_no_slowness() -> None:
    assert causes({"at_night": [at_night("timeout", 50)]}, first={"at_night": [at_night("start")]}) == []
    assert causes({"at_night": [at_night("snapshot", seconds=30)]}) == []


def test_an_election_at_night_only_counts_with_trouble_around_it() -> None:
    elected = {"at_night": [at_night("election")]}
    assert causes(elected) == []
    found = causes(elected, first={"at_night": [at_night("late_heartbeat")]})
    assert found == [("slow.unexplained", Mentions("leader", "02:00:00"))]


def test_no_two_mechanisms_explain_each_other() -> None:
    assert set(TopologicalSorter(POSSIBLE_CAUSES).static_order()) >= POSSIBLE_CAUSES.keys()


FIELDS = st.sampled_from([*Counters._fields, *Gauges._fields, *HostInterval._fields[1:-1], "read", "ping"])
CHANGES = st.dictionaries(FIELDS, st.sampled_from([0, 0.5, 3, 500, 2**40]), max_size=12)


@examples(500)
@given(CHANGES, CHANGES)
def test_any_figures_give_one_line_that_agrees_with_the_findings(own: Changes, shared: Changes) -> None:
    findings, diagnosis = diagnosed(own, everyone=shared)
    assert (diagnosis.verdict == "not_slow") == (not findings)
    assert diagnosis.summary == (findings[0].message if findings else Mentions("not slow"))


def test_streamed_lists_are_found_and_never_ruled_out_although_the_log_has_none() -> None:
    ((code, message),) = causes({"streamed_reads": 2, "cpu_seconds": 0.9, "read": 0.5})
    assert (code, message) == ("slow.reads", Mentions("master-2", "streamed 40 lists"))
    _, calm = diagnosed({"streamed_reads": 1, "during": [1]})
    assert "expensive reads" in set(diagnosed()[1].ruled_out) - set(calm.ruled_out)
    assert calm.unread == [Mentions("master-2", "RangeStream")]


def test_calls_of_range_stream_are_not_counted_as_snapshots() -> None:
    lines = [b"etcd_disk_wal_fsync_duration_seconds_count 1"]
    for method, count in ((b"RangeStream", 7), (b"Snapshot", 2), (b"Range", 90)):
        lines += [
            b'grpc_server_%s_total{grpc_method="%s"} %d' % (kind, method, count) for kind in (b"started", b"handled")
        ]
    counters, _ = parse_counters(b"\n".join(lines))
    assert (counters.streamed_reads, counters.snapshots_started, counters.snapshots_ended) == (7, 2, 2)
