"""A folder that stands in for /proc and /sys, in which the real script takes two readings, ten seconds apart.

The files are constructed, not copied from a machine. They have the formats of proc(5), of ss(8), and of the kernel's
admin-guide/cgroup-v2, with the cgroup names of a kubelet that uses the systemd driver.
"""

from __future__ import annotations

import shutil
import subprocess
from typing import TYPE_CHECKING

from nornir_etcd.observe.activity.host.connections import Peer
from nornir_etcd.observe.activity.host.script import WatchedMember, watch_script

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

MEMBER = WatchedMember(
    pid=50,
    database="/data/member/snap/db",
    wal="/wal",
    peer_sockets=frozenset({("10.0.0.1", 2380), ("fd00::1", 2380)}),
    client_sockets=frozenset({("::", 2379)}),
    peers=(
        Peer("two", frozenset({("10.0.0.2", 2380), ("fd00::2", 2380)})),
        Peer("three", frozenset({("three.example", 2380)})),
    ),
)
UID = "0b0e5c1a-1111-2222-3333-444455556666"
ETCD_POD = f"/kubepods.slice/kubepods-pod{'a' * 32}.slice"
ETCD_CGROUP = f"{ETCD_POD}/cri-containerd-{'b' * 64}.scope"
IMPORTER = f"/kubepods.slice/kubepods-pod{UID.replace('-', '_')}.slice/docker-{'c' * 64}.scope"
MOUNTS = """\
1 0 8:1 / / rw - ext4 /dev/root rw
2 1 253:0 / /data rw shared:1 - xfs /dev/mapper/vg-etcd rw
3 1 0:40 / /wal rw - btrfs /dev/nvme0n1p1 rw
4 1 8:16 / /other rw - ext4 /dev/sdb rw
5 1 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw,nsdelegate"""
MB = 10**6
_TOOLS = ("sh", "grep", "sed", "ls", "sort", "head", "xargs", "sleep", "readlink", "id", "cat")


def process(pid: int, name: str, cgroup: str = "/", state: str = "S", **counts: int) -> dict[str, str]:
    """Return the files of a process."""
    numbers = {"parent": 4, "child_faults": 11, "faults": 12, "cpu": 14, "child_cpu": 16, "start": 22, "pages": 24}
    fields = {4: int(pid > 1), 20: 1} | {numbers[key]: value for key, value in counts.items() if key in numbers}
    stat = f"{pid} ({name}) {state} " + " ".join(str(fields.get(number, 0)) for number in range(4, 53))
    io = "rchar: 1\nread_bytes: 0\nwrite_bytes: {}\ncancelled_write_bytes: 0"
    files = {
        "stat": stat,
        "io": io.format(counts.get("written", 0) + counts.get("child_written", 0)),
        "cgroup": f"0::{cgroup}",
        "mountinfo": MOUNTS,
        f"task/{pid}/stat": stat,
        f"task/{pid}/io": io.format(counts.get("written", 0)),
    }
    return {f"proc/{pid}/{path}": text for path, text in files.items()}


def open_file(pid: int, fd: int, mount: int, position: int = 0, flags: str = "0100001") -> dict[str, str]:
    return {f"proc/{pid}/fdinfo/{fd}": f"pos:\t{position}\nflags:\t{flags}\nmnt_id:\t{mount}\nino:\t{fd}"}


