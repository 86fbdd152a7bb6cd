"""Credentials, errors and versions of Azure and Google. `test_stores.py` has what holds for every store."""

from __future__ import annotations

import json
import logging
import signal
import subprocess
import sys
import traceback
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qs, urlsplit
from uuid import uuid4

import pytest
from azure.storage.blob import generate_container_sas
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from nornir_etcd.backups import azure, cloud
from nornir_etcd.backups.azure import AzureStore
from nornir_etcd.backups.google import GoogleStore
from nornir_etcd.exceptions import BackupError
from tests.contract.object_stores import (
    ACCOUNT,
    ACCOUNT_KEY,
    BUCKET,
    NOWHERE,
    Emulator,
    azurite,
    gcs_emulator,
    scripted,
    use_test_credentials,
)
from tests.mentions import Mentions
from tests.unit.backups.samples import stored

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

pytestmark = pytest.mark.contract

AZURE = f"az://{BUCKET}/some"
GOOGLE = f"gs://{BUCKET}/some"
JSON = {"Content-Type": "application/json"}


@pytest.fixture(autouse=True)
def _credentials(monkeypatch: pytest.MonkeyPatch) -> None:
    use_test_credentials(monkeypatch)
    monkeypatch.setattr(azure, "MAX_RETRIES", 0)


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Emulator]:
    with azurite(tmp_path_factory.mktemp("azurite") / "data", has_versions=True) as started:
        yield started


def error_of(work: Callable[[], object], secret: str = ACCOUNT_KEY) -> str:
    """Return the error of a store that does not work. Not even its traceback, which Nornir logs, has the secret."""
    with pytest.raises(BackupError) as caught:
        work()
    assert type(caught.value) is BackupError
    assert secret not in "".join(traceback.format_exception(caught.value))
    assert "\n" not in str(caught.value)
    return str(caught.value)


def errors_of(store: cloud.CloudStore, secret: str = ACCOUNT_KEY) -> str:
    """Return the error with which each method of a store fails."""
    calls = (
        store.folders,
        lambda: store.names("east"),
        lambda: store.read("east/file"),
        lambda: store.put("east/file", b"1"),
        lambda: store.remove("east/file"),
        lambda: stored(store),
    )
    lines = [error_of(call, secret) for call in calls]
    assert len({line.rpartition(";")[2] for line in lines}) == 1, lines
    assert store.space_note("east/file") == ""
    return lines[0]


def sas_token(permission: str = "rwdl", hours: int = 1) -> str:
    expiry = datetime.now(UTC) + timedelta(hours=hours)
    return generate_container_sas(ACCOUNT, BUCKET, ACCOUNT_KEY, permission=permission, expiry=expiry)


@pytest.mark.parametrize("kind", ["adlfs's names", "token", "?token", "string", "string with token", "other endpoint"])
def test_azure_takes_its_usual_credentials(server: Emulator, monkeypatch: pytest.MonkeyPatch, kind: str) -> None:
    with_key = f"AccountName={ACCOUNT};AccountKey={ACCOUNT_KEY}"
    variables = {
        "adlfs's names": {"ACCOUNT_NAME": ACCOUNT, "ACCOUNT_KEY": ACCOUNT_KEY},
        "token": {"SAS_TOKEN": sas_token()},
        "?token": {"SAS_TOKEN": f"?{sas_token()}"},
        "string": {"CONNECTION_STRING": f"{with_key};BlobEndpoint={server.url};"},
        "string with token": {"CONNECTION_STRING": f"BlobEndpoint={server.url};SharedAccessSignature={sas_token()}"},
        "other endpoint": {"CONNECTION_STRING": f"{with_key};BlobEndpoint=http://{NOWHERE}/other;"},
    }
    monkeypatch.delenv("AZURE_STORAGE_ACCOUNT")
    monkeypatch.delenv("AZURE_STORAGE_KEY")
    for name, value in variables[kind].items():
        monkeypatch.setenv(f"AZURE_STORAGE_{name}", value)
    store = AzureStore(f"{AZURE}/{list(variables).index(kind)}", None if kind.startswith("string") else server.url)
    assert store.names("east") == ()
    saved = stored(store)
    assert store.read(saved.backup.manifest) == saved.to_bytes()
    store.remove(saved.backup.manifest)


