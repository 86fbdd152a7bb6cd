"""How a registry is asked: one connection that opens again, logins, and answers that are none of a registry."""

from __future__ import annotations

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import ImageError
from nornir_etcd.images.programs import _get
from nornir_etcd.images.reference import parse_reference
from nornir_etcd.images.registry import Interrupted, Registry, RegistryLogin

if TYPE_CHECKING:
    from collections.abc import Iterator

LOGIN = RegistryLogin("pusher", "PASS-NOT-SHOWN")


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    connections = 0

    def setup(self) -> None:
        type(self).connections += 1
        super().setup()

    def do_GET(self) -> None:
        name, _, _ = self.path.strip("/").partition("?")
        authorization = self.headers.get("Authorization", "")
        base = f"http://127.0.0.1:{self.server.server_address[1]}"
        challenges = {"basic": "Basic", "bearer": f'Bearer realm="{base}/token",service="test",scope="push"'}
        if name == "token":
            assert self.path == "/token?service=test&scope=push"
            self.answer(200 if authorization == LOGIN.basic else 401, {"token": "abc"})
        elif name in challenges and authorization not in {LOGIN.basic, "Bearer abc"}:
            self.answer(401, {"errors": [{"code": "UNAUTHORIZED"}]}, **{"WWW-Authenticate": challenges[name]})
        elif name == "last":  # closes without notice, as a server does with a connection that is idle
            self.answer(200, {})
            self.close_connection = True
        elif name == "cut":
            self.close_connection = True
        elif name == "moved":  # as Go's http.Redirect answers
            page = '<a href="/v2/">Temporary Redirect</a>.'
            self.answer(307, page, Location="/v2/", **{"Content-Type": "text/html; charset=utf-8"})
        elif name == "redirect":
            self.answer(307, {}, Location=self.headers["Named"])
        elif name == "realm":
            self.answer(401, {}, **{"WWW-Authenticate": f'Bearer realm="{self.headers["Named"]}"'})
        elif name == "page":
            self.answer(200, "<title>Sign in</title>")
        else:
            self.answer(404, {"errors": [{"code": "NAME_UNKNOWN", "message": "no such name"}]})

    do_POST = do_GET  # noqa: N815 - http.server's name

    def answer(self, status: int, content: object, **headers: str) -> None:
        body = content.encode() if isinstance(content, str) else json.dumps(content).encode()
        self.send_response(status)
        for name, value in {**headers, "Content-Length": str(len(body))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        """Print nothing."""


@pytest.fixture
def address() -> Iterator[str]:
    Handler.connections = 0
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield f"127.0.0.1:{server.server_address[1]}"
        server.shutdown()
        thread.join()


@pytest.fixture
def registry(address: str) -> Iterator[Registry]:
    made = Registry(address, login=LOGIN, plain_http=True)
    yield made
    made.close()


def test_one_connection_serves_many_requests_and_opens_again(registry: Registry) -> None:
    assert [registry.ask("GET", "/a").status for _ in range(3)] == [404] * 3
    assert Handler.connections == 1
    registry.ask("GET", "/last")
    assert registry.ask("GET", "/a").status == 404
    assert Handler.connections == 2
    registry.ask("GET", "/last")
    with pytest.raises(Interrupted):
        registry.ask("POST", "/a", b"never sent twice")
    assert registry.ask("POST", "/a", b"x").status == 404


@pytest.mark.parametrize("kind", ["basic", "bearer"])
def test_a_login_is_sent_when_the_registry_asks_for_it(registry: Registry, address: str, kind: str) -> None:
    assert registry.ask("GET", f"/{kind}").status == 404
    nobody = Registry(address, plain_http=True)
    with pytest.raises(ImageError, match=f"^{registry.base}/{kind}: .*login.*--user"):
        nobody.ask("GET", f"/{kind}")
    nobody.close()


def test_a_redirect_is_followed_even_with_a_page_for_people(registry: Registry) -> None:
    assert registry.ask("GET", "/moved").status == 307


def test_docker_io_is_reached_at_its_own_host() -> None:
    """Nothing is sent."""
    assert Registry("docker.io").base == "https://registry-1.docker.io"
    assert parse_reference("docker.io/etcd:1").path == "library/etcd"
    assert parse_reference("docker.io/team/etcd:1").path == "team/etcd"
    assert parse_reference("localhost:5000/etcd:1").path == "etcd"


def test_what_is_no_answer_of_a_registry_is_refused_in_a_line(registry: Registry) -> None:
    with pytest.raises(ImageError, match=r"HTML.*200.*'Sign in'"):
        registry.ask("GET", "/page")
    with pytest.raises(Interrupted, match=r"no answer from a registry"):
        registry.ask("GET", "/cut")
    with pytest.raises(ImageError, match=r"/v2/: .*200.*404: NAME_UNKNOWN no such name"):
        registry.check()
    with pytest.raises(ImageError, match=r"same host.*http://other"):
        registry.upload_target("/v2/", "http://other/v2/")
    assert registry.upload_target("/v2/a/", "b?c=d") == "/v2/a/b?c=d"


@pytest.mark.parametrize("url", ["http://127.0.0.1:port/", "http://127.0.0.1:99999/", "http://[::1/", "http://a b/"])
def test_an_invalid_url_in_an_answer_is_refused_in_a_line(registry: Registry, url: str) -> None:
    problem = "^[^?]*HTTPS URL[^?]*$"
    for target in ("/redirect", "/realm"):
        with pytest.raises(ImageError, match=problem):
            _get(registry, target, {"Named": f"{url}?signature=secret"})
    with pytest.raises(ImageError, match=problem):
        registry.upload_target("/v2/?state=secret", url)


def test_a_redirect_gets_no_login_and_leads_to_no_other_protocol(registry: Registry, address: str) -> None:
    assert registry.ask("GET", "/basic").status == 404
    with pytest.raises(ImageError, match="expected a login, found none"):
        _get(registry, "/redirect", {"Named": f"http://{address}/basic"})
    with pytest.raises(ImageError, match="expected an HTTP or HTTPS URL"):
        _get(registry, "/redirect", {"Named": f"ftp://{address}/a"})
