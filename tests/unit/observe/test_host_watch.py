"""The script that watches a host, with its parsers: on constructed files, and on this machine's processes."""

from __future__ import annotations

import os
import shutil
import socket
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.model.activity.host import ClientActivity, DiskActivity, HostActivity, HostInterval, LinkActivity
from nornir_etcd.observe.activity.host.answer import parse_activity
from nornir_etcd.observe.activity.host.script import watch_script, watched_member
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import deployed
from tests.unit.observe.kernel_files import (
    ETCD_CGROUP,
    MB,
    MEMBER,
    MOUNTS,
    host_files,
    open_file,
    process,
    run_watch,
    watch_files,
)
from tests.unit.parsers.texts import DATA

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

LVM = "/dev/mapper/vg-etcd"


def parsed(text: str) -> HostActivity:
    activity = parse_activity(text, 0.0, MEMBER.peers)
    assert isinstance(activity, HostActivity)
    return activity


def watched(root: Path, changes: Callable[[int], dict[str, str]]) -> HostActivity:
    return parsed(watch_files(root, lambda step: host_files(step) | changes(step)))


@pytest.mark.costly
@pytest.mark.parametrize("awk", [name for name in ("mawk", "gawk", "busybox") if shutil.which(name)])
def test_every_awk_reads_a_busy_host_with_cgroup_v2(tmp_path: Path, awk: str) -> None:
    activity = parsed(watch_files(tmp_path, host_files, awk))
    assert activity.intervals == (
        HostInterval(
            ended_at=10,
            seconds=10,
            etcd_cores=0.5,
            waiting_seconds=3,
            throttled_share=0.4,
            busy_share=0.5,
            steal_share=0.1,
            major_faults=4,
            swapped_in_pages=7,
            memory_limit_hits=3,
            memory_pressure=0.2,
            is_waiting_for_disk=True,
            links=(LinkActivity("three", 0.002, 100, 0), LinkActivity("two", 0.0305, 200, 7)),
        ),
    )
    assert activity.database_disk == DiskActivity(LVM, 1024000, 50, 0.9, "wiops=20")
    assert activity.wal_disk == DiskActivity("/dev/nvme0n1p1", 0, 0, 0)
    assert activity.etcd
    assert activity.etcd.owner == "Pod kube-system/etcd-one"
    assert [(other.name, other.owner, other.disk_bytes_per_second, other.devices) for other in activity.others] == [
        ("a) R??1 (?", "backup.service", 5 * MB, frozenset()),
        ("dd", "Pod shop/importer-0", 10 * MB, frozenset({LVM})),
    ]
    assert activity.clients == (ClientActivity("10.0.0.7", 5000 * MB, 0, 700),)
    assert (activity.cores, activity.cpu_limit_cores, activity.memory_limit_bytes) == (2, 0.5, 6000 * MB)
    assert (activity.available_bytes, activity.swapped_bytes) == (1000 * 1024, 12 * 1024)
    assert [reason for reason in activity.unread if "root" not in reason] == []


@pytest.mark.costly
def test_cgroup_v1_is_read_below_the_root_of_its_mounts(tmp_path: Path) -> None:
    names = ("cpu,cpuacct", "memory", "blkio", "freezer")
    mounts = "".join(f"\n9 1 0:9 /host /sys/fs/cgroup/{name} rw - cgroup cgroup rw,{name}" for name in names)
    activity = watched(
        tmp_path,
        lambda step: {
            "proc/self/mountinfo": MOUNTS + mounts,
            "proc/50/cgroup": "\n".join(f"1:{name}:/host/a.slice:it's/etcd" for name in names),
            "sys/fs/cgroup/cpu,cpuacct/a.slice:it's/etcd/cpu.cfs_quota_us": "-1",
            "sys/fs/cgroup/cpu,cpuacct/a.slice:it's/cpu.cfs_quota_us": "5000",
            "sys/fs/cgroup/cpu,cpuacct/a.slice:it's/cpu.cfs_period_us": "50000",
            "sys/fs/cgroup/cpu,cpuacct/a.slice:it's/cpu.stat": f"nr_throttled {100 * step}",
            "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712",
            "sys/fs/cgroup/memory/memory.failcnt": str(6 * step),
            "sys/fs/cgroup/blkio/blkio.throttle.write_bps_device": "253:0 1000",
            "sys/fs/cgroup/freezer/a.slice:it's/etcd/freezer.state": "FROZEN",
        },
    )
    (interval,) = activity.intervals
    assert (activity.cpu_limit_cores, interval.throttled_share) == (0.1, 0.5)
    assert (activity.memory_limit_bytes, interval.memory_limit_hits) == (None, 6)
    assert (interval.is_stopped, interval.is_waiting_for_disk) == (True, False)
    assert activity.database_disk
    assert activity.database_disk.limit == "wbps=1000"
    assert Mentions("pressure") in activity.unread


