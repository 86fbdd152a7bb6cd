"""Membership on lab hosts: an inventory for each change of it, and what must hold meanwhile and afterwards."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING, Any

import yaml

from tests.lab.workspace import ETCDCTL, MANIFEST, Workspace
from tests.lab.writer import Writer

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.verdict import Verdict
    from tests.lab.workspace import Run, Workspace

DATA = "/var/lib/etcd"
NARROW = "--accept-no-margin"
OF_MEMBERSHIP = (
    *("add-learner", "start-learner", "promote-member", "await-member", "move-leader", "remove-member"),
    *("clear-member", "set-data-aside", "update-peer-url", "readdress-member"),
)
"""Actions that change it, or that come between two that do."""
OUTAGE = 5.0
"""Seconds: where a quorum is kept, writes wait for an election at most."""
APPLY = ("members", "apply", "--accept-no-margin", "--yes")
LOSE_DATA = "systemctl stop etcd && rm -rf /var/lib/etcd/member"


def want(
    workspace: Workspace, *numbers: int, absent: Collection[int] = (), settings: dict[str, Any] | None = None
) -> None:
    """Let the inventory have the members on these hosts.

    Args:
        workspace: the workspace.
        numbers: of the hosts that shall be members.
        absent: of those that shall be none and are in the inventory; all others are not.
        settings: of the group etcd.
    """
    hosts: dict[str, Any] = {}
    for number, node in enumerate(workspace.lab.nodes, 1):
        if number in absent:
            hosts[node.name] = {"etcd_member": "absent"}
        elif number not in numbers:
            hosts[node.name] = None
    workspace.inventory(data=settings, hosts=hosts)


def urls(workspace: Workspace, *numbers: int) -> list[str]:
    """Client URLs of hosts."""
    return [f"https://{workspace.lab.nodes[number - 1].address}:2379" for number in numbers]


def writer(workspace: Workspace, *numbers: int, interval: float = 0.03) -> Writer:
    """A writer through the members on these hosts, with the controller's own client certificate."""
    certs = workspace.directory / "certs/example"
    identity = (certs / "ca.pem", certs / "client.pem", certs / "client-key.pem")
    return Writer(workspace.directory / "writer", urls(workspace, *numbers), [identity], interval=interval)


def apply(workspace: Workspace, *words: str, code: int = 0) -> Run:
    """Run members apply and hold it to an exit code."""
    run = workspace.run("members", "apply", *words)
    assert run.code == code, f"{run.out}\n{run.err}"
    return run


def switch_off(lab: Lab, host: str) -> None:
    """Switch a host off after the other members have closed their streams to its member.

    They only write to these, so they notice the member's end when its host answers a write with a reset. If the host
    goes before that, a removal of the member may pause all writes: see tests/faults/test_silent_member.py.
    """
    lab.run(host, "pkill -STOP -x kubelet; pkill -KILL -x etcd")
    streams = f"ss -Htn state established state close-wait sport = :2380 and dst {lab.node(host).address}"
    for node in lab.nodes:
        if node.name != host and lab.is_running(node.name):
            node.run(f"while {streams} | grep -q .; do sleep 0.1; done")
    lab.kill(host)


def await_no_leader(lab: Lab, host: str, etcdctl: str = ETCDCTL) -> None:
    """Wait until a member has noticed that the quorum is lost. Until then, `recover` refuses to stop it."""
    has_none = f"""{etcdctl} endpoint status -w fields | grep -q '"Leader" : 0$'"""
    lab.run(host, f"until {has_none}; do sleep 0.2; done", timeout=60)


def entries(workspace: Workspace, node: str = "node-1") -> dict[str, list[str]]:
    """The fields of each entry of the live list, by member ID: name, peer URLs, whether it is a learner."""
    listed = workspace.lab.run(node, f"{ETCDCTL} member list").stdout.splitlines()
    fields = [line.split(", ") for line in listed]
    return {one[0]: [one[2], one[3], one[5]] for one in fields}


def members(workspace: Workspace, node: str = "node-1") -> dict[str, bool]:
    """Whether each member of the live list votes, by name."""
    return {name: learner == "false" for name, _, learner in entries(workspace, node).values()}


def voters(*numbers: int) -> dict[str, bool]:
    """What `members` gives for these hosts alone, when all of them vote."""
    return {f"node-{number}": True for number in numbers}


def steps(run: Run, *actions: str) -> list[tuple[str, str, str]]:
    """Host, action and status of the steps that change membership, or of some actions alone."""
    expected = actions or OF_MEMBERSHIP
    return [(one["host"], one["action"], one["status"]) for one in run.cluster["plan"] if one["action"] in expected]


def joined(node: str, *former: str) -> list[tuple[str, str, str]]:
    """The steps of a host that joins, all done; former ones before them."""
    actions = (*former, "add-learner", "start-learner", "promote-member", "await-member")
    return [(node, action, "done") for action in actions]


def state(workspace: Workspace, *numbers: int) -> dict[str, Any]:
    """What no change of others may touch on these hosts: every file but the data, and the container."""
    containers = workspace.containers()
    names = [f"node-{number}" for number in numbers]
    return {name: (workspace.fingerprint(name), containers[name]) for name in names}


def cleared(workspace: Workspace, node: str) -> bool:
    """Whether neither manifest nor data directory nor container of etcd is on a host."""
    lab = workspace.lab
    there = lab.run(node, f"ls -d {MANIFEST} {DATA}", check=False).stdout
    return not there and not lab.run(node, "crictl ps -q --name '^etcd$'").stdout


def gap(run: Run, verdict: Verdict, actions: Sequence[str]) -> float:
    """How long no write was acknowledged, at most, while steps of these actions ran: seconds; 0 if no gap is told."""
    longest = 0.0
    for step in run.cluster["plan"]:
        if step["action"] in actions and step["started_at"]:
            began = datetime.fromisoformat(step["started_at"]).timestamp()
            found = verdict.gaps_between(began, began + step["seconds"])
            longest = max([longest, *(one.seconds for one in found)])
    return longest


def lossless(verdict: Verdict) -> None:
    """Hold that no acknowledged write is lost or altered, and that none had to wait for a quorum."""
    assert verdict.ok, (verdict.judgement, verdict.violations)
    assert verdict.longest_gap.seconds < OUTAGE, verdict.longest_gap


def move(workspace: Workspace, hosts: Path, names: Sequence[str]) -> None:
    """Give hosts other addresses and start their etcd again, as after a reboot; then correct the inventory."""
    lab = workspace.lab
    inventory = yaml.safe_load(hosts.read_text())
    for number, name in enumerate(names, 150):
        old = lab.node(name).address
        new = inventory[name]["hostname"] = f"{old.rpartition('.')[0]}.{number}"
        lab.run(name, f"ip address del {old}/24 dev eth0; ip address add {new}/24 dev eth0")
        lab.run(name, "kill -KILL $(pgrep -x etcd)")
    hosts.write_text(yaml.safe_dump(inventory))
    assert workspace.finish(workspace.start("hosts", "trust", "--yes")).code == 0
