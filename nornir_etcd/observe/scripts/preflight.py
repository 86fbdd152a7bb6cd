"""The part of the script that reads host details, and the parser for its output."""

import re
from collections.abc import Mapping, Sequence
from pathlib import PurePosixPath
from typing import Literal

from nornir_etcd.deployment.runtimes import Runtime
from nornir_etcd.etcd.urls import PEER_PORT
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.observation import ClockOffset, HostDetails, Kubelet, Manifests, SpareFile, Volume
from nornir_etcd.model.paths import Layout
from nornir_etcd.observe.scripts.answer import HostOutput
from nornir_etcd.unknown import NOT_READ, Maybe, Unknown
from nornir_etcd.util.shell_scripts import load_scripts

DETAILS = Fact.TOOLS | Fact.SPACE | Fact.KUBELET | Fact.PEERS
"""The facts whose shell functions are in preflight.sh."""

TOOLS = (
    "awk",
    "cat",
    "chmod",
    "cut",
    "date",
    "dd",
    "flock",
    "grep",
    "head",
    "id",
    "ln",
    "ls",
    "mkdir",
    "mv",
    "od",
    "readlink",
    "rm",
    "rmdir",
    "sed",
    "sha256sum",
    "sleep",
    "stat",
    "sync",
    "tail",
    "timeout",
    "tr",
    "uname",
)
"""The programs that the scripts on a host use. The runtime adds its own."""

PROBE_SECONDS = 2
"""Time limit for one probe of a peer's port: enough to resend the SYN packet once, after 1 s (RFC 6298)."""

RUNS_ETCD_EXIT_CODE = 3
"""The exit code with which the script reports that it did not ask for the runtime's name, because etcd runs."""

SOCKETS = {
    "containerd": ("/run/containerd/containerd.sock", "/run/k3s/containerd/containerd.sock"),
    "docker": ("/run/docker.sock",),
    "cri-o": ("/run/crio/crio.sock",),
}
"""Default socket of each runtime."""


def host_details_script(paths: Layout, runtime: Runtime) -> str:
    """Return the shell functions that read the details of a host.

    Args:
        paths: paths of etcd's files.
        runtime: the container runtime.
    """
    functions = load_scripts(
        "observe/scripts/preflight.sh",
        tools=" ".join((*TOOLS, *runtime.tools)),
        sockets=" ".join(path for group in SOCKETS.values() for path in group),
        folders=" ".join(paths.volumes),
        ancestors="|".join(_mount_point_patterns(paths)),
        entered="" if paths.deploy_mode.is_run_by_kubelet else f"{paths.etcd} {paths.data}",
        manifests=paths.manifests,
        manifest=paths.definition,
        leftovers=f"{paths.kube_base_dir}/tmp",  # noqa: S108 - kubeadm's own folder
        peer_port=PEER_PORT,
        probe_seconds=PROBE_SECONDS,
        runs_etcd=RUNS_ETCD_EXIT_CODE,
    )
    return f"{functions}\nask_name() {{ {runtime.ask_name}; }}"


def _mount_point_patterns(paths: Layout) -> list[str]:
    """Return all possible mount points for etcd's folders, as extended regular expressions."""
    folders = {str(folder) for path in paths.volumes for folder in (path, *PurePosixPath(path).parents)}
    return sorted(folder.replace(".", "[.]").replace("+", "[+]") for folder in folders)


_KUBELET = r"(\d{1,10})\|(same|other|unset|unreadable)\|([^|]*)\|([^|]*)\|(.*)"
_FOLDER = r"(/[^|]*)\|(yes|no)\|(/.*)"
_DF_ROW = r".*?\s(?P<all>\d+)\s+-?\d+\s+(?P<free>-?\d{1,18})\s+(?:\d+%|-)\s+(?P<mount>/.*)"
_SPARE_FILE = r"(?m)^file\|(\d{1,18})\|(\d{1,9})\|(\d{1,12})\|(/[\w./+@=,-]+)$"
_SECONDS = r"(\d{1,12})(?:\.(\d{1,9}))?"
_PROBE = r"(?m)^(?P<peer>[^\s|]+)\|(?P<code>\d{1,3})\|(?P<error>.*(?:\n(?!\S*\|\d+\|).*)*)"
_NO_ANSWER_ERRORS = "(?i)timed out|no route to host|is unreachable|network is down"
_TIMEOUT_EXIT_CODES = (124, 137, 143)  # These are the exit codes of `timeout`, and of a command that it killed.


def parse_host_details(
    output: HostOutput, paths: Layout, runtime: Runtime, peers: Sequence[str], times: tuple[float, float] | None
) -> HostDetails:
    """Return the host's details. Missing values are unknown.

    Args:
        output: the host's output.
        paths: as given to `host_details_script`.
        runtime: as given to `host_details_script`.
        peers: as given to `host_details_script`.
        times: start and end of the query, in seconds since the epoch by the controller's clock.
    """
    mounts = output.read("mounts", _parse_mounts)
    mounts = {} if isinstance(mounts, Unknown) else mounts
    probes = output.read("peers", str)
    return HostDetails(
        offset=clock_offset(output["clock"].stdout, output["ended"].stdout, times) if times else NOT_READ,
        missing_tools=output.read("tools", _lines),
        runtime=None if output["runtime"].code == RUNS_ETCD_EXIT_CODE else output.read("runtime", runtime.parse_name),
        sockets=output.read("sockets", _lines),
        digests=output.read("images", runtime.parse_digests),
        kubelets=output.read("kubelets", lambda text: tuple(map(_parse_kubelet, _lines(text)))),
        manifests=output.read("manifests", _parse_manifests),
        volumes=output.read("volumes", lambda text: _parse_volumes(text, paths, mounts)),
        closed=tuple(sorted({line.rstrip("/") for line in _lines(output["closed"].stdout)})),
        leftovers=output.read("leftovers", _parse_sizes),
        spare_files=output.read("spare_files", _parse_spare_files),
        peers={peer: probes if isinstance(probes, Unknown) else _probe_result(probes, peer) for peer in peers},
    )


