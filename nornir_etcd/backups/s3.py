"""Backups in an S3 bucket, of Amazon or of another store with this interface."""

import hashlib
from base64 import b64encode
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from datetime import datetime, timedelta, timezone
from io import BytesIO
from typing import Any

from nornir_etcd.backups.files import ABANDONED, Input, Output, existing_file, missing_file, read_small
from nornir_etcd.exceptions import BackupError
from nornir_etcd.settings.backups import S3

try:
    import boto3
    from botocore import exceptions
    from botocore.config import Config
except ImportError as _error:
    raise BackupError(
        "etcd_backup_store", found="an S3 store needs the package boto3", remedy="install it with `pip install boto3`"
    ) from _error

PART = 8 * 1024 * 1024
"""Bytes per request. S3 requires at least 5 MiB."""
PARTS = 10_000
"""Maximum number of parts: https://docs.aws.amazon.com/AmazonS3/latest/userguide/qfacts.html"""
CONNECT = 10
"""Seconds to wait for a connection."""
READ = 30
"""Seconds to wait for an answer."""
TRIES = 4
"""How often a request is sent."""

_CREDENTIALS = "pass valid credentials as boto3 reads them, for example in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
_REMEDIES = {
    "NoSuchBucket": "create the bucket, or correct etcd_backup_store",
    "PermanentRedirect": "set the bucket's region in AWS_DEFAULT_REGION",
    "AuthorizationHeaderMalformed": "set the bucket's region in AWS_DEFAULT_REGION",
    "InvalidAccessKeyId": _CREDENTIALS,
    "SignatureDoesNotMatch": _CREDENTIALS,
    "ExpiredToken": "the credentials have expired: " + _CREDENTIALS,
    "AccessDenied": "allow listing the bucket, and reading, writing and deleting its objects",
    "RequestTimeTooSkewed": "set this machine's clock",
}
"""What to do, by error code: https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html"""


class S3Store:
    """A bucket, or a prefix in it.

    Args:
        url: s3://BUCKET/PREFIX.
        endpoint: URL of a store that is not Amazon's.
    """

    def __init__(self, url: str, endpoint: str | None) -> None:
        self._url = url
        self._endpoint = endpoint
        self._bucket, _, prefix = url.removeprefix(S3).partition("/")
        self._prefix = f"{prefix}/" if prefix else ""
        # Other stores do not know the checksums that boto3 sends and expects by default: see `_content`.
        config = Config(
            connect_timeout=CONNECT,
            read_timeout=READ,
            retries={"total_max_attempts": TRIES, "mode": "standard"},
            request_checksum_calculation="when_required",
            response_checksum_validation="when_required",
        )
        with self.errors():  # a session of its own: the default one keeps the first credentials
            self._client = boto3.Session().client("s3", endpoint_url=endpoint, config=config)

    @property
    def place(self) -> str:
        """Its URL."""
        return self._url

    def names(self, folder: str) -> tuple[str, ...]:
        """See Store."""
        objects = self._list("list_objects_v2", "Contents", Prefix=f"{self._prefix}{folder}/", Delimiter="/")
        return tuple(listed["Key"].rpartition("/")[2] for listed in objects)

    def folders(self) -> tuple[str, ...]:
        """See Store."""
        prefixes = self._list("list_objects_v2", "CommonPrefixes", Prefix=self._prefix, Delimiter="/")
        return tuple(listed["Prefix"].removeprefix(self._prefix).rstrip("/") for listed in prefixes)

    def room(self, folder: str) -> int | None:  # noqa: ARG002 - as in Store
        """See Store."""
        return None

    def read(self, path: str) -> bytes:
        """See Store."""
        with self.reading(path) as file:
            return read_small(file, f"{self._url}/{path}")

    @contextmanager
    def reading(self, path: str) -> Iterator[Input]:
        """See Store."""
        download = _Download(self, self._prefix + path)
        try:
            download.open()
        except BackupError as error:
            if isinstance(error.__cause__, self._client.exceptions.NoSuchKey):
                raise missing_file(f"{self._url}/{path}") from error
            raise
        with closing(download):
            yield download

    @contextmanager
    def writing(self, path: str) -> Iterator[Output]:
        """See Store."""
        folder, _, name = path.rpartition("/")
        if name in self.names(folder):
            raise existing_file(f"{self._url}/{path}")
        self.remove_abandoned(folder)
        upload = _Upload(self, self._prefix + path)
        try:
            yield upload
            upload.complete()
        except BaseException:  # S3 charges for the parts of uploads that nobody aborts
            upload.abort()
            raise

    def put(self, path: str, content: bytes) -> None:
        """See Store."""
        self.call("put_object", Key=self._prefix + path, **_content(content))

    def remove(self, path: str) -> None:
        """See Store."""
        self.call("delete_object", Key=self._prefix + path)

    def remove_abandoned(self, folder: str) -> None:
        """See Store. Incomplete uploads cost money and are not listed. Not every store or policy allows it."""
        oldest = datetime.now(timezone.utc) - timedelta(seconds=ABANDONED)
        with suppress(BackupError):
            for upload in self._list("list_multipart_uploads", "Uploads", Prefix=f"{self._prefix}{folder}/"):
                if upload["Initiated"] < oldest:
                    self.call("abort_multipart_upload", Key=upload["Key"], UploadId=upload["UploadId"])

    def call(self, method: str, **arguments: Any) -> Any:
        """Send a request for the bucket.

        Raises:
            BackupError: it failed.
        """
        with self.errors():
            return getattr(self._client, method)(Bucket=self._bucket, **arguments)

    def _list(self, method: str, field: str, **arguments: Any) -> Iterator[Any]:
        """Yield what all pages of an answer have in a field."""
        with self.errors():
            for page in self._client.get_paginator(method).paginate(Bucket=self._bucket, **arguments):
                yield from page.get(field, ())

    @contextmanager
    def errors(self) -> Iterator[None]:
        """Turn errors of boto3 into one line that says what to do."""
        place = f"{self._url} at {self._endpoint}" if self._endpoint else self._url
        try:
            yield
        except exceptions.ClientError as error:
            details = error.response.get("Error", {})
            code = str(details.get("Code", ""))
            actual = f"{code}: {details.get('Message', '')}".rstrip(": ")
            raise BackupError(place, found=actual, remedy=_REMEDIES.get(code, "")) from error
        except exceptions.NoCredentialsError as error:
            raise BackupError(place, found="no credentials are set", remedy=_CREDENTIALS) from error
        except (exceptions.HTTPClientError, exceptions.IncompleteReadError, exceptions.ConnectionError) as error:
            remedy = "check etcd_backup_endpoint and the network, then run again"
            raise BackupError(place, found=str(error), remedy=remedy) from error
        except (exceptions.BotoCoreError, ValueError) as error:
            raise BackupError(place, found=str(error)) from error


