"""Stores backups in a bucket of Amazon S3 or of an S3-compatible service."""

import hashlib
from base64 import b64encode
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from datetime import UTC, datetime, timedelta
from io import BytesIO
from typing import Any

import boto3
from botocore import exceptions
from botocore.config import Config

from nornir_etcd.backups.files import (
    ABANDONED_SECONDS,
    VERSION_DAYS,
    ReadableFile,
    WritableFile,
    existing_file_error,
    missing_file_error,
    read_small,
    versions_note,
)
from nornir_etcd.exceptions import BackupError
from nornir_etcd.settings.backups import S3

PART_BYTES = 8 * 1024 * 1024
"""Size of one part of a multipart upload. S3 requires at least 5 MiB."""
MAX_PARTS = 10_000
"""Maximum number of parts: https://docs.aws.amazon.com/AmazonS3/latest/userguide/qfacts.html"""
CONNECT_SECONDS = 10
"""Seconds to wait for a connection."""
READ_SECONDS = 30
"""Seconds to wait for an answer."""
MAX_ATTEMPTS = 4
"""Maximum number of times that a request is sent."""

_CREDENTIALS_REMEDY = (
    "pass valid credentials as boto3 reads them, for example in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
)
_REMEDIES = {
    "NoSuchBucket": "create the bucket, or correct etcd_backup_store",
    "PermanentRedirect": "set the bucket's region in AWS_DEFAULT_REGION",
    "AuthorizationHeaderMalformed": "set the bucket's region in AWS_DEFAULT_REGION",
    "InvalidAccessKeyId": _CREDENTIALS_REMEDY,
    "SignatureDoesNotMatch": _CREDENTIALS_REMEDY,
    "ExpiredToken": "the credentials have expired: " + _CREDENTIALS_REMEDY,
    "AccessDenied": "allow listing the bucket, and reading, writing and deleting its objects",
    "RequestTimeTooSkewed": "set this machine's clock",
}
"""The remedy for each S3 error code: https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html"""


