"""Packs the binaries of one etcd release into an archive on the controller, for hosts that run etcd as a service.

The binaries come from the image in its registry, from a directory or from an archive. The result is kept in the user's
cache directory.
"""

import gzip
import hashlib
import os
import shutil
import tarfile
import tempfile
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import closing
from functools import partial
from pathlib import Path
from threading import Lock
from urllib.parse import quote

from nornir_etcd.exceptions import ImageError
from nornir_etcd.images import documents
from nornir_etcd.images.archive import digest_of
from nornir_etcd.images.blob import Blob, local_file, unreadable_file_error
from nornir_etcd.images.reference import Reference
from nornir_etcd.images.registry import MAX_RESPONSE_BYTES, Registry, RegistryAnswer, path_and_query, resolve_url

BINARY_NAMES = ("etcd", "etcdctl", "etcdutl")
"""The names of etcd's binaries. Releases before 3.5 have no etcdutl."""
KEPT_DAYS = 30
"""Archives that were not used for this many days are removed."""
MAX_REDIRECTS = 3
"""Maximum number of redirects in a row. Registries send clients to the storage of their blobs."""
_ARCHITECTURES = {3: "386", 22: "s390x", 21: "ppc64le", 40: "arm", 62: "amd64", 183: "arm64", 243: "riscv64"}
"""The GOARCH names by the number in an ELF file's header (e_machine in elf.h)."""
_ELF_MAGIC = b"\x7fELF"
_cache_lock = Lock()  # Hosts of the same platform share an archive, so only one thread may create it.


def pack_from_image(reference: Reference, platform: str) -> tuple[Path, str]:
    """Pack the binaries of an image in a registry, and return the archive's path and the digest of the image's tag.

    Args:
        reference: the image.
        platform: the host's platform, such as linux/amd64.

    Raises:
        ImageError: the registry does not have the image, or the image has no etcd.
    """
    with closing(Registry(reference.registry)) as registry:
        digest, raw, manifest = _fetch_image_manifest(registry, reference, platform)

        def unpack(folder: Path) -> dict[str, Path]:
            return _unpack([_download_layer(registry, reference, layer, folder) for layer in manifest.layers], folder)

        return _ensure_archive(hashlib.sha256(raw).hexdigest(), unpack, str(reference), platform), digest


def pack_from_layers(layers: Iterable[Blob], source: str, platform: str) -> Path:
    """Pack the binaries in the layers of an image, or in a single tar, and return the archive's path.

    Args:
        layers: the layers, or the single tar. Binaries in a later layer replace earlier binaries.
        source: the name of the image or the tar, for errors.
        platform: the host's platform, such as linux/amd64.

    Raises:
        ImageError: the layers have no etcd for this platform.
    """
    blobs = tuple(layers)
    return _ensure_archive(_sha256_of(blobs), partial(_unpack, blobs), source, platform)


def pack_from_path(path: Path, platform: str) -> Path:
    """Pack the binaries in a directory or in a file like etcd-v3.5.16-linux-amd64.tar.gz. Return the archive's path.

    Raises:
        ImageError: it has no etcd for this platform.
    """
    try:
        if not path.is_dir():
            return pack_from_layers([local_file(path, "the archive")], str(path), platform)
        files = {name: path / name for name in BINARY_NAMES if (path / name).is_file()}
        blobs = [local_file(file, name) for name, file in files.items()]
        return _ensure_archive(_sha256_of(blobs), lambda _: files, str(path), platform)
    except OSError as error:
        raise unreadable_file_error(path, error) from error


def _fetch_image_manifest(
    registry: Registry, reference: Reference, platform: str
) -> tuple[str, bytes, documents.ImageManifest]:
    """Return the digest of a tag, and the manifest of its image for one platform, as bytes and parsed."""
    raw, document = _fetch_document(registry, reference, reference.digest or reference.tag)
    digest = digest_of(raw)
    if isinstance(document, documents.Index):
        manifests = {
            f"{manifest.platform.get('os')}/{manifest.platform.get('architecture')}": manifest
            for manifest in document.manifests
        }
        if platform not in manifests:
            expected = f"an image for {platform}, the host's platform"
            actual = f"one for {', '.join(manifests)}"
            raise ImageError(str(reference), expected=expected, found=actual)
        raw, document = _fetch_document(registry, reference, manifests[platform].digest)
    if isinstance(document, documents.Index):
        raise ImageError(str(reference), expected="the manifest of one platform", found="a list of several")
    return digest, raw, document


def _fetch_document(
    registry: Registry, reference: Reference, name: str
) -> tuple[bytes, documents.Index | documents.ImageManifest]:
    target = f"/v2/{reference.path}/manifests/{name}"
    raw = _get(registry, target, {"Accept": documents.ACCEPT_HEADER}).require_status(200).body
    if name.startswith("sha256:") and digest_of(raw) != name:
        raise ImageError(str(reference), expected=f"a manifest with the digest {name}", found=digest_of(raw))
    try:
        return raw, documents.load_document(documents.IndexOrManifest, raw).root
    except ValueError as error:
        raise ImageError(str(reference), expected="the manifest of an image", found=str(error)) from error


