"""Etcd's programs are taken out of an image in a real registry."""

from __future__ import annotations

import os
import tarfile
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import ImageError
from nornir_etcd.images.archive import read_archive_images
from nornir_etcd.images.choice import choose_image
from nornir_etcd.images.programs import pack_from_image
from nornir_etcd.images.push import push_image
from nornir_etcd.images.reference import parse_reference
from nornir_etcd.images.registry import Registry
from tests.contract.registries import registry
from tests.unit.images.archives import make, pack, program, saved_files

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.contract


def test_the_programs_of_the_hosts_platform_come_out_of_an_image_in_parts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    etcd = program(content=os.urandom(2_500_000))  # more than one part
    builds = {"amd64": make(contents=[b"of a lower layer", etcd]), "arm64": make("arm64", [program(183)])}
    images = [
        image for name, one in builds.items() for image in read_archive_images(pack(tmp_path / name, saved_files(one)))
    ]
    with registry(tmp_path / "registry") as server:
        to = Registry(server.address, ca=server.ca)
        one = choose_image(parse_reference(f"{server.address}/etcd:3.5.16-0"), images)
        push_image(to, one, lambda _: None)
        to.close()
        monkeypatch.setenv("SSL_CERT_FILE", str(server.ca))
        packed, digest = pack_from_image(one.reference, "linux/amd64")
        assert digest == one.digest
        with pytest.raises(ImageError, match=r"linux/s390x.*platform"):
            pack_from_image(one.reference, "linux/s390x")
        with pytest.raises(ImageError, match="found 404: MANIFEST_UNKNOWN"):
            pack_from_image(parse_reference(f"{server.address}/etcd:3.5.17-0"), "linux/amd64")
    with tarfile.open(packed) as tar:
        (entry,) = tar
        found = tar.extractfile(entry)
        assert found is not None
        assert (entry.name, found.read()) == ("etcd", etcd)


def test_a_part_of_a_layer_may_begin_like_a_web_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    etcd = program(content=b"<" * 1_500_000)
    images = read_archive_images(pack(tmp_path / "image", saved_files(make(contents=[etcd]))))
    with registry(tmp_path / "registry") as server:
        image = choose_image(parse_reference(f"{server.address}/etcd:3.5.16-0"), images)
        with closing(Registry(server.address, ca=server.ca)) as target:
            push_image(target, image, lambda _: None)
        monkeypatch.setenv("SSL_CERT_FILE", str(server.ca))
        packed, _ = pack_from_image(image.reference, "linux/amd64")
    with tarfile.open(packed) as tar:
        assert tar.getmember("etcd").size == len(etcd)
