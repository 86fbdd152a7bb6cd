"""Sends etcd to hosts over SSH: as an image for their container runtime, or as binaries for a service."""

from __future__ import annotations

import re
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.deployment.runtimes.systemd import RELEASES_FOLDER, Systemd
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.exceptions import ImageError
from nornir_etcd.images import programs
from nornir_etcd.images.blob import local_file
from nornir_etcd.images.reference import parse_reference
from nornir_etcd.settings.defaults import Settings
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.timeout import add_timeout_remedy
from nornir_etcd.ssh.upload import upload, use_upload
from nornir_etcd.util.shell_scripts import PLACING, load_scripts

if TYPE_CHECKING:
    from nornir_etcd.images.choice import ChosenImage

FREE_SPACE_FACTOR = 5
"""Required free space on the host, as a multiple of the archive's size.

The space is for the archive, the runtime's copy, and the unpacked layers or binaries.
"""
UNAME_SECONDS = 30.0
LOAD_SECONDS = 600.0
"""Seconds for a runtime to unpack an image on a slow disk."""
UNPACK_SECONDS = 120.0
LISTING_TIMEOUT_SECONDS = 10.0
"""Time for the runtime to list a loaded image. After an import with `ctr`, the CRI only learns of it from an event."""
LISTING_PAUSE_SECONDS = 0.2
SERVICE_RUNTIME = Systemd("etcd.service", runtime("containerd"))
"""The systemd runtime, used here only to list the etcd releases that are installed on a host."""
_UNREACHABLE = r"dial tcp|no such host|connection refused|timeout exceeded|cannot connect:|no answer within"
"""Matches the error for a failed connection, as containerd, Docker and `images.registry` word it."""
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm", "i686": "386"}
"""The GOARCH names that images use, by `uname -m`, if they differ (normalizeArch,
https://github.com/containerd/platforms)."""


def load_image(
    host: Host,
    config: Config,
    settings: Settings,
    chosen: ChosenImage,
    begin: Callable[[int], Callable[[int], None]],
) -> bool:
    """Load an image into a host's runtime, under its name in the inventory.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        settings: the host's settings.
        chosen: the image.
        begin: called with the size in bytes. Returns a function that is then called with the number of bytes sent.

    Returns:
        Whether it was loaded; False if the host already had it.

    Raises:
        ImageError: there is no build for the host's architecture, or the runtime does not list it after the import.
        RemoteError: see `run_script`.
    """
    reference = chosen.reference
    error = partial(ImageError, str(chosen.reference), host=host.name)
    if reference.digest:
        cause = "it cannot be loaded from an archive: a runtime only knows the digests of images that it has pulled"
        remedy = "remove the digest from etcd_image, or push the image to a registry"
        raise error(found=cause, remedy=remedy)
    host_runtime = runtime(settings.container_runtime)
    purpose = f"load {reference}"
    build = chosen.build_for(host.name, read_platform(host, config))
    is_listed = partial(_is_listed, host, config, settings, reference.tagged, {build.config_digest, build.digest})
    if is_listed():
        return False
    bundle = chosen.bundle_of(build)
    path = upload(
        host, config, bundle, room=FREE_SPACE_FACTOR * bundle.size, purpose=purpose, report_progress=begin(bundle.size)
    )
    use_upload(host, config, bundle, host_runtime.load(path), deadline=LOAD_SECONDS, purpose=purpose)
    deadline = time.monotonic() + LISTING_TIMEOUT_SECONDS
    while not is_listed():
        if time.monotonic() >= deadline:
            cause = f"the runtime does not list the image (ID {build.config_digest[:19]}) after importing it"
            remedy = "check the runtime's images and log on the host"
            raise error(found=cause, remedy=remedy)
        time.sleep(LISTING_PAUSE_SECONDS)
    return True


def _is_listed(host: Host, config: Config, settings: Settings, name: str, digests: set[str]) -> bool:
    """Return whether the host's runtime lists the image `name` with one of these digests.

    A runtime reports the image's ID or, as newer versions of Docker do, the digest of its manifest.
    """
    host_runtime = runtime(settings.container_runtime)
    timeout = settings.etcd_host_timeout
    with add_timeout_remedy():
        answer = run_script(host, config, host_runtime.list_images(), deadline=timeout, purpose="list the images")
    try:
        listed = host_runtime.parse_digests(answer.stdout.decode(errors="replace"))
    except ValueError as error:
        problem = "the runtime's list of images cannot be read"
        remedy = "check that it answers"
        raise ImageError(problem, host=host.name, found=str(error), remedy=remedy) from error
    return not digests.isdisjoint(listed.get(name, ()))


