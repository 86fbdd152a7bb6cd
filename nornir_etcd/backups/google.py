"""Stores backups in a bucket of Google Cloud Storage."""

import logging
import os
from contextlib import suppress
from datetime import datetime, timedelta
from http import HTTPStatus
from typing import Any

import aiohttp
from gcsfs.core import GCSFileSystem  # gcsfs's default class also asks a second API, with another permission.
from gcsfs.retry import HttpError
from google.auth.exceptions import DefaultCredentialsError, GoogleAuthError

from nornir_etcd.backups import cloud
from nornir_etcd.backups.cloud import NETWORK_REMEDY, CloudStore, Failure
from nornir_etcd.backups.files import VERSION_DAYS, versions_note
from nornir_etcd.exceptions import BackupError

_CREDENTIALS_REMEDY = (
    "run `gcloud auth application-default login`, or name a valid key file in GOOGLE_APPLICATION_CREDENTIALS"
)
_ACCESS_REMEDY = "allow listing, reading, creating and deleting the bucket's objects (the role Storage Object User)"
_VERSION_CONDITIONS = frozenset({"age", "daysSinceNoncurrentTime", "isLive", "matchesPrefix", "matchesStorageClass"})
"""The conditions of a lifecycle rule that a removed backup meets in time. It never gets newer versions, for example."""

# gcsfs logs the URL of an upload, with which anyone can write to that file. GCSFS_DEBUG still shows its log.
logging.getLogger("gcsfs").propagate = False


class GoogleStore(CloudStore):
    """A backup store at gs://BUCKET/PREFIX, with Google's Application Default Credentials."""

    def _connect(self) -> Any:
        # For its usage statistics, gcsfs would ask the machine's metadata server, whatever the credentials are.
        os.environ.setdefault("GCSFS_NO_TELEMETRY", "true")
        endpoint = self._endpoint or os.environ.get("STORAGE_EMULATOR_HOST")
        is_emulator = endpoint and not endpoint.lower().startswith("https://")  # A token is never sent in plain text.
        return GCSFileSystem(
            # Without a method, gcsfs would continue anonymously if it finds no credentials.
            token="anon" if is_emulator else "google_default",
            access="read_write",
            endpoint_url=self._endpoint,
            requests_timeout=aiohttp.ClientTimeout(
                total=cloud.REQUEST_SECONDS, sock_connect=cloud.CONNECT_SECONDS, sock_read=cloud.READ_SECONDS
            ),
            **cloud.FILE_SYSTEM_OPTIONS,
        )

    def _require_bucket(self, key: str) -> None:
        try:
            self._first_objects(key)
        except FileNotFoundError:
            remedy = "create the bucket, or correct etcd_backup_store"
            raise self._error(f"the bucket {self._bucket} does not exist", remedy) from None

    def _explain(self, error: Exception) -> Failure:
        if isinstance(error, DefaultCredentialsError) and not os.environ.get("GOOGLE_APPLICATION_CREDENTIALS"):
            return Failure("no credentials were found", _CREDENTIALS_REMEDY)
        if isinstance(error, DefaultCredentialsError):  # Its message quotes the variable, which may be the key itself.
            return Failure("GOOGLE_APPLICATION_CREDENTIALS names no file with credentials", _CREDENTIALS_REMEDY)
        if isinstance(error, HttpError):
            return Failure(str(error), _CREDENTIALS_REMEDY if error.code == HTTPStatus.UNAUTHORIZED else "", error.code)
        if isinstance(error, aiohttp.ClientError | GoogleAuthError):
            return Failure(str(error), NETWORK_REMEDY)
        if str(error).startswith("Forbidden"):  # gcsfs has no class for it. The first line only has the URL.
            return Failure(f"access is denied: {str(error).partition('\n')[2]}", _ACCESS_REMEDY)
        return Failure(str(error))

    def _kept_note(self, key: str, rule_prefix: str) -> str:
        if any(kept["name"] == key for kept in self._first_objects(key, versions="true")):
            rules = self._lifecycle_rules()
            if any(_deletes_versions(rule, key) for rule in rules or ()):
                return ""
            condition = {"daysSinceNoncurrentTime": VERSION_DAYS, "matchesPrefix": [rule_prefix]}
            rule = {"action": {"type": "Delete"}, "condition": condition}
            return versions_note(self.place, rule, has_read_rules=rules is not None)
        for kept in self._first_objects(key, softDeleted="true"):
            if kept["name"] == key:
                time = datetime.fromisoformat(kept["hardDeleteTime"]) - datetime.fromisoformat(kept["softDeleteTime"])
                return cloud.soft_delete_note(self.place, round(time / timedelta(days=1)))
        return ""

    def _lifecycle_rules(self) -> list[Any] | None:
        """Return the bucket's lifecycle rules; None if they cannot be read, which needs a permission of its own."""
        with suppress(BackupError), self._converting_errors():
            bucket = self._files.call("GET", "b/{}", self._bucket, json_out=True)
            return list(bucket.get("lifecycle", {}).get("rule", ()))
        return None

    def _first_objects(self, prefix: str, **query: str) -> list[Any]:
        """Return the first page of the objects with a prefix."""
        page = self._files.call("GET", "b/{}/o", self._bucket, prefix=prefix, maxResults=10, json_out=True, **query)
        return list(page.get("items", ()))


def _deletes_versions(rule: dict[str, Any], key: str) -> bool:
    """Return whether a lifecycle rule deletes the old version of a removed object."""
    condition = rule.get("condition", {})
    return (
        rule.get("action", {}).get("type") == "Delete"
        and condition.keys() <= _VERSION_CONDITIONS
        and not condition.get("isLive")
        and key.startswith(tuple(condition.get("matchesPrefix") or [""]))
    )
