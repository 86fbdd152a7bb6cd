"""`usage` on real members of every release at hand, on their snapshots, and on their backups."""

from __future__ import annotations

import os
import random
import signal
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import pyrage
import pytest

from benchmarks.kubernetes_data import fill
from nornir_etcd import usage
from nornir_etcd.backups.contents import PassingContents
from nornir_etcd.cli.endpoints import nornir_for
from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.lease import grant
from nornir_etcd.etcd_client.scan import KeyScan
from nornir_etcd.exceptions import BackupError, EtcdRefused
from nornir_etcd.report.document import from_json
from nornir_etcd.report.outputs import RENDERERS
from tests.contract.backups import TIMEOUT, database
from tests.contract.clients import MIB, client_of, endpoints, put
from tests.contract.etcd_cluster import EtcdCluster
from tests.contract.inventory import nornir
from tests.contract.readings import live, offline, usage_in
from tests.contract.releases import RELEASES, older_minor, programs
from tests.contract.users import authenticate, etcdctl, one_member
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, run

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.report.usage.model import UsageReport

pytestmark = pytest.mark.contract

SECRET = "the-content-of-a-secret"  # noqa: S105 - what must appear nowhere


def measured(counted: UsageReport) -> dict[str, Any]:
    """Return all that a member and its snapshot must agree on."""
    return counted.model_dump(exclude={"source", "live", "is_live_snapshot", "taken_at", "db_size_in_use", "members"})


def without_estimates(part: Any) -> Any:
    if isinstance(part, list):
        return list(map(without_estimates, part))
    if isinstance(part, dict):
        return {name: without_estimates(part[name]) for name in part.keys() - {"former_size", "db_size"}}
    return part


def as_reader(cluster: EtcdCluster) -> UsageReport:
    """Switch authentication on, and count as a user who may read all keys, but lacks the role root."""
    authenticate(cluster)
    etcdctl(cluster, "role add reads", "role grant-permission --prefix reads read ''")
    etcdctl(cluster, "user add reader --no-password", "user grant-role reader reads")
    files = cluster.ca.leaf("reader")
    nr = nornir_for([cluster.nodes[0].address], cacert=cluster.ca.path, cert=files.cert, key=files.key)
    return usage_in(usage(nr, ssh=False))


@pytest.fixture(scope="module")
def filled(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdCluster]:
    """One member with a thousand keys and a secret."""
    with EtcdCluster(tmp_path_factory.mktemp("filled")) as cluster, client_of(cluster) as client:
        fill(client, 0.001)
        put(client, b"/registry/secrets/shop/password", SECRET.encode() * 20_000)
        yield cluster


@pytest.fixture(scope="module")
def snapshot(filled: EtcdCluster) -> bytes:
    with client_of(filled) as client:
        return database(client)


@pytest.mark.parametrize("release", RELEASES)
def test_a_member_and_its_snapshot_agree(release: str, tmp_path: Path) -> None:
    cluster = EtcdCluster(tmp_path)
    loop = b"/registry/configmaps/ci/state"
    cluster.nodes[0].binary = programs(release, tmp_path) / "etcd"
    with cluster, client_of(cluster) as client:
        assert measured(offline(client, tmp_path)) == measured(usage_in(live(cluster)))
        fill(client, 0.006)
        for key in (b"\0", b"\xff\xff", b"/registry/pods/ci/" + b"long" * 5000, *[loop] * 10):
            revision = put(client, key)
        client.compact(revision - 3, physical=True)
        for key in (loop, loop, b"/new", b"/new", b"\0"):
            put(client, key)
        counted = usage_in(live(cluster))
        assert measured(offline(client, tmp_path)) == measured(counted)
        assert counted.total.key_count == rpc.count_keys(client, revision=0, timeout=TIMEOUT)
        assert counted.compact_revision == revision - 3
        assert [(key.key, key.revisions) for key in counted.most_revised] == [
            (loop.decode(), 6),
            ("\\x00", 2),
            ("/new", 2),
        ]


def test_deleted_keys_count_live_until_a_compaction_frees_their_pages(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path) as cluster, client_of(cluster) as client:
        for number in range(100):
            put(client, b"/gone/%d" % number, bytes(3000))
        put(client, b"/kept/key")
        database(client)  # A snapshot commits all writes to the file.
        client.delete_prefix(b"/gone/")
        before = usage_in(live(cluster))
        client.compact(put(client, b"/kept/other"), physical=True)
        after = usage_in(live(cluster))
        assert database(client).count(b"/gone/") > 50
    assert (before.total.key_count, before.total.former_revisions, before.is_estimated) == (1, 200, False)
    assert [(part.name, part.key_count, part.former_revisions) for part in after.resources] == [("/kept/", 2, 0)]


