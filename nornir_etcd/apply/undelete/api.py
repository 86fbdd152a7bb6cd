"""Sends requests to an API server, through the SSH session of a host."""

import json
import re
import ssl
import threading
import time
from dataclasses import dataclass, field
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException

from nornir_etcd.exceptions import StepFailed, one_line
from nornir_etcd.model.objects import Body, Catalogue, discovered_resources
from nornir_etcd.plan.undelete.managers import MANAGER
from nornir_etcd.ssh.tunnel import Tunnel

THREADS = 8
"""The number of concurrent requests. An API server allows administrators far more."""
TIMEOUT_SECONDS = 70.0
"""The time to wait for a response. An API server gives up after 60 seconds (--request-timeout)."""
START_SECONDS = 30.0
"""Seconds to wait for an API server that is starting."""
READY_PATH = "/readyz"
_LIVE_PATH = "/livez"
"""The probe that passes if a server has started and reaches etcd. /readyz would also fail for one unreadable object."""
_NOT_LIVE = (HTTPStatus.FORBIDDEN, HTTPStatus.INTERNAL_SERVER_ERROR)
_MAX_ATTEMPTS = 4
_BUSY = (HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.BAD_GATEWAY, HTTPStatus.SERVICE_UNAVAILABLE)
_JSON = "application/json"
_DISCOVERY = ",".join(f"{_JSON};g=apidiscovery.k8s.io;v={name};as=APIGroupDiscoveryList" for name in ("v2", "v2beta1"))
ACCEPT_METADATA = f"{_JSON};g=meta.k8s.io;v=v1;as=PartialObjectMetadataList"
"""The Accept header that lists only the metadata of objects."""


@dataclass(frozen=True)
class ApiResponse:
    """An API server's response: the HTTP status, and the JSON body with an object or a Status."""

    status: int
    body: Body = field(repr=False)

    @property
    def is_ok(self) -> bool:
        """Whether the request has succeeded."""
        return self.status < HTTPStatus.MULTIPLE_CHOICES

    @property
    def message(self) -> str:
        """The error message of a failed request, in one line. It may quote the object, including secrets."""
        return " ".join(str(self.body.get("message") or f"HTTP {self.status}").split())


@dataclass(frozen=True)
class ApiServerAccess:
    """The address and credentials with which a host reaches an API server.

    Attributes:
        host: the name of the host from which the connection is made.
        address: the server's address, which must be in its certificate.
        port: the server's port.
        context: the TLS context that verifies the server and holds the client's certificate.
        token: the bearer token of a client without a certificate.
    """

    host: str
    address: str
    port: int
    context: ssl.SSLContext
    token: str = field(default="", repr=False)