def _lines(text: str) -> tuple[str, ...]:
    return tuple(line for line in text.splitlines() if line)


def clock_offset(first: str, last: str, times: tuple[float, float]) -> Maybe[ClockOffset]:
    """Return the range in which the offset between a host's clock and the controller's must lie.

    Args:
        first: output of date at the start of the query.
        last: output of date at the end of the query.
        times: start and end of the query, in seconds since the epoch by the controller's clock.
    """
    begun = clock_bounds(first)
    ended = clock_bounds(last)
    if begun is None or ended is None:
        return Unknown(f"date printed no time: {(last if begun else first).strip()[:40]!r}")
    return ClockOffset(low=ended[0] - times[1], high=begun[1] - times[0])


def clock_bounds(text: str) -> tuple[float, float] | None:
    """Return the earliest and latest time that the output of `date` can mean. busybox prints only whole seconds."""
    time = re.match(_SECONDS, text.strip())
    if time is None:
        return None
    seconds = float(time[0])
    return (seconds, seconds) if time[2] else (seconds, seconds + 1)


def _parse_kubelet(line: str) -> Kubelet:
    match = re.fullmatch(_KUBELET, line)
    if match is None:
        raise ValueError(f"a kubelet's arguments could not be read: {line[:60]!r}")
    pid, verdict, source, runtime, path = match.groups()
    return Kubelet(int(pid), verdict, source, path, runtime)  # type: ignore[arg-type]  # the pattern has the verdicts


def _parse_manifests(text: str) -> Manifests:
    lines = _lines(text)
    files = tuple(line.removeprefix("file ") for line in lines if line.startswith("file "))
    return Manifests(files, tuple(line.rpartition("/")[2] for line in lines if line.startswith("/")))


def _parse_sizes(text: str) -> dict[str, int]:
    """Parse the output of `du -sk` into sizes in bytes, by path."""
    rows = (line.split("\t", 1) for line in _lines(text))
    return {path: int(size) * 1024 for size, path in rows}


def _parse_spare_files(text: str) -> tuple[SpareFile, ...]:
    open_names = {line.removeprefix("open|") for line in _lines(text) if line.startswith("open|")}
    files = []
    for blocks, block_size, mtime, path in re.findall(_SPARE_FILE, text):
        is_open = PurePosixPath(path).name in open_names
        is_known = is_open or "db" in open_names
        files.append(SpareFile(path, int(blocks) * int(block_size), float(mtime), is_open if is_known else None))
    return tuple(files)


def _parse_mounts(text: str) -> dict[str, bool]:
    """Return whether each mount is read-only. If two have the same mount point, the later one counts."""
    rows = [line.split() for line in _lines(text)]
    return {row[1]: "ro" in row[3].split(",") for row in rows if len(row) > 3}  # noqa: PLR2004 - device, place, type, options


def _parse_volumes(text: str, paths: Layout, mounts: Mapping[str, bool]) -> dict[str, Volume]:
    """Parse the volume of each of etcd's folders from one line per folder and the tables of `df -Pk` and `df -Pi`."""
    lines = _lines(text)
    count = len(paths.volumes)
    folders = [match for line in lines[:count] if (match := re.fullmatch(_FOLDER, line))]
    spaces, inodes = (
        [match for line in lines[begin : begin + count] if (match := re.fullmatch(_DF_ROW, line))]
        for begin in (count + 1, 2 * count + 2)
    )
    if [folder[1] for folder in folders] != list(paths.volumes) or len(spaces) != count:
        raise ValueError("the answer of df could not be read")
    # btrfs has no limit on inodes, and reports a total of 0.
    free_inodes = [int(row["free"]) if int(row["all"]) else None for row in inodes]
    free_inodes = free_inodes if len(inodes) == count else [None] * count
    volumes = {}
    for folder, space, free in zip(folders, spaces, free_inodes, strict=True):
        path, is_writable, existing = folder.groups()
        above = [mount for mount in mounts if f"{existing.rstrip('/')}/".startswith(f"{mount.rstrip('/')}/")]
        writable = is_writable == "yes" and not (above and mounts[max(above, key=len)])
        volumes[path] = Volume(existing, int(space["free"]) * 1024, writable, space["mount"], free)
    return volumes


def _probe_result(text: str, peer: str) -> Maybe[Literal["open", "refused", "silent"]]:
    """Return whether the host found a peer's port open, was refused, or got no answer."""
    probe = next((probe for probe in re.finditer(_PROBE, text) if probe["peer"] == peer), None)
    if probe is None:
        return Unknown(text.strip()[:80] or "the probe printed nothing")
    code = int(probe["code"])
    error = probe["error"].strip()
    if code == 0:
        return "open"
    if "refused" in error.lower():
        return "refused"
    if code in _TIMEOUT_EXIT_CODES or re.search(_NO_ANSWER_ERRORS, error):
        return "silent"
    return Unknown((error.splitlines()[-1:] or [f"the probe ended with code {code}"])[0])