def read_platform(host: Host, config: Config) -> str:
    """Return the platform of a host, such as linux/amd64."""
    machine = run_script(
        host, config, "uname -m", deadline=UNAME_SECONDS, purpose="read the host's architecture"
    ).stdout
    return platform_from_uname(machine.decode(errors="replace").strip())


def platform_from_uname(machine: str) -> str:
    """Return the platform of a Linux host from its `uname -m`. Unknown machine names are kept."""
    return f"linux/{_ARCHITECTURES.get(machine, machine)}"


def public_registry_advice(image: str, cause: str) -> str:
    """Return advice to use the public registry if the default registry is unreachable; otherwise an empty string.

    Args:
        image: the image's full reference.
        cause: the error of the runtime, or of this machine's connection to the registry.
    """
    default = Settings.model_fields["registry"].default
    if parse_reference(image).registry != default or not re.search(_UNREACHABLE, cause, re.IGNORECASE):
        return ""
    public = '`registry: registry.k8s.io` and `registry_project: ""`'
    return f"{default} is only the default, a private registry: to use the public one, set {public}"


def upload_etcd_binaries(
    host: Host,
    config: Config,
    image: str,
    source: str | None,
    report_progress: Callable[[int, int], None] = lambda *_: None,
) -> None:
    """Upload the etcd binaries of an image to a host, into the folder of their release. This does not activate them.

    Args:
        host: a host of the inventory.
        config: Nornir's configuration.
        image: the image's full reference.
        source: a directory or an archive with the binaries; None to take them from the image's registry.
        report_progress: called with the number of bytes that the host has received, and the total.

    Raises:
        ImageError: the binaries cannot be found, or are for another platform or release.
        RemoteError: the binaries cannot be uploaded.
    """
    platform = read_platform(host, config)
    digest = ""
    try:
        if source:
            archive = programs.pack_from_path(Path(source), platform)
        else:
            archive, digest = programs.pack_from_image(parse_reference(image), platform)
    except ImageError as error:
        error.host = host.name
        error.remedy = "set etcd_programs to a directory or an archive with the programs of this release and platform"
        raise
    size = archive.stat().st_size
    _install(host, config, image, digest, archive, lambda done: report_progress(done, size))


def load_binaries(
    host: Host, config: Config, settings: Settings, chosen: ChosenImage, begin: Callable[[int], Callable[[int], None]]
) -> bool:
    """Upload the binaries in an archived image to a host, and return False if the host already had them.

    This is the counterpart of `load_image` for hosts that run etcd as a service.
    """
    image = str(chosen.reference)
    purpose = "list the installed releases"
    timeout = settings.etcd_host_timeout
    with add_timeout_remedy():
        listed = run_script(host, config, SERVICE_RUNTIME.list_images(), deadline=timeout, purpose=purpose).stdout
    if image in SERVICE_RUNTIME.parse_images(listed.decode(errors="replace")):
        return False
    build = chosen.build_for(host.name, read_platform(host, config))
    layers = [build.blobs[layer.digest] for layer in build.image_manifest.layers]
    archive = programs.pack_from_layers(layers, image, build.platform)
    _install(host, config, image, chosen.digest, archive, begin(archive.stat().st_size))
    return True


def _install(  # noqa: PLR0913, PLR0917 - host, image and its programs
    host: Host, config: Config, image: str, digest: str, archive: Path, report_progress: Callable[[int], None]
) -> None:
    """Upload an archive of binaries (see `images.programs`), and unpack it into the folder of its release."""
    content = local_file(archive)
    purpose = f"upload the programs of {image}"
    tag = parse_reference(image).tag
    upload(
        host, config, content, room=FREE_SPACE_FACTOR * content.size, purpose=purpose, report_progress=report_progress
    )
    release = parse_version(tag)
    values = {"target": f"{RELEASES_FOLDER}/{tag}", "image": f"{image} {digest}".strip(), "release": release}
    script = load_scripts(*PLACING, "images/provide.sh", **values)
    result = use_upload(host, config, content, script, deadline=UNPACK_SECONDS, purpose=purpose)
    if actual := result.stdout.decode(errors="replace").strip():
        remedy = "correct etcd_programs, etcd_version or etcd_image"
        raise ImageError(
            "the uploaded programs", host=host.name, expected=f"etcd {release}", found=actual, remedy=remedy
        )
