"""Whatever has happened to the members' data, the printed advice ends in one healthy cluster."""

import json

import pytest

from tests.unit.simulation.harness import Harness, SimulationFault
from tests.unit.simulation.mixtures import Operator, draw

pytestmark = pytest.mark.costly

MOVED_AWAY = "/root/etcd.yaml"


class InMemory(Operator):
    def __init__(self, mixture, harness):
        super().__init__(mixture, list(harness.variables), "example")
        self.harness = harness
        self.hosts = harness.site.hosts

    def run(self, *words):
        path = self.harness.folder / "report.json"
        path.unlink(missing_ok=True)
        done = self.harness.cli(*words, "--output", path)
        print(f"$ nornir-etcd {' '.join(words)}\n{done.output}")  # noqa: T201 - pytest shows it after a failure
        assert "internal error" not in done.output, done.output
        return json.loads(path.read_text())["clusters"][0]

    def start_host(self, name):
        if self.mixture.is_gone:
            self.hosts[name].data = None
        self.harness.start(name)

    def start_member(self, name):
        self.hosts[name].move(MOVED_AWAY, self.hosts[name].paths.pod)
        self.harness.start(name)

    def has_right_data(self, name):
        data = self.hosts[name].data
        return bool(data) and not data.flaw and len(data.writes)

    def let_it_happen(self):
        mixture = self.mixture
        harness = self.harness
        harness.site.is_large = mixture.is_large
        self.run("nightly")
        for index in mixture.numbers("divergent"):
            harness.flip(self.names[index], mixture.flaws[index])
        if mixture.is_known:
            self.run("nightly")
        writes = set(harness.site.acknowledged)
        for index, (name, state) in enumerate(zip(self.names, mixture.states, strict=True)):
            if state == "damaged":
                harness.damage(name, mixture.damage[index])
            elif happen := {"stopped": self._end, "absent": harness.wipe, "unknown": harness.switch_off}.get(state):
                happen(name)
        if mixture.has_power_cut:
            for host in self.hosts.values():
                host.crash()
            for index in mixture.boots:
                self.hosts[self.names[index]].start_as_defined()
        harness.site.pass_time(600)
        return writes

    def _end(self, name):
        """Stop a member as an operator does. It is started by `deploy`, or by hand."""
        host = self.hosts[name]
        host.process = None
        host.move(host.paths.pod, MOVED_AWAY)
        self.harness.site.pass_time()


def follow(seed, folder):
    mixture = draw(seed)
    print(mixture)  # noqa: T201 - as above
    with Harness(folder, len(mixture.states), etcd_deploy_mode=mixture.mode) as harness:
        site = harness.site
        operator = InMemory(mixture, harness)
        before = operator.let_it_happen()
        left = [site.hosts[operator.names[index]].data for index in mixture.numbers("whole", "stopped")]
        has_all = any(data.writes >= site.acknowledged for data in left)
        operator.follow_advice()
        site.pass_time()
        (raft,) = site.serving()
        data = [host.process.data for host in site.running(raft)]
        assert len(data) == len(raft.members) == len(mixture.states), operator.told
        # Members with wrong data that are a quorum have acknowledged writes that the others lack.
        is_outvoted = 2 * len(mixture.numbers("divergent")) > len(data) and not has_all
        assert {one.flaw for one in data} == {data[0].flaw if is_outvoted else 0}, operator.told
        if has_all:
            assert data[0].writes == site.acknowledged, operator.told
        elif mixture.has_right_data:
            assert data[0].writes >= before, operator.told


@pytest.mark.parametrize("seed", range(7))
def test_the_advice_ends_in_a_healthy_cluster(seed, tmp_path):
    follow(seed, tmp_path)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(7, 400))
def test_the_advice_ends_in_a_healthy_cluster_for_many_draws(seed, tmp_path):
    follow(seed, tmp_path)


@pytest.mark.long
@pytest.mark.parametrize(
    ("rule", "seed"),
    [("member_data.find_damage", 108), ("members.planner._hand_over_steps", 51), ("deploy._plan_starts_first", 4)],
)
def test_without_one_of_its_rules_a_draw_fails(rule, seed, tmp_path, monkeypatch):
    """Otherwise the draws would pass whatever the program does."""
    monkeypatch.setattr(f"nornir_etcd.plan.{rule}", lambda *_: ())
    with pytest.raises((AssertionError, SimulationFault)):
        follow(seed, tmp_path)