def test_a_missing_container_or_bucket_is_never_an_empty_store(server: Emulator, tmp_path: Path) -> None:
    for url in ("az://elsewhere", "az://elsewhere/some"):
        assert errors_of(AzureStore(url, server.url)) == Mentions(url, "create the container")
    with gcs_emulator(tmp_path / "gcs") as emulator:
        for url in ("gs://elsewhere", "gs://elsewhere/some"):
            assert errors_of(GoogleStore(url, emulator.url)) == Mentions(url, "create the bucket")


def test_azure_names_refused_credentials_without_showing_them(
    server: Emulator, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG)
    monkeypatch.setenv("AZURE_STORAGE_KEY", "b3RoZXI=")
    assert errors_of(AzureStore(AZURE, server.url), "b3RoZXI=") == Mentions("Authorization", "credentials are valid")
    monkeypatch.delenv("AZURE_STORAGE_KEY")
    for token in (sas_token(hours=-1), sas_token("rl")):
        signature = token.partition("sig=")[2].partition("&")[0]
        monkeypatch.setenv("AZURE_STORAGE_SAS_TOKEN", token)
        for url, expected in ((server.url, "credentials are valid"), (f"http://{NOWHERE}/{ACCOUNT}", "network")):
            assert error_of(lambda: stored(AzureStore(AZURE, url)), signature) == Mentions(expected)  # noqa: B023
        assert signature not in caplog.text