class S3Store:
    """A backup store in an S3 bucket, optionally below a key prefix.

    Args:
        url: s3://BUCKET/PREFIX.
        endpoint: URL of a store that is not Amazon's.
    """

    def __init__(self, url: str, endpoint: str | None) -> None:
        self._url = url
        self._endpoint = endpoint
        self._bucket, _, prefix = url.removeprefix(S3).partition("/")
        self._prefix = f"{prefix}/" if prefix else ""
        self._kept_as_version: set[str] = set()
        # S3-compatible services do not support the checksums that boto3 sends and expects by default. `_body_arguments`
        # sends Content-MD5 instead.
        config = Config(
            connect_timeout=CONNECT_SECONDS,
            read_timeout=READ_SECONDS,
            retries={"total_max_attempts": MAX_ATTEMPTS, "mode": "standard"},
            request_checksum_calculation="when_required",
            response_checksum_validation="when_required",
        )
        with (
            self.converting_errors()
        ):  # Use a new session, because boto3's default session keeps the first credentials.
            self._client = boto3.Session().client("s3", endpoint_url=endpoint, config=config)

    @property
    def place(self) -> str:
        """The URL of the store, for messages."""
        return self._url

    def names(self, folder: str) -> tuple[str, ...]:
        """Return the names of the objects directly in a folder."""
        objects = self._list("list_objects_v2", "Contents", Prefix=f"{self._prefix}{folder}/", Delimiter="/")
        return tuple(listed["Key"].rpartition("/")[2] for listed in objects)

    def folders(self) -> tuple[str, ...]:
        """Return the names of the store's folders, one for each cluster."""
        prefixes = self._list("list_objects_v2", "CommonPrefixes", Prefix=self._prefix, Delimiter="/")
        return tuple(listed["Prefix"].removeprefix(self._prefix).rstrip("/") for listed in prefixes)

    def room(self, folder: str) -> int | None:  # noqa: ARG002 - as in Store
        """Return None, because a bucket has no known limit on its free space."""
        return None

    def read(self, path: str) -> bytes:
        """Return the content of a small object, such as a manifest."""
        with self.reading(path) as file:
            return read_small(file, f"{self._url}/{path}")

    @contextmanager
    def reading(self, path: str) -> Iterator[ReadableFile]:
        """Open an object for reading, and close the connection after the block."""
        download = _ObjectDownload(self, self._prefix + path)
        try:
            download.open()
        except BackupError as error:
            if isinstance(error.__cause__, self._client.exceptions.NoSuchKey):
                raise missing_file_error(f"{self._url}/{path}") from error
            raise
        with closing(download):
            yield download

    @contextmanager
    def writing(self, path: str) -> Iterator[WritableFile]:
        """Upload a new object, which appears when the block ends without an error."""
        folder, _, name = path.rpartition("/")
        if name in self.names(folder):
            raise existing_file_error(f"{self._url}/{path}")
        self.remove_abandoned(folder)
        upload = _ObjectUpload(self, self._prefix + path)
        try:
            yield upload
            upload.complete()
        except BaseException:  # S3 charges for the parts of uploads that nobody aborts
            upload.abort()
            raise

    def put(self, path: str, content: bytes) -> None:
        """Write a small object, replacing any object with that path."""
        self.call("put_object", Key=self._prefix + path, **_body_arguments(content))

    def remove(self, path: str) -> None:
        """Remove an object, if it exists."""
        answer = self.call("delete_object", Key=self._prefix + path)
        # If versioning is suspended, the marker has the version "null", and replaces an object of that version.
        if answer.get("DeleteMarker") and answer.get("VersionId") != "null":
            self._kept_as_version.add(path)

    def space_note(self, removed: str) -> str:
        """Return a note if the bucket keeps this removed object as a version, and no rule is known to delete it."""
        if removed not in self._kept_as_version:
            return ""
        rules = self._lifecycle_rules()
        if any(_deletes_versions(rule, self._prefix + removed) for rule in rules or ()):
            return ""
        rule = {
            "Status": "Enabled",
            "Filter": {"Prefix": self._prefix or f"{removed.partition('/')[0]}/"},
            "NoncurrentVersionExpiration": {"NoncurrentDays": VERSION_DAYS},
            "Expiration": {"ExpiredObjectDeleteMarker": True},
        }
        return versions_note(self._url, rule, has_read_rules=rules is not None)

    def _lifecycle_rules(self) -> list[Any] | None:
        """Return the bucket's lifecycle rules; None if they cannot be read, which needs a permission of its own."""
        try:
            return list(self.call("get_bucket_lifecycle_configuration").get("Rules", ()))
        except BackupError as error:
            return [] if error.found.startswith("NoSuchLifecycleConfiguration") else None

    def remove_abandoned(self, folder: str) -> None:
        """Abort old multipart uploads in a folder. They cost money, and do not appear in the list of objects.

        Errors are ignored, because not every service or bucket policy allows these requests.
        """
        oldest = datetime.now(UTC) - timedelta(seconds=ABANDONED_SECONDS)
        with suppress(BackupError):
            for upload in self._list("list_multipart_uploads", "Uploads", Prefix=f"{self._prefix}{folder}/"):
                if upload["Initiated"] < oldest:
                    self.call("abort_multipart_upload", Key=upload["Key"], UploadId=upload["UploadId"])

    def call(self, method: str, **arguments: Any) -> Any:
        """Send a request for the bucket.

        Raises:
            BackupError: it failed.
        """
        with self.converting_errors():
            return getattr(self._client, method)(Bucket=self._bucket, **arguments)

    def _list(self, method: str, field: str, **arguments: Any) -> Iterator[Any]:
        """Send a paginated list request, and yield the items in `field` of every page."""
        with self.converting_errors():
            for page in self._client.get_paginator(method).paginate(Bucket=self._bucket, **arguments):
                yield from page.get(field, ())

    @contextmanager
    def converting_errors(self) -> Iterator[None]:
        """Convert an error of boto3 in the block to a BackupError, with a remedy if the cause is known."""
        place = f"{self._url} at {self._endpoint}" if self._endpoint else self._url
        try:
            yield
        except exceptions.ClientError as error:
            details = error.response.get("Error", {})
            code = str(details.get("Code", ""))
            actual = f"{code}: {details.get('Message', '')}".rstrip(": ")
            raise BackupError(place, found=actual, remedy=_REMEDIES.get(code, "")) from error
        except exceptions.NoCredentialsError as error:
            raise BackupError(place, found="no credentials are set", remedy=_CREDENTIALS_REMEDY) from error
        except (exceptions.HTTPClientError, exceptions.IncompleteReadError, exceptions.ConnectionError) as error:
            remedy = "check etcd_backup_endpoint and the network, then run again"
            raise BackupError(place, found=str(error), remedy=remedy) from error
        except (exceptions.BotoCoreError, ValueError) as error:
            raise BackupError(place, found=str(error)) from error


