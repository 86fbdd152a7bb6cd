"""The reading of a host's host details, from what hosts print."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.deployment.runtimes import runtime
from nornir_etcd.model.observation import ClockOffset, HostDetails, Listener, Volume
from nornir_etcd.observe.scripts.answer import CommandOutput, HostOutput
from nornir_etcd.observe.scripts.listeners import parse_listeners, without_ended_etcd
from nornir_etcd.observe.scripts.preflight import clock_offset, parse_host_details
from nornir_etcd.unknown import Unknown
from tests.unit.builders import make_layout

PATHS = make_layout(ca_dir="/etc/kubernetes/pki", kube_base_dir="/etc/kubernetes", data="/var/lib/etcd")
PEER = "192.0.2.12"
ID = "0123456789abcdef" * 4
NAMES = (
    "tools",
    "sockets",
    "volumes",
    "mounts",
    "manifests",
    "kubelets",
    "runtime",
    "peers",
    "clock",
    "ended",
)


def read(**parts: str) -> HostDetails:
    """Return what these parts say of a host that was asked at 100 and had answered at 101."""
    found = {name: CommandOutput(0, out, "") for name, out in parts.items()}
    return parse_host_details(HostOutput(found), PATHS, runtime("containerd"), (PEER,), (100.0, 101.0))


def test_what_is_not_there_is_unknown() -> None:
    nothing = parse_host_details(HostOutput(), PATHS, runtime("containerd"), (PEER,), None)
    for value in (*nothing, *nothing.peers.values()):
        assert isinstance(value, Unknown) or value in ({}, (), nothing.peers)


def test_a_part_that_failed_is_unknown_with_its_own_message() -> None:
    part = {
        "mounts": CommandOutput(2, "", ""),
        "kubelets": CommandOutput(2, "", "grep: /proc/1/comm: Permission denied"),
    }
    seen = parse_host_details(HostOutput(part), PATHS, runtime("containerd"), (), None)
    assert seen.kubelets == Unknown("grep: /proc/1/comm: Permission denied")


def test_the_clock_lies_between_bounds_that_the_round_trip_leaves() -> None:
    """Asked at 100, answered at 101; in between the host read its clock twice, 0.8 s apart, and was 5 s ahead."""
    offset = read(clock="105.1\n", ended="105.9\n").offset
    assert offset == ClockOffset(low=pytest.approx(4.9), high=pytest.approx(5.1))


def test_a_clock_of_whole_seconds_is_known_less_closely() -> None:
    """Busybox prints %N as it stands, or not at all."""
    offset = read(clock="100.%N\n", ended="100\n").offset
    assert offset == ClockOffset(low=-1.0, high=1.0)


def test_readings_at_other_parts_of_a_second_narrow_the_offset_of_a_clock_of_whole_seconds() -> None:
    first = clock_offset("100", "100", (100.1, 100.2))
    second = clock_offset("100", "100", (100.8, 100.9))
    assert isinstance(first, ClockOffset)
    assert isinstance(second, ClockOffset)
    assert first.most > 0.85
    assert first.narrowed(second) == ClockOffset(low=pytest.approx(-0.2), high=pytest.approx(0.2))


def test_a_clock_that_was_set_meanwhile_is_known_by_its_last_reading() -> None:
    assert ClockOffset(4.0, 5.0).narrowed(ClockOffset(-0.1, 0.1)) == ClockOffset(-0.1, 0.1)


def test_a_clock_that_prints_no_time_is_unknown() -> None:
    assert isinstance(read(clock="soon\n", ended="100\n").offset, Unknown)


LISTENS = """\
   0: 0100007F:094B 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1 0000 100 0 0 10 0
   1: 00000000:094C 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4712 1 0000 100 0 0 10 0
   0: 00000000000000000000000001000000:094D 00000000000000000000000000000000:0000 0A 00000000:00000000 00:00000000 \
