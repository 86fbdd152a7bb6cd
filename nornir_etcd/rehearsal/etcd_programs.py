"""Finds etcd's programs of a minor release for this machine: in PATH, or copied from a host where that release runs."""

import errno
import hashlib
import os
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.etcd.versions import ETCDUTL, Version, has_feature, parse_version
from nornir_etcd.exceptions import BackupError, NornirEtcdError
from nornir_etcd.rehearsal.temporary_etcd import Programs
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.script import load_scripts
from nornir_etcd.ssh.transfer import RemoteFile, download

LIST = "SHA256SUMS"
"""The file with the names and SHA-256 of the others. The folder's name ends with the beginning of its own SHA-256."""
_FIND_DEADLINE = 60.0
_VERSION_SECONDS = 20.0
_BUSY_PAUSE = 0.05
_FILE = r"([0-9a-f]{64}) ([0-9]{1,12}) ([A-Za-z0-9._+-]+) (/proc/\S+)"
_RELEASE = r"(?m)^(?:etcd|etcdutl|etcdctl) [Vv]ersion: (\S+)"


def programs_for(nr: Nornir, release: str) -> Programs:
    """Return etcd's programs of the same minor release: those in PATH, or else copies from a host.

    The copies are kept in the user's cache directory, readable only by the user, and verified before each use. To run
    no program of a host on this machine, install etcd here.

    Args:
        nr: Nornir with the cluster's hosts.
        release: of the backup, such as 3.5.16.

    Raises:
        BackupError: there are none.
    """
    version = parse_version(release)
    if programs := _installed(version) or _cached(version):
        return programs
    reasons = []
    for host in nr.inventory.hosts.values():
        try:
            if files := _files_on(host, nr.config, version):
                return _copy(host, nr.config, files, version)
            reasons.append(f"{host.name} does not run it")
        except NornirEtcdError as error:  # noqa: PERF203 - another host may have them
            reasons.append(str(error))
    minor = _minor(version)
    raise BackupError(
        f"etcd and {_restore_tools(version)[0]} {minor} are not in PATH, and cannot be copied from a host",
        found="; ".join(reasons) or "there are no hosts",
        remedy=f"install etcd {minor} on this machine",
    )


def _minor(version: Version) -> str:
    return f"{version.major}.{version.minor}"


def _restore_tools(version: Version) -> tuple[str, ...]:
    """Return the programs that can restore a snapshot, the preferred one first."""
    if not has_feature(version, ETCDUTL):
        return ("etcdctl",)
    return ("etcdutl", "etcdctl") if version.line == ETCDUTL[0].line else ("etcdutl",)  # 3.6 removed it from etcdctl


def _installed(version: Version) -> Programs | None:
    """Return the programs in PATH, if they are of this minor release."""
    etcd = shutil.which("etcd")
    if etcd is None or not _is_of_release((etcd,), "--version", version):
        return None
    tools = filter(None, map(shutil.which, _restore_tools(version)))
    return next((Programs((etcd,), (tool,)) for tool in tools if _is_of_release((tool,), "version", version)), None)


def _is_of_release(command: tuple[str, ...], argument: str, version: Version) -> bool:
    """Whether a program runs on this machine and has the same minor release."""
    with suppress(OSError, subprocess.TimeoutExpired, ValueError):
        release = re.search(_RELEASE, _output_of([*command, argument]))
        return release is not None and parse_version(release[1]).line == version.line
    return False


def _output_of(command: list[str]) -> str:
    """Run a program that may just have been copied.

    A child that another thread was starting meanwhile has it open for writing for a moment, and so long it cannot run.
    """
    environment = {"PATH": os.environ.get("PATH", os.defpath), "ETCDCTL_API": "3"}
    deadline = time.monotonic() + _VERSION_SECONDS
    while True:
        try:
            completed = subprocess.run(  # noqa: S603 - etcd's program
                command, capture_output=True, timeout=_VERSION_SECONDS, check=False, env=environment
            )
        except OSError as error:  # noqa: PERF203 - a retry
            if error.errno != errno.ETXTBSY or time.monotonic() > deadline:
                raise
            time.sleep(_BUSY_PAUSE)
        else:
            return completed.stdout.decode(errors="replace")


