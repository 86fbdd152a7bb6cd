"""What a lab needs from Debian, built once and cached: the registry's storage, the hosts' etcd tools, and cfssl.

The packages are from several suites, downloaded and unpacked without installing them. apt runs with a separate
configuration that has the machine's mirror and Debian's archive keyring. So it verifies signatures as usual.

The cache is ${XDG_CACHE_HOME:-~/.cache}/nornir-etcd/lab. A build lists its files with their sizes, and is valid if all
of them match. After MAX_AGE it is built again, because sid changes, and the new build replaces the old one. If that
fails, for example without a network, a valid old build stays in use.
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

# This release has the role's default version, 1.6.5, which needs only libc and libsqlite3 as shared libraries.
CFSSL_SUITE = "trixie"
REPOSITORY = "ikubeops/etcd"
PAUSE = "pause"
PAUSE_TAG = "3.6"
# The role's default version. The hosts' etcdctl has this version if Debian has it.
DEFAULT_VERSION = "3.5.16"
DAY = 24 * 3600
MAX_AGE = 7 * DAY
FORMAT = 2
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
# Seconds to download a suite's index (10 MB for sid), and its packages (about 20 MB).
DOWNLOAD_TIMEOUT = 600


class DebianBuild(NamedTuple):
    """A finished build."""

    tags: list[str]
    """Tags of the etcd images, oldest first."""
    storage: Path
    """The registry's storage."""
    tools: list[Path]
    """The programs etcdctl and etcdutl for the hosts."""
    cfssl: Path
    """The program cfssl, for the controller; its directory can be used as `cfssl_dir`."""


def build_directory() -> Path:
    """Return the directory of the build for this machine's architecture."""
    cache = os.environ.get("XDG_CACHE_HOME") or str(Path.home() / ".cache")
    return Path(cache) / "nornir-etcd/lab" / f"{FORMAT}-{image_architecture()}"


def ready_build() -> DebianBuild:
    """Return the cached build. Builds it first if there is none or it is too old.

    Raises:
        LabError: there is no valid build, and none could be built.
    """
    directory = build_directory()
    directory.parent.mkdir(parents=True, exist_ok=True)
    with directory.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        cached = valid_build()
        if cached and time.time() - (directory / "build.json").stat().st_mtime < MAX_AGE:
            return cached
        for unfinished in directory.parent.glob(f"{directory.name}.new-*"):
            shutil.rmtree(unfinished)
        try:
            with tempfile.TemporaryDirectory(prefix=f"{directory.name}.new-", dir=directory.parent) as name:
                _build_from_packages(Path(name))
                if directory.exists():
                    directory.rename(Path(name, "old"))
                Path(name, "build").rename(directory)
        except LabError:
            if not cached:
                raise
            # Try again tomorrow, not at every start.
            os.utime(directory / "build.json", times=(time.time(), time.time() - MAX_AGE + DAY))
        build = valid_build()
    if not build:
        raise LabError(f"lab: {directory}: the build is not valid; remove the directory and try again")
    return build


def valid_build() -> DebianBuild | None:
    """Return the cached build if its files have the sizes that it lists."""
    directory = build_directory()
    try:
        listed = json.loads((directory / "build.json").read_text(encoding="utf-8"))
        if all((directory / name).stat().st_size == size for name, size in listed["files"].items()):
            tools = sorted((directory / "bin").iterdir())
            return DebianBuild(listed["tags"], directory / "registry", tools, directory / "cfssl/cfssl")
    except (OSError, ValueError, KeyError):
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
    roots: dict[str, Path] = {}
    for suite in ("bookworm", "trixie", "sid"):
        packages = ["etcd-server", "etcd-client", "libc6", "catatonit"]
        if suite == CFSSL_SUITE:
            packages.append("golang-cfssl")
        root, version = _unpack_packages(suite, uri, directory / suite, packages)
        storage.add_image(REPOSITORY, f"{version}-0", etcd_files(root), ["etcd"])
        roots[f"{version}-0"] = root
    tags = sorted(roots, key=version_key)
    # catatonit -P does the same as a pause container: it waits, and reaps ended processes.
    pause = {"usr/local/bin/pause": roots[tags[0]] / "usr/bin/catatonit"}
    storage.add_image(PAUSE, PAUSE_TAG, pause, ["/usr/local/bin/pause", "-P"])
    (build / "bin").mkdir()
    for tool in (roots.get(f"{DEFAULT_VERSION}-0", roots[tags[-1]]) / "usr/bin").glob("etcd[cu]tl"):
        shutil.copy2(tool, build / "bin")
    (build / "cfssl").mkdir()
    shutil.copy2(directory / CFSSL_SUITE / "root/usr/bin/cfssl", build / "cfssl")
    files = {str(path.relative_to(build)): path.stat().st_size for path in build.rglob("*") if path.is_file()}
    (build / "build.json").write_text(json.dumps({"tags": tags, "files": files}, indent=1), encoding="utf-8")


def debian_mirror() -> str:
    """Find the Debian mirror in the machine's own apt sources.

    Raises:
        LabError: there is none.
    """
    columns = "$(LABEL) $(REPO_URI)"
    targets = run_program("apt-get", "indextargets", "--format", columns, "Created-By: Packages").stdout.splitlines()
    # Before the first apt-get update (a new container), targets have no label, so the address must identify Debian.
    labelled = [target.split()[1] for target in targets if target.startswith("Debian ")]
    named = [target.split()[-1] for target in targets if target.rstrip("/").endswith("/debian")]
    for uri in labelled + named:
        return uri
    raise LabError("lab: apt sources: there is no Debian mirror; add one to /etc/apt/sources.list.d")


def _unpack_packages(suite: str, uri: str, directory: Path, packages: list[str]) -> tuple[Path, str]:
    """Download packages of a suite with apt, and unpack them into one directory.

    Returns:
        That directory, and the version of etcd.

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
    run_program("apt-get", "-qq", "update", *options, timeout=DOWNLOAD_TIMEOUT)
    # apt-get downloads to the current directory.
    download = ("env", f"--chdir={debs}", "apt-get", "-qq", "download")
    run_program(*download, *options, *packages, timeout=DOWNLOAD_TIMEOUT)
    for deb in debs.iterdir():
        run_program("dpkg-deb", "-x", str(deb), str(root))
    (server,) = debs.glob("etcd-server_*.deb")
    return root, upstream_version(run_program("dpkg-deb", "--field", str(server), "Version").stdout.strip())


def upstream_version(version: str) -> str:
    """Remove epoch and Debian revision: 1:3.5.16-4+b1 becomes 3.5.16."""
    return re.sub(r"^\d+:|-[^-]*$", "", version)