00000000     0        0 4713 1 0000
"""


def test_who_listens_is_read_with_its_container() -> None:
    owners = (
        "socket 4711 /proc/12/fd:\nsocket 4712 /proc/13/fd:\n"
        f"owner 12|0|etcd| 0::/kubepods/{ID}\nowner 13|1000|my nc| 0::/\n"
    )
    found = parse_listeners(LISTENS + owners)
    assert found == (
        Listener(2379, "127.0.0.1", 12, "etcd", f" 0::/kubepods/{ID}", 0),
        Listener(2380, "0.0.0.0", 13, "my nc", " 0::/", 1000),  # noqa: S104 - what is read
        Listener(2381, "::1"),
    )
    assert without_ended_etcd(found, "/proc/12/comm:etcd\n") == found
    assert without_ended_etcd(found, "/proc/14/comm:etcd\n") == found[1:], "an etcd that has ended listens no longer"


def test_a_socket_whose_process_has_ended_meanwhile_is_left_out() -> None:
    """Otherwise a member that crashes again and again would look like an unknown process on its own ports."""
    first, *_ = LISTENS.splitlines()
    found = parse_listeners(f"{LISTENS}socket 4712 /proc/13/fd:\nowner 13|0|etcd| 0::/\nlater\n{first}\n")
    assert [(listener.port, listener.process) for listener in found] == [(2379, ""), (2380, "etcd")]


FOLDERS = """\
/var/lib/etcd|yes|/var/lib/etcd
/etc/kubernetes/pki|yes|/etc/kubernetes
/etc/kubernetes|yes|/etc/kubernetes
/etc/kubernetes/manifests|no|/etc/kubernetes/manifests
Filesystem     1024-blocks     Used Available Capacity Mounted on
/dev/sdb1         10255636  2048000   7654321      22% /var/lib/etcd
/dev/mapper/a b   10255636 10255636         0     100% /
/dev/mapper/a b   10255636 10255636         0     100% /
tmpfs                 1024      -24      1048       - /etc/kubernetes/manifests
"""


def test_space_and_mounts_are_read_by_folder() -> None:
    mounts = "/dev/x / ext4 rw 0 0\n/dev/sdb1 /var/lib/etcd xfs rw 0 0\n/dev/sdb1 /var/lib/etcd xfs ro,relatime 0 0\n"
    assert read(volumes=FOLDERS, mounts=mounts).volumes == {
        "/var/lib/etcd": Volume("/var/lib/etcd", 7654321 * 1024, writable=False, mount="/var/lib/etcd"),
        "/etc/kubernetes/pki": Volume("/etc/kubernetes", 0, writable=True, mount="/"),
        "/etc/kubernetes": Volume("/etc/kubernetes", 0, writable=True, mount="/"),
        "/etc/kubernetes/manifests": Volume(
            "/etc/kubernetes/manifests", 1048 * 1024, writable=False, mount="/etc/kubernetes/manifests"
        ),
    }


INODES = """\
Filesystem       Inodes  IUsed    IFree IUse% Mounted on
/dev/sdb1       1000000 999999        1  100% /var/lib/etcd
/dev/mapper/a b       0      0        0     - /
/dev/mapper/a b       0      0        0     - /
tmpfs            100000      9    99991    1% /etc/kubernetes/manifests
"""


def test_free_inodes_are_read_if_there_is_a_limit() -> None:
    volumes = read(volumes=FOLDERS + INODES).volumes
    assert not isinstance(volumes, Unknown)
    assert [one.inodes for one in volumes.values()] == [1, None, None, 99991]


def test_space_without_mounts_is_known_all_the_same() -> None:
    volumes = read(volumes=FOLDERS).volumes
    assert not isinstance(volumes, Unknown)
    assert volumes["/var/lib/etcd"].writable


def test_a_df_that_left_a_line_out_is_unknown() -> None:
    assert isinstance(read(volumes=FOLDERS.rsplit("\n", 2)[0]).volumes, Unknown)


@pytest.mark.parametrize(
    ("output", "found"),
    [
        (f"{PEER}|0|", "open"),
        (
            f"{PEER}|1|bash: connect: Connection refused\nbash: line 1: /dev/tcp/{PEER}/2380: Connection refused",
            "refused",
        ),
        (f"{PEER}|1|nc: can't connect to remote host ({PEER}): Connection refused", "refused"),
        (f"{PEER}|124|", "silent"),
        (f"{PEER}|143|Terminated", "silent"),
        (f"{PEER}|1|bash: line 1: /dev/tcp/{PEER}/2380: No route to host", "silent"),
        (f"{PEER}|1|nc: connect to {PEER} port 2380 (tcp) timed out", "silent"),
    ],
)
def test_a_probe_is_classified_by_its_output(output: str, found: str) -> None:
    other = "192.0.2.1|1|x: Connection refused\n"
    assert read(peers=f"{other}{output}\n").peers == {PEER: found}


@pytest.mark.parametrize(
    "output", ["no bash and no nc", f"{PEER}|1|/dev/tcp/{PEER}/2380: No such file or directory", ""]
)
def test_a_probe_that_could_not_be_made_is_unknown(output: str) -> None:
    assert isinstance(read(peers=f"{output}\n").peers[PEER], Unknown)


words = st.one_of(
    st.text(max_size=80), st.sampled_from([LISTENS, FOLDERS, f"{PEER}|0|", "12|same||", "owner 1||", "9" * 50])
)


@given(st.dictionaries(st.sampled_from(NAMES), st.tuples(st.integers(0, 255), words, words)))
def test_an_answer_that_makes_no_sense_is_read_without_an_error(parts: dict[str, tuple[int, str, str]]) -> None:
    found = {name: CommandOutput(*part) for name, part in parts.items()}
    parse_host_details(HostOutput(found), PATHS, runtime("containerd"), (PEER,), (1.0, 2.0))
