"""Turns one stored value into an object, with the temporary API server that `decoder.py` starts."""

from __future__ import annotations

import re
import secrets
import threading
import time
from http import HTTPStatus
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlencode

from nornir_etcd.apply.undelete.api import TIMEOUT_SECONDS, ApiResponse, KubernetesClient
from nornir_etcd.etcd.encryption import encryption_of
from nornir_etcd.etcd_client.rpc import call_etcd
from nornir_etcd.model.objects import DEFINITIONS, Body, ObjectId
from nornir_etcd.plan.undelete.unreadable import stored_version, why_unreadable

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

_SERVED_SECONDS = 30.0
"""The time to wait until the temporary API server serves a new CRD."""


class UnreadableValue(Exception):
    """A stored value cannot be decoded. The message gives the reason, and never quotes the value."""


class _SubstituteCrd(NamedTuple):
    """A substitute CRD for the temporary API server, with which it returns custom objects as they are stored.

    It serves each version, and prunes no field. Its conversion webhook is a Service that does not exist. So nothing is
    sent anywhere, and a request for another version than the stored one fails with the name of that version.
    """

    kind: str  # The kind is random, so that a list response shows which CRD has served it. Objects keep their own kind.
    is_namespaced: bool
    versions: tuple[str, ...]

    def body(self, resource: str) -> Body:
        plural, _, group = resource.partition(".")
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        service = {"namespace": "default", "name": self.kind.lower()}
        webhook = {"conversionReviewVersions": ["v1"], "clientConfig": {"service": service}}
        spec = {
            "group": group,
            "scope": "Namespaced" if self.is_namespaced else "Cluster",
            "names": {"plural": plural, "kind": self.kind},
            "versions": [
                {"name": version, "served": True, "storage": version == self.versions[0], "schema": schema}
                for version in self.versions
            ],
            "conversion": {"strategy": "Webhook", "webhook": webhook},
        }
        annotations = {"api-approved.kubernetes.io": "unapproved"}  # Groups below k8s.io need it.
        return {"metadata": {"name": resource, "annotations": annotations}, "spec": spec}

    def has_served(self, answer: ApiResponse) -> bool:
        return answer.body.get("kind") == f"{self.kind}List"


class Decoder:
    """A decoder that writes a value to the temporary etcd, and reads it back through the temporary API server.

    It is thread-safe, and no result depends on what was read before.
    """

    def __init__(self, api: KubernetesClient, etcd: MultiEndpointEtcd3Client, prefix: bytes) -> None:
        self.api = api
        self.etcd = etcd
        self.prefix = prefix
        self._definitions: dict[str, _SubstituteCrd] = {}
        self._lock = threading.Lock()

    def read(self, name: ObjectId, value: bytes, api_version: str) -> Body:
        """Decode a stored value. A custom object keeps its stored version, even if `api_version` differs.

        Raises:
            UnreadableValue: no key decrypts the value, or it is damaged.
            NornirEtcdError: the temporary servers do not answer.
        """
        revision = self._store(name, value)
        request = self._list_custom if name.is_custom else self._list
        answer = request(name, api_version, revision)
        if not answer.is_ok:
            raise UnreadableValue(why_unreadable(answer.status, answer.message, encryption_of(value), self.api.host))
        if not answer.body.get("items"):
            raise UnreadableValue("its name or apiVersion does not match its key in etcd; use another backup")
        kind = answer.body["kind"].removesuffix("List")
        return {"apiVersion": api_version, "kind": kind, **answer.body["items"][0]}

    def _store(self, name: ObjectId, value: bytes) -> int:
        """Write a value to the temporary etcd, and return the revision at which it can be read."""
        if name.is_custom or "." not in name.resource:
            return self._put(name, value)
        # A definition or an APIService must not stay, because it changes what the server serves.
        with self._lock:
            revision = self._put(name, value)
            self._delete(name)
            self._definitions.pop(name.name, None)
        return revision

    def _put(self, name: ObjectId, value: bytes) -> int:
        put = {"request_put": {"key": name.key(self.prefix), "value": value}}
        return int(call_etcd(self.etcd, "KV/Txn", TIMEOUT_SECONDS, success=[put]).header.revision)

    def _delete(self, name: ObjectId) -> None:
        call_etcd(
            self.etcd, "KV/Txn", TIMEOUT_SECONDS, success=[{"request_delete_range": {"key": name.key(self.prefix)}}]
        )

    def _list(self, name: ObjectId, api_version: str, revision: int) -> ApiResponse:
        """Read one object at an exact revision, which only a list can do.

        The server's own controllers change or remove some objects at once, such as a definition that is being deleted.
        """
        selector = "metadata.name=" + re.sub(r"[\\,=]", r"\\\g<0>", name.name)
        query = urlencode({"fieldSelector": selector, "resourceVersion": revision, "resourceVersionMatch": "Exact"})
        return self.api.get(f"{name._replace(name='').url(api_version)}?{query}")

    def _list_custom(self, name: ObjectId, api_version: str, revision: int) -> ApiResponse:
        group, _, version = api_version.partition("/")
        end = time.monotonic() + TIMEOUT_SECONDS
        while time.monotonic() < end:
            definition = self._serve(name, version)
            answer = self._list(name, f"{group}/{version}", revision)
            with self._lock:
                is_replaced = self._definitions.get(name.resource) != definition
            stored = stored_version(answer.message, group) or version
            if definition.has_served(answer) or (stored == version and not is_replaced):
                return answer
            version = stored
        raise self._not_served_error(name)

    def _serve(self, name: ObjectId, version: str) -> _SubstituteCrd:
        """Make the temporary server serve a custom object's resource in this version, and return the substitute CRD."""
        with self._lock:
            present = self._definitions.get(name.resource)
            versions = present.versions if present and present.is_namespaced == bool(name.namespace) else ()
            if present and version in versions:
                return present
            definition = _SubstituteCrd(f"Stored{secrets.token_hex(8)}", bool(name.namespace), (version, *versions))
            self._definitions.pop(name.resource, None)
            self._create(name, definition)
            self._definitions[name.resource] = definition
            return definition

    def _create(self, name: ObjectId, definition: _SubstituteCrd) -> None:
        self._delete(ObjectId(DEFINITIONS, "", name.resource))
        collection = ObjectId(DEFINITIONS, "", "").url("apiextensions.k8s.io/v1")
        answer = self.api.create(collection, definition.body(name.resource))
        if not answer.is_ok and answer.status != HTTPStatus.CONFLICT:  # A request may arrive twice.
            raise self._not_served_error(name)
        api_version = f"{name.resource.partition('.')[2]}/{definition.versions[0]}"
        end = time.monotonic() + _SERVED_SECONDS
        while not definition.has_served(self._list(name, api_version, 1)):  # The first revision has no values.
            if time.monotonic() > end:
                raise self._not_served_error(name)
            time.sleep(0.05)

    def _not_served_error(self, name: ObjectId) -> UnreadableValue:
        return UnreadableValue(f"the temporary API server on {self.api.host} does not serve {name.resource}")