def test_a_user_without_the_role_root_counts_page_by_page(tmp_path: Path) -> None:
    with one_member(tmp_path, older_minor()) as cluster, client_of(cluster) as client:
        fill(client, 0.002)
        grant(client, 1, ttl=3600, timeout=TIMEOUT)
        for key in (b"\0", b"\xff\xff", b"/registry/pods/ci/" + b"long" * 5000, *[b"/loop"] * 10):
            revision = put(client, key)
        client.compact(revision - 3, physical=True)
        put(client, b"/loop")
        saved = offline(client, tmp_path)
        counted = as_reader(cluster)
    assert counted.is_estimated
    assert without_estimates(measured(counted)) == without_estimates(measured(saved))


def test_a_damaged_snapshot_of_a_member_is_an_error_that_names_its_host(snapshot: bytes) -> None:
    for content in (b"text" * MIB, snapshot[: len(snapshot) // 2]):
        with pytest.raises(BackupError, match="node-1"):
            list(PassingContents("node-1", len(snapshot), [content]))


def test_a_copy_of_the_database_shows_deleted_keys(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path) as cluster:
        with client_of(cluster) as client:
            for key in (b"/registry/jobs/ci/gone", b"/registry/jobs/ci/back"):
                put(client, key, bytes(10_000))
                client.delete(key)
            put(client, key)
        cluster.nodes[0].stop()
    counted = usage_in(usage(None, source=tmp_path / "m1/member/snap/db"))
    assert (counted.total.key_count, counted.total.former_revisions, counted.revision) == (1, 4, 6)
    assert 20_000 < counted.total.former_size < 20_200
    assert [(key.revisions, key.size > 0) for key in counted.most_revised] == [(3, True), (2, False)]


@pytest.mark.parametrize("behind", [0, 1000])
def test_writes_do_not_count_until_a_compaction_removes_the_revision(tmp_path: Path, behind: int) -> None:
    with EtcdCluster(tmp_path) as cluster, client_of(cluster) as client:
        for key in [b"/a/%d" % number for number in range(10)] * 3:
            revision = put(client, key)
        client.compact(12)
        scan = KeyScan(client, timeout=TIMEOUT, report_progress=lambda _: None)
        keys = iter(scan)
        first = next(keys)
        newest = put(client, b"/z")
        client.compact(max(22, newest - behind))
        names = [key[0] for key in (first, *keys)]
    assert names == [b"/a/%d" % number for number in range(10)] + ([] if behind else [b"/z"])
    assert (scan.revision, scan.last_revision) == (revision, revision if behind else newest)


def test_values_that_exceed_one_answer_are_counted_under_a_nospace_alarm(tmp_path: Path) -> None:
    flags = [f"--max-request-bytes={6 * MIB}", f"--quota-backend-bytes={14 * MIB}"]
    with EtcdCluster(tmp_path, flags=flags) as cluster, client_of(cluster) as client:
        for number in range(20):
            put(client, b"/a/%02d" % number)
        put(client, b"/a/huge", bytes(5 * MIB))
        with suppress(EtcdRefused):
            for number in range(20):
                put(client, b"/a/large-%d" % number, bytes(MIB))
                database(client)  # the quota only sees what is committed, which a snapshot does
        report = live(cluster)
        assert report.members[0].alarms == ["NOSPACE"]
        saved = offline(client, tmp_path).total
        assert usage_in(report).total == saved
        sizes = [size for _, size, *_ in KeyScan(client, timeout=TIMEOUT, report_progress=lambda _: None)]
        assert (len(sizes), sum(sizes)) == (saved.key_count, pytest.approx(saved.size, abs=8))


def test_a_follower_is_read_and_without_a_quorum_any_member_that_answers(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path, 3) as cluster:
        with client_of(cluster) as client:
            put(client, b"/a/key")
        cluster.wait_healthy()
        report = live(cluster)
        assert usage_in(report).source in [f"member {one.name}" for one in report.members if one.role == "follower"]
        for node in cluster.nodes[:2]:
            node.stop(signal.SIGKILL)
        assert usage_in(live(cluster, overrides={"etcd_timeout": "1"})).total.key_count == 1
    report = live(cluster)
    assert (report.exit_code, len(report.members)) == (3, 3)
    assert "no member answers (" in report.headline


def test_the_command_shows_growth_and_the_name_of_a_secret_but_never_its_content(
    filled: EtcdCluster, tmp_path: Path
) -> None:
    key = pyrage.x25519.Identity.generate()
    work = tmp_path / "work"
    temporary = tmp_path / "tmp"
    work.mkdir()
    temporary.mkdir()
    identity = tmp_path / "identity"
    identity.touch(mode=0o600)
    identity.write_text(str(key), encoding="utf-8")
    recipients = f"--set=etcd_backup_recipients={key.to_public()}"
    assert run(PROGRAM, "backup", "create", *endpoints(filled), recipients, cwd=work).code == 0
    (archive,) = work.glob("backups/*/*.age")
    outputs = [f"--output=report{suffix}" for suffix in RENDERERS]
    common = [*outputs, "--since=report.json", "--events=events", f"--set=etcd_backup_identity={identity}", "-v"]
    sources = (endpoints(filled), [*endpoints(filled), "--from=newest"], [f"--from={archive.relative_to(work)}"])
    totals = []
    for source in sources:
        done = run(PROGRAM, "usage", *source, *common, cwd=work, env={"TMPDIR": str(temporary)})
        assert (done.code, done.err) == (0, ""), done.out
        assert "/registry/secrets/shop/password" in done.out
        assert (": no growth" in done.out) == bool(totals)
        assert SECRET not in done.out
        assert [path for path in tmp_path.rglob("*") if path.is_file() and SECRET.encode() in path.read_bytes()] == []
        assert list(temporary.iterdir()) == []
        totals.append(usage_in(from_json((work / "report.json").read_text())).total.size)
    assert len(set(totals)) == 1

    identity.write_text(str(pyrage.x25519.Identity.generate()), encoding="utf-8")
    for words, problem in (
        ([f"--from={archive}"], "the backup is encrypted"),
        ([f"--from={archive}", f"--set=etcd_backup_identity={identity}"], "to the private key of a recipient"),
        ([f"--from={archive}", "--since=missing.json"], "--since: "),
        ([f"--from={archive}", "--since=report.md"], "expected a report of nornir-etcd"),
    ):
        done = run(PROGRAM, "usage", *words, cwd=work)
        assert (done.code, done.out, done.err.count("\n")) == (2, "", 1)
        assert problem in done.err


def test_a_backup_is_counted_without_its_hosts(filled: EtcdCluster, tmp_path: Path) -> None:
    assert run(PROGRAM, "backup", "create", *endpoints(filled), cwd=tmp_path).code == 0
    (archive,) = tmp_path.glob("backups/endpoints/*.zst")
    nr, _ = nornir(filled, deploy_name="endpoints", etcd_backup_store=str(tmp_path / "backups"))
    backup_id = archive.name.partition(".")[0]
    events = []
    report = usage(nr, source=backup_id, events=events.append)
    assert (usage_in(report).source, report.members) == (f"backup {backup_id}", [])
    assert "observed" not in [event.event for event in events]
    assert usage(nr, source="20000101T000000Z").headline == Mentions(
        "no backup 20000101T000000Z", "endpoints", backup_id
    )
    archive.write_bytes(archive.read_bytes()[:100_000])
    report = usage(nr, source="newest")
    assert (report.exit_code, "a truncated archive" in report.headline) == (3, True)


@pytest.mark.parametrize("damage", ["missing", "folder", "pipe", "empty", "text", "zstd", "truncated", "altered"])
def test_a_wrong_file_is_an_error_of_one_line(snapshot: bytes, tmp_path: Path, damage: str) -> None:
    path = tmp_path / "file"
    contents = {"empty": b"", "text": b"text\n" * 999, "zstd": b"\x28\xb5\x2f\xfd" + snapshot}
    contents |= {"truncated": snapshot[:MIB], "altered": snapshot.replace(SECRET.encode(), SECRET.upper().encode(), 1)}
    if damage in contents:
        path.write_bytes(contents[damage])
    elif damage != "missing":
        (os.mkfifo if damage == "pipe" else os.mkdir)(path)
    with pytest.raises(BackupError, match=str(path)):
        usage(None, source=path)


def test_damaged_pages_without_a_checksum_are_counted_or_refused(snapshot: bytes, tmp_path: Path) -> None:
    chance = random.Random(1)  # noqa: S311 - test data
    path = tmp_path / "db"
    refused = 0
    for _ in range(60):
        content = bytearray(snapshot[:-32])
        for _ in range(20):  # the head of a page, and its first elements
            content[chance.randrange(len(content) // 4096) * 4096 + chance.randrange(64)] = chance.randrange(256)
        path.write_bytes(content)
        try:
            usage(None, source=path)
        except BackupError as error:
            refused += SECRET not in str(error)
    assert refused


def test_leases_watchers_and_another_prefix_are_found_live_and_in_a_snapshot(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path) as cluster, client_of(cluster) as client:
        for lease in range(1, 301):  # more than a page of the database
            grant(client, lease, ttl=3600, timeout=TIMEOUT)
        put(client, b"/clusters/a/events/ci/web", b"k8s\0" + bytes(5000))
        put(client, b"/clusters/a/acme.io/widgets/ci/" + b"w" * 200, b'{"apiVersion":"acme.io/v1"}')
        put(client, b"/shop/events/ci/web")
        report = live(cluster)
        counted = usage_in(report)
        assert measured(offline(client, tmp_path)) == measured(counted)
    assert [(part.name, part.kubectl_name) for part in counted.resources] == [
        ("events", "events"),
        ("widgets.acme.io", "widgets.acme.io"),
        ("/shop/", ""),
    ]
    (member,) = counted.members
    assert (counted.lease_count, member.name, member.watchers) == (300, report.members[0].name, 0)
    assert member.memory > MIB
