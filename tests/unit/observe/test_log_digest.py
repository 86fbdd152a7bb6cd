"""The real script sums up composed logs, with each awk that hosts have."""

import gzip
import os
import shutil
import subprocess
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from nornir_etcd.model.activity.log import LogDigest, LogEvents
from nornir_etcd.observe.activity.log.answer import parse_digest
from nornir_etcd.observe.activity.log.read import digest_functions
from nornir_etcd.unknown import Maybe, Unknown
from tests.mentions import Mentions
from tests.unit.observe.log_lines import (
    LARGE,
    SINCE,
    Logger,
    applied,
    capnslog,
    console,
    fsync,
    quoted,
    stats,
    wrapped,
    zap,
)

pytestmark = pytest.mark.costly

PODS = 'key:"/registry/pods/" range_end:"/registry/pods0" '
BEFORE = fsync(-100)
BUSYBOX_TOOLS = ("sh", "dd", "tr", "ls", "stat", "gzip", "head", "tail", "date", "timeout", "wc")


class Script:
    """Runs the script with the programs in a folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.output = b""

    def run(self, command: str, setup: str = "", since: float = SINCE, limit: int = 100) -> Maybe[LogDigest]:
        script = f"{digest_functions(since, 10, limit)}\n{setup}\ndigest {command}"
        environment = {"PATH": f"{self.folder}:{os.environ['PATH']}", "LC_ALL": "C", "TZ": "UTC"}
        done = subprocess.run(["/usr/bin/env", "sh", "-c", script], env=environment, capture_output=True, check=False)  # noqa: S603 - our script
        assert (done.returncode, done.stderr) == (0, b"")
        self.output = done.stdout
        return parse_digest(done.stdout, since, 0)

    def read(
        self, lines: Iterable[str], wrapper: str = "plain", width: int = 16384, **options: Any
    ) -> Maybe[LogDigest]:
        (self.folder / "etcd.log").write_bytes(wrapped(wrapper, lines, width))
        return self.run(f"send_rotated {wrapper} {self.folder}/etcd.log", **options)


@pytest.fixture(scope="module", params=[name for name in ("mawk", "gawk", "busybox") if shutil.which(name)])
def script(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Script:
    folder = tmp_path_factory.mktemp(request.param)
    for name in ("awk", *(BUSYBOX_TOOLS if request.param == "busybox" else ())):
        (folder / name).symlink_to(shutil.which(request.param))
    return Script(folder)


def totals(digest: LogDigest, field: str = "occurrences") -> dict[str, float]:
    sums = Counter()
    for row in digest.events:
        sums[row.kind] += getattr(row, field)
    return dict(sums)


def rows(digest: LogDigest, kind: str) -> list[LogEvents]:
    return [row for row in digest.events if row.kind == kind]


@pytest.mark.parametrize("logger", [zap, console])
@pytest.mark.parametrize("wrapper", ["plain", "cri", "docker"])
def test_three_lines_are_one_read_even_if_lines_and_blocks_are_split(
    script: Script, wrapper: str, logger: Logger
) -> None:
    lines = [applied(1, PODS, LARGE, logger), logger(1, "trace[7] range"), stats(1, PODS, LARGE, logger)]
    digest = script.read([BEFORE, *lines, *lines], wrapper, width=70, setup="block_bytes=211")
    figures = (SINCE + 1, SINCE + 1, 2, 1, 0.5, "/registry/pods/", 2 * LARGE, 6, "10.0.0.3")
    assert digest == ((("large_read", *figures), ("slow_request", *figures)), ())


def test_a_later_page_that_counts_many_keys_is_a_large_read_of_the_prefix(script: Script) -> None:
    page = r'key:"/registry/pods/shop/p7\000" range_end:"/registry/pods0" limit:500 '
    quick = stats(2, page, count=9000, took="950.2µs")
    (row,) = rows(
        script.read([applied(1, page), stats(1, page, count=9000, remote="[fd00::3]:1"), quick]), "large_read"
    )
    assert (row.occurrences, row.key, row.key_count, row.client) == (1, "/registry/pods/", 9000, "fd00::3")


def test_each_write_counts_once_whichever_lines_it_has(script: Script) -> None:
    put = 'key:"/a" value_size:100 '
    trace = {"detail": "{key:/a; req_size:102; response_revision:9; }", "duration": "200ms"}
    branch = 'request_put:<key:"/b" value_size:7 >'
    txn = f'compare:<target:VALUE key:"/lock" value_size:5 > success:<{branch}> failure:<{branch}>'
    lines = [applied(1, f"header:<ID:1 > put:<{put}>"), zap(1, "trace[1] put", trace), stats(1, put, method="Put")]
    lines += [zap(2, "trace[2] put", trace), applied(3, f'header:<ID:2 username:"root" > txn:<{txn}>')]
    lines += [stats(3, txn, method="Txn"), applied(4, 'header:<ID:3 > delete_range:<key:"/c" > ')]
    writes = [(row.key, row.occurrences, row.size_bytes) for row in rows(script.read(lines), "slow_write")]
    assert writes == [("/a", 1, 100), ("/a", 1, 100), ("/b", 1, 7), ("/c", 1, 0)]


def test_requests_with_the_braces_of_3_7_are_read(script: Script) -> None:
    deletion = 'header:{ID:3}  delete_range:{key:"/c{d}"}'
    txn = 'header:<ID:4> txn:<compare:<target:MOD  key:"/l"> success:<request_delete_range:{key:"/e"}> failure:<>>'
    page = r'key:"/registry/pods/p\x00"  range_end:"/registry/pods0"  limit:500'
    grant = 'header:{ID:5} auth_role_grant_permission:{name:"r" perm:{key:"secret"}}'
    lines = [applied(1, deletion), applied(2, txn), applied(3, page, LARGE), applied(4, r'key:"/k\x07"', LARGE)]
    digest = script.read([*lines, applied(5, grant)])
    assert [row.key for row in rows(digest, "slow_write")] == ["/c{d}", "/e"]
    assert [row.key for row in rows(digest, "large_read")] == ["/registry/pods/", r"/k\x07"]
    assert "secret" not in str(digest)


def test_both_loggers_yield_the_same_events(script: Script) -> None:
    structured = [
        zap(1, "starting etcd server", hours=8),
        zap(1, "8e9e05c52164694d became leader at term 2"),
        zap(1, "sending database snapshot to client"),
        zap(3, "successfully sent database snapshot to client", {"total-bytes": 5 * 10**9, "took": "1 second ago"}),
        fsync(3),
        zap(3, "leader failed to send out heartbeat on time; took too long", {"exceeded-duration": "250ms"}),
        zap(3, "peer became inactive (message send to peer failed)"),
        zap(3, "finished scheduled compaction", {"took": "1m2.5s"}),
        zap(12, "finished defragmenting directory", {"took": "8s"}),
        zap(12, "timed out waiting for read index response (local node might have slow network)", {"timeout": "7s"}),
    ]
    messages = [
        (1, "starting server... [version: 3.4.23, cluster version: 3.4]"),
        (1, "sending database snapshot to client 5.0 GB [5000000000 bytes]"),
        (3, "successfully sent database snapshot to client 5.0 GB [5000000000 bytes]"),
        (3, "sync duration of 1.5s, expected less than 1s"),
        (3, "failed to send out heartbeat on time (exceeded the 100ms timeout for 250ms, to 1f)"),
        (3, "peer 1f became inactive (message send to peer failed)"),
        (3, "finished scheduled compaction at 9 (took 1m2.5s)"),
        (4, "starting to defragment the storage backend..."),
        (12, "finished defragmenting the storage backend"),
        (12, "timed out waiting for read index response (local node might have slow network) timeout: 7s"),
    ]
    election = "raft2024/03/01 07:59:51 INFO: 8e9e05c52164694d became leader at term 2"
    digest = script.read(structured)
    assert script.read([election, *(capnslog(*entry, hours=8) for entry in messages)], setup="TZ=CST-8") == digest
    durations = {"snapshot": 2, "slow_fsync": 1.5, "late_heartbeat": 0.25, "compaction": 62.5, "defragmentation": 8}
    assert totals(digest, "seconds") == durations | {"timeout": 7, "start": 0, "election": 0, "peer_lost": 0}
    assert totals(digest, "size_bytes")["snapshot"] == 5 * 10**9


def test_local_times_are_right_when_summer_time_ends(script: Script) -> None:
    change = 1_729_990_800 - SINCE
    moments = [(change - 5000, 2), (change - 600, 2), (change + 600, 1), (change + 5000, 1)]
    lines = [capnslog(at, "sync duration of 2s", hours) for at, hours in moments]
    digest = script.read(lines, setup="TZ=CET-1CEST,M3.5.0,M10.5.0/3")
    assert [row.first_at - SINCE for row in digest.events] == [at for at, _ in moments]


def test_a_read_that_times_out_counts_once(script: Script) -> None:
    lines = [
        zap(1, "timed out waiting for read index response"),
        applied(1, PODS, error="etcdserver: request timed out"),
    ]
    assert totals(script.read(lines)) == {"slow_request": 1, "timeout": 1}


IMITATIONS = (b'"', b"\\", b'","took":"9s', b" size:99999999", b"put:<key:", b"\n\x1e end\n", b"&", b"\\u003c")


@given(
    key=st.lists(st.sampled_from(IMITATIONS) | st.binary(min_size=1, max_size=6), min_size=1, max_size=6).map(b"".join),
    logger=st.sampled_from([zap, console, capnslog]),
    wrapper=st.sampled_from(["plain", "cri", "docker"]),
)
@example(b'" with result "error:etcdserver: request timed out" took too long (9s) to execute', capnslog, "plain")
@example('\\"ü<&\\u003c\\'.encode(), zap, "docker")
@example(b"x" * 300_000, zap, "cri")
def test_no_key_imitates_a_message_or_a_field(script: Script, key: bytes, logger: Logger, wrapper: str) -> None:
    (row,) = script.read([applied(1, f"key:{quoted(key)} ", logger=logger)], wrapper).events
    assert (row.kind, row.seconds, row.size_bytes, row.key_count) == ("slow_request", 0.5, 20, 3)
    assert row.key.isprintable()
    with suppress(UnicodeDecodeError):
        assert row.key == key.decode()[:200] or not key.decode().isprintable()


@pytest.mark.parametrize("logger", [zap, console, capnslog])
def test_values_and_passwords_stay_on_the_host(script: Script, logger: Logger) -> None:
    value = quoted(b'put:<key:"hunter2" ')
    requests = [
        f'ID:1 Method:"PUT" Path:"/1/hunter2" Val:{value} ',
        'header:<ID:1 > auth_user_change_password:<name:"root" password:"hunter2" > ',
        "header:<ID:1 > authenticate:<name:root simple_token:hunter2>",
        'header:<ID:1 > authenticate:<name:put:<key:" simple_token:hunter2>',
        f'header:<ID:1 > put:<key:"/a" value:{value} >',
    ]
    assert totals(script.read([applied(1, request, logger=logger) for request in requests]))["slow_request"] == 5
    assert b"hunter2" not in script.output


def test_a_large_read_is_not_lost_among_distinct_keys(script: Script) -> None:
    small = [applied(2, f'key:"/registry/leases/n{number}/a" ') for number in range(3000)]
    digest = script.read([applied(1, PODS, LARGE), *small])
    assert totals(digest) == {"slow_request": 3001, "large_read": 1}
    assert rows(digest, "large_read")[0].key == "/registry/pods/"
    assert {row.key for row in digest.events} == {"/registry/pods/", "/registry/leases/"}


def test_parts_are_counted_from_the_start_of_the_period(script: Script) -> None:
    digest = script.read(map(fsync, (-1, 3, 2, 12.5, 13, 500)), since=SINCE + 3)
    assert [(row.first_at - SINCE, row.occurrences) for row in digest.events] == [(3, 2), (13, 1), (500, 1)]
    assert digest.unread == ()


def test_only_a_missing_beginning_is_reported(script: Script) -> None:
    assert script.read([BEFORE]) == ((), ())
    assert script.read([zap(50, "starting local member")]).unread == ()
    assert script.read([zap(50, "restarting local member")]).unread == (Mentions("before 2024-03-01 00:00:40"),)


def test_a_log_that_is_missing_or_not_of_etcd_is_unknown(script: Script) -> None:
    assert isinstance(script.read(["some text"]), Unknown)
    assert isinstance(script.run("send_rotated plain /nonexistent/etcd.log"), Unknown)


def write_files(folder: Path, wrapper: str, files: dict[str, tuple[int, list[str]]]) -> None:
    for name, (at, lines) in files.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        content = wrapped(wrapper, lines)
        path.write_bytes(gzip.compress(content) if name.endswith(".gz") else content)
        os.utime(path, (SINCE + at, SINCE + at))


def test_all_files_of_a_pod_are_read_and_a_gap_between_containers_is_reported(script: Script, tmp_path: Path) -> None:
    files = {
        "kube-system_etcd-a_1f/etcd/4.log": (20, [BEFORE, fsync(20)]),
        "kube-system_etcd-a_2e/etcd/0.log.20240301-000100.gz": (81, [fsync(70)] * 30),
        "kube-system_etcd-a_2e/etcd/0.log.20240301-000110": (80, [fsync(80)]),
        "kube-system_etcd-a_2e/etcd/0.log": (90, [fsync(90)]),
        "kube-system_etcd-a_2e/etcd/1.log": (99, [fsync(99)]),
        "kube-system_etcd-events-a_3d/etcd/0.log": (99, [fsync(99)]),
    }
    write_files(tmp_path, "cri", files)
    digest = script.run(f"send_pod {tmp_path}/kube-system_etcd-a_2e/etcd/0.log", "block_bytes=100")
    assert totals(digest) == {"slow_fsync": 34}
    assert digest.unread == (Mentions("00:00:10", "00:01:00"),)


def test_rotated_files_are_read_but_not_those_of_another_etcd(script: Script, tmp_path: Path) -> None:
    names = ("etcd.log.2.gz", "etcd.log-20240301", "etcd-2024-03-01T00-00-00.000.log", "etcd-events.log", "etcd.log")
    write_files(tmp_path, "plain", {name: (at, [fsync(at)]) for at, name in enumerate(names)})
    assert totals(script.run(f"send_rotated plain {tmp_path}/etcd.log")) == {"slow_fsync": 4}


def test_the_time_limit_keeps_the_newest_entries(script: Script, tmp_path: Path) -> None:
    write_files(tmp_path, "plain", {"new": (70, [fsync(70)]), "old": (1, [fsync(1)])})
    # The padding fills the buffer of mawk, as a long log does.
    slowly = f"slowly() {{ send_file plain {tmp_path}/new; seq 99999; sleep 3; send_file plain {tmp_path}/old; }}"
    digest = script.run("slowly", slowly, limit=2)
    assert totals(digest) == {"slow_fsync": 1}
    assert digest.unread == (Mentions("before 2024-03-01 00:01:00", "time limit"),)


def test_after_half_of_the_time_only_small_requests_are_skipped(script: Script, tmp_path: Path) -> None:
    small = [applied(5, PODS), stats(5, PODS)] * 50
    lines = [applied(-50, PODS), fsync(1), applied(2, PODS, LARGE), stats(3, PODS, count=9000), *small, fsync(70)]
    write_files(tmp_path, "plain", {"log": (70, lines)})
    digest = script.run("late", f"late() {{ sleep 5; send_file plain {tmp_path}/log; }}", limit=8)
    assert totals(digest) == {"slow_fsync": 2, "large_read": 2, "slow_request": 1}
    assert digest.unread == (Mentions("small", "before 2024-03-01 00:01:00"),)


def test_times_are_converted_to_the_controllers_clock(script: Script) -> None:
    script.read([fsync(1)])
    assert parse_digest(script.output, SINCE - 300, 300).events[0].first_at == SINCE - 299