def test_azure_names_missing_credentials_and_a_missing_account(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("AZURE_STORAGE_KEY")
    assert errors_of(AzureStore(AZURE, f"https://{NOWHERE}/{ACCOUNT}")) == Mentions("no valid credentials", "az login")
    monkeypatch.delenv("AZURE_STORAGE_ACCOUNT")
    assert error_of(lambda: AzureStore(AZURE, None)) == Mentions("etcd_backup_endpoint", "AZURE_STORAGE_ACCOUNT")


def test_azure_with_versions_gets_a_note_with_the_rule(server: Emulator) -> None:
    store = AzureStore(AZURE, server.url)
    store.put("east/kept", b"1")
    store.remove("east/kept")
    note = store.space_note("east/kept")
    assert note == Mentions(AZURE, "freed no space")
    assert json.loads(note[note.index("{") :])["definition"]["filters"]["prefixMatch"] == [f"{BUCKET}/some/"]
    assert "kept" not in store.names("east")
    assert store.space_note("east/kep") == ""


def test_soft_delete_gets_a_note_with_its_days(tmp_path: Path) -> None:
    with gcs_emulator(tmp_path / "gcs") as emulator:
        store = GoogleStore(GOOGLE, emulator.url)
        store.put("east/file", b"1")
        store.remove("east/file")
        assert store.space_note("east/file") == Mentions("soft delete", "7 days")
    properties = "<BlobType>BlockBlob</BlobType><RemainingRetentionDays>6</RemainingRetentionDays>"
    blob = f"<Blob><Name>some/east/file</Name><Deleted>true</Deleted><Properties>{properties}</Properties></Blob>"
    listing = f"<EnumerationResults><Blobs>{blob}</Blobs></EnumerationResults>"
    with scripted(lambda *_: (200, {"Content-Type": "application/xml"}, listing)) as url:
        assert AzureStore(AZURE, f"{url}/{ACCOUNT}").space_note("east/file") == Mentions("soft delete", "6 days")


def test_google_with_versions_gets_a_note_until_it_has_the_rule_in_that_note() -> None:
    rules: list[Any] | None = None

    def answer(_: str, path: str) -> tuple[int, dict[str, str], str]:
        if "/o?" in path:
            return 200, JSON, json.dumps({"items": [{"name": "some/east/file"}] if "versions=true" in path else []})
        return (403, JSON, "{}") if rules is None else (200, JSON, json.dumps({"lifecycle": {"rule": rules}}))

    with scripted(answer) as url:
        store = GoogleStore(GOOGLE, url)
        assert store.space_note("east/other") == ""
        note = store.space_note("east/file")
        assert note == Mentions("freed no space", "unless a rule")
        rules = [{"action": {"type": "Delete"}, "condition": {"numNewerVersions": 2}}]
        assert store.space_note("east/file") == Mentions("freed no space")
        rules.append(json.loads(note[note.index("{") :]))
        assert store.space_note("east/file") == ""


def test_google_is_asked_not_to_replace_a_file_that_appears_during_the_upload() -> None:
    conditions = []
    secret = uuid4().hex

    def answer(method: str, path: str) -> tuple[int, dict[str, str], str]:
        if method == "GET":
            return (200, JSON, "{}") if "/o?" in path else (404, JSON, "{}")
        if "upload_id" in path:
            return 412, JSON, "{}"
        conditions.append(parse_qs(urlsplit(path).query).get("ifGenerationMatch"))
        return 200, {"Location": f"{url}/upload?upload_id={secret}"}, ""

    with scripted(answer) as url:
        assert error_of(lambda: stored(GoogleStore(GOOGLE, url)), secret) == Mentions("the file already exists")
    assert conditions == [["0"]]


def test_google_names_denied_access() -> None:
    with scripted(lambda *_: (403, JSON, json.dumps({"error": {"message": "no storage.objects.list"}}))) as url:
        assert errors_of(GoogleStore(GOOGLE, url)) == Mentions("no storage.objects.list", "Storage Object User")


def test_google_logs_in_with_a_key_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    key = rsa.generate_private_key(65537, 2048).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    account = {"type": "service_account", "client_email": "a@example.com", "private_key": key.decode()}
    (tmp_path / "key").write_text(json.dumps({**account, "project_id": "p", "token_uri": f"http://{NOWHERE}"}))
    monkeypatch.setenv("GOOGLE_APPLICATION_CREDENTIALS", str(tmp_path / "key"))
    credentials = GoogleStore(GOOGLE, f"https://{NOWHERE}")._files.credentials.credentials
    assert credentials.service_account_email == "a@example.com"
    assert GoogleStore(GOOGLE, f"http://{NOWHERE}")._files.credentials.credentials is None
    monkeypatch.setenv("GOOGLE_APPLICATION_CREDENTIALS", json.dumps(account))
    line = error_of(lambda: GoogleStore(GOOGLE, f"https://{NOWHERE}"), key.decode().splitlines()[2])
    assert line == Mentions("GOOGLE_APPLICATION_CREDENTIALS names no file")


def test_google_names_missing_credentials() -> None:
    """It runs in a new process, because google-auth reads the metadata server's address when it is imported."""
    code = f"from nornir_etcd.backups.google import GoogleStore; GoogleStore('{GOOGLE}', 'https://{NOWHERE}')"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False, timeout=60)  # noqa: S603 - our own
    assert done.stderr.splitlines()[-1] == Mentions("BackupError", "no credentials were found", "gcloud auth")


@pytest.mark.long
@pytest.mark.parametrize("fault", [signal.SIGSTOP, signal.SIGKILL])
@pytest.mark.parametrize(("kind", "url", "run"), [(AzureStore, AZURE, azurite), (GoogleStore, GOOGLE, gcs_emulator)])
def test_a_cloud_that_hangs_or_dies_ends_in_an_error_and_no_file_appears(  # noqa: PLR0913, PLR0917
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: type[cloud.CloudStore], url: str, run: Any, fault: int
) -> None:
    monkeypatch.setattr(cloud, "REQUEST_SECONDS", 5)

    def write() -> None:
        with store.writing("east/file") as file:
            file.write(bytes(cloud.PART_BYTES))
            emulator.signal(fault)
            file.write(bytes(2 * cloud.PART_BYTES))

    with run(tmp_path / "data") as emulator:
        store = kind(url, emulator.url)
        assert error_of(write) == Mentions("etcd_backup_endpoint", "network", without="upload_id")
        if fault == signal.SIGSTOP:
            emulator.signal(signal.SIGCONT)
            assert store.names("east") == ()
