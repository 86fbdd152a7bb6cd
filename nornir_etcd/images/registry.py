"""A client for a registry: the part of the OCI distribution API that uploads images.

API: https://github.com/opencontainers/distribution-spec/blob/v1.1.0/spec.md. Tokens:
https://distribution.github.io/distribution/spec/auth/token/. The standard library's HTTP client is enough for these few
calls. Registry libraries (docker, oras) would add a second HTTP stack, and none of them can resume an upload.
Proxy settings in environment variables are ignored.
"""

from __future__ import annotations

import json
import re
import ssl
import time
from base64 import b64encode
from collections.abc import Callable, Iterable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, field
from email.message import Message
from functools import partial
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from pathlib import Path
from socket import socket
from typing import Any, NamedTuple
from urllib.parse import SplitResult, urlencode, urljoin, urlsplit

from nornir_etcd.etcd_client.connection import FILES_REMEDY, load_pem_file
from nornir_etcd.etcd_client.https import BoundedReader
from nornir_etcd.exceptions import ImageError, PkiError
from nornir_etcd.pki.certificate import only_certificates
from nornir_etcd.settings.problems import short_repr

TIMEOUT_SECONDS = 60.0
"""Seconds to wait for data from a registry."""
MAX_RESPONSE_BYTES = 1024 * 1024
"""Maximum bytes to read from a response."""
_EXCHANGE_ERRORS = (OSError, HTTPException, ValueError, OverflowError, MemoryError)
"""Errors from a broken connection or an invalid response. The last two come from a length that exceeds the memory."""
_PARTIAL_CONTENT = 206
_UNAUTHORIZED = 401
_DENIED_STATUSES = {_UNAUTHORIZED, 403}
_API_HOSTS = {"docker.io": "registry-1.docker.io"}
"""Hosts of registries that have another name in references (DefaultHost in core/remotes/docker/registry.go of
containerd)."""
Body = bytes | Callable[[], Iterable[bytes]]
"""The body of a request. A large body is a function that returns its chunks, so that the request can be repeated."""
_PARAMETER = r'\b(\w{1,40})="([^"]*)"'
_TITLE = rb"(?i)<title[^<>]{0,200}>([^<]{1,80})"


class Interrupted(ImageError):
    """A registry stopped responding. The request may be repeated."""


class RegistryAnswer(NamedTuple):
    """An HTTP response from a registry, its token service or its blob storage."""

    url: str
    """The URL without its query, for errors. Registries keep state in the query."""
    status: int
    headers: Message
    body: bytes

    @property
    def is_html(self) -> bool:
        """Whether the response is an HTML page. Redirects do not count, because some registries add HTML to them."""
        if self.status == _PARTIAL_CONTENT:  # a part of a layer can begin with any byte
            return False
        kind = str(self.headers.get("Content-Type", "")).lower()
        return not self.is_redirect and (kind.startswith("text/html") or self.body.lstrip()[:1] == b"<")

    @property
    def is_redirect(self) -> bool:
        """Whether the response redirects the client, for example to the registry's blob storage."""
        return self.status in {301, 302, 303, 307, 308}

    @property
    def body_excerpt(self) -> str:
        """The first characters of the body, if they are text."""
        text = " ".join(self.body[:200].decode(errors="replace").split())
        if not text:
            return "nothing"
        return text if text.isprintable() else "no text"

    @property
    def errors(self) -> str:
        """The registry's error codes and messages as one line, or the start of the body if it has no list of errors."""
        try:
            errors = json.loads(self.body)["errors"]
            lines = [f"{error.get('code', '')} {error.get('message', '')}".strip() for error in errors]
        except ValueError, LookupError, TypeError, AttributeError, RecursionError:
            return self.body_excerpt
        return "; ".join(lines)[:200] or "no reason"

    def require_status(self, *statuses: int) -> RegistryAnswer:
        """Return the response if it has one of these statuses.

        Raises:
            ImageError: it has another status; the message contains the registry's errors.
        """
        if self.status in statuses:
            return self
        expected = f"status {' or '.join(map(str, statuses))}"
        actual = f"{self.status}: {self.errors}"
        raise ImageError(self.url, expected=expected, found=actual, remedy="check the registry's log")


