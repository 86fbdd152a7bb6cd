"""A cluster that others have changed since `adopt`: each command works, or refuses in one clear line, and harms nobody.

`make faults` runs each command after each change.
"""

from __future__ import annotations

from itertools import product
from typing import TYPE_CHECKING, NamedTuple

import pytest

from nornir_etcd.testing import lab_for_tests
from tests.lab import kubeadm_again
from tests.lab.in_place import adopted, writer
from tests.lab.membership import move
from tests.lab.upgrades import versions, way
from tests.lab.workspace import MANIFEST
from tests.matrix.clusters import clean
from tests.matrix.verdict import changes, faults, harm, state

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Workspace

pytestmark = pytest.mark.lab

RUNS = 3
DISK = "/srv/etcd"
PUBLIC = "https://203.0.113.7:2379"
MOVE = f"""
mv {MANIFEST} /root/etcd.yaml
while crictl ps --quiet --name '^etcd$' | grep -q .; do sleep 0.2; done
mkdir -p /srv && cp -a /var/lib/etcd {DISK}
sed -i 's|^      path: /var/lib/etcd$|      path: {DISK}|' /root/etcd.yaml
grep -q 'path: {DISK}$' /root/etcd.yaml && mv /root/etcd.yaml {MANIFEST}
"""
"""Moves the data to another disk, as its users do: the flags stay, and so does a copy that grows old."""


def one_by_one(workspace: Workspace, change: Callable[[str], object]) -> None:
    """Change a member at a time, and wait until it answers again."""
    for node in workspace.lab.nodes[:3]:
        before = workspace.containers()[node.name]
        change(node.name)
        workspace.await_restart(node.name, before)


def move_data(workspace: Workspace) -> None:
    """Let all members have their data on another disk."""
    one_by_one(workspace, lambda node: workspace.lab.run(node, MOVE, timeout=60))


def upgrade(workspace: Workspace) -> None:
    """Let all members run another release, by kubeadm."""
    later = way(workspace.lab)[-1]
    one_by_one(workspace, lambda node: kubeadm_again.rewrite(workspace.lab, node, version=later))


def join(workspace: Workspace) -> None:
    """Let a fourth host join, by kubeadm."""
    kubeadm_again.join(workspace.lab, "node-4")


def comment(workspace: Workspace) -> None:
    """Write a comment into all manifests: the kubelet restarts nothing for it."""
    for node in workspace.lab.nodes[:3]:
        workspace.lab.run(
            node.name, f"sed 's/^kind: Pod$/kind: Pod  # etcd/' {MANIFEST} >/root/a && mv /root/a {MANIFEST}"
        )


def advertise(workspace: Workspace) -> None:
    """Let all members name an address for clients that only the router in front of them has."""
    url = f"s|--advertise-client-urls=.*|&,{PUBLIC}|"
    edit = f"sed '{url}' {MANIFEST} >/root/a && grep -q '{PUBLIC}$' /root/a && mv /root/a {MANIFEST}"
    one_by_one(workspace, lambda node: workspace.lab.run(node, edit))


def readdress(workspace: Workspace) -> None:
    """Give a host another address, which the inventory has, too."""
    move(workspace, workspace.directory / "inventory/hosts.yaml", ["node-3"])


CHANGES = {
    "data": move_data,
    "release": upgrade,
    "member": join,
    "text": comment,
    "url": advertise,
    "address": readdress,
}
COMMANDS = {
    "verify": "verify",
    "deploy": "deploy --set etcd_snapshot_count=5000",
    "certs": "certs renew --force",
    "upgrade": "upgrade",
    "members": "members apply --yes",
    "backup": "backup create",
    "restore": "restore --confirm etcd",
}


TOGETHER = ("verify", "backup", "upgrade", "members")
"""These share a cluster: all but the last leave the hosts as they are."""


class Cell(NamedTuple):
    """A name of CHANGES, and names of COMMANDS."""

    change: str
    commands: tuple[str, ...]

    def __str__(self) -> str:
        return "-".join((self.change, *self.commands))


GROUPS = [TOGETHER, *((command,) for command in COMMANDS if command not in TOGETHER)]
CELLS = [Cell(*names) for names in product(CHANGES, GROUPS)]


@pytest.fixture(scope="module")
def four() -> Iterator[Lab]:
    """A lab with a host more than the clusters have at first."""
    with lab_for_tests("-after", hosts=4) as made:
        yield made


@pytest.mark.parametrize("cell", CELLS, ids=str)
def test_what_others_have_changed_since_adopt_harms_nobody(cell: Cell, four: Lab, tmp_path: Path) -> None:
    workspace = adopted(clean(four), "kubeadm", tmp_path, size=3)
    CHANGES[cell.change](workspace)
    found: list[str] = []
    is_restore = "restore" in cell.commands
    if is_restore:
        assert workspace.run("backup", "create").code == 0
    before = state(four)
    releases = versions(workspace.run("verify")) - {""}
    with writer(workspace) as writing:
        for command, number in product(cell.commands, range(1 if is_restore else RUNS)):
            run = workspace.run(*COMMANDS[command].split())
            after = state(four)
            if cell.change != "address":  # there a member is down from the beginning, and each report says so
                amiss = faults(run, changes(before, after))
                found += [f"{command}, run {number + 1}: {fault}\n{run.out}{run.err}" for fault in amiss]
            before = after
        verdict = writing.stop()
    if not is_restore:  # it takes back what was written since the backup
        found += harm(verdict)
    found += [f"{endpoint}: down at the end: {why}" for endpoint, why in verdict.unread.items()]
    last = versions(workspace.run("verify")) - {""}
    found += [f"{releases} became {last}"] if last != releases else []
    found += (
        [f"{len(listed)} members are left"]
        if len(listed := kubeadm_again.members(four)) < 3 + (cell.change == "member")
        else []
    )
    if cell.change == "url":
        texts = {node.name: (four.root(node.name) / MANIFEST[1:]).read_text() for node in four.nodes[:3]}
        found += [f"{name}: no longer names {PUBLIC}" for name, text in texts.items() if PUBLIC not in text]
    assert not found, "\n".join(found)