def _cache() -> Path:
    base = os.environ.get("XDG_CACHE_HOME") or str(Path.home() / ".cache")
    return Path(base) / "nornir-etcd" / "etcd"


def _cached(version: Version) -> Programs | None:
    """Return the newest copies of a minor release whose files are as they were copied."""
    folders = [folder for folder in _cache().glob(f"{_minor(version)}-*") if (folder / LIST).exists()]
    newest_first = sorted(folders, key=lambda folder: folder.stat().st_mtime, reverse=True)
    return next((_programs_in(folder) for folder in newest_first if _is_unchanged(folder)), None)


def _is_unchanged(folder: Path) -> bool:
    with suppress(OSError, ValueError):
        state = folder.stat()
        listing = (folder / LIST).read_bytes()
        rows = [line.split("  ") for line in listing.decode().splitlines()]
        return (
            state.st_uid == os.geteuid()
            and not state.st_mode & 0o077
            and folder.name.endswith(_short_hash(listing))
            and all(hashlib.sha256((folder / name).read_bytes()).hexdigest() == sha256 for sha256, name in rows)
        )
    return False


def _short_hash(listing: bytes) -> str:
    return hashlib.sha256(listing).hexdigest()[:16]


def _programs_in(folder: Path) -> Programs:
    """Return how to run copied programs: with their own C library, if they need one."""
    loader = folder / "loader"
    prefix = (str(loader), "--library-path", str(folder)) if loader.exists() else ()
    tool = next(folder / name for name in ("etcdutl", "etcdctl") if (folder / name).exists())
    return Programs((*prefix, str(folder / "etcd")), (*prefix, str(tool)))


def _files_on(host: Host, config: Config, version: Version) -> dict[str, RemoteFile]:
    """Return the files of a release on a host, by name; none if it does not run there."""
    script = load_scripts("rehearsal/etcd_programs.sh", line=_minor(version))
    purpose = "find etcd's programs"
    output = run_script(host, config, script, deadline=_FIND_DEADLINE, purpose=purpose).stdout
    rows = re.findall(_FILE, output.decode(errors="replace"))
    files = {name: RemoteFile(path, int(size), sha256) for sha256, size, name, path in rows}
    return files if {"etcd"} < files.keys() else {}


def _copy(host: Host, config: Config, files: Mapping[str, RemoteFile], version: Version) -> Programs:
    """Copy the files to the cache.

    Raises:
        BackupError: they cannot be stored, or this machine cannot run them.
        RemoteError: they cannot be read.
    """
    # as sha256sum prints them
    listing = "".join(f"{file.sha256}  {name}\n" for name, file in sorted(files.items())).encode()
    folder = _cache() / f"{_minor(version)}-{_short_hash(listing)}"
    try:
        folder.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=folder.parent, prefix=".new-") as temporary:
            staging = Path(temporary) / "programs"
            staging.mkdir(mode=0o700)
            for name, remote_file in files.items():
                with open(staging / name, "xb", opener=lambda path, flags: os.open(path, flags, 0o700)) as file:
                    file.writelines(download(host, config, remote_file, purpose="copy etcd's programs"))
            (staging / LIST).write_bytes(listing)
            if not _is_of_release(_programs_in(staging).etcd, "--version", version):
                remedy = f"install etcd {_minor(version)} on this machine"
                raise BackupError(f"etcd of {host.name} does not run on this machine", remedy=remedy)
            if not _is_unchanged(folder):  # another run may have copied the same files
                shutil.rmtree(folder, ignore_errors=True)
                staging.rename(folder)
    except OSError as error:
        raise BackupError(f"{error.filename or folder}", found=error.strerror or str(error)) from error
    return _programs_in(folder)
