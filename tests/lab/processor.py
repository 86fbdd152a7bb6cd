"""Lets the hosts of all labs have a fair part of a busy processor."""

from contextlib import suppress

from nornir_etcd.lab.processes import CGROUPS, TOP_CGROUP

SHARES = 6


def share_processor() -> None:
    """Give the hosts more than one share. The weight goes with their cgroup, when a lab ends and no other uses it.

    All members, and all else on hosts with systemd, are together one cgroup, while each session of a test gets a share
    of its own, whatever its nice value (sched(7), "The autogroup feature"). With one share, a healthy member took more
    than 3 s for a read.
    """
    if (CGROUPS / "cpu").exists():  # cgroup v1
        path, share = CGROUPS / "cpu" / TOP_CGROUP / "cpu.shares", 1024
    else:
        path, share = CGROUPS / TOP_CGROUP / "cpu.weight", 100
    with suppress(OSError):  # the machine has no such controller, or the last other lab has just ended
        path.parent.mkdir(exist_ok=True)
        path.write_text(str(SHARES * share), encoding="ascii")