@dataclass(frozen=True)
class RegistryLogin:
    """A registry user.

    Args:
        user: the user name.
        password: never shown.
    """

    user: str
    password: str = field(repr=False)

    @property
    def basic(self) -> str:
        """The header for Basic authentication (RFC 7617)."""
        return f"Basic {b64encode(f'{self.user}:{self.password}'.encode()).decode()}"


class Registry:
    """A registry, and one connection to it. Connects at the first request, and again if the connection has broken.

    Not thread-safe.

    Args:
        address: host or host:port.
        ca: file with the trusted CAs; None for the system's CAs.
        login: the user; None for anonymous access.
        plain_http: connect without TLS.

    Raises:
        ImageError: the CA file cannot be used.
    """

    def __init__(
        self, address: str, *, ca: Path | None = None, login: RegistryLogin | None = None, plain_http: bool = False
    ) -> None:
        address = _API_HOSTS.get(address, address)
        self.base = f"{'http' if plain_http else 'https'}://{address}"
        self.takes_chunks = True
        """Whether to try chunked uploads. `images.push` sets it to False once the registry has rejected a chunk."""
        self._ca = ca
        self._login = login
        self._authorization: Mapping[str, str] = {}
        host = urlsplit(self.base)
        kind = HTTPConnection if plain_http else partial(HTTPSConnection, context=_tls_context(ca))
        self._connection = kind(host.hostname or "", host.port, timeout=TIMEOUT_SECONDS)

    def close(self) -> None:
        """Close the connection, if it is open."""
        self._connection.close()

    def check(self) -> None:
        """Check that this is a registry, and that it accepts the login.

        Raises:
            ImageError: it is not a registry, is unreachable, has an untrusted certificate, or rejects the login.
        """
        answer = self.ask("GET", "/v2/")
        try:
            json.loads(answer.body or b"{}")
        except ValueError, RecursionError:
            raise _unexpected_response_error(answer.url, "the API of a registry", answer.body_excerpt) from None
        answer.require_status(200)

    def ask(self, method: str, target: str, body: Body = b"", headers: Mapping[str, str] = {}) -> RegistryAnswer:
        """Send a request, with a login if the registry asks for one.

        Args:
            method: HTTP method.
            target: path and query.
            body: request body.
            headers: additional headers.

        Raises:
            Interrupted: the connection broke, or there was no response in time.
            ImageError: the registry is unreachable or rejects the login, or the response is an HTML page.
        """
        answer = self.request(method, target, body, {**headers, **self._authorization})
        if answer.status == _UNAUTHORIZED and not answer.is_html:
            self._authorization = {"Authorization": self._authorize(answer)}
            answer = self.request(method, target, body, {**headers, **self._authorization})
        if answer.is_html:
            title = re.search(_TITLE, answer.body)
            words = f", '{' '.join(title[1].decode(errors='replace').split())}'" if title else ""
            raise _unexpected_response_error(
                answer.url, "the API of a registry", f"HTML with status {answer.status}{words}"
            )
        if answer.status in _DENIED_STATUSES:
            raise self._login_error(answer.url, answer)
        return answer

    def request(self, method: str, target: str, body: Body = b"", headers: Mapping[str, str] = {}) -> RegistryAnswer:
        """Send a request without a login, and return the response with any status.

        Raises:
            Interrupted: the connection broke, or there was no response in time.
            ImageError: the server cannot be reached.
        """
        was_open = self._connection.sock is not None
        try:
            return self._exchange(method, target, body, headers)
        except Interrupted:
            # The server may have closed an idle connection. So requests that change nothing are repeated.
            if not was_open or method not in {"GET", "HEAD"}:
                raise
            return self._exchange(method, target, body, headers)

    def _exchange(self, method: str, target: str, body: Body, headers: Mapping[str, str]) -> RegistryAnswer:
        connection = self._connection
        is_sent = True
        try:
            if connection.sock:
                connection.sock.settimeout(TIMEOUT_SECONDS)
            content = body() if callable(body) else body or None
            try:
                connection.request(method, target, content, {**headers, "User-Agent": "nornir-etcd"})
            except BrokenPipeError, ConnectionResetError:
                if connection.sock is None:
                    raise
                is_sent = False  # the server may have answered before it has read the whole body
            bounded = BoundedReader(connection.sock, time.monotonic() + TIMEOUT_SECONDS)
            connection.response_class = partial(_response, bounded)  # type: ignore[assignment]  # it is only ever called
            response = connection.getresponse()
            url = f"{self.base}{target.partition('?')[0]}"
            answer = RegistryAnswer(url, response.status, response.headers, response.read(MAX_RESPONSE_BYTES))
        except _EXCHANGE_ERRORS as error:
            connection.close()
            raise self._connection_error(error) from error
        # Close the connection, or the unread rest of this exchange would be mistaken for the next response.
        if not (response.isclosed() and is_sent):
            connection.close()
        return answer

    def _connection_error(self, error: Exception) -> ImageError:
        """Return the error for a connection that failed or broke."""
        if isinstance(error, ssl.SSLCertVerificationError):
            cause = f"its certificate is not trusted: {error.verify_message}"
            remedy = "pass its CA with --ca, and use a name of the registry that is in its certificate"
            return ImageError(self.base, found=cause, remedy=remedy)
        # After a failed write, OpenSSL's end of file arrives as a plain SSLError.
        has_ended = isinstance(error, (ssl.SSLEOFError, ssl.SSLZeroReturnError)) or "UNEXPECTED_EOF" in str(error)
        if isinstance(error, ssl.SSLError) and not has_ended:
            actual = "it answers without TLS" if "WRONG_VERSION" in (error.reason or "") else str(error.reason or error)
            remedy = "check the port; --plain-http connects without TLS"
            return ImageError(self.base, found=f"the TLS handshake failed: {actual}", remedy=remedy)
        if isinstance(error, TimeoutError):
            return Interrupted(self.base, found=f"no answer within {TIMEOUT_SECONDS:g} s")
        message = " ".join(str(getattr(error, "strerror", None) or error).split())[:200].lower()
        message = message or type(error).__name__.lower()
        if isinstance(error, (ConnectionError, ssl.SSLError)) or not isinstance(error, OSError):
            return Interrupted(self.base, found=f"no answer from a registry: {message}")
        remedy = "check its name and address; without DNS, add the name to /etc/hosts"
        return ImageError(self.base, found=f"cannot connect: {message}", remedy=remedy)

    def upload_target(self, target: str, location: str) -> str:
        """Resolve the Location header of an upload against the request's target, and return its path and query.

        Raises:
            ImageError: it redirects to another host.
        """
        url = resolve_url(f"{self.base}{target}", location)
        if url.hostname != urlsplit(self.base).hostname:
            raise _unexpected_response_error(
                self.base, "an upload to the same host", f"one to {url.scheme}://{url.netloc}"
            )
        return path_and_query(url)

    def _authorize(self, answer: RegistryAnswer) -> str:
        """Return the authorization header that the registry requires.

        Raises:
            ImageError: it requires a login and there is none, or an unsupported type of login.
        """
        challenges = [str(header) for header in answer.headers.get_all("WWW-Authenticate") or ()]
        for challenge in challenges:
            if challenge.lower().startswith("bearer "):
                return f"Bearer {self._fetch_token(answer.url, dict(re.findall(_PARAMETER, challenge)))}"
        if not any(challenge.lower().startswith("basic") for challenge in challenges):
            raise _unexpected_response_error(
                answer.url, "Basic or Bearer authentication", ", ".join(challenges) or "neither"
            )
        if not self._login or self._login.basic in self._authorization.values():
            raise self._login_error(answer.url, answer)
        return self._login.basic

    def _fetch_token(self, url: str, challenge: Mapping[str, str]) -> str:
        """Return a token from the service that the registry names."""
        location = challenge.get("realm", "")
        scheme = location.partition("://")[0].lower()
        if scheme != "https" and not (scheme == "http" and self.base.startswith("http:")):
            raise _unexpected_response_error(url, "a token service over https", location or "none")
        realm = resolve_url(url, location)
        query = urlencode({name: challenge[name] for name in ("service", "scope") if name in challenge})
        target = f"{realm.path or '/'}?{'&'.join(filter(None, (realm.query, query)))}"
        headers = {"Authorization": self._login.basic} if self._login else {}
        with closing(Registry(realm.netloc, ca=self._ca, plain_http=realm.scheme == "http")) as service:
            answer = service.request("GET", target, headers=headers)
        if answer.status in _DENIED_STATUSES:
            raise self._login_error(url, answer)
        try:
            content = json.loads(answer.body)
            return str(content.get("token") or content["access_token"])
        except ValueError, KeyError, AttributeError, RecursionError:
            actual = f"status {answer.status}: {answer.body_excerpt}"
            raise ImageError(realm.geturl(), expected="a token", found=actual, remedy="check its log") from None

    def _login_error(self, url: str, answer: RegistryAnswer) -> ImageError:
        expected = "a login"
        actual = "none"
        remedy = "pass --user, and the password with --password-env or at the prompt"
        if self._login:
            expected = f"push access for {self._login.user}"
            actual = f"refused: {answer.errors}"
            remedy = "check user and password, and the rights of the user in the project"
        return ImageError(url, expected=expected, found=actual, remedy=remedy)


