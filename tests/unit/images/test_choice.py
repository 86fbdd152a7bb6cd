"""Which image of the archives is meant by what the inventory needs."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import ImageError
from nornir_etcd.images.archive import read_archive_images
from nornir_etcd.images.choice import choose_image
from nornir_etcd.images.provide import platform_from_uname
from nornir_etcd.images.reference import name_and_tag, parse_reference
from tests.mentions import Mentions
from tests.unit.images.archives import NAME, Made, layout_files, make, pack, saved_files

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.images.archive import Image

WANTED = parse_reference("registry.ikubeops.local/ikubeops/etcd:3.5.16-0")


def image(folder: Path, made: Made, name: str = NAME) -> Image:
    (found,) = read_archive_images(pack(folder / f"{len(list(folder.iterdir()))}.tar", saved_files(made, name)))
    return found


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("r.example/etcd:1", ("r.example", "etcd", "1", "")),
        ("r.example:5000/a/b/etcd:3.5.16-0", ("r.example:5000", "a/b/etcd", "3.5.16-0", "")),
        ("[::1]:5000/a/etcd:1@sha256:" + "0" * 64, ("[::1]:5000", "a/etcd", "1", "sha256:" + "0" * 64)),
    ],
)
def test_a_reference_is_taken_apart_and_put_together_again(text: str, parts: tuple[str, ...]) -> None:
    found = parse_reference(text)
    assert (found.registry, found.repository, found.tag, found.digest) == parts
    assert str(found) == text
    assert name_and_tag(text) == name_and_tag(found.tagged)


def test_an_image_of_the_whole_name_is_preferred_to_one_of_another_registry(tmp_path: Path) -> None:
    ours = make(contents=[b"ours"])
    theirs = make(contents=[b"theirs"])
    found = choose_image(WANTED, [image(tmp_path, theirs), image(tmp_path, ours, WANTED.tagged)])
    assert [build.config_digest for build in found.builds] == [ours.id]
    assert choose_image(WANTED, [image(tmp_path, theirs)]).builds[0].config_digest == theirs.id


def test_another_tag_or_name_is_not_taken(tmp_path: Path) -> None:
    images = [image(tmp_path, make(), name) for name in ("quay.io/coreos/etcd:3.5.17-0", "r.example/my-etcd:3.5.16-0")]
    with pytest.raises(
        ImageError, match=r"expected an archive with .*\.\.\./etcd:3\.5\.16-0, found quay\.io"
    ) as caught:
        choose_image(WANTED, images)
    assert "\n" not in str(caught.value)


def test_an_archive_that_does_not_name_its_image_is_answered_with_how_to_name_it(tmp_path: Path) -> None:
    with pytest.raises(ImageError, match=r"images without a name; .*oci-archive:FILE:IMAGE"):
        choose_image(WANTED, [replace(image(tmp_path, make()), names=())])


def test_archives_of_different_platforms_go_together_under_one_index(tmp_path: Path) -> None:
    found = choose_image(WANTED, [image(tmp_path, make()), image(tmp_path, make("arm64"))])
    assert found.platforms == "linux/amd64, linux/arm64"
    assert [one["platform"]["architecture"] for one in json.loads(found.index)["manifests"]] == ["amd64", "arm64"]
    assert found.build_for("node-1", platform_from_uname("aarch64")).platform == "linux/arm64"


def test_the_index_of_an_archive_is_kept(tmp_path: Path) -> None:
    (whole,) = read_archive_images(pack(tmp_path / "a.tar", layout_files(make(), make("arm64"))))
    assert choose_image(WANTED, [whole]).index == whole.index
    assert choose_image(WANTED, [whole, whole]).index == whole.index


def test_two_images_for_one_platform_are_refused_and_the_same_twice_is_not(tmp_path: Path) -> None:
    one = image(tmp_path, make())
    assert choose_image(WANTED, [one, image(tmp_path, make())]).builds == one.builds
    with pytest.raises(ImageError, match=r"linux/amd64.*different"):
        choose_image(WANTED, [one, image(tmp_path, make(contents=[b"another"]))])


def test_an_image_of_another_architecture_is_refused_with_both_named(tmp_path: Path) -> None:
    chosen = choose_image(WANTED, [image(tmp_path, make("arm64"))])
    with pytest.raises(ImageError) as caught:
        chosen.build_for("node-1", platform_from_uname("x86_64"))
    line = str(caught.value)
    assert line == Mentions(f"node-1: {WANTED}:", "linux/amd64", "platform")
    assert "linux/arm64" in line


def test_a_digest_of_the_inventory_is_held(tmp_path: Path) -> None:
    made = make()
    (kept,) = read_archive_images(pack(tmp_path / "a.tar", layout_files(made)))
    digest = kept.builds[0].digest
    assert choose_image(parse_reference(f"{WANTED}@{digest}"), [kept]).digest == digest
    with pytest.raises(ImageError, match=r"digest.*inventory"):
        choose_image(parse_reference(f"{WANTED}@sha256:{'0' * 64}"), [kept])