class _ObjectDownload:
    """Reads an S3 object. If the connection breaks, the download resumes at the same offset."""

    def __init__(self, store: S3Store, key: str) -> None:
        self._store = store
        self._request = {"Key": key}
        self._offset = 0
        self._body: Any = None

    def open(self) -> None:
        """Request the part of the object that has not been read yet."""
        answer = self._store.call("get_object", **self._request)
        self._request["IfMatch"] = answer["ETag"]  # A resumed download must fail if the object was replaced.
        self._body = answer["Body"]

    def read(self, size: int, /) -> bytes:
        """Return the next bytes."""
        for _ in range(MAX_ATTEMPTS - 1):
            with suppress(BackupError):
                return self._read_next(size)
            self.close()
            self.open()
        return self._read_next(size)

    def close(self) -> None:
        """Close the connection, which may have unread data."""
        self._body.close()

    def _read_next(self, size: int) -> bytes:
        with self._store.converting_errors():
            data: bytes = self._body.read(size)
        self._offset += len(data)
        self._request["Range"] = f"bytes={self._offset}-"
        return data


class _ObjectUpload:
    """Sends an object in parts as its data arrive. The store shows it only when it is complete."""

    def __init__(self, store: S3Store, key: str) -> None:
        self._store = store
        self._object = {"Key": key}
        self._parts: list[dict[str, Any]] = []
        self._unsent = bytearray()

    def write(self, data: bytes, /) -> int:
        """Buffer the data, and upload each part that is full."""
        self._unsent += data
        # For the first 20 GB all parts have the same size, which some services require. Later parts are larger, so that
        # 200 GB fit into the maximum number of parts.
        while len(self._unsent) >= (size := PART_BYTES * (1 + len(self._parts) * 4 // MAX_PARTS)):
            self._send(bytes(memoryview(self._unsent)[:size]))
            del self._unsent[:size]
        return len(data)

    def complete(self) -> None:
        """Upload the remaining data and finish the upload, which makes the object visible."""
        if "UploadId" not in self._object:
            self._store.call("put_object", **self._object, **_body_arguments(self._unsent))
            return
        if self._unsent:
            self._send(bytes(self._unsent))
        self._store.call("complete_multipart_upload", **self._object, MultipartUpload={"Parts": self._parts})

    def abort(self) -> None:
        """Remove the uploaded parts. If the store does not answer, a later backup removes them."""
        if "UploadId" in self._object:
            with suppress(BackupError):
                self._store.call("abort_multipart_upload", **self._object)

    def _send(self, data: bytes) -> None:
        if "UploadId" not in self._object:
            self._object["UploadId"] = self._store.call("create_multipart_upload", **self._object)["UploadId"]
        number = len(self._parts) + 1
        answer = self._store.call("upload_part", **self._object, PartNumber=number, **_body_arguments(data))
        self._parts.append({"PartNumber": number, "ETag": answer["ETag"]})


def _deletes_versions(rule: dict[str, Any], key: str) -> bool:
    """Return whether a lifecycle rule deletes the old versions of an object, which has no tags and one version."""
    conditions = rule.get("Filter", rule)  # Early rules have their prefix at the top.
    conditions = conditions.get("And", conditions)
    expiration = rule.get("NoncurrentVersionExpiration", {})
    return (
        rule.get("Status") == "Enabled"
        and "NoncurrentDays" in expiration
        and not expiration.get("NewerNoncurrentVersions")
        and key.startswith(conditions.get("Prefix") or "")
        and not (conditions.get("Tag") or conditions.get("Tags"))
    )


def _body_arguments(data: bytes | bytearray) -> dict[str, Any]:
    """Return the arguments of a request that sends data.

    Buckets with Object Lock require a checksum, and every store knows Content-MD5:
    https://docs.aws.amazon.com/AmazonS3/latest/userguide/object-lock-managing.html
    """
    checksum = b64encode(hashlib.md5(data, usedforsecurity=False).digest()).decode()
    # A file object is sent in small pieces, each with its own timeout. A bytes object has one timeout for the whole
    # body, which is too short for a slow connection.
    return {"Body": BytesIO(data), "ContentMD5": checksum}
