"""Stores backups in a container of Azure Blob Storage."""

import asyncio
import os
import re
import threading
from functools import cache
from http import HTTPStatus
from typing import Any

from adlfs import AzureBlobFileSystem
from azure.core import exceptions
from azure.core.pipeline.transport import AioHttpTransport
from azure.storage.blob import BlobProperties
from azure.storage.blob.aio import BlobServiceClient, ExponentialRetry
from fsspec.asyn import sync

from nornir_etcd.backups import cloud
from nornir_etcd.backups.cloud import NETWORK_REMEDY, CloudStore, Failure
from nornir_etcd.backups.files import VERSION_DAYS, versions_note
from nornir_etcd.exceptions import BackupError

MAX_RETRIES = 3
"""Maximum number of times that a request is repeated. The pauses are 2, 4 and 8 seconds."""

_CREDENTIALS_REMEDY = (
    "run `az login`, or pass valid credentials in AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN or "
    "AZURE_STORAGE_CONNECTION_STRING"
)
_CONTAINER_REMEDY = "create the container, or correct etcd_backup_store"
_ACCESS_REMEDY = (
    "check that the credentials are valid, that they allow listing, reading, writing and deleting blobs (the role "
    "Storage Blob Data Contributor), and that the account's firewall allows this machine"
)
_REMEDIES: dict[int | None, str] = {
    HTTPStatus.UNAUTHORIZED: _ACCESS_REMEDY,
    HTTPStatus.FORBIDDEN: _ACCESS_REMEDY,
    HTTPStatus.NOT_FOUND: _CONTAINER_REMEDY,  # adlfs raises FileNotFoundError for a missing blob.
}


class AzureStore(CloudStore):
    """A backup store at az://CONTAINER/PREFIX. The endpoint or the environment names the storage account."""

    def _connect(self) -> Any:
        variables = frozenset(item for item in os.environ.items() if item[0].startswith("AZURE_"))
        return _file_system(self._endpoint, variables)

    def _require_bucket(self, key: str) -> None:
        try:
            self._first_blobs(key)
        except exceptions.ResourceNotFoundError:
            raise self._error(f"the container {self._bucket} does not exist", _CONTAINER_REMEDY) from None

    def _explain(self, error: Exception) -> Failure:
        if isinstance(error, RuntimeError) and isinstance(error.__cause__, Exception):  # adlfs wraps errors of uploads.
            error = error.__cause__
        if isinstance(error, TimeoutError):
            return Failure("no answer in time", NETWORK_REMEDY)
        if isinstance(error, exceptions.HttpResponseError) and (code := getattr(error, "error_code", None)):
            # The rest of the message may quote the signature of the request.
            reason = f"{getattr(code, 'value', code)}: {error.message.partition('\n')[0]}"
            return Failure(reason, _REMEDIES.get(error.status_code, ""), error.status_code)
        if isinstance(error, exceptions.ClientAuthenticationError):
            # The message has a paragraph for each source of credentials. Only Entra ID's refusal of one is of use.
            refusal = re.search(r"AADSTS\d+: [^.\n]*", error.message)
            return Failure(refusal[0] if refusal else "no valid credentials were found", _CREDENTIALS_REMEDY)
        if isinstance(error, exceptions.ServiceRequestError | exceptions.ServiceResponseError):
            return Failure(str(error), NETWORK_REMEDY)
        return Failure(str(error).partition("\n")[0], status=getattr(error, "status_code", None))

    def _kept_note(self, key: str, rule_prefix: str) -> str:
        for blob in self._first_blobs(key, "deleted"):
            if blob.name == key and blob.deleted and blob.remaining_retention_days:
                return cloud.soft_delete_note(self.place, blob.remaining_retention_days)
        if not any(blob.name == key and blob.version_id for blob in self._first_blobs(key, "versions")):
            return ""
        definition = {
            "filters": {"blobTypes": ["blockBlob"], "prefixMatch": [f"{self._bucket}/{rule_prefix}"]},
            "actions": {"version": {"delete": {"daysAfterCreationGreaterThan": VERSION_DAYS}}},
        }
        rule = {"enabled": True, "name": "etcdbackups", "type": "Lifecycle", "definition": definition}
        return versions_note(self.place, rule, has_read_rules=False)  # Only Azure's management API shows the rules.

    def _first_blobs(self, prefix: str, *include: str) -> list[BlobProperties]:
        """Return the first page of the blobs with a prefix. `include` names the kinds that are usually hidden."""

        async def first_page() -> list[BlobProperties]:
            container = self._files.service_client.get_container_client(self._bucket)
            pages = container.list_blobs(prefix or None, include=list(include) or None, results_per_page=10).by_page()
            return [blob async for blob in await anext(pages)]

        return list(sync(self._files.loop, first_page))