class _Download:
    """Reads an object. If the connection breaks, it continues where it was."""

    def __init__(self, store: S3Store, key: str) -> None:
        self._store = store
        self._request = {"Key": key}
        self._offset = 0
        self._body: Any = None

    def open(self) -> None:
        """Ask for the part that has not been read."""
        answer = self._store.call("get_object", **self._request)
        self._request["IfMatch"] = answer["ETag"]  # never a part of another object
        self._body = answer["Body"]

    def read(self, size: int, /) -> bytes:
        """Return the next bytes."""
        for _ in range(TRIES - 1):
            with suppress(BackupError):
                return self._read_next(size)
            self.close()
            self.open()
        return self._read_next(size)

    def close(self) -> None:
        """Close the connection, which may have unread data."""
        self._body.close()

    def _read_next(self, size: int) -> bytes:
        with self._store.errors():
            data: bytes = self._body.read(size)
        self._offset += len(data)
        self._request["Range"] = f"bytes={self._offset}-"
        return data


class _Upload:
    """Sends an object in parts as its data arrive. The store shows it only when it is complete."""

    def __init__(self, store: S3Store, key: str) -> None:
        self._store = store
        self._object = {"Key": key}
        self._parts: list[dict[str, Any]] = []
        self._unsent = bytearray()

    def write(self, data: bytes, /) -> int:
        """Take data, and send them when a part is full."""
        self._unsent += data
        # Parts of one size for the first 20 GB: some stores require it. Then they grow, so that 200 GB fit.
        while len(self._unsent) >= (size := PART * (1 + len(self._parts) * 4 // PARTS)):
            self._send(bytes(memoryview(self._unsent)[:size]))
            del self._unsent[:size]
        return len(data)

    def complete(self) -> None:
        """Make the object appear."""
        if "UploadId" not in self._object:
            self._store.call("put_object", **self._object, **_content(self._unsent))
            return
        if self._unsent:
            self._send(bytes(self._unsent))
        self._store.call("complete_multipart_upload", **self._object, MultipartUpload={"Parts": self._parts})

    def abort(self) -> None:
        """Remove the parts. If the store does not answer, the next backup removes them."""
        if "UploadId" in self._object:
            with suppress(BackupError):
                self._store.call("abort_multipart_upload", **self._object)

    def _send(self, data: bytes) -> None:
        if "UploadId" not in self._object:
            self._object["UploadId"] = self._store.call("create_multipart_upload", **self._object)["UploadId"]
        number = len(self._parts) + 1
        answer = self._store.call("upload_part", **self._object, PartNumber=number, **_content(data))
        self._parts.append({"PartNumber": number, "ETag": answer["ETag"]})


def _content(data: bytes | bytearray) -> dict[str, Any]:
    """Return the arguments of a request that sends data.

    Buckets with Object Lock require a checksum, and every store knows Content-MD5:
    https://docs.aws.amazon.com/AmazonS3/latest/userguide/object-lock-managing.html
    """
    checksum = b64encode(hashlib.md5(data, usedforsecurity=False).digest()).decode()
    # A file is sent in small pieces, each with a time limit of its own. Bytes have one for all, which is too short for
    # a slow line.
    return {"Body": BytesIO(data), "ContentMD5": checksum}
