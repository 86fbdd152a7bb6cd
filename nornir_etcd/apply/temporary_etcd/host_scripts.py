"""The scripts that restore a snapshot into a temporary etcd on a host.

A backup chooses no program. The programs are those of the host's running member, or of the inventory's image.
"""

import math
import secrets
import shlex
from typing import NamedTuple

from nornir_etcd.apply.temporary_etcd.on_controller import MEMBER_FLAGS, WAL_SIZE, client_tls_flags
from nornir_etcd.deployment.runtimes import Runtime
from nornir_etcd.deployment.runtimes.identity import LAUNCH
from nornir_etcd.deployment.runtimes.systemd import PROGRAMS
from nornir_etcd.etcd.urls import TEMPORARY_PEER_URL
from nornir_etcd.etcd.versions import Version
from nornir_etcd.model.paths import Layout
from nornir_etcd.plan.stop_start.base import tools_of
from nornir_etcd.ssh.transfer import FOLDER
from nornir_etcd.util.shell_scripts import load_scripts

IN_MEMORY = "/dev/shm/nornir-etcd-rehearsal"  # noqa: S108 - a new folder with a random suffix
"""The beginning of the folder's path on a member's host. On its disk, the copies would delay the member's writes. With
400 MiB on three lab hosts that share a disk, the slowest write of a client took 0.5 and 1.6 s; in memory, 0.05 s."""
_MIB = 1024**2
DISK_RESERVE_BYTES = 1024 * _MIB
MEMORY_RESERVE_BYTES = 256 * _MIB
"""A kubelet evicts Pods if less than 100 MiB are available."""
_CLIENT_URLS = '"--listen-client-urls=https://127.0.0.1:$port" "--advertise-client-urls=https://127.0.0.1:$port"'
"""The script chooses the port. These words follow all other arguments of etcd."""


class RestoreJob(NamedTuple):
    """What is restored, and its time limit."""

    release: Version
    size: int  # of the snapshot, in bytes
    quota: int  # of the database, in bytes
    seconds: int  # for each of upload, restore and start

    @property
    def space(self) -> int:
        """Bytes for the snapshot, the database that is made of it, and the WAL."""
        return 2 * self.size + WAL_SIZE


def with_members_programs(job: RestoreJob, paths: Layout) -> str:
    """Return the functions that restore in memory, with the programs and the user of the host's member."""
    folder = f"{IN_MEMORY}-{secrets.token_hex(8)}"
    line = f"{job.release.major}.{job.release.minor}"
    values = {"find": paths.find_member, "tools": " ".join(tools_of(job.release)), "line": line, "releases": PROGRAMS}
    # If the program has ended by itself, its ID may now be that of another process.
    kill = f'pid=$(cat {folder}/pid) && [ "/proc/$pid/cwd" -ef {folder}/run ] && kill -KILL "$pid"'
    clean = load_scripts("apply/temporary_etcd/clean.sh", copy=folder, kill=kill)
    # The kernel counts the member's cached database as available, but the member needs it.
    memory = job.space + job.size + MEMORY_RESERVE_BYTES
    parts = (
        load_scripts(*LAUNCH, "apply/temporary_etcd/member_programs.sh", **values),
        f'run_tool() {{ launch "$member" "$tool" {shlex.join(_tool_arguments(folder))}; }}',
        f'run_etcd() {{ launch "$member" "/proc/$member/exe" {shlex.join(_etcd_flags(job, folder))} {_CLIENT_URLS}; }}',
        _serving(job, folder, clean, space=job.space, memory=memory),
    )
    return "\n".join(parts)


def with_image(job: RestoreJob, runtime: Runtime, image: str) -> str:
    """Return the functions that restore on the host's disk, with the programs of an image that the host has."""
    token = secrets.token_hex(4)
    name = f"rehearsal-{token}"
    folder = f"{FOLDER}/rehearsal-{token}"
    tool = runtime.run(image, f"{name}-tool", [folder], tools_of(job.release)[0], *_tool_arguments(folder))
    etcd = runtime.run(image, name, [folder], "etcd", *_etcd_flags(job, folder))
    clean = load_scripts(
        "apply/temporary_etcd/clean.sh", copy=folder, kill=f"{runtime.kill(name)} || {runtime.kill(f'{name}-tool')}"
    )
    clean += f" && {{ rmdir {FOLDER} 2>/dev/null || :; }}"
    parts = (
        load_scripts("apply/temporary_etcd/image_programs.sh", folder=folder),
        f"run_tool() {{ {tool}; }}",
        f"run_etcd() {{ {etcd} {_CLIENT_URLS}; }}",
        _serving(job, folder, clean, space=job.space + DISK_RESERVE_BYTES, memory=job.size + MEMORY_RESERVE_BYTES),
    )
    return "\n".join(parts)


def _tool_arguments(folder: str) -> list[str]:
    return ["snapshot", "restore", f"{folder}/run/etcd.db", *MEMBER_FLAGS, f"--data-dir={folder}/run/data"]


def _etcd_flags(job: RestoreJob, folder: str) -> list[str]:
    return [
        *MEMBER_FLAGS,
        *client_tls_flags(f"{folder}/run"),
        f"--data-dir={folder}/run/data",
        f"--listen-peer-urls={TEMPORARY_PEER_URL}",
        f"--quota-backend-bytes={job.quota}",
        "--logger=zap",
    ]


def _serving(job: RestoreJob, folder: str, clean: str, *, space: int, memory: int) -> str:
    return load_scripts(
        "ssh/failing.sh",
        "ssh/finally.sh",
        "apply/temporary_etcd/on_host.sh",
        work="rehearsal",
        folder=folder,
        size=job.size,
        space_mib=math.ceil(space / _MIB),
        memory_mib=math.ceil(memory / _MIB),
        seconds=job.seconds,
        clean=clean,
    )
