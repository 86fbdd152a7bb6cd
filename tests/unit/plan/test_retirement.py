"""A retirement loses no acknowledged write, asks before it cuts clients off, and can be continued."""

from __future__ import annotations

from dataclasses import replace

import pytest

from nornir_etcd.etcd.raft_log import KeyRange, RaftEntry, RaftLog, Write
from nornir_etcd.model.clients import ConnectedClients
from nornir_etcd.model.observation import DataDirectory, Disk, FileState, KeptData
from nornir_etcd.model.paths import layout
from nornir_etcd.observe.clients import parse_sockets
from nornir_etcd.plan.clients import OtherClients, other_clients
from nornir_etcd.plan.data.exchange import restart_waves
from nornir_etcd.plan.data.last_backup import missing_writes
from nornir_etcd.plan.members.planner import Removal
from nornir_etcd.plan.members.retired_data import retired_folders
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


def plan_for(world, *inputs):
    desired = desired_by(RETIRE, world.cluster, world.expected, world.names, NOW)
    return plan_of(RETIRE, desired.with_inputs(LeasedApiServers(), *inputs), world.observe(), world.store)


def consents(planned):
    return [consent.kind for consent in planned.consents]


def stop(*nodes):
    for node in nodes:
        node.up = False
        node.manifest = None
        node.files[layout(node.member.settings).stopped] = FileState("file", 0o600, "0:0")


def test_the_leader_stops_last_and_the_backup_follows_all_stops():
    world = deployed()
    leader = world.state.leader
    *followers, last, backup, clearing = ([step.id for step in wave] for wave in plan_for(world).waves)
    assert (list(map(len, followers)), last, backup) == ([2], [f"{leader}/stop-member"], [f"{leader}/save-last-backup"])
    assert clearing == [f"{name}/retire-member" for name in sorted(world.names)]


@pytest.mark.parametrize(
    "clients", [OtherClients(frozenset({"192.0.2.50"})), OtherClients(unread={"master-1": "no ss"})]
)
def test_clients_need_a_confirmation_of_their_own(clients):
    assert consents(plan_for(deployed(), OtherClients())) == ["restore"]
    assert consents(plan_for(deployed(), clients)) == ["clients", "restore"]


def test_members_that_were_stopped_start_again_unless_too_few_are_left():
    world = deployed()
    stop(world[1], world[2], world[3])
    planned = plan_for(world)
    assert [wave[0].action for wave in planned.waves[: planned.horizon]] == ["put-back", "await-member"]
    assert planned.again
    for node in (world[1], world[2]):
        node.data = ABSENT
    assert {step.action for step in plan_for(world).steps} == {"retire-member"}


def test_a_member_with_other_data_starts_after_the_others_have_a_quorum():
    world = deployed()
    stop(world[1], world[2], world[3])
    state = world.state
    waves = restart_waves(state, state.members, {"master-1"})
    assert [[step.id for step in wave] for wave in waves[1:]] == [
        ["master-2/await-member", "master-3/await-member"],
        ["master-1/put-back"],
    ]


def test_a_cluster_that_may_get_its_quorum_back_does_not_end_without_a_backup_unasked():
    world = deployed()
    world[2].up = world[3].up = False
    assert consents(plan_for(world)) == ["loss", "restore"]


def test_members_and_probes_are_no_clients_but_a_proxy_of_the_same_name_is():
    def connection(port, process, pid):
        server = f'0 0 127.0.0.1:2379 127.0.0.1:{port} users:(("etcd",pid=7,fd=9))\n'
        return f'{server}0 0 127.0.0.1:{port} 127.0.0.1:2379 users:(("{process}",pid={pid},fd=3))\n'

    def names(text):
        return other_clients(ConnectedClients({"master-1": parse_sockets(text)}), deployed().state).names

    other_cluster = '0 0 198.51.100.1:2379 192.0.2.50:40000 users:(("etcd",pid=99,fd=9))\n'
    assert names(connection(40000, "etcd", 7) + connection(40001, "kubelet", 8) + other_cluster) == set()
    assert names(connection(40002, "etcd", 9)) == {"etcd on master-1"}


class TestMissingWrites:
    """The leader was at entry `applied` of term `term` when the members began to stop."""

    @pytest.fixture(autouse=True)
    def _cluster(self):
        self.state = deployed().state
        self.leader = self.state.leader
        self.follower, self.third = sorted(self.state.healthy - {self.leader})
        status = self.state.member(self.leader).status
        self.term = status.raft_term
        self.applied = status.raft_applied_index

    def log(self, committed=5, *, pending_term=0, keys_written=0):
        commit = self.applied + committed
        write = Write("put", (KeyRange(b"key"),), 1)
        pending = (RaftEntry(commit + 1, pending_term, write),) if pending_term else ()
        return RaftLog(1, 2, self.term, commit + len(pending), commit, 0, pending, True, keys_written=keys_written)

    def missing(self, leader, follower, third, sender=""):
        logs = {self.leader: leader, self.follower: follower, self.third: third}
        return missing_writes(self.state, sender or self.leader, logs)

    def test_followers_may_lag_and_one_may_be_unreadable(self):
        assert not self.missing(self.log(), self.log(3), Unknown("damaged"))
        assert self.missing(self.log(), Unknown("damaged"), Unknown("damaged"))
        assert self.missing(Unknown("damaged"), self.log(), self.log())

    def test_no_member_may_have_committed_more_than_the_sender(self):
        assert self.missing(self.log(), self.log(6), self.log())

    def test_the_database_must_have_the_writes_of_its_own_log(self):
        assert self.missing(self.log(keys_written=self.applied + 1), self.log(), self.log())
        assert not self.missing(self.log(keys_written=self.applied), self.log(), self.log())

    def test_an_entry_in_most_logs_may_be_committed_unless_the_sender_has_led_its_term(self):
        own, later = self.log(pending_term=self.term), self.log(pending_term=self.term + 1)
        assert not self.missing(own, own, self.log())
        assert self.missing(own, own, self.log(), sender=self.follower)
        assert self.missing(later, later, self.log())
        assert not self.missing(later, self.log(), self.log())


def retired_hosts(folder, *, hosts=(1, 2, 3), present=None):
    world = deployed()
    for number in hosts:
        data = DataDirectory("member", *present) if present else ABSENT
        world[number].data = data._replace(kept=(KeptData("20260102T030405Z", folder, 1, 2),))
    return len(retired_folders(world.state))


def test_only_the_data_of_a_cluster_that_has_ended_is_called_retired():
    whole, inside = "/var/lib/etcd.removed-20260102T030405Z/member", "/var/lib/etcd/member.removed-20260102T030405Z"
    assert retired_hosts(whole) == retired_hosts(inside) == 3
    assert retired_hosts(whole, present=(8, 9)) == 3, "it was restored since"
    assert retired_hosts(whole, present=(1, 2)) == 3, "it was deployed empty since"
    assert retired_hosts(whole, hosts=[1]) == 0, "one member has left"
    assert retired_hosts(whole, present=(8, 2)) == 0, "all members were repaired in turn"
    assert retired_hosts(inside, present=(8, 9)) == 0, "a restore has replaced it"
