"""Builds and caches the files that a lab takes from Debian: the registry's images, the hosts' etcd tools, and cfssl.

The packages are from several suites, downloaded and unpacked without installing them. apt runs with a separate
configuration that has the machine's mirror and Debian's archive keyring. So it verifies signatures as usual. A lab
needs only SUITE. FURTHER_SUITES add an older and a newer etcd; if one of them fails, the build records why.

The cache is ${XDG_CACHE_HOME:-~/.cache}/nornir-etcd/lab. A build lists its files with their sizes, and is valid if all
of them match. It is built again after MAX_AGE_SECONDS, because sid changes, or after RETRY_SECONDS if it lacks a suite.
If that fails or gets fewer suites, for example without a network, the valid old build stays in use.
"""

import fcntl
import json
import os
import re
import shutil
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.lab.machine import LabError, run_program
from nornir_etcd.lab.registry_storage import RegistryStorage, etcd_files, image_architecture

# This stable suite has the Ansible role's default versions of etcd and cfssl. Its cfssl needs only libc and libsqlite3.
SUITE = "trixie"
FURTHER_SUITES = ("bookworm", "sid")
ETCD_PACKAGES = ("etcd-server", "etcd-client", "libc6")
MIRROR_VARIABLE = "LAB_DEBIAN_MIRROR"
REPOSITORY = "ikubeops/etcd"
PAUSE_REPOSITORY = "pause"
PAUSE_TAG = "3.6"
# The Ansible role's default version of etcd. The hosts' etcdctl has this version too.
DEFAULT_VERSION = "3.5.16"
DAY_SECONDS = 24 * 3600
MAX_AGE_SECONDS = 7 * DAY_SECONDS
RETRY_SECONDS = 3600
CACHE_FORMAT = 2
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
# Seconds to download a suite's index (10 MB for sid), and its packages (about 20 MB).
DOWNLOAD_SECONDS = 600


class DebianBuild(NamedTuple):
    """The cached images and tools that were built from Debian's packages."""

    tags: list[str]
    """Tags of the etcd images, oldest first."""
    storage: Path
    """The storage directory for a registry, with all images."""
    tools: list[Path]
    """The binaries etcdctl and etcdutl for the hosts."""
    cfssl: Path
    """The program cfssl, for the controller; its directory can be used as `cfssl_dir`."""
    missing: dict[str, str]
    """The further suites that could not be read, each with the reason."""


def build_directory() -> Path:
    """Return the directory of the build for this machine's architecture."""
    cache = os.environ.get("XDG_CACHE_HOME") or str(Path.home() / ".cache")
    return Path(cache) / "nornir-etcd/lab" / f"{CACHE_FORMAT}-{image_architecture()}"


def ready_build() -> DebianBuild:
    """Return the cached build. Builds it first if there is none or it is too old.

    Raises:
        LabError: there is no valid build, and none could be built.
    """
    directory = build_directory()
    directory.parent.mkdir(parents=True, exist_ok=True)
    with directory.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        cached = valid_build(directory)
        if cached and time.time() - (directory / "build.json").stat().st_mtime < MAX_AGE_SECONDS:
            return cached
        for unfinished in directory.parent.glob(f"{directory.name}.new-*"):
            shutil.rmtree(unfinished)
        try:
            with tempfile.TemporaryDirectory(prefix=f"{directory.name}.new-", dir=directory.parent) as name:
                _build_from_packages(Path(name))
                new_build = valid_build(Path(name, "build"))
                is_replaced = new_build is not None and (
                    cached is None or len(new_build.missing) <= len(cached.missing)
                )
                if is_replaced:
                    if directory.exists():
                        directory.rename(Path(name, "old"))
                    Path(name, "build").rename(directory)
        except LabError:
            if not cached:
                raise
            is_replaced = False
        build = valid_build(directory)
        if build and (build.missing or not is_replaced):
            # Backdate the build, so that the next attempt comes after RETRY_SECONDS instead of at every start.
            os.utime(directory / "build.json", times=(time.time(), time.time() - MAX_AGE_SECONDS + RETRY_SECONDS))
    if not build:
        raise LabError(f"lab: {directory}: the build is not valid; remove the directory and try again")
    return build


def valid_build(directory: Path) -> DebianBuild | None:
    """Return the build in a directory if its files have the sizes that it lists."""
    try:
        listed = json.loads((directory / "build.json").read_text(encoding="utf-8"))
        if all((directory / name).stat().st_size == size for name, size in listed["files"].items()):
            tools = sorted((directory / "bin").iterdir())
            missing = listed.get("missing", {})
            return DebianBuild(listed["tags"], directory / "registry", tools, directory / "cfssl/cfssl", missing)
    except OSError, ValueError, KeyError:
        pass
    return None


def version_key(tag: str) -> tuple[int, ...]:
    """Return a tag's sort key."""
    return tuple(int(part) for part in tag.replace("-", ".").split(".") if part.isdigit())