def host_files(step: int) -> dict[str, str]:
    """Return the files of a busy host at the first reading (0) or the second (1)."""
    pod = f"sys/fs/cgroup{ETCD_POD}"
    own = f"sys/fs/cgroup{ETCD_CGROUP}"
    numbers = {"sda": "8:0", "sda/sda1": "8:1", "sda/sda2": "8:2", "sdb": "8:16", "dm-0": "253:0"}
    numbers |= {"nvme0n1": "259:0", "nvme0n1/nvme0n1p1": "259:1"}
    sent = f"segs_out:900 data_segs_out:{5 + 100 * step}"
    sockets = (
        f"0 0 10.0.0.1:2380 10.0.0.2:4000\n\t cubic rtt:45/2 {sent} retrans:0/{9 * step} dsack_dups:{2 * step}",
        f"0 0 [fd00::1]:4000 [fd00::2]:2380\n\t cubic rtt:30.5/2 {sent}",
        "0 0 10.0.0.1:2380 10.0.0.2:4001\n\t cubic rtt:0.1/2 segs_out:9 data_segs_out:5",
        f"0 0 10.0.0.1:4000 10.0.0.3:2380\n\t cubic rtt:2/2 {sent}",
        f"0 0 10.0.9.1:2380 10.0.0.2:4002\n\t cubic rtt:1/2 {sent}",  # another cluster
        f"0 700 [::ffff:10.0.0.1]:2379 [::ffff:10.0.0.7]:1\n\t cubic bytes_acked:{10**12 + 5000 * MB * step} {sent}",
    )
    return {
        "proc/stat": f"cpu  {1000 * step} 0 0 {800 * step} 0 0 0 {200 * step} 0 0\ncpu0 0\ncpu1 0\nintr 0",
        "proc/meminfo": f"MemTotal: 9000 kB\nMemAvailable:   {2000 - 1000 * step} kB",
        "proc/vmstat": f"pswpin {7 * step}",
        "proc/self/mountinfo": MOUNTS,
        "proc/diskstats": f"8 0 sda 1 0 0 0 {500 * step} 0 {10**12 + 20000 * step} 0 0 {9000 * step} 0\n"
        "259 0 nvme0n1 1 0 0 0 0 0 0 0 0 0 0",
        **{f"sys/block/{name}/dev": number for name, number in numbers.items()},
        "sys/block/dm-0/dm/name": "vg-etcd",
        "sys/block/dm-0/slaves/sda2": "",
        f"{pod}/cpu.max": "50000 100000",
        f"{pod}/cpu.stat": f"usage_usec 1\nnr_periods {100 * step}\nnr_throttled {40 * step}",
        f"{pod}/memory.max": "8000000000",
        f"{pod}/io.max": "8:0 rbps=max wbps=max riops=max wiops=20\n8:16 rbps=1 wbps=max riops=max wiops=max",
        f"{pod}/memory.events": f"low 0\nhigh {99 * step}\nmax 0",
        f"{pod}/memory.events.local": "low 0\nhigh 0\nmax 0",
        f"{own}/cpu.max": "max 100000",
        f"{own}/memory.max": "max",
        f"{own}/memory.high": "6000000000",
        f"{own}/memory.events.local": f"low 0\nhigh {3 * step}\nmax 0",
        f"{own}/memory.pressure": f"some avg10=0.00 avg60=0.00 avg300=0.00 total={2 * MB * step}",
        f"{own}/cgroup.events": "populated 1\nfrozen 0",
        f"var/log/pods/kube-system_etcd-one_{'a' * 32}/log": "",
        f"var/log/pods/shop_importer-0_{UID}/log": "",
        **process(1, "systemd"),
        **process(50, "etcd", ETCD_CGROUP, "D", cpu=500 * step, faults=4 * step),
        "proc/50/task/50/schedstat": f"1 {10**13 + 3 * 10**9 * step} 1",
        "proc/50/status": "Name:\tetcd\nVmSwap:\t      12 kB",
        # A shell has reaped a dd that had written 500 MB before the watch, and has started another.
        **process(60, "sh", IMPORTER, child_faults=1 + step, child_written=590 * MB * step),
        **process(61 + step, "dd", IMPORTER, "D", parent=60, start=100500 * step, written=(500 - 490 * step) * MB),
        "proc/60/task/60/children": f"{61 + step} ",
        **open_file(61 + step, 1, mount=1, position=10 * MB),
        # This one writes to another disk, and only logs to the member's.
        **process(70, "a) R\n\t1 (\x1b", "/system.slice/backup.service", written=50 * MB * step, cpu=100 * step),
        **open_file(70, 3, mount=4),
        **open_file(70, 4, mount=1, position=900 * MB, flags="0102001"),
        "sockets": "\n".join(("Recv-Q Send-Q Local Address:Port Peer Address:Port", *sockets)),
        "bin/ss": "#!/bin/sh\ncat sockets",
        "bin/getent": "#!/bin/sh\necho '10.0.0.3   STREAM three.example'",
    }


def run_watch(script: str, meanwhile: Callable[[], object], environment: Mapping[str, str] | None = None) -> str:
    """Run the script on this machine, call a function after its first readings, and return its output."""
    command = [str(shutil.which("timeout")), "60", "sh", "-c", script]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment) as shell:  # noqa: S603 - our script
        assert shell.stdin
        assert shell.stdout
        print(file=shell.stdin, flush=True)
        lines = []
        kinds = []
        for line in shell.stdout:
            lines.append(line)
            kinds.append(line.partition("\t")[0])
            if kinds[-1] in {"tick", "scan"} and kinds.count(kinds[-1]) == 1 and {"tick", "scan"} <= set(kinds):
                meanwhile()
            if kinds[-1] == "end":
                assert line.endswith("\t0\n")
                if kinds.count("end") == 2:
                    break
    return "".join(lines)


def watch_files(root: Path, files: Callable[[int], Mapping[str, str]], awk: str = "awk") -> str:
    """Return the script's output for the files of two readings. With busybox, all tools are its own."""

    def write(step: int) -> None:
        for name in files(0).keys() - files(step).keys():
            (root / name).unlink()
        for name, text in (*files(step).items(), ("proc/uptime", f"{1000 + 10 * step}.00 0.00")):
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / "new").write_text(text + "\n")
            (root / "new").chmod(0o700)
            (root / "new").replace(root / name)

    write(0)
    for tool in _TOOLS:
        (root / "bin" / tool).symlink_to(str(shutil.which(awk if awk == "busybox" else tool)))
    (root / "bin/awk").symlink_to(str(shutil.which(awk)))
    return run_watch(watch_script(MEMBER, 10, 1, str(root)), lambda: write(1), {"PATH": str(root / "bin")})
