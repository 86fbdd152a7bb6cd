"""What the controller sees is less than what is there: a healthy cluster stays healthy all the same."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from tests.lab.membership import NARROW, apply, lossless, steps, urls, writer
from tests.lab.trials import without_trials
from tests.lab.workspace import MANIFEST, ONE_LEADER, Workspace
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

NODES = ("node-1", "node-2", "node-3")
REJECT = """nft -f - <<'END'
table ip refusal {{
    chain inbound {{
        type filter hook input priority 0;
        ip saddr {controller} tcp dport {{ 2379, 2380 }} reject with tcp reset
    }}
}}
END"""


@pytest.fixture
def workspace(fresh_lab: Lab, tmp_path: Path) -> Workspace:
    made = Workspace(fresh_lab, tmp_path)
    made.inventory()
    return made


@contextmanager
def rejected(lab: Lab) -> Iterator[None]:
    """Refuse the controller, and nobody else, on etcd's ports, as if nothing listened there."""
    controller = f"{lab.nodes[0].address.rpartition('.')[0]}.1"
    try:
        for node in NODES:
            lab.run(node, REJECT.format(controller=controller))
        yield
    finally:
        for node in NODES:
            lab.run(node, "nft delete table ip refusal", check=False)


def test_a_port_that_refuses_the_controller_alone_is_no_member_that_is_down(workspace: Workspace) -> None:
    workspace.deployed()
    before = workspace.containers()
    with rejected(workspace.lab):
        assert workspace.verify().amiss == []
        assert workspace.deploy().cluster["outcome"] == "unchanged"
        blind = workspace.deploy("--set", "etcd_via=direct", "--set", "etcd_snapshot_count=5000", code=3)
        assert all("the port refuses the controller" in line for line in blind.cluster["refusals"])
        assert workspace.containers() == before
        rolled = workspace.deploy("--set", "etcd_snapshot_count=5000")
    replaced = rolled.steps("replace-manifest")
    assert [step["status"] for step in replaced] == ["done"] * 3
    assert all("2 of 3 voters stay" in step["margin"] for step in replaced), "one after the other"
    assert any(note.startswith("to go back: ") for note in rolled.cluster["notes"])


def test_new_addresses_for_all_hosts_move_one_member_at_a_time(workspace: Workspace) -> None:
    workspace.deployed()
    lab = workspace.lab
    before = workspace.containers()
    moved = {node.name: f"{node.address.rpartition('.')[0]}.{100 + number}" for number, node in enumerate(lab.nodes)}
    for name, address in moved.items():
        lab.run(name, f"ip address add {address}/24 dev eth0")
    try:
        workspace.inventory(hosts={name: {"etcd_address": address} for name, address in moved.items()})
        refused = workspace.deploy(code=3).cluster["refusals"]
        assert [line.partition(":")[0] for line in refused] == list(NODES)
        assert all("run `nornir-etcd members apply`" in line for line in refused)
        assert workspace.containers() == before
        with writer(workspace, 1, 2, 3) as writing:
            later = [f"https://{address}:2379" for address in moved.values()]
            writing.change(endpoints=[*urls(workspace, 1, 2, 3), *later])
            run = apply(workspace, NARROW)
            writing.change(endpoints=later)
            writing.wait(5)
            verdict = writing.stop()
        lossless(verdict)
        assert [action for _, action, _ in steps(run, "update-peer-url", "readdress-member")] == [
            "update-peer-url",
            "readdress-member",
        ] * 3
        assert workspace.deploy().cluster["outcome"] == "unchanged"
    finally:
        for name, address in moved.items():
            lab.run(name, f"ip address del {address}/24 dev eth0", check=False)


def test_an_address_of_another_machine_is_refused_before_a_member_moves_there(workspace: Workspace) -> None:
    """Its peers find nothing wrong: the way is open, and nobody listens there yet."""
    workspace.deployed()
    before = workspace.containers()
    other = f"{workspace.lab.nodes[0].address.rpartition('.')[0]}.1"  # the controller's
    workspace.inventory(hosts={"node-1": {"etcd_address": other}})
    for run in (workspace.deploy(code=3), apply(workspace, code=3)):
        (refused,) = run.cluster["refused"]
        assert (refused["code"], refused["host"]) == ("origin.address", "node-1")
        assert refused["problem"] == Mentions("etcd_address", other)
    assert workspace.containers() == before


def test_members_are_asked_again_if_their_hosts_show_other_addresses(workspace: Workspace) -> None:
    """With two addresses swapped in the inventory, each is answered by a healthy member, but by the wrong one."""
    workspace.deployed()
    ids = {member["name"]: member["member_id"] for member in workspace.verify().cluster["members"]}
    first, second, _ = workspace.lab.nodes
    workspace.inventory(
        hosts={first.name: {"etcd_address": second.address}, second.name: {"etcd_address": first.address}}
    )
    run = workspace.deploy("--dry-run", code=3)
    assert {member["name"]: member["member_id"] for member in run.cluster["members"]} == ids
    assert len(set(ids.values())) == len(NODES)


def test_data_of_a_user_of_its_own_are_served_after_a_restart(workspace: Workspace) -> None:
    """Hardening guides give the data directory to the user etcd."""
    workspace.deployed()
    for node in NODES:
        workspace.lab.run(node, "chown -R 999:999 /var/lib/etcd")
    assert workspace.verify().amiss == []
    run = workspace.deploy("--set", "etcd_snapshot_count=5000")
    assert [member["healthy"] for member in run.cluster["members"]] == [True] * 3
    assert workspace.lab.run("node-1", "stat -c %u /var/lib/etcd").stdout.strip() == "999"


def test_a_member_that_does_not_come_up_gets_its_manifest_back_and_the_others_are_left_alone(
    workspace: Workspace,
) -> None:
    workspace.inventory(data=ONE_LEADER)
    workspace.deployed()
    before = {node: workspace.lab.run(node, f"cat {MANIFEST}").stdout for node in NODES}
    containers = workspace.containers()
    bad = {"etcd_extra_args": {"log-outputs": "/proc/nowhere/etcd.log"}, "etcd_health_timeout": 20}
    workspace.inventory(data=ONE_LEADER | bad)
    for _ in range(2):
        with without_trials(workspace.lab):
            run = workspace.deploy(code=3)
        actions = [(step["action"], step["status"]) for step in run.cluster["plan"] if step["status"] != "skipped"]
        assert actions[-2:] == [("replace-manifest", "failed"), ("roll-back-member", "done")], run.out
        assert {node: workspace.lab.run(node, f"cat {MANIFEST}").stdout for node in NODES} == before
        changed = [node for node, container in workspace.containers().items() if container != containers[node]]
        assert len(changed) == 1
    kept = workspace.lab.run(changed[0], "ls /etc/kubernetes | grep -c etcd.yaml.former-").stdout
    assert int(kept) >= 1, "what was tried is kept as well"