def _build_from_packages(directory: Path) -> None:
    """Fetch the current packages of Debian's suites, and create the images and tools from them in `build`."""
    build = directory / "build"
    uri = debian_mirror()
    storage = RegistryStorage(build / "registry")
    root, tag = _unpack_packages(SUITE, uri, directory / SUITE, [*ETCD_PACKAGES, "catatonit", "golang-cfssl"])
    roots = {tag: root}
    missing = {}
    for suite in FURTHER_SUITES:
        try:
            further_root, further_tag = _unpack_packages(suite, uri, directory / suite, [*ETCD_PACKAGES])
        except LabError as error:
            missing[suite] = str(error).removeprefix("lab: ")
        else:
            roots.setdefault(further_tag, further_root)
    for tag, files_root in roots.items():
        storage.add_image(REPOSITORY, tag, etcd_files(files_root), ["etcd"])
    # catatonit -P does the same as a pause container: it waits, and reaps ended processes.
    pause = {"usr/local/bin/pause": root / "usr/bin/catatonit"}
    storage.add_image(PAUSE_REPOSITORY, PAUSE_TAG, pause, ["/usr/local/bin/pause", "-P"])
    (build / "bin").mkdir()
    for tool in (root / "usr/bin").glob("etcd[cu]tl"):
        shutil.copy2(tool, build / "bin")
    (build / "cfssl").mkdir()
    shutil.copy2(root / "usr/bin/cfssl", build / "cfssl")
    files = {str(path.relative_to(build)): path.stat().st_size for path in build.rglob("*") if path.is_file()}
    listed = {"tags": sorted(roots, key=version_key), "missing": missing, "files": files}
    (build / "build.json").write_text(json.dumps(listed, indent=1), encoding="utf-8")


def debian_mirror() -> str:
    """Return the Debian mirror that the user has named, or else the one in the machine's own apt sources.

    Raises:
        LabError: the machine has no apt, or there is no mirror.
    """
    if not shutil.which("apt-get"):
        raise LabError("lab: this machine has no apt-get; the lab needs Debian, for example in a virtual machine")
    if named_by_user := os.environ.get(MIRROR_VARIABLE, "").strip():
        if not re.fullmatch(r"[a-z+]+:/\S+", named_by_user):
            raise LabError(f"lab: {MIRROR_VARIABLE}: expected one URL, such as http://HOST/debian")
        return named_by_user
    columns = "$(LABEL) $(REPO_URI)"
    targets = run_program("apt-get", "indextargets", "--format", columns, "Created-By: Packages").stdout.splitlines()
    # Before the first apt-get update (a new container), targets have no label, so the address must identify Debian.
    labelled = [target.split()[1] for target in targets if target.startswith("Debian ")]
    named = [target.split()[-1] for target in targets if target.rstrip("/").endswith("/debian")]
    for uri in labelled + named:
        return uri
    raise LabError(f"lab: apt's sources have no Debian mirror; name one: {MIRROR_VARIABLE}=http://HOST/debian")


def _unpack_packages(suite: str, uri: str, directory: Path, packages: list[str]) -> tuple[Path, str]:
    """Download packages of a suite with apt, and unpack them into one directory.

    Returns:
        That directory, and the tag for the image of its etcd.

    Raises:
        LabError: apt could not download a package, or a signature is not valid.
    """
    for folder in ("lists/partial", "cache/archives/partial", "debs"):
        (directory / folder).mkdir(parents=True)
    sources = directory / "sources.list"
    debs = directory / "debs"
    root = directory / "root"
    sources.write_text(f"deb [signed-by={KEYRING}] {uri} {suite} main\n", encoding="utf-8")
    settings = {
        "Dir::Etc::SourceList": sources,
        "Dir::Etc::SourceParts": "/dev/null",
        "Dir::State::Lists": directory / "lists",
        "Dir::State::Status": "/dev/null",
        "Dir::Cache": directory / "cache",
        "APT::Sandbox::User": "root",
        "Acquire::Languages": "none",
        "Acquire::Retries": "1",
    }
    options = [f"-o{name}={value}" for name, value in settings.items()]
    # Without --error-on, apt only warns of an index that it cannot download, and the next error names a package.
    run_program("apt-get", "-qq", "update", "--error-on=any", *options, timeout=DOWNLOAD_SECONDS)
    # apt-get downloads to the current directory.
    download = ("env", f"--chdir={debs}", "apt-get", "-qq", "download")
    run_program(*download, *options, *packages, timeout=DOWNLOAD_SECONDS)
    for deb in debs.iterdir():
        run_program("dpkg-deb", "-x", str(deb), str(root))
    (server,) = debs.glob("etcd-server_*.deb")
    version = upstream_version(run_program("dpkg-deb", "--field", str(server), "Version").stdout.strip())
    return root, f"{version}-0"


def upstream_version(version: str) -> str:
    """Remove epoch and Debian revision: 1:3.5.16-4+b1 becomes 3.5.16."""
    return re.sub(r"^\d+:|-[^-]*$", "", version)
