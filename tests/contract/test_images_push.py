"""Pushes into real registries: with a private CA, a login, tokens and plain HTTP, and what is refused in a line."""

from __future__ import annotations

import json
import os
import re
from dataclasses import replace
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.exceptions import ImageError
from nornir_etcd.images import documents
from nornir_etcd.images import push as push_module
from nornir_etcd.images.archive import read_archive_images
from nornir_etcd.images.choice import ChosenImage, choose_image
from nornir_etcd.images.push import image_size, push_image
from nornir_etcd.images.reference import parse_reference
from nornir_etcd.images.registry import Registry, RegistryLogin
from tests.contract.registries import PASSWORD, USER, Cutter, Pages, Tokens, Whole, htpasswd, registry
from tests.mentions import Mentions
from tests.ports import free_port
from tests.unit.images.archives import layout_files, make, pack, saved_files

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.contract.registries import Server

pytestmark = pytest.mark.contract

LOGIN = RegistryLogin(USER, PASSWORD)
BIG = 20_000_000
"""Bytes of a layer that goes in three pieces."""


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Server]:
    with registry(tmp_path / "registry") as made:
        yield made


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(push_module, "RETRY_SECONDS", 0.05)


def chosen(folder: Path, address: str, files: dict[str, bytes] | None = None) -> ChosenImage:
    images = read_archive_images(pack(folder / "image.tar", files or saved_files(make())))
    return choose_image(parse_reference(f"{address}/ikubeops/etcd:3.5.16-0"), images)


def pushed(to: Registry, one: ChosenImage) -> list[int]:
    told: list[int] = []
    assert push_image(to, one, told.append)
    assert told == sorted(set(told))
    return told


def refused(to: Registry) -> str:
    with pytest.raises(ImageError) as caught:
        to.check()
    line = str(caught.value)
    assert line.startswith(to.base)
    assert "\n" not in line
    assert PASSWORD not in line
    to.close()
    return line


def test_an_image_gets_there_once_and_whole(server: Server, tmp_path: Path) -> None:
    to = Registry(server.address, ca=server.ca)
    one = chosen(tmp_path, server.address)
    assert pushed(to, one)[-1] == image_size(one)
    (build,) = one.builds
    assert server.sent == {*build.blobs, build.digest}
    assert not push_image(to, one, pytest.fail)
    manifest = to.ask(
        "GET", "/v2/ikubeops/etcd/manifests/3.5.16-0", headers={"Accept": build.image_manifest.media_type}
    )
    assert manifest.body == build.raw
    to.close()


def test_a_layer_that_is_there_is_not_sent_again(server: Server, tmp_path: Path) -> None:
    to = Registry(server.address, ca=server.ca)
    shared = b"shared"
    pushed(to, chosen(tmp_path, server.address, saved_files(make(contents=[shared]))))
    before = server.sent
    newer = chosen(tmp_path, server.address, saved_files(make(contents=[shared, b"new"])))
    pushed(to, newer)
    assert len(server.sent - before) == 3  # a layer, the configuration and the manifest
    to.close()


def test_all_platforms_of_an_image_go_under_its_own_index(server: Server, tmp_path: Path) -> None:
    to = Registry(server.address, ca=server.ca)
    one = chosen(tmp_path, server.address, layout_files(make(), make("arm64")))
    pushed(to, one)
    found = to.ask("GET", "/v2/ikubeops/etcd/manifests/3.5.16-0", headers={"Accept": documents.OCI_INDEX})
    assert found.body == one.index
    for entry in json.loads(found.body)["manifests"]:
        accept = {"Accept": entry["mediaType"]}
        assert to.ask("GET", f"/v2/ikubeops/etcd/manifests/{entry['digest']}", headers=accept).status == 200
    to.close()


def test_a_login_is_sent_if_it_is_asked_for(tmp_path: Path) -> None:
    with registry(tmp_path / "registry", auth=htpasswd(tmp_path / "htpasswd")) as server:
        to = Registry(server.address, ca=server.ca, login=LOGIN)
        to.check()
        pushed(to, chosen(tmp_path, server.address))
        to.close()
        assert refused(Registry(server.address, ca=server.ca)) == Mentions("login", "--user")
        wrong = Registry(server.address, ca=server.ca, login=replace(LOGIN, password=f"{PASSWORD}-2"))
        assert refused(wrong) == Mentions("push access", USER, "UNAUTHORIZED")
    assert PASSWORD not in repr(LOGIN)


def test_a_token_is_fetched_for_each_thing_that_one_is_asked_for(tmp_path: Path) -> None:
    with Tokens(tmp_path) as tokens, registry(tmp_path / "registry", tls=False, auth=tokens.auth) as server:
        to = Registry(server.address, plain_http=True, login=LOGIN)
        to.check()
        pushed(to, chosen(tmp_path, server.address))
        assert any(scope.startswith("repository:ikubeops/etcd:") and "push" in scope for scope in tokens.asked)
        to.close()
        assert "a login" in refused(Registry(server.address, plain_http=True))


def test_a_password_does_not_go_to_a_token_service_without_tls(tmp_path: Path) -> None:
    with Tokens(tmp_path) as tokens, registry(tmp_path / "registry", auth=tokens.auth) as server:
        line = refused(Registry(server.address, ca=server.ca, login=LOGIN))
        assert line == Mentions("token service", "https", "http://")
        assert not tokens.asked


def test_plain_http_is_spoken_on_purpose_alone(server: Server, tmp_path: Path) -> None:
    with registry(tmp_path / "plain", tls=False) as plain:
        to = Registry(plain.address, plain_http=True)
        pushed(to, chosen(tmp_path, plain.address))
        to.close()
        line = refused(Registry(plain.address))
        assert line == Mentions("without TLS", "--plain-http")
    line = refused(Registry(server.address, plain_http=True))
    assert "found Client sent an HTTP request to an HTTPS server." in line


