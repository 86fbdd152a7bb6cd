"""What is special about S3, and S3 stores that fail. `test_stores.py` has what holds for every store."""

from __future__ import annotations

import json
import os
import signal
import socket
import socketserver
import subprocess
import threading
import time
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.backups import s3
from nornir_etcd.backups.archive import SourceFile, save_archive, verify_archive
from nornir_etcd.backups.catalogue import (
    list_complete_backups,
)
from nornir_etcd.exceptions import BackupError
from nornir_etcd.model.backup_manifest import DATABASE
from tests.contract.object_stores import (
    BUCKET,
    KEY,
    LIFETIME,
    Rclone,
    moto,
    rclone,
    scripted,
    use_test_credentials,
)
from tests.mentions import Mentions
from tests.unit.backups.samples import database, manifest, stored
from tests.unit.program import PROGRAM

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.contract

LARGE = 9 * 1024 * 1024
"""Bytes of a database that is sent in several parts."""
SMALL = 16 * 1024


@pytest.fixture(autouse=True)
def _credentials(monkeypatch: pytest.MonkeyPatch) -> None:
    use_test_credentials(monkeypatch)
    monkeypatch.setattr(s3, "MAX_ATTEMPTS", 2)


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Rclone]:
    with rclone(tmp_path / "rclone") as started:
        yield started


def store(url: str, path: str = f"{BUCKET}/some/prefix") -> s3.S3Store:
    return s3.S3Store(f"s3://{path}", url)


def silent(_: int) -> None:
    """Show no progress."""


def test_a_bucket_with_object_lock_takes_backups() -> None:
    """It refuses objects without a checksum. Amazon also refuses such parts, which moto accepts."""
    checksums: list[bytes | None] = []
    with moto() as address:
        place = store(address)
        place._client.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
        lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}}
        place._client.put_object_lock_configuration(Bucket=BUCKET, ObjectLockConfiguration=lock)
        place._client.meta.events.register(
            "before-send.s3.UploadPart", lambda request, **_: checksums.append(request.headers.get("Content-MD5"))
        )
        for number, size in enumerate((LARGE, SMALL)):
            assert verify_archive(place, stored(place, hours=number, content=database(size)), None, silent)
    assert len(checksums) > 1
    assert all(checksums)


def test_a_failed_upload_leaves_nothing_and_the_next_backup_removes_abandoned_ones(
    server: Rclone, monkeypatch: pytest.MonkeyPatch
) -> None:
    def broken() -> Iterator[bytes]:
        yield from chunks_of_a_part()
        assert len(uploads(place)) == 1
        raise KeyError("own")

    place = store(server.url)
    with pytest.raises(KeyError, match="own"):
        save_archive(place, manifest(), [SourceFile(DATABASE, 0o600, 3 * LARGE, broken())], [])
    assert not place.names("east")
    assert uploads(place) == []
    key = "some/prefix/east/killed"
    place._client.create_multipart_upload(Bucket=BUCKET, Key=key)
    stored(place)
    assert uploads(place) == [key]
    monkeypatch.setattr(s3, "ABANDONED_SECONDS", -60)
    stored(place, hours=1)
    assert uploads(place) == []


def chunks_of_a_part() -> list[bytes]:
    """Return chunks after which a part has been sent. Hashing and compressing each read one chunk ahead."""
    return [database(LARGE), database(SMALL), database(SMALL)]


def uploads(place: s3.S3Store) -> list[str]:
    return [one["Key"] for one in place._client.list_multipart_uploads(Bucket=BUCKET).get("Uploads", ())]


@pytest.mark.long
@pytest.mark.parametrize("fault", [signal.SIGSTOP, signal.SIGKILL])
def test_a_store_that_hangs_or_dies_ends_in_an_error_and_no_backup_appears(
    server: Rclone, monkeypatch: pytest.MonkeyPatch, fault: int
) -> None:
    with monkeypatch.context() as impatient:
        impatient.setattr(s3, "READ_SECONDS", 1)  # an answer that is late on a busy machine ends in the same error
        place = store(server.url)

    def failing() -> Iterator[bytes]:
        yield from chunks_of_a_part()
        assert len(uploads(store(server.url))) == 1
        _signal(server, fault)
        yield from chunks_of_a_part()

    with pytest.raises(BackupError, match=r"etcd_backup_endpoint.*network"):
        save_archive(place, manifest(), [SourceFile(DATABASE, 0o600, 3 * LARGE, failing())], [])
    if fault == signal.SIGSTOP:
        _signal(server, signal.SIGCONT)
    else:
        server.stop()
        server.start()
    assert not list(store(server.url).names("east"))


def test_a_slow_store_gets_the_time_that_it_needs(server: Rclone) -> None:
    with slowed(server.port) as port:
        place = store(f"http://127.0.0.1:{port}")
        with closing(place._client):  # its open connections would keep the other side waiting
            assert verify_archive(place, stored(place, content=database(LARGE)), None, silent)


def test_a_download_continues_after_the_store_was_restarted(server: Rclone) -> None:
    place = store(server.url)
    saved = stored(place, content=database(LARGE))
    restarts: list[int] = []

    def restart(done: int) -> None:
        if not restarts:
            restarts.append(done)
            _signal(server, signal.SIGKILL)
            server.stop()
            server.start()

    assert verify_archive(place, saved, None, restart)


def test_a_download_that_is_cut_off_is_no_damage(server: Rclone) -> None:
    place = store(server.url)
    saved = stored(place, content=database(LARGE))
    faults = iter([signal.SIGKILL])  # for the first piece: then the server is gone

    def cut(_: int) -> None:
        for fault in faults:
            _signal(server, fault)

    with pytest.raises(BackupError) as caught:
        verify_archive(place, saved, None, cut)
    assert type(caught.value) is BackupError


