"""Pushes an image to a registry. Sends only what is missing, and resumes interrupted uploads."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING
from urllib.parse import quote

from nornir_etcd.exceptions import ImageError
from nornir_etcd.images import documents
from nornir_etcd.images.registry import Interrupted, Registry, RegistryAnswer

if TYPE_CHECKING:
    from nornir_etcd.images.blob import Blob
    from nornir_etcd.images.choice import ChosenImage

CHUNK_BYTES = 8 * 1024 * 1024
"""Bytes per request: above the 5 MiB minimum of registries on object storage."""
MAX_INTERRUPTIONS = 4
"""Maximum interruptions in a row without progress, for each blob."""
RETRY_SECONDS = 1.0
"""Seconds before the first retry. The second retry waits twice as long, and the third three times as long."""
_RANGE = r"(?:bytes=)?0-(\d{1,15})"


def push_image(registry: Registry, chosen: ChosenImage, report_progress: Callable[[int], None]) -> bool:
    """Push an image. Its manifest is last, so that a tag never refers to an incomplete image.

    Args:
        registry: the registry to push to.
        chosen: the image.
        report_progress: called with the number of bytes that have arrived.

    Returns:
        Whether anything was sent; False if the tag already refers to this image.

    Raises:
        ImageError: the registry rejects it.
    """
    repository = chosen.reference.path
    tag = chosen.reference.tag
    if _fetch_tag_digest(registry, repository, tag) == chosen.digest:
        return False
    arrived = 0
    for build in chosen.builds:
        for blob in build.blobs.values():
            _BlobUpload(registry, repository, blob, report_progress, arrived).run()
            arrived += blob.size
        _put_manifest(registry, repository, build.digest if chosen.index else tag, build.raw)
    if chosen.index:
        _put_manifest(registry, repository, tag, chosen.index)
    if (digest := _fetch_tag_digest(registry, repository, tag)) != chosen.digest:
        expected = f"{chosen.digest} in the registry"
        raise ImageError(str(chosen.reference), expected=expected, found=digest or "none", remedy="push again")
    return True


def image_size(chosen: ChosenImage) -> int:
    """Return the total size of an image's blobs in bytes."""
    return sum(blob.size for build in chosen.builds for blob in build.blobs.values())


def _fetch_tag_digest(registry: Registry, repository: str, tag: str) -> str:
    """Return the digest that a tag refers to; empty if the tag does not exist."""
    target = f"/v2/{repository}/manifests/{tag}"
    answer = registry.ask("HEAD", target, headers={"Accept": documents.ACCEPT_HEADER}).require_status(200, 404)
    return str(answer.headers.get("Docker-Content-Digest", "")) if answer.status == 200 else ""  # noqa: PLR2004 - HTTP's own


def _put_manifest(registry: Registry, repository: str, name: str, raw: bytes) -> None:
    headers = {"Content-Type": documents.load_document(documents.IndexOrManifest, raw).root.media_type}
    registry.ask("PUT", f"/v2/{repository}/manifests/{name}", raw, headers).require_status(201)


@dataclass
class _BlobUpload:
    """The upload of one blob."""

    registry: Registry
    repository: str
    blob: Blob
    report_progress: Callable[[int], None]
    earlier_bytes: int  # The total size of the image's earlier blobs, for the progress display.
    reported: int = 0
    failures: int = 0
    location: str = ""
    sent_bytes: int = 0

    def run(self) -> None:
        """Send the blob, unless the registry has it."""
        while True:
            try:
                answer = self.registry.ask("HEAD", f"/v2/{self.repository}/blobs/{self.blob.digest}")
                if not answer.is_redirect and answer.require_status(200, 404).status == 404:  # noqa: PLR2004 - HTTP's own
                    self._send()
            except Interrupted:
                self.failures += 1
                if self.failures >= MAX_INTERRUPTIONS:
                    raise
                time.sleep(RETRY_SECONDS * self.failures)
            else:
                self._report(self.blob.size)
                return

    def _send(self) -> None:
        """Send the blob in chunks, so that it can be resumed, or at once if it is small or the registry refuses chunks.

        Google's registry takes no chunks, and GitHub's only small ones.
        """
        if self.registry.takes_chunks and self.blob.size > CHUNK_BYTES:
            try:
                self._begin()
                self._send_chunks()
            except Interrupted:
                raise
            except ImageError:
                self.registry.takes_chunks = False
            else:
                return
        self.location = ""
        self._begin()
        headers = {"Content-Type": "application/octet-stream", "Content-Length": str(self.blob.size)}
        self.registry.ask("PUT", self._completion_url, self._pieces, headers).require_status(201)

    def _begin(self) -> None:
        """Resume an upload that the registry still knows, or start a new one.

        Docker's registry forgets an upload if it received only a part of a chunk (ResumeBlobUpload in
        https://github.com/distribution/distribution/blob/v2.8.2/registry/handlers/blobupload.go).
        """
        self.sent_bytes = 0
        if self.location:
            answer = self.registry.ask("GET", self.location)
            received = re.fullmatch(_RANGE, str(answer.headers.get("Range", "")))
            # The range "0-0" can mean no bytes or one byte. This client never sends a single byte.
            if answer.status == 204 and received and int(received[1]):  # noqa: PLR2004 - HTTP's own
                self.sent_bytes = int(received[1]) + 1
                self._report(self.sent_bytes)
                self._save_location(answer, self.location)
                return
        uploads = f"/v2/{self.repository}/blobs/uploads/"
        self._save_location(self.registry.ask("POST", uploads).require_status(202), uploads)

    def _send_chunks(self) -> None:
        while self.sent_bytes < self.blob.size:
            stop = min(self.sent_bytes + CHUNK_BYTES, self.blob.size)
            body = b"".join(self.blob.pieces(self.sent_bytes, stop))
            headers = {"Content-Type": "application/octet-stream", "Content-Range": f"{self.sent_bytes}-{stop - 1}"}
            self._save_location(
                self.registry.ask("PATCH", self.location, body, headers).require_status(202), self.location
            )
            self.sent_bytes = stop
            self._report(stop)
        self.registry.ask("PUT", self._completion_url).require_status(201)

    @property
    def _completion_url(self) -> str:
        """The URL of the PUT request that completes the upload."""
        return f"{self.location}{'&' if '?' in self.location else '?'}digest={quote(self.blob.digest)}"

    def _pieces(self) -> Iterator[bytes]:
        """Yield the whole blob, and report what was sent."""
        sent = 0
        for piece in self.blob.pieces():
            yield piece
            sent += len(piece)
            self._report(sent)

    def _save_location(self, answer: RegistryAnswer, target: str) -> None:
        """Store the URL for the next chunk. The registry keeps its state in this URL."""
        location = answer.headers.get("Location")
        self.location = self.registry.upload_target(target, location) if location else target

    def _report(self, done: int) -> None:
        """Report progress. Bytes that are sent again do not count twice."""
        if done > self.reported:
            self.report_progress(self.earlier_bytes + done)
            self.reported = done
            self.failures = 0
