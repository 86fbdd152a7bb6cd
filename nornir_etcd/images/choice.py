"""Finds the images that an inventory needs, and selects them from the archives."""

import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from threading import Lock

from nornir_etcd.exceptions import ImageError
from nornir_etcd.images import documents
from nornir_etcd.images.archive import Image, ImageBuild, digest_of
from nornir_etcd.images.bundle import Bundle
from nornir_etcd.images.reference import Reference, name_and_tag, parse_reference
from nornir_etcd.model.cluster import Cluster

_bundle_lock = Lock()


@dataclass(frozen=True)
class ChosenImage:
    """An image that the inventory needs, with its builds from the archives.

    Args:
        reference: the image's name in the inventory.
        builds: one build for each platform in the archives.
        index: the OCI index that lists the builds; empty if there is only one build.
    """

    reference: Reference
    builds: tuple[ImageBuild, ...]
    index: bytes = b""
    _bundles: dict[str, Bundle] = field(default_factory=dict, init=False, repr=False, compare=False)

    @property
    def digest(self) -> str:
        """The digest that the image's tag has in a registry after a push."""
        return digest_of(self.index) if self.index else self.builds[0].digest

    @property
    def platforms(self) -> str:
        """The platforms of the runnable builds, separated by commas, for messages."""
        return ", ".join(build.platform for build in self.builds if build.is_runnable)

    def bundle_of(self, build: ImageBuild) -> Bundle:
        """Return the tar of a build. All hosts of its platform share it, so that it is hashed only once."""
        with _bundle_lock:
            if build.digest not in self._bundles:
                self._bundles[build.digest] = Bundle(self.reference, build)
            return self._bundles[build.digest]

    def build_for(self, host: str, platform: str) -> ImageBuild:
        """Return the build for a host.

        Raises:
            ImageError: there is no build for its platform.
        """
        for build in self.builds:
            if build.platform == platform:
                return build
        expected = f"an image for {platform}, the host's platform"
        remedy = f"save the image with --platform {platform}"
        actual = f"one for {self.platforms}"
        raise ImageError(str(self.reference), host=host, expected=expected, found=actual, remedy=remedy)


def hosts_by_image(clusters: Iterable[Cluster]) -> dict[Reference, list[str]]:
    """Return every image that the members need, with the names of their hosts.

    Raises:
        ImageError: another tool built a cluster and the inventory does not set etcd_version, so the release is unknown.
    """
    hosts: dict[Reference, list[str]] = {}
    for cluster in clusters:
        for member in cluster.members:
            if not member.is_prescribed("etcd_version"):
                remedy = "pass the version to distribute, such as --set etcd_version=v3.5.37"
                raise ImageError(cluster.name, found="the inventory does not set etcd_version", remedy=remedy)
            hosts.setdefault(parse_reference(member.settings.etcd_image), []).append(member.name)
    return dict(sorted(hosts.items(), key=lambda pair: str(pair[0])))


def choose_image(reference: Reference, images: Sequence[Image]) -> ChosenImage:
    """Return the image for a reference from the archives.

    Prefers the image with the same full name. If there is none, name and tag must match, and the registry is ignored.
    If archives have different platforms of the image, they are combined.

    Raises:
        ImageError: no archive has it, or two archives have different builds for the same platform.
    """
    tag = reference.tagged
    short_tag = name_and_tag(reference.tagged)
    matching = [image for image in images if tag in image.names] or [
        image for image in images if short_tag in map(name_and_tag, image.names)
    ]
    if not matching:
        names = ", ".join(sorted({name for image in images for name in image.names})) or "images without a name"
        remedy = "save this image too, or correct etcd_version or etcd_image"
        if not all(image.names for image in images):
            remedy = "save the image with its name (`skopeo copy docker://IMAGE oci-archive:FILE:IMAGE`)"
        expected = f"an archive with an image {tag} or .../{short_tag}"
        raise ImageError(str(reference), expected=expected, found=names, remedy=remedy)
    chosen = _merge_images(reference, matching)
    if reference.digest and chosen.digest != reference.digest:
        expected = "the image with the digest that the inventory names"
        remedy = "save it in a form that keeps manifests (`skopeo copy --all docker://IMAGE oci-archive:FILE:IMAGE`)"
        raise ImageError(str(reference), expected=expected, found=chosen.digest, remedy=remedy)
    return chosen


def _merge_images(reference: Reference, images: Sequence[Image]) -> ChosenImage:
    """Merge the builds of several images into one image. Raise ImageError if two builds for a platform differ."""
    builds: dict[str, ImageBuild] = {}
    for image in images:
        for build in image.builds:
            first = builds.setdefault(build.platform, build)
            if build.is_runnable and first.config_digest != build.config_digest:
                expected = f"one image for {build.platform}"
                actual = f"different ones in {', '.join(sorted({str(image.archive) for image in images}))}"
                remedy = "keep only one of them in the folder"
                raise ImageError(str(reference), expected=expected, found=actual, remedy=remedy)
    if images[0].index and {build.digest for build in images[0].builds} >= {build.digest for build in builds.values()}:
        return ChosenImage(reference, images[0].builds, images[0].index)
    runnable = tuple(build for build in builds.values() if build.is_runnable)
    if len(runnable) == 1:
        return ChosenImage(reference, runnable)
    manifests = []
    for build in runnable:
        system, _, architecture = build.platform.partition("/")
        manifests.append({**build.descriptor, "platform": {"os": system, "architecture": architecture}})
    document = {"schemaVersion": 2, "mediaType": documents.OCI_INDEX, "manifests": manifests}
    return ChosenImage(reference, runnable, json.dumps(document, separators=(",", ":")).encode())