@cache
def _file_system(endpoint: str | None, variables: frozenset[tuple[str, str]]) -> Any:
    """Return the file system for these environment variables. It is shared, because adlfs never frees one."""
    environment = dict(variables)
    # adlfs reads the other variables itself. These two have different names in Azure's command line.
    account = environment.get("AZURE_STORAGE_ACCOUNT") or environment.get("AZURE_STORAGE_ACCOUNT_NAME")
    key = environment.get("AZURE_STORAGE_KEY") or environment.get("AZURE_STORAGE_ACCOUNT_KEY")
    if not (endpoint or account or environment.get("AZURE_STORAGE_CONNECTION_STRING")):
        remedy = "set etcd_backup_endpoint to https://ACCOUNT.blob.core.windows.net, or set AZURE_STORAGE_ACCOUNT"
        raise BackupError("etcd_backup_store", found="no storage account of Azure is named", remedy=remedy)
    options = {"account_name": account, "account_key": key, "max_concurrency": 1, "loop": _event_loop()}
    return _FileSystem(endpoint, **options, **cloud.FILE_SYSTEM_OPTIONS)


@cache
def _event_loop() -> asyncio.AbstractEventLoop:
    """Return a loop for adlfs. At exit, fsspec may stop its own before adlfs closes its clients, with a traceback."""
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True, name="azure").start()
    return loop


class _FileSystem(AzureBlobFileSystem):  # type: ignore[misc]  # adlfs ships no types
    """adlfs's file system, which has no arguments for an endpoint, for retries, or for the time limits of uploads."""

    def __init__(self, endpoint: str | None, **options: Any) -> None:
        self._own_endpoint = endpoint
        super().__init__(**options)

    def do_connect(self) -> None:
        """Create the client with the credentials that adlfs has found."""
        options: dict[str, Any] = {
            "transport": _Transport(connection_timeout=cloud.CONNECT_SECONDS, read_timeout=cloud.READ_SECONDS),
            "retry_policy": ExponentialRetry(0, increment_base=2, retry_total=MAX_RETRIES, random_jitter_range=1),
        }
        if text := self.connection_string:
            if self._own_endpoint:  # Of two values in the string, the later one is used.
                text = f"{text.rstrip(';')};BlobEndpoint={self._own_endpoint}"
            self.service_client = BlobServiceClient.from_connection_string(text, **options)
            return
        url = self._own_endpoint or f"https://{self.account_name}.blob.core.windows.net"
        credential = self.credential or self.account_key or self.sas_token
        if self.account_key and self.account_name:  # A private endpoint's URL does not show the account.
            credential = {"account_name": self.account_name, "account_key": self.account_key}
        self.service_client = BlobServiceClient(url, credential, **options)


class _Transport(AioHttpTransport):  # type: ignore[misc]  # Azure imports it lazily, without its type
    """Azure's transport with a time limit for the whole request."""

    async def send(self, request: Any, **options: Any) -> Any:
        """Send a request, and return the response."""
        async with asyncio.timeout(cloud.REQUEST_SECONDS):
            return await super().send(request, **options)
