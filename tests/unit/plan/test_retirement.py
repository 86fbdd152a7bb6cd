"""A retirement continues without a quorum, but not while the cluster may serve unseen."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.etcd.raft_log import RaftLog
from nornir_etcd.model.observation import Disk
from nornir_etcd.plan.members.planner import Removal
from nornir_etcd.plan.retirement import LeasedApiServers
from nornir_etcd.runbooks.commands.retirement import retirement_command
from nornir_etcd.unknown import Unknown
from tests.unit.builders import ABSENT, NOW, deployed
from tests.unit.commands import desired_by, plan_of

RETIRE = retirement_command(Removal())


def plan_for_last_member(stored):
    """Two hosts are cleared, and etcd runs on master-1 without answering. `stored` gives its disk's member list."""
    world = deployed()
    members = stored(world.live_list())
    for node in (world[2], world[3]):
        node.up = False
        node.data = ABSENT
        node.manifest = node.former = node.placed = None
    observed = world.observe()
    silence = observed.endpoints["master-1"]._replace(status=Unknown("no answer"))
    log = RaftLog(1, world.ids[0], 2, 9, 9, 9, (), complete=True)
    disk = members if isinstance(members, Unknown) else Disk(log, NOW.timestamp(), members)
    observation = replace(observed, endpoints=observed.endpoints | {"master-1": silence}, disks={"master-1": disk})
    desired = desired_by(RETIRE, world.cluster, world.expected, world.names, NOW).with_inputs(LeasedApiServers())
    return plan_of(RETIRE, desired, observation, world.store)


def test_a_member_that_waits_for_retired_peers_is_retired_too():
    planned = plan_for_last_member(lambda members: members)
    assert [step.id for step in planned.steps] == ["master-1/retire-member"]


@pytest.mark.parametrize(
    "stored",
    [
        pytest.param(lambda members: members[:1], id="the others were removed"),
        pytest.param(
            lambda members: (members[0], *(replace(it, peer_urls=("https://192.0.2.7:2380",)) for it in members[1:])),
            id="its peers are elsewhere",
        ),
        pytest.param(lambda _: Unknown("no WAL file"), id="its disk is unreadable"),
    ],
)
def test_a_silent_member_that_may_have_a_quorum_is_not_retired(stored):
    assert [refusal.code for refusal in plan_for_last_member(stored).refusals] == ["etcd.unreachable"]
