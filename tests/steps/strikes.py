"""The faults of the matrix. Each strikes at a boundary, lasts while the run goes on, and is then repaired."""

from __future__ import annotations

import shutil
from contextlib import ExitStack
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.etcd.wal import WAL_SEGMENT_BYTES
from nornir_etcd.plan.actions import Action
from tests.faults.faults import Faults
from tests.steps import disks
from tests.steps.stage import leader_in

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

    from tests.steps.boundaries import Boundary, HeldRun
    from tests.steps.stage import Stage

FILTER = "nft add table inet fault; nft add chain inet fault in '{ type filter hook input priority 0; }'"
IS_FILTERED = "nft list table inet fault"
"""A reboot ends the filter."""
DOWN = "down|stopped|not run|no container|did not start|connection refused"
UNFILTER = "nft delete table inet fault"
WRITE_ON_CONTROLLER = {action.value for action in Action if action.touches == "controller"}


class Moment(NamedTuple):
    """A run that waits at a boundary. `host` is that of the step, and `repairs` gets what ends the fault."""

    stage: Stage
    run: HeldRun
    boundary: Boundary
    host: str
    random: Random
    repairs: ExitStack

    def victim(self) -> str:
        """Return the host of the step if it runs, or else any."""
        running = self.stage.running
        return self.host if self.host in running else self.random.choice(running)

    def harm(self, host: str, command: str, repair: str) -> None:
        self.stage.lab.run(host, command)
        self.repairs.callback(self.stage.lab.run, host, repair, check=False)


class Struck(NamedTuple):
    """A fault that was made.

    Args:
        hosts: where; none for the controller. The first line of the report must name each.
        words: a pattern for what that line must say of it.
        persists: whether it is still there, after the run.
    """

    hosts: tuple[str, ...]
    words: str
    persists: Callable[[], bool] = lambda: True


def kill_controller(moment: Moment) -> Struck:
    moment.run.process.kill()
    return Struck((), "", lambda: False)


def cut_ssh(moment: Moment) -> Struck:
    """End a host's sessions, and refuse new ones."""
    host = moment.victim()
    lab = moment.stage.lab
    moment.harm(
        host, f"{FILTER}; nft add rule inet fault in tcp dport 22 tcp flags syn reject with tcp reset", UNFILTER
    )
    Faults(lab).cut_sessions(host)
    return Struck((host,), "SSH", lambda: moment.stage.holds(host, IS_FILTERED))


def kill_member(moment: Moment) -> Struck:
    """Kill a follower. Its kubelet hangs, so it stays down; systemd starts a service again."""
    stage = moment.stage
    statuses = stage.statuses()
    host = moment.random.choice(sorted(statuses.keys() - {leader_in(statuses)}) or stage.running)
    has_pods = not stage.holds(host, "test -e /etc/systemd/system/etcd.service")
    if has_pods:
        moment.harm(host, "pkill -STOP -x kubelet", "pkill -CONT -x kubelet")
    stage.lab.run(host, "pkill -KILL -x etcd", check=False)
    return Struck((host,), DOWN, lambda: has_pods and not stage.holds(host, "pgrep -x etcd"))


def kill_leader(moment: Moment) -> Struck:
    """Cut the power of the leader's host, or of any while no member leads."""
    lab = moment.stage.lab
    host = moment.stage.leader() or moment.victim()
    lab.kill(host)
    moment.repairs.callback(lab.start, host)
    return Struck((host,), f"{DOWN}|SSH")


def cut_link(moment: Moment) -> Struck:
    """Let two hosts drop all packets of each other."""
    stage = moment.stage
    one = moment.victim()
    other = moment.random.choice([host for host in stage.running if host != one])
    for host, peer in ((one, other), (other, one)):
        rule = f"nft add rule inet fault in ip saddr {stage.lab.node(peer).address} drop"
        moment.harm(host, f"{FILTER}; {rule}", UNFILTER)
    return Struck((one, other), "link|reach", lambda: all(stage.holds(host, IS_FILTERED) for host in (one, other)))


def fill_disk(moment: Moment) -> Struck:
    """Fill the disk that a step is about to write to, or else that of a host."""
    if moment.boundary.side == "before" and moment.boundary.action in WRITE_ON_CONTROLLER:
        disk = moment.repairs.enter_context(disks.controller_disk(moment.stage.workspace.directory))
        hosts = ()
        needed = 2**20
    else:
        needed = WAL_SEGMENT_BYTES  # a member that crashes frees a part of one
        host = moment.victim()
        disk = moment.stage.lab.node(host).disk.directory
        hosts = (host,)
    disks.fill(disk)
    moment.repairs.callback(disks.make_room, disk)
    return Struck(hosts, "space|full", lambda: shutil.disk_usage(disk).free < needed)  # a step may have made room


CONTROLLER_KILLED = "controller killed"
SSH_CUT = "SSH cut"
MEMBER_KILLED = "member killed"
LEADER_KILLED = "leader killed"
LINK_CUT = "link cut"
DISK_FULL = "disk full"
FAULTS: dict[str, Callable[[Moment], Struck]] = {
    CONTROLLER_KILLED: kill_controller,
    SSH_CUT: cut_ssh,
    MEMBER_KILLED: kill_member,
    LEADER_KILLED: kill_leader,
    LINK_CUT: cut_link,
    DISK_FULL: fill_disk,
}
