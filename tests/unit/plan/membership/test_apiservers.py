"""API servers follow a change of members, and none is left without a member, wherever the run is killed."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.model.kubeadm_config import etcd_servers, with_etcd_servers
from nornir_etcd.model.observation import FileState
from nornir_etcd.model.paths import layout
from nornir_etcd.model.state import cluster_state
from nornir_etcd.pki.leaf import apiserver_request
from nornir_etcd.plan.apiserver.endpoints import stale_clients
from nornir_etcd.plan.apiserver.planner import KubeadmConfig
from nornir_etcd.plan.unfinished import unfinished_work
from tests.mentions import Mentions
from tests.unit.builders import NOW, deployed, pair
from tests.unit.commands import DEPLOY, MEMBERS, command_of, desired_by, plan_of
from tests.unit.deployment.files.pod_samples import KUBEADM
from tests.unit.plan import joining
from tests.unit.plan.apiservers import ALL, BALANCER, M1, M2, M3, M4, OWN, with_apiservers, with_manifest
from tests.unit.plan.joining import Kill, run, through
from tests.unit.refused import Refused

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_etcd.engine.command import Command
    from nornir_etcd.model.observation import ClusterObservation
    from nornir_etcd.plan.step import Plan, Step

MOVED = "https://192.0.2.113:2379"
EXTERNAL = "etcd:\n  external:\n    endpoints:\n{}    caFile: /ca  # stays\n"


def external(*urls: str) -> str:
    return EXTERNAL.format("".join(f"    - {url}\n" for url in urls))


class World(joining.World):
    """A cluster with API servers, whose endpoints are in `servers` by the number of their host."""

    def serve(self, servers: dict[int, str], **options: bool) -> World:
        self.servers = dict(servers)
        self.options = options
        self.config = external(M1, M2, M3)
        self.restarted: list[int] = []
        leaves = {f"master-{number}": pair(self.signer, apiserver_request()) for number in servers}
        self.store = self.store._replace(apiservers=leaves)
        for name, leaf in leaves.items():
            self.nodes[name].place_for_apiserver(leaf)
        return self

    def observed(self, command: Command) -> ClusterObservation:
        seen = super().observed(command)
        for number, urls in self.servers.items():
            if f"master-{number}" in seen.hosts:
                seen = with_manifest(self, KUBEADM.replace(OWN, urls), number, seen)
        return seen

    def planned(self, command: Command) -> Plan:
        seen = self.observed(command)
        self.expected = {member.name: self._wanted(member, seen.hosts[member.name]) for member in self.cluster.members}
        options = dict(self.options)
        accept_downtime = options.pop("accept_downtime", False)
        command = command_of(command.name.replace(" ", "_"), **options)
        desired = desired_by(command, self.cluster, self.expected, self.names, NOW)
        desired = desired._replace(accept_downtime=accept_downtime).with_inputs(KubeadmConfig(text=self.config))
        planned = plan_of(command, desired, seen, self.store)
        assert len({step.id for step in planned.steps}) == len(planned.steps)
        return planned

    def parts(self, step: Step) -> Iterator[Callable[[], None]]:
        if step.action.endswith(("mark-apiserver", "-servers")):
            return iter([lambda: self._follow(step)])
        return super().parts(step)

    def _follow(self, step: Step) -> None:
        node = self.nodes[step.host]
        if step.action == "update-kubeadm-servers":
            self.config = with_etcd_servers(self.config, [member.client_url for member in self.cluster.members])
        elif step.action == "replace-etcd-servers":
            assert set(step.members) <= self.running
            clients = stale_clients(cluster_state(self.cluster, self.observed(MEMBERS)), usable=step.members or None)
            (stale,) = (client for client in clients if client.host == step.host)
            self.servers[int(step.host[-1])] = ",".join(stale.expected)
            self.restarted.append(int(step.host[-1]))
        else:
            kind = "file" if step.action == "mark-apiserver" else "absent"
            node.files[layout(node.member.settings).apiserver_mark] = FileState(kind)

    def assert_kept(self) -> None:
        super().assert_kept()
        serving = {url for info in self.live_list() if not info.is_learner for url in info.client_urls}
        for number, urls in self.servers.items():
            own = [OWN] if f"master-{number}" in self.running else []
            assert {*serving, *own, BALANCER} & set(urls.split(",")), f"the API server on master-{number} has no member"

    def lists(self) -> dict[int, set[str]]:
        return {number: set(urls.split(",")) for number, urls in self.servers.items()}


def replacing(servers: dict[int, str], **options: bool) -> World:
    return World(3, (1, 2, 3, 4), absent=(3,)).serve(servers, **options)


def adding(servers: dict[int, str], **options: bool) -> World:
    return World(3, (1, 2, 3, 4)).serve(servers, **options)


def test_api_servers_change_once_after_the_join_and_before_the_removal() -> None:
    world = replacing({1: ALL, 2: M3, 3: OWN})
    forecast = [step.id for step in world.planned(MEMBERS).steps]
    assert run(world).how == "done"
    done = [step.id for step in world.done]
    assert done == forecast
    assert done.index("master-4/promote-member") < done.index("master-1/replace-etcd-servers")
    assert done.index("master-3/replace-etcd-servers") < done.index("master-3/remove-member")
    assert (sorted(world.restarted), world.lists()) == ([1, 2, 3], {key: {M1, M2, M4} for key in (1, 2, 3)})
    assert etcd_servers(world.config) == [M1, M2, M4]


@pytest.mark.parametrize(
    ("make", "command", "expected"),
    [(replacing, MEMBERS, [M1, M2, M4]), (adding, MEMBERS, [M1, M2, M3, M4]), (adding, DEPLOY, [M1, M2, M3, M4])],
    ids=["replace", "add", "deploy"],
)
@pytest.mark.costly
def test_the_same_command_finishes_a_run_that_was_killed_anywhere(
    make: Callable[..., World], command: Command, expected: list[str]
) -> None:
    for parts in range(30):
        world = make({1: ALL, 2: ALL})
        assert through(world, (Kill(parts),), command).how == "done"
        assert (world.restarted, world.lists()) == ([1, 2], {1: set(expected), 2: set(expected)}), parts
        assert (etcd_servers(world.config), world.planned(command).steps) == (expected, ())


def test_a_mark_that_is_left_shows_as_unfinished_work() -> None:
    world = adding({1: ALL, 2: ALL})
    while "master-4" not in world.running:
        run(world, Kill(4))
    (work,) = unfinished_work(cluster_state(world.cluster, world.observed(MEMBERS)))
    assert work.forward == Mentions("`nornir-etcd members apply`")


def test_without_a_change_of_members_nothing_restarts_unless_it_is_asked_for() -> None:
    lists = {1: f"{M1},{M2}", 2: f"{ALL},{M4}", 3: OWN}
    assert World(3, (1, 2, 3)).serve(lists).planned(MEMBERS).steps == ()
    world = World(3, (1, 2, 3)).serve(lists, update_apiserver=True)
    assert (run(world).how, world.restarted) == ("done", [1, 2])


def test_an_api_server_with_only_its_own_member_is_not_restarted_and_kubeadms_list_still_follows() -> None:
    world = adding({1: OWN, 2: BALANCER})
    assert (run(world).how, world.restarted, etcd_servers(world.config)) == ("done", [], [M1, M2, M3, M4])


def test_the_update_can_be_declined_and_a_later_run_does_not_make_up_for_it() -> None:
    world = adding({1: ALL, 2: ALL}, update_apiserver=False)
    assert run(world).how == "done"
    world.options = {}
    assert (world.planned(MEMBERS).steps, world.restarted, world.config) == ((), [], external(M1, M2, M3))


def test_the_setting_keep_declines_it_too() -> None:
    world = adding({1: ALL, 2: ALL})
    members = [
        replace(member, settings=member.settings.model_copy(update={"etcd_apiserver_endpoints": "keep"}))
        for member in world.cluster.members
    ]
    world.cluster = replace(world.cluster, members=tuple(members))
    assert (run(world).how, world.restarted, world.config) == ("done", [], external(M1, M2, M3))


def test_the_only_api_server_restarts_only_with_one_of_the_printed_options() -> None:
    (refusal,) = adding({1: ALL}).planned(MEMBERS).refusals
    assert refusal == Refused("apiserver.last", "master-1", "accept_downtime=True", "update_apiserver=False")
    for options in ({"accept_downtime": True}, {"update_apiserver": True}, {"update_apiserver": False}):
        world = adding({1: ALL}, **options)
        assert (run(world).how, len(world.restarted)) == ("done", *options.values())


def test_the_last_api_server_never_loses_its_only_member_for_good() -> None:
    (refusal,) = replacing({1: M3}).planned(MEMBERS).refusals
    assert refusal.remedy == Mentions("accept_downtime=True", without=["update_apiserver"])
    (refusal,) = replacing({1: M3}, update_apiserver=False, accept_downtime=True).planned(MEMBERS).refusals
    assert refusal == Refused("apiserver.last", "master-3", "not removed", "master-1", "update_apiserver=True")
    assert run(replacing({1: M3}, update_apiserver=True)).how == "done"


def test_two_removals_are_judged_together() -> None:
    world = World(5, (1, 2, 3, 4, 5), absent=(4, 5)).serve({4: OWN, 5: OWN}, update_apiserver=False)
    assert [refusal.code for refusal in world.planned(MEMBERS).refusals] == ["apiserver.last"]


def test_an_api_server_whose_member_is_dead_is_repaired_first_and_nothing_is_asked() -> None:
    world = replacing({1: M3})
    world[3].up = False
    assert world.planned(MEMBERS).consents == ()
    actions = [step.action for step in world.planned(MEMBERS).steps]
    assert actions.index("replace-etcd-servers") < actions.index("remove-member")


def test_an_api_server_gets_other_members_before_its_only_one_moves() -> None:
    world = World(3, (1, 2, 3), moved=(3,)).serve({1: M3, 2: ALL})
    assert run(world).how == "done"
    assert world.lists() == {key: {M1, M2, MOVED} for key in (1, 2)}


def test_a_loopback_address_at_which_the_member_does_not_listen_is_another_etcds() -> None:
    world = deployed()
    assert world[1].manifest is not None
    world[1].manifest = world[1].manifest.replace(f",{OWN}", "").replace(f"{OWN},", "")
    state = cluster_state(world.cluster, with_apiservers(world, f"{OWN},https://192.0.2.200:2379").seen)
    assert stale_clients(state) == ()


@pytest.mark.parametrize("servers", [[M1], [M4, M2], [M1, M2, M4], [M1, M2, M3, M4]])
def test_the_endpoints_of_an_external_etcd_are_edited_in_place(servers: list[str]) -> None:
    assert with_etcd_servers(external(M1, M2, M3), servers).replace('"', "") == external(*servers)
    flow = f"etcd:\n  external: {{endpoints: ['{M1}', '{M3}']}}\n"
    assert etcd_servers(with_etcd_servers(flow, servers)) == servers