def _download_layer(registry: Registry, reference: Reference, layer: documents.Descriptor, folder: Path) -> Blob:
    """Download a layer of an image to a folder."""
    path = folder / layer.digest.partition(":")[2]
    received_bytes = 0
    with path.open("wb") as file:
        while received_bytes < layer.size:
            last = min(received_bytes + MAX_RESPONSE_BYTES, layer.size) - 1
            target = f"/v2/{reference.path}/blobs/{layer.digest}"
            answer = _get(registry, target, {"Range": f"bytes={received_bytes}-{last}"})
            # A server without support for ranges sends the whole layer, which works if it fits into one response.
            part = answer.require_status(200, 206).body
            if not part or (answer.status == 200 and len(part) < layer.size):  # noqa: PLR2004 - HTTP's own
                raise ImageError(answer.url, expected="a part of a layer", found="the whole layer, or nothing")
            received_bytes += file.write(part)
    blob = local_file(path, f"the layer {layer.digest[:19]}")
    if blob.digest != layer.digest:
        raise ImageError(str(reference), expected=f"a layer with the digest {layer.digest}", found=blob.digest)
    return blob


def _get(registry: Registry, target: str, headers: Mapping[str, str]) -> RegistryAnswer:
    """Send a GET request to a registry, and follow redirects to its blob storage. The storage gets no credentials."""
    answer = registry.ask("GET", target, headers=headers)
    for _ in range(MAX_REDIRECTS):
        if not answer.is_redirect:
            break
        url = resolve_url(answer.url, str(answer.headers.get("Location", "")))
        plain = url.scheme == "http" and answer.url.startswith("http:")
        with closing(Registry(url.netloc, plain_http=plain)) as storage:
            answer = storage.ask("GET", path_and_query(url), headers=headers)
    return answer


def _sha256_of(blobs: Iterable[Blob]) -> str:
    return hashlib.sha256("\n".join(blob.digest for blob in blobs).encode()).hexdigest()


def _ensure_archive(sha256: str, unpack: Callable[[Path], dict[str, Path]], source: str, platform: str) -> Path:
    """Return the cached archive for a source's SHA-256, creating it if needed. Remove long-unused archives."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "nornir-etcd" / "programs"
    # The platform is part of the name, because only a new archive is checked for it.
    archive = cache / f"{sha256}-{quote(platform, safe='')}.tar.gz"
    with _cache_lock:
        cache.mkdir(mode=0o700, parents=True, exist_ok=True)
        for path in cache.glob("*.tar.gz"):
            if time.time() - path.stat().st_mtime > KEPT_DAYS * 86400:
                path.unlink(missing_ok=True)
        if archive.exists():
            archive.touch()
        else:
            with tempfile.TemporaryDirectory(dir=cache, prefix=".new-") as folder:
                _pack(unpack(Path(folder)), source, platform, archive)
    return archive


def _unpack(layers: Iterable[Blob], folder: Path) -> dict[str, Path]:
    """Extract etcd's binaries from the layers into a folder, and return their paths by name."""
    binaries: dict[str, Path] = {}
    for layer in layers:
        binaries |= _unpack_layer(layer, folder)
    return binaries


def _unpack_layer(layer: Blob, folder: Path) -> dict[str, Path]:
    binaries: dict[str, Path] = {}
    try:
        with layer.archive.open("rb") as stream:
            stream.seek(layer.offset)
            with tarfile.open(fileobj=stream, mode="r|*") as tar:
                for entry in tar:
                    name = entry.name.rpartition("/")[2]
                    if name in BINARY_NAMES and entry.isreg() and (content := tar.extractfile(entry)):
                        binaries[name] = folder / name
                        with binaries[name].open("wb") as file:
                            shutil.copyfileobj(content, file)
    except (tarfile.TarError, EOFError, ValueError) as error:
        expected = "a tar, compressed by gzip, bzip2, xz or not at all"
        raise ImageError(f"{layer.archive}: {layer.name}", expected=expected, found=str(error)) from error
    return binaries


def _pack(binaries: Mapping[str, Path], source: str, platform: str, archive: Path) -> None:
    """Check that the etcd binary is for the platform, and write the archive.

    The same binaries always give the same bytes, so that an interrupted upload can resume.
    """
    if "etcd" not in binaries:
        raise ImageError(source, found="it does not contain the program etcd")
    with binaries["etcd"].open("rb") as binary:
        header = binary.read(20)
    machine = _ARCHITECTURES.get(int.from_bytes(header[18:], "little")) or _ARCHITECTURES.get(
        int.from_bytes(header[18:], "big")
    )
    if header[:4] != _ELF_MAGIC or f"linux/{machine}" != platform:
        actual = f"one for {machine}" if header[:4] == _ELF_MAGIC else "a file that is no program for Linux"
        raise ImageError(source, expected=f"etcd for {platform}, the host's platform", found=actual)
    staged = archive.with_suffix(".new")
    with (
        staged.open("wb") as file,
        gzip.GzipFile("", "wb", 1, file, mtime=0) as zipped,
        tarfile.open(fileobj=zipped, mode="w|") as tar,
    ):
        for name in filter(binaries.__contains__, BINARY_NAMES):
            entry = tarfile.TarInfo(name)
            entry.size = binaries[name].stat().st_size
            entry.mode = 0o755
            with binaries[name].open("rb") as binary:
                tar.addfile(entry, binary)
    staged.rename(archive)