@pytest.mark.costly
def test_what_cannot_be_read_is_named(tmp_path: Path) -> None:
    def files(step: int) -> dict[str, str]:
        mounts = MOUNTS + "\n6 1 0:50 / /wal rw - tmpfs tmpfs rw\n7 1 0:51 / /data rw - nfs4 filer:/etcd rw"
        changed = host_files(step) | {"proc/50/cgroup": "0::/../outside", "proc/self/mountinfo": mounts}
        del changed["bin/ss"]
        return changed

    activity = parsed(watch_files(tmp_path, files))
    assert (activity.wal_disk, activity.database_disk) == (DiskActivity("tmpfs"), DiskActivity("filer:/etcd"))
    assert activity.intervals[0].throttled_share is None
    for subject in ("ss", "cgroup", "tmpfs", "filer:/etcd"):
        assert Mentions(subject) in activity.unread


@pytest.mark.costly
def test_an_old_ss_still_shows_round_trips(tmp_path: Path) -> None:
    activity = watched(tmp_path, lambda _: {"sockets": "0 0 fd00::1:2380 fd00::2:4000\n\t cubic rtt:8/2 cwnd:10"})
    assert activity.intervals[0].links == (LinkActivity("two", 0.008, 0, 0),)
    assert Mentions("ss", "old") in activity.unread


@pytest.mark.costly
def test_an_ended_member_is_neither_its_parent_nor_the_next_process_with_its_id(tmp_path: Path) -> None:
    activity = watched(
        tmp_path,
        lambda step: (
            process(50, "etcd", start=step, cpu=9000 * (1 - step))
            | process(1, "systemd", child_faults=step, child_cpu=9500 * step)
        ),
    )
    assert (activity.etcd, activity.intervals[0].etcd_cores) == (None, None)
    assert "systemd" not in {other.name for other in activity.others}


@pytest.mark.costly
@pytest.mark.parametrize(("name", "text"), [("cgroup.events", "populated 1\nfrozen 1"), ("../cgroup.freeze", "1")])
def test_open_files_on_two_disks_prove_nothing_and_a_frozen_member_is_stopped(
    tmp_path: Path, name: str, text: str
) -> None:
    frozen = {f"sys/fs/cgroup{ETCD_CGROUP}/{name}": text}
    activity = watched(tmp_path, lambda _: open_file(70, 5, mount=2) | frozen)
    assert activity.others[0].devices is None
    assert activity.intervals[0].is_stopped


@pytest.mark.costly
def test_a_real_client_is_counted_from_the_first_scan() -> None:
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()) as client,
    ):
        client.sendall(b"before")
        member = MEMBER._replace(pid=os.getpid(), client_sockets=frozenset({server.getsockname()}), peers=())
        activity = parsed(run_watch(watch_script(member, 3, 1), lambda: client.sendall(bytes(1000))))
    assert [(client.address, client.received_bytes) for client in activity.clients] == [("127.0.0.1", 1000)]


@pytest.mark.costly
def test_a_slow_start_does_not_use_up_the_time_of_either_sampler(tmp_path: Path) -> None:
    (tmp_path / "grep").write_text(f'#!/bin/sh\nsleep 0.05\nexec {shutil.which("grep")} "$@"\n')
    (tmp_path / "grep").chmod(0o700)
    script = watch_script(MEMBER._replace(pid=os.getpid(), peers=()), 0.02, 1)
    text = run_watch(script, lambda: None, {"PATH": f"{tmp_path}:{os.environ['PATH']}"})
    assert (text.count("\ntick\t"), text.count("\nscan\t")) == (2, 2)


@pytest.mark.parametrize(("number", "total", "devices"), [("8:0", 50, {LVM}), ("8:16", 50, set()), ("8:0", 1, None)])
def test_a_cgroup_names_the_disk_if_its_bytes_fit(number: str, total: int, devices: set[str] | None) -> None:
    text = (DATA / "host-activity.txt").read_text().replace("\nfile\t", "\nomitted\t")
    group = "a) R??1 (?\t/system.slice/backup.service\t0"
    text += f"traffic\t{group}\t{number}\t0\t0\ntraffic\t{group}\t{number}\t1000\t{total * MB}\n"
    assert parsed(text).others[0].devices == devices


def test_a_duplicate_that_is_reported_in_the_next_interval_was_not_lost() -> None:
    readings = "tick\t0\nlink\t10.0.0.2\t0\t9\t3\t1\ntick\t100\nlink\t10.0.0.2\t0\t9\t-2\t1\ntick\t200\n"
    activity = parsed(f"begin\t0.0\t4096\t0\n{readings}")
    assert [interval.links[0].resent_segments for interval in activity.intervals] == [1, 0]


def test_output_without_a_whole_interval_is_unknown() -> None:
    assert isinstance(parse_activity("begin\t0.0\t4096\t0\ntick\t0\ntick\t10", 0.0, ()), Unknown)


def test_the_peers_are_the_other_members() -> None:
    state = deployed().state
    first, *others = state.members
    member = watched_member(state, first.name)
    assert {peer.name: peer.targets for peer in member.peers} == {
        other.name: {(other.address, 2380)} for other in others
    }