def test_the_ca_may_be_saved_by_windows(server: Server, tmp_path: Path) -> None:
    path = tmp_path / "ca.crt"
    path.write_text(server.ca.read_text(encoding="ascii"), encoding="utf-8-sig", newline="\r\n")
    to = Registry(server.address, ca=path)
    to.check()
    to.close()


def test_a_certificate_of_an_unknown_ca_or_another_name_is_refused(server: Server, tmp_path: Path) -> None:
    line = refused(Registry(server.address))
    assert "its certificate is not trusted: " in line
    assert "--ca" in line
    line = refused(Registry(f"127.0.0.1:{server.port}", ca=server.ca))
    assert "127.0.0.1" in line.partition("is not trusted: ")[2]
    (tmp_path / "none.crt").write_text("nonsense")
    for path in (tmp_path / "none.crt", tmp_path / "missing.crt"):
        with pytest.raises(ImageError, match=r"--ca .*: expected certificates as PEM, found "):
            Registry(server.address, ca=path)


@pytest.mark.parametrize("status", [200, 401, 404, 503])
def test_a_page_for_people_is_refused_by_its_title(status: int) -> None:
    with Pages(status) as pages:
        line = refused(Registry(pages.address, plain_http=True))
    assert line == Mentions("registry", "HTML", status, "'Sign in'")


def test_an_unreachable_registry_is_reported() -> None:
    line = refused(Registry(f"127.0.0.1:{free_port()}", plain_http=True))
    assert line == Mentions("registry", "connection refused")
    assert "without DNS" in refused(Registry("registry.invalid:5000", plain_http=True))


@pytest.mark.parametrize("after", [(BIG // 2,), (BIG // 2, 100_000, 12_000_000), (3_000,)])
def test_an_upload_that_breaks_is_resumed(server: Server, tmp_path: Path, after: tuple[int, ...]) -> None:
    big = make(contents=[os.urandom(BIG)])
    with Cutter(server.port, *after) as way:
        address = f"localhost:{way.port}"
        to = Registry(address, ca=server.ca)
        one = chosen(tmp_path, address, saved_files(big))
        told = pushed(to, one)
        to.close()
        assert way.cut == len(after)
    assert told[-1] == image_size(one)
    assert server.sent >= set(one.builds[0].blobs)


def test_an_upload_resumes_at_the_offset_that_a_restarted_registry_has(
    server: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    one = chosen(tmp_path, server.address, saved_files(make(contents=[os.urandom(BIG)])))
    to = Registry(server.address, ca=server.ca)
    told = []
    sent = []
    ask = to.ask

    def listen(method: str, target: str, body: Any = b"", headers: Any = MappingProxyType({})) -> Any:
        sent.append((method, 0 if callable(body) else len(body)))
        return ask(method, target, body, headers)

    def restart(count: int) -> None:
        told.append(count)
        if count > BIG // 3 and server.process and len(told) == 2:
            server.stop()
            server.start()

    monkeypatch.setattr(to, "ask", listen)
    assert push_image(to, one, restart)
    to.close()
    assert told[-1] == image_size(one)
    assert sent.count(("POST", 0)) == 2, "one upload for each blob"
    pieces = [count for method, count in sent if method == "PATCH"]
    assert len(pieces) == 4, "the piece that found the registry gone is sent twice, no other"


def test_a_registry_that_goes_away_for_good_ends_the_push_and_the_next_one_ends_it_well(
    server: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    one = chosen(tmp_path, server.address, saved_files(make(contents=[b"first", os.urandom(BIG)])))
    to = Registry(server.address, ca=server.ca)
    monkeypatch.setattr(push_module, "RETRY_SECONDS", 0.01)

    def stop(count: int) -> None:
        if count > BIG // 3:
            server.stop()

    with pytest.raises(ImageError, match="connection refused"):
        push_image(to, one, stop)
    to.close()
    server.start()
    assert one.digest not in server.sent, "a tag must not lead to half an image"
    to = Registry(server.address, ca=server.ca)
    pushed(to, one)
    assert server.sent >= {*one.builds[0].blobs, one.digest}
    to.close()


@pytest.mark.parametrize("refusal", ["at once", "second chunk", "at the end"])
def test_a_registry_that_takes_no_chunks_gets_each_blob_at_once(server: Server, tmp_path: Path, refusal: str) -> None:
    with Whole(server, refusal) as front:
        one = chosen(tmp_path, front.address, saved_files(make(contents=[os.urandom(BIG), os.urandom(BIG), b"small"])))
        to = Registry(front.address, plain_http=True)
        told = pushed(to, one)
        to.close()
    assert told[-1] == image_size(one)
    assert server.sent >= {*one.builds[0].blobs, one.digest}
    assert front.chunks <= 3, "only the first blob is tried in chunks"


def test_what_a_registry_rejects_is_reported_with_its_message(server: Server, tmp_path: Path) -> None:
    one = chosen(tmp_path, server.address)
    raw = re.sub(b"sha256:[0-9a-f]+", b"sha256:" + b"0" * 64, one.builds[0].raw)  # blobs that it does not have
    bad: Any = replace(one, builds=(one.builds[0]._replace(raw=raw),))
    to = Registry(server.address, ca=server.ca)
    with pytest.raises(ImageError, match=r"manifests/3\.5\.16-0: expected status 201, found 400: [A-Z_]+ "):
        push_image(to, bad, lambda _: None)
    to.close()