def _tls_context(ca: Path | None) -> ssl.SSLContext:
    try:
        context = ssl.create_default_context(
            cadata=load_pem_file("", str(ca), only_certificates).decode() if ca else None
        )
    except PkiError as error:
        remedy = error.remedy.replace(
            FILES_REMEDY, ""
        )  # That part of the remedy only applies to files in an inventory.
        raise ImageError(f"--ca {ca}", expected="certificates as PEM", found=error.found, remedy=remedy) from error
    except ssl.SSLError as error:
        raise ImageError(f"--ca {ca}", expected="certificates as PEM", found=str(error.reason)) from error
    # Container runtimes accept a certificate without key identifiers, which Python's default refuses.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    return context


def resolve_url(request_url: str, location: str) -> SplitResult:
    """Resolve a URL from a registry's response, such as a redirect, against the URL of the request.

    Raises:
        ImageError: the result is not a valid HTTP or HTTPS URL. The message omits the query, which may be signed.
    """
    with suppress(ValueError):  # urlsplit raises it for an invalid port or IPv6 address.
        url = urlsplit(urljoin(request_url, location))
        if url.scheme in {"http", "https"} and re.fullmatch(r"[\w.:-]+", url.hostname or "") and url.port != 0:
            return url
    raise _unexpected_response_error(
        request_url.partition("?")[0], "an HTTP or HTTPS URL", short_repr(location.partition("?")[0])
    )


def path_and_query(url: SplitResult) -> str:
    """Return the path and query of a URL, as they appear in an HTTP request line."""
    return f"{url.path}?{url.query}" if url.query else url.path


def _unexpected_response_error(url: str, expected: str, actual: str) -> ImageError:
    remedy = "check address and port of the registry, and any proxy in front of it"
    return ImageError(url, expected=expected, found=actual, remedy=remedy)


def _response(bounded: BoundedReader, _socket: socket, **options: Any) -> HTTPResponse:
    """Return a response that is read within limits of bytes and time, even if data arrives slowly."""
    return HTTPResponse(bounded, **options)  # type: ignore[arg-type]  # it only needs makefile