def _signal(server: Rclone, number: int) -> None:
    """Send a signal to rclone, which is the only child of timeout(1)."""
    assert server.process
    children = Path(f"/proc/{server.process.pid}/task/{server.process.pid}/children")
    for child in children.read_text().split():
        os.kill(int(child), number)


def test_wrong_credentials_and_a_missing_bucket_are_named(server: Rclone, monkeypatch: pytest.MonkeyPatch) -> None:
    refused(store(server.url, "elsewhere/x"), "NoSuchBucket", "create the bucket")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "other")
    refused(store(server.url), "SignatureDoesNotMatch", "pass valid credentials")
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "other")
    refused(store(server.url), "InvalidAccessKeyId", "pass valid credentials")


def test_missing_credentials_are_named(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    refused(store("http://127.0.0.1:1"), "no credentials are set", "for example in AWS_ACCESS_KEY_ID")


def refused(place: s3.S3Store, *expected: str) -> None:
    for work in (lambda: list_complete_backups(place, "east"), lambda: stored(place)):
        with pytest.raises(BackupError) as caught:
            work()
        line = str(caught.value)
        assert all(text in line for text in (place.place, *expected)), line
        assert "\n" not in line
        assert KEY not in line


@pytest.mark.parametrize(
    ("status", "code", "remedy"),
    [
        (400, "ExpiredToken", "the credentials have expired"),
        (403, "AccessDenied", "allow listing the bucket"),
        (403, "RequestTimeTooSkewed", "set this machine's clock"),
        (503, "SlowDown", ""),
        (500, "", "500"),
    ],
)
def test_errors_of_a_store_name_the_remedy(status: int, code: str, remedy: str) -> None:
    body = f"<Error><Code>{code}</Code><Message>no</Message></Error>" if code else "oops"
    with scripted(lambda *_: (status, {}, body)) as url:
        refused(store(url), code, remedy)


@contextmanager
def slowed(port: int) -> Iterator[int]:
    """Pass connections on, with a pause after each piece of what is sent: a part takes longer than any time limit."""

    def passed(source: socket.socket, target: socket.socket, pause: float) -> None:
        with suppress(OSError):
            while data := source.recv(256 * 1024):
                time.sleep(pause if len(data) > SMALL else 0)
                target.sendall(data)
        with suppress(OSError):
            target.shutdown(socket.SHUT_WR)

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.create_connection(("127.0.0.1", port)) as store_side:
                back = threading.Thread(target=passed, args=(store_side, self.request, 0))
                back.start()
                passed(self.request, store_side, 0.05)
                back.join()

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()
            thread.join()


def versioned(address: str, path: str = f"{BUCKET}/some/prefix") -> s3.S3Store:
    place = store(address, path)
    place._client.create_bucket(Bucket=BUCKET)
    place._client.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    return place


def note_after_removal(place: s3.S3Store) -> str:
    place.put("east/file", b"data")
    place.remove("east/file")
    return place.space_note("east/file")


@pytest.mark.parametrize(("path", "prefix"), [(f"{BUCKET}/some", "some/"), (BUCKET, "east/")])
def test_a_bucket_with_versions_gets_a_note_until_it_has_the_rule_in_that_note(path: str, prefix: str) -> None:
    with moto() as address:
        place = versioned(address, path)
        note = note_after_removal(place)
        assert note == Mentions(place.place, "freed no space")
        rule = json.loads(note[note.index("{") :])
        assert rule["Filter"] == {"Prefix": prefix}
        for change in ({"Status": "Disabled"}, {"Filter": {"Prefix": "other/"}}, {}):
            place._client.put_bucket_lifecycle_configuration(
                Bucket=BUCKET, LifecycleConfiguration={"Rules": [rule | change]}
            )
            assert note_after_removal(place) == (note if change else "")


def test_the_note_on_versions_needs_no_permission_to_read_the_rules() -> None:
    def answer(method: str, _: str) -> tuple[int, dict[str, str], str]:
        if method == "GET":
            return 403, {}, "<Error><Code>AccessDenied</Code></Error>"
        return 200, {"x-amz-delete-marker": "true", "x-amz-version-id": "3"}, ""

    with scripted(answer) as url:
        assert note_after_removal(store(url)) == Mentions("freed no space", "unless a rule", "NoncurrentDays")


def test_prune_reports_once_that_a_bucket_with_versions_has_freed_nothing(tmp_path: Path) -> None:
    (tmp_path / "hosts.yaml").write_text("node-1: {hostname: 127.0.0.1, groups: [etcd]}")
    (tmp_path / "config.yaml").write_text("inventory: {plugin: SimpleInventory}")
    with moto() as address:
        place = versioned(address)
        data = {f"etcd_backup_keep_{period}": 0 for period in ("hourly", "daily", "weekly")}
        data |= {"etcd_backup_keep_last": 1, "etcd_backup_store": place.place, "etcd_backup_endpoint": address}
        (tmp_path / "groups.yaml").write_text(json.dumps({"etcd": {"data": {"deploy_name": "east", **data}}}))
        for hours in range(3):
            stored(place, hours=hours)
        notes = []
        for options in (["--dry-run"], [], []):
            argv = [PROGRAM, "backup", "prune", *options]
            done = subprocess.run(argv, cwd=tmp_path, check=True, timeout=LIFETIME, capture_output=True, text=True)  # noqa: S603 - our own
            notes.append((done.stdout + done.stderr).count("freed no space"))
    assert notes == [0, 1, 0]