class KubernetesClient:
    """A thread-safe client for the Kubernetes API. It reuses its connections, which end with the SSH tunnel."""

    def __init__(self, server: ApiServerAccess, tunnel: Tunnel) -> None:
        self.host = server.host
        self._server = server
        self._tunnel = tunnel
        self._idle: list[HTTPConnection] = []
        self._lock = threading.Lock()

    def close(self) -> None:
        """Close the idle connections."""
        with self._lock:
            while self._idle:
                self._idle.pop().close()

    def get(self, path: str, accept: str = _JSON) -> ApiResponse:
        """Send a GET request, and return the response even if its status is an error."""
        return self._send("GET", path, None, {"Accept": accept})

    def find(self, path: str, accept: str = _JSON) -> Body | None:
        """Read the object or list at a path; return None if it does not exist.

        Raises:
            StepFailed: the request has failed in another way than with HTTP 404.
        """
        answer = self.get(path, accept)
        if answer.is_ok or answer.status == HTTPStatus.NOT_FOUND:
            return answer.body if answer.is_ok else None
        raise StepFailed(f"the API server did not return {path}", host=self.host, found=answer.message)

    def create(self, path: str, body: Body) -> ApiResponse:
        """Create an object in a collection."""
        return self._send("POST", f"{path}?fieldManager={MANAGER}", body, {"Content-Type": _JSON})

    def update(self, path: str, body: Body) -> ApiResponse:
        """Replace an object, unless it has changed since the resourceVersion of the body."""
        return self._send("PUT", f"{path}?fieldManager={MANAGER}", body, {"Content-Type": _JSON})

    def patch(self, path: str, changes: Body, manager: str = MANAGER) -> ApiResponse:
        """Send a merge patch. If `changes` has a resourceVersion, the object must not have changed since."""
        headers = {"Content-Type": "application/merge-patch+json"}
        return self._send("PATCH", f"{path}?fieldManager={manager}", changes, headers)

    def catalogue(self) -> Catalogue:
        """Read the resources that the API server stores, from its aggregated discovery.

        Raises:
            StepFailed: the server does not list them.
        """
        lists = [self.find(path, _DISCOVERY) or {} for path in ("/api", "/apis")]
        if any(groups.get("kind") != "APIGroupDiscoveryList" for groups in lists):
            raise StepFailed(
                "the API server is older than Kubernetes 1.27", host=self.host, remedy="use `nornir-etcd restore`"
            )
        return Catalogue(tuple(resource for groups in lists for resource in discovered_resources(groups)))

    def _send(self, method: str, path: str, body: Body | None, headers: dict[str, str]) -> ApiResponse:
        """Send a request, and retry if the connection fails or the server is busy. All requests are safe to repeat.

        Raises:
            StepFailed: the server does not answer, or does not work.
            RemoteError: the host cannot connect to it.
        """
        payload = None if body is None else _encode_like_go(body)
        reason = ""
        for attempt in range(_MAX_ATTEMPTS):
            time.sleep(max(0, attempt - 1))
            try:
                answer = self._exchange(method, path, payload, headers)
            except (OSError, HTTPException) as error:
                reason = one_line(error)
                self.close()  # The idle connections are just as old, and may be broken too.
                if isinstance(error, (TimeoutError, ssl.SSLCertVerificationError)):
                    break
                continue
            if answer.status not in _BUSY or attempt == _MAX_ATTEMPTS - 1:
                return answer
        raise self._failure("does not answer", reason)

    def _failure(self, words: str, found: str) -> StepFailed:
        problem = f"the API server at {self._server.address}:{self._server.port} {words}"
        return StepFailed(problem, host=self.host, found=found, remedy="check it, and run the same command again")

    def _exchange(self, method: str, path: str, payload: bytes | None, headers: dict[str, str]) -> ApiResponse:
        with self._lock:
            connection = self._idle.pop() if self._idle else None
        connection = connection or (self._connect() if path == READY_PATH else self._connect_when_live())
        answer = self._request(connection, method, path, payload, headers)
        if connection.sock is not None:
            self._idle.append(connection)
        return answer

    def _request(
        self, connection: HTTPConnection, method: str, path: str, payload: bytes | None, headers: dict[str, str]
    ) -> ApiResponse:
        """Send one request. If the server closes the connection after its response, `connection.sock` becomes None."""
        headers = {"Accept": _JSON, "User-Agent": "nornir-etcd", **headers}
        if self._server.token:
            headers["Authorization"] = f"Bearer {self._server.token}"
        try:
            connection.request(method, path, payload, headers)
            response = connection.getresponse()
            content = response.read()
        except BaseException:
            # Whatever has interrupted the exchange, the rest of its response must not be read as the next one.
            connection.close()
            raise
        try:
            body = json.loads(content)
        except ValueError:
            body = {}
        return ApiResponse(response.status, body if isinstance(body, dict) else {})

    def _connect_when_live(self) -> HTTPConnection:
        """Connect once the server has finished starting. Until then, it forbids everything or lacks resources.

        Each connection is checked, because one address may lead to several servers.

        Raises:
            StepFailed: no server is live within `START_SECONDS`.
        """
        end = time.monotonic() + START_SECONDS
        while True:
            connection = self._connect()
            status = self._request(connection, "GET", _LIVE_PATH, None, {}).status
            if status not in _NOT_LIVE:
                return connection if connection.sock is not None else self._connect()
            connection.close()
            if time.monotonic() > end:
                raise self._failure("is still starting, or does not reach etcd", f"HTTP {status} for {_LIVE_PATH}")
            time.sleep(0.5)

    def _connect(self) -> HTTPConnection:
        server = self._server
        connection = HTTPConnection(server.address, server.port)
        connection.auto_open = False  # A reconnect would come from this machine, and without TLS.
        with self._tunnel.dial(server.address, server.port, TIMEOUT_SECONDS) as plain:
            connection.sock = server.context.wrap_socket(plain, server_hostname=server.address)
        return connection


def _encode_like_go(body: Body) -> bytes:
    """Encode a body as JSON with the same bytes as Go's encoding/json.

    A ControllerRevision keeps its data as it was sent, and controllers compare that byte by byte with their template.
    """
    text = json.dumps(body, ensure_ascii=False, separators=(",", ":"))
    return re.sub(r"[<>&\u2028\u2029\ud800-\udfff]", lambda match: f"\\u{ord(match[0]):04x}", text).encode()
