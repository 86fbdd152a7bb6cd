"""The members of a cluster that is too large to scan are compared without a scan, or left to the night."""

from __future__ import annotations

import json
import re
import subprocess
from contextlib import closing, contextmanager, suppress
from itertools import count

import grpc
import pytest

from nornir_etcd.etcd.answers import HashKv
from nornir_etcd.etcd_client.compaction import COMPACTED_KEY
from nornir_etcd.etcd_client.revisions import newest_revision
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe import snapshots
from nornir_etcd.observe.cluster import observe
from nornir_etcd.observe.hashes import MAX_SCANNED_BYTES
from nornir_etcd.plan.member_data import data_to_replace
from tests.contract.backups import TIMEOUT, cluster_of, database
from tests.contract.clients import MIB, client_of, endpoints, put
from tests.contract.inventory import nornir
from tests.contract.readings import verify
from tests.contract.releases import RELEASES, newest_release, programs
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, run

pytestmark = pytest.mark.contract

MARK = b"the value that rots"


def filled(release, folder):
    cluster = cluster_of(folder / "cluster", programs(release, folder), 3)
    with cluster, client_of(cluster) as client:
        put(client, b"marked", MARK)
        for number in range(MAX_SCANNED_BYTES // MIB + 2):
            put(client, b"/large/%d" % number, bytes(MIB))
        for node in cluster.nodes:  # A snapshot commits the database, so that its size and its file are current.
            with client_of_node(cluster, node) as member:
                database(member)
        yield cluster


@contextmanager
def client_of_node(cluster, node):
    cluster.wait_healthy()
    with closing(cluster.open(node)) as plugin:
        yield plugin.connection


@pytest.fixture
def large(tmp_path):
    yield from filled(newest_release("etcd that keeps hashes", lambda version: version.series >= (3, 5)), tmp_path)


@pytest.fixture(params=RELEASES)
def any_release(request, tmp_path):
    yield from filled(request.param, tmp_path)


def scans(cluster):
    files = cluster.client_files
    curl = ["curl", "-s", "--noproxy", "*", "--cacert", cluster.ca.path, "--cert", files.cert, "--key", files.key]
    urls = [f"{node.client_url}/metrics" for node in cluster.nodes]
    text = subprocess.run([*curl, *urls], capture_output=True, text=True, check=True).stdout  # noqa: S603
    counts = re.findall(r"(?m)^etcd_mvcc_hash_rev_duration_seconds_count (\d+)", text)
    assert len(counts) == len(urls)
    return sum(map(int, counts))


def compact_as_kubernetes(cluster, times=1):
    with client_of(cluster) as client:
        for _ in range(times):
            revision = newest_revision(client, timeout=TIMEOUT)
            put(client, COMPACTED_KEY, b"%d" % revision)
            client.compact(revision, physical=True)
    for node in cluster.nodes:
        with client_of_node(cluster, node) as client, suppress(grpc.RpcError):
            client.compact(revision, physical=True)  # etcd refuses this, but only when its last compaction is done.


def overwrite(cluster, old, new):
    """Change the last member's database under it, as a bad disk does."""
    with (cluster.directory / "m3/member/snap/db").open("r+b") as file:
        for match in re.finditer(re.escape(old), file.read()):
            file.seek(match.start())
            file.write(new)


def hash_finding(cluster, *words):
    verify(cluster, "--output", "report.json", *words)
    (report,) = json.loads((cluster.directory / "report.json").read_text())["clusters"]
    (finding,) = (finding for finding in report["findings"] if finding["code"] == "cluster.hash")
    return finding["severity"], finding["message"]


def test_without_kept_hashes_it_is_left_to_the_night_unless_the_check_is_named(any_release):
    cluster = any_release
    assert hash_finding(cluster, "--output", "etcd.prom") == ("advice", Mentions("not compared"))
    assert "cluster.hash" not in (cluster.directory / "etcd.prom").read_text()
    assert hash_finding(cluster, "--check", "cluster.hash") == ("ok", "all members have the same hash")
    overwrite(cluster, MARK, MARK.upper())
    assert hash_finding(cluster)[0] == "advice"
    assert hash_finding(cluster, "--check", "cluster.hash") == ("critical", Mentions(cluster.nodes[2].address, "other"))
    for _ in range(2):
        assert run(PROGRAM, "backup", "create", *endpoints(cluster), cwd=cluster.directory).code == 0
    assert scans(cluster) == 0


def test_kept_hashes_are_compared_and_a_difference_is_confirmed_by_snapshots(large):
    compact_as_kubernetes(large)
    assert hash_finding(large)[0] == "advice", "the hash of the last compaction cannot be asked for safely"
    compact_as_kubernetes(large)
    assert hash_finding(large) == ("ok", Mentions("at a compaction"))
    with client_of(large) as client:  # An API server is about to compact.
        put(client, COMPACTED_KEY, b"%d" % newest_revision(client, timeout=TIMEOUT))
    assert hash_finding(large) == ("ok", Mentions("at a compaction"))
    overwrite(large, MARK, MARK.upper())
    compact_as_kubernetes(large, 2)
    assert hash_finding(large) == ("critical", Mentions(large.nodes[2].address, "other data"))
    overwrite(large, MARK.upper(), MARK)
    assert hash_finding(large) == ("ok", "all members have the same hash"), "only the kept hashes differ"
    assert scans(large) == 0


def test_a_member_that_has_restarted_is_not_made_to_scan(large):
    compact_as_kubernetes(large, 2)
    large.nodes[2].stop()
    large.nodes[2].start()
    large.wait_healthy()
    assert hash_finding(large)[0] == "advice"
    compact_as_kubernetes(large)
    assert hash_finding(large)[0] == "advice"
    compact_as_kubernetes(large)
    assert hash_finding(large)[0] == "ok"
    assert scans(large) == 0


def compared(cluster, before_each=lambda _: None):
    nr, model = nornir(cluster)
    readings = count(1)

    def begin(*_):
        before_each(next(readings))
        return lambda _: None

    try:
        observation = snapshots.with_snapshot_hashes(nr, model, observe(nr, model, Fact.DEEP, ssh=False), begin)
    finally:
        nr.close_connections()
    return cluster_state(model, observation), next(readings) - 1


@pytest.mark.parametrize(("compacts_before", "readings"), [((), 3), ((2,), 4), ((3, 4), 6)])
def test_snapshots_agree_whatever_happens_between_them(large, compacts_before, readings):
    def work(reading):
        with client_of(large) as client:
            client.delete(b"/large/%d" % reading)
            put(client, b"/large/0", b"%d" % reading)
        if reading in compacts_before:
            compact_as_kubernetes(large)
        large.wait_healthy()

    state, read = compared(large, work)
    (answer,) = {member.endpoint.hash for member in state.members}
    assert (type(answer), read) == (HashKv, readings)


def test_a_member_with_a_damaged_tree_is_corrupt(large):
    with (large.directory / "m3/member/snap/db").open("r+b") as file:
        for match in re.finditer(re.escape(MARK), file.read()):
            file.seek(match.start() // 4096 * 4096)
            file.write(b"\xff" * 8)
    assert data_to_replace(compared(large)[0]) == {"m3": Mentions("damaged database")}
