"""What the script for hosts finds out from a registry, and when it leaves that to the runtime."""

from __future__ import annotations

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, ClassVar
from urllib.parse import unquote

import pytest

from nornir_etcd.util.shell_scripts import load_scripts
from tests.mentions import Mentions
from tests.unit.program import run
from tests.unit.tools import need

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


class Registry(BaseHTTPRequestHandler):
    """A registry that shows project/etcd:1 to anybody with a token, but first wants one."""

    token: ClassVar[str] = "anonymous"  # noqa: S105 - of the test
    token_file = "/nowhere"  # noqa: S105 - as above
    sent: ClassVar[list[str]] = []

    def do_GET(self) -> None:
        host = self.headers["Host"]
        self.sent.append(self.headers["Authorization"] or "")
        if unquote(self.path) == "/token?service=here&scope=repository:project/etcd:pull":
            self.answer(200, {"token": self.token})
        elif self.path.startswith("/v2/page/"):
            self.answer(404, "<html>")
        elif self.path.startswith("/v2/theft/"):
            self.answer(401, {"errors": []}, f'Bearer realm="file://{self.token_file}",service="here",scope="all"')
        elif self.headers["Authorization"] != f"Bearer {self.token}":
            wanted = f'Bearer realm="http://{host}/token",service="here",scope="repository:project/etcd:pull"'
            self.answer(401, {"errors": [{"code": "UNAUTHORIZED"}]}, wanted)
        elif self.path == "/v2/project/etcd/manifests/1" and "oci.image.index" in self.headers["Accept"]:
            self.answer(200, {"schemaVersion": 2})
        else:
            self.answer(404, {"errors": [{"code": "MANIFEST_UNKNOWN"}]})

    def answer(self, status: int, body: object, challenge: str = "") -> None:
        self.send_response(status)
        if challenge:
            self.send_header("WWW-Authenticate", challenge)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *_: object) -> None:
        """Print nothing."""


@pytest.fixture
def address() -> Iterator[str]:
    """Where the registry answers, without TLS."""
    need("curl", "curl")
    with ThreadingHTTPServer(("127.0.0.1", 0), Registry) as server:
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


def said(folder: Path, registry: str, repository: str, reference: str) -> str:
    """Return what the script prints on a host whose containerd is configured in a folder."""
    values = {"registry": registry, "repository": repository, "reference": reference}
    done = run(
        "sh",
        "-c",
        load_scripts("observe/registry.sh", containerd=folder, **values),
        cwd=folder,
        env={"HOME": str(folder)},
    )
    assert (done.code, done.err) == (0, "")
    return done.out.strip()


@pytest.mark.costly
def test_a_registry_is_asked_with_the_token_that_it_gives_to_anybody(address: str, tmp_path: Path) -> None:
    assert said(tmp_path, address, "project/etcd", "1") == "present"
    assert said(tmp_path, address, "project/etcd", "2") == "absent"


def test_a_registry_cannot_make_the_host_send_a_secret(
    address: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "secret").write_text('{"token": "SECRET"}')
    monkeypatch.setattr(Registry, "token_file", str(tmp_path / "secret"))
    assert said(tmp_path, address, "theft/etcd", "1") == f"{address} answers with status 401"
    assert not any("SECRET" in one for one in Registry.sent)


@pytest.mark.costly
def test_an_answer_that_is_not_a_registrys_proves_nothing_about_the_image(address: str, tmp_path: Path) -> None:
    assert said(tmp_path, address, "page/etcd", "1") == f"{address} answers with status 404"
    assert said(tmp_path, "127.0.0.1:1", "project/etcd", "1") == "127.0.0.1:1 answers with status 000"


@pytest.mark.parametrize(
    ("path", "text", "known"),
    [
        ("certs.d/{}/hosts.toml", 'server = "https://{}"\n[host."https://{}"]\n  ca = "/ca.crt"\n', True),
        ("certs.d/{}/hosts.toml", '[host."https://mirror.example.com"]\n', False),
        ("certs.d/{}/hosts.toml", 'server = "https://mirror.example.com"\n', False),
        ("certs.d/{}_/hosts.toml", '[host."https://mirror.example.com"]\n', False),
        ("config.toml", 'config_path = ""\n', True),
        ("config.toml", 'config_path = "/opt/certs.d"\n', False),
        ("certs.d/_default/hosts.toml", '[host."https://mirror.example.com"]\n', False),
        ("config.toml", '[plugins."io.containerd.grpc.v1.cri".registry.mirrors]\n', True),
        ("config.toml", '[plugins."io.containerd.grpc.v1.cri".registry.mirrors."docker.io"]\n', True),
        ("config.toml", '[plugins."io.containerd.grpc.v1.cri".registry.mirrors."{}"]\n', False),
        ("config.toml", '[plugins."io.containerd.grpc.v1.cri".registry.configs."{}".auth]\n', False),
        (".docker/config.json", '{"auths": {"{}": 1}}\n', False),
    ],
)
def test_mirrors_and_logins_are_left_to_the_runtime(
    address: str, tmp_path: Path, path: str, text: str, known: bool
) -> None:
    file = tmp_path / path.format(address.replace(":", "_") if "{}_" in path else address)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text.replace("{}", address))
    expected = "absent" if known else Mentions("own settings", address)
    assert said(tmp_path, address, "project/etcd", "2") == expected
