"""Builds the scripts that restore a snapshot into a temporary etcd on a host.

The content of a backup never decides which binary is run. The binaries come from the host's running member, or from the
inventory's image.
"""

import math
import secrets
import shlex
from typing import NamedTuple

from nornir_etcd.apply.temporary_etcd.on_controller import (
    MEMBER_FLAGS,
    QUICK_ELECTION_FLAGS,
    WAL_BYTES,
    client_tls_flags,
)
from nornir_etcd.apply.temporary_etcd.supervise import REMOVE_FOLDER, supervision_script
from nornir_etcd.deployment.runtimes import Runtime
from nornir_etcd.deployment.runtimes.identity import LAUNCH
from nornir_etcd.deployment.runtimes.systemd import RELEASES_FOLDER
from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.etcd.urls import TEMPORARY_PEER_URL
from nornir_etcd.etcd.versions import Version
from nornir_etcd.model.paths import Layout
from nornir_etcd.plan.stop_start.base import tools_of
from nornir_etcd.ssh.upload import UPLOAD_FOLDER
from nornir_etcd.util.shell_scripts import load_scripts

MEMORY_FOLDER_PREFIX = "/dev/shm/nornir-etcd-rehearsal"  # noqa: S108 - a new folder with a random suffix
"""The path prefix of the folder for a test restore on a member's host.

The folder is in memory, because copies on the disk would delay the member's writes. With 400 MiB on three lab hosts
that share a disk, the slowest write of a client took 0.5 and 1.6 s; with the folder in memory, it took 0.05 s.
"""
_MIB = 1024**2
DISK_RESERVE_BYTES = 1024 * _MIB
MEMORY_RESERVE_BYTES = 256 * _MIB
"""Memory that a test restore leaves free on a host. A kubelet evicts Pods if less than 100 MiB are available."""
_CLIENT_URLS = '"--listen-client-urls=https://127.0.0.1:$port" "--advertise-client-urls=https://127.0.0.1:$port"'
"""The last arguments of the temporary etcd. The shell expands `$port`, which the script chooses on the host."""


class RestoreJob(NamedTuple):
    """The parameters of a test restore: the snapshot's etcd release, size and hash, the quota, and the time limit."""

    release: Version
    size: int  # the snapshot's size in bytes
    sha256: str  # the hash of the whole snapshot
    quota: int  # the database's quota in bytes
    seconds: int  # the time for which the upload may stall

    @property
    def work_seconds(self) -> int:
        """The time limit for each of restore, start and hash, which read the whole database and show no progress."""
        return self.seconds + seconds_to_read(self.size)

    @property
    def space(self) -> int:
        """The bytes needed for the snapshot, the restored database, and the WAL."""
        return 2 * self.size + WAL_BYTES


def script_with_member_binaries(job: RestoreJob, paths: Layout) -> str:
    """Return the shell functions for a test restore in memory, with the binaries and user of the host's member."""
    folder = f"{MEMORY_FOLDER_PREFIX}-{secrets.token_hex(8)}"
    series = f"{job.release.major}.{job.release.minor}"
    values = {
        "find": paths.find_member,
        "tools": " ".join(tools_of(job.release)),
        "line": series,
        "releases": RELEASES_FOLDER,
    }
    # If the process has exited by itself, its PID may now belong to another process.
    kill = f'pid=$(cat {folder}/pid) && [ "/proc/$pid/cwd" -ef {folder}/run ] && kill -KILL "$pid"'
    # The kernel counts the member's cached database as available, but the member needs it.
    memory = job.space + job.size + MEMORY_RESERVE_BYTES
    # Each program is started by a shell of its own, which lacks the functions of this script.
    launch = f'{load_scripts(*LAUNCH)}\nlaunch "$member"'
    tool = f'{launch} "$tool" {shlex.join(_tool_arguments(folder))}'
    etcd = f'{launch} "/proc/$member/exe" {shlex.join(_etcd_flags(job, folder))}'
    parts = (
        load_scripts(*LAUNCH, "apply/temporary_etcd/member_programs.sh", **values),
        supervision_script(folder, kill),
        _serve_script(job, tool, etcd, space=job.space, memory=memory),
    )
    return "\n".join(parts)


def script_with_image(job: RestoreJob, runtime: Runtime, image: str) -> str:
    """Return the shell functions for a test restore on the host's disk, with an image that the host already has."""
    token = secrets.token_hex(4)
    name = f"rehearsal-{token}"
    folder = f"{UPLOAD_FOLDER}/rehearsal-{token}"
    tool = runtime.run(image, f"{name}-tool", [folder], tools_of(job.release)[0], *_tool_arguments(folder))
    etcd = runtime.run(image, name, [folder], "etcd", *_etcd_flags(job, folder))
    kill = f"{runtime.kill(name)} || {runtime.kill(f'{name}-tool')}"
    parts = (
        load_scripts("apply/temporary_etcd/image_programs.sh", folder=folder),
        supervision_script(
            folder, kill, afterwards=f"{REMOVE_FOLDER} && {{ rmdir {UPLOAD_FOLDER} 2>/dev/null || :; }}"
        ),
        _serve_script(job, tool, etcd, space=job.space + DISK_RESERVE_BYTES, memory=job.size + MEMORY_RESERVE_BYTES),
    )
    return "\n".join(parts)


def _tool_arguments(folder: str) -> list[str]:
    return ["snapshot", "restore", f"{folder}/run/etcd.db", *MEMBER_FLAGS, f"--data-dir={folder}/run/data"]


def _etcd_flags(job: RestoreJob, folder: str) -> list[str]:
    return [
        *MEMBER_FLAGS,
        *QUICK_ELECTION_FLAGS,
        *client_tls_flags(f"{folder}/run"),
        f"--data-dir={folder}/run/data",
        f"--listen-peer-urls={TEMPORARY_PEER_URL}",
        f"--quota-backend-bytes={job.quota}",
        "--logger=zap",
    ]


def _serve_script(job: RestoreJob, tool: str, etcd: str, *, space: int, memory: int) -> str:
    return load_scripts(
        "ssh/failing.sh",
        "apply/temporary_etcd/on_host.sh",
        work="rehearsal",
        size=job.size,
        space_mib=math.ceil(space / _MIB),
        memory_mib=math.ceil(memory / _MIB),
        stall_seconds=job.seconds,
        seconds=job.work_seconds,
        run_tool=tool,
        run_etcd=f"{etcd} {_CLIENT_URLS}",
    )
