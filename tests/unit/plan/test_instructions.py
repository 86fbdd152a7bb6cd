"""Advice for a cluster that cannot be changed has the commands, and a clear majority is not called unclear."""

import subprocess
from dataclasses import replace

import pytest

from nornir_etcd.checks.advice import with_commands
from nornir_etcd.etcd.answers import MemberList, MemberStatus
from nornir_etcd.model.commands import quote_word
from nornir_etcd.model.observation import DataDirectory
from nornir_etcd.model.state import ClusterState, cluster_state, list_disagreement
from nornir_etcd.plan.data.restoration import REVISION_BUMP
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.instructions.etcdctl import ControllerFiles
from nornir_etcd.plan.remedies import rejoin_remedy
from nornir_etcd.report.model import Finding, Severity
from tests.unit.builders import NOW, deployed


def split(revision: int, *, was_member: bool = True) -> ClusterState:
    """Return a cluster whose first host runs one of its own."""
    world = deployed()
    world[1].data = DataDirectory("member", 1, 5, ("member",))
    entry = replace(world.entry(world[1]), id=1)
    world.leads = "master-2"
    world.unlisted = frozenset(() if was_member else {"master-1"})
    observation = world.observe()
    status = MemberStatus(5, 1, "3.5.30", 1, 1, 1, 2, 9, 9, is_learner=False, errors=(), revision=revision)
    endpoint = observation.endpoints["master-1"]
    observation.endpoints["master-1"] = endpoint._replace(status=status, members=MemberList(5, 1, (entry,)))
    return cluster_state(world.cluster, observation)


def advice(remedy: str, state: ClusterState, code: str = "any") -> str:
    files = ControllerFiles({member.name: {"cacert": "/my ca.pem"} for member in state.members})
    desired = DesiredState(state.cluster, {}, frozenset(files.paths), NOW, inputs=(files,))
    finding = Finding(code=code, severity=Severity.CRITICAL, subject="master-2", message="any", remedy=remedy)
    return with_commands(finding, desired, state).remedy


@pytest.mark.parametrize(
    ("revision", "was_member", "is_clear"),
    [(1, True, True), (4, True, True), (1, False, True), (4, False, False), (REVISION_BUMP, True, False)],
)
def test_the_majority_is_right_unless_the_other_cluster_may_be(
    revision: int, *, was_member: bool, is_clear: bool
) -> None:
    fault = list_disagreement(split(revision, was_member=was_member))
    assert fault is not None
    assert ("master-2, master-3 are the majority" in fault.problem) == is_clear
    assert ("on master-2, run" not in fault.remedy) == is_clear


def test_a_host_leaves_its_own_cluster_before_it_joins_as_a_learner() -> None:
    state = split(1)
    steps = advice(rejoin_remedy("master-1"), state, "cluster.split")
    parts = ("mv /etc/kubernetes/manifests/etcd.yaml", "mv -T", f"member remove {state.listed[0].id:x}", "--learner")
    positions = [steps.index(part) for part in (*parts, "=existing` ", "member promote")]
    assert positions == sorted(positions)
    assert f"--endpoints={state.members[0].client_url}" not in steps
    assert "etcd.yaml.disabled line" in steps


def test_advice_to_change_the_inventory_names_the_command_that_prints_the_steps() -> None:
    state = deployed().state
    assert advice("set it, and run `nornir-etcd deploy`", state).endswith("prints the steps for you to take")
    assert advice("run `nornir-etcd maintain`", state) == "run `nornir-etcd maintain`"


def test_commands_for_endpoints_have_their_urls_and_files() -> None:
    world = deployed()
    state = cluster_state(replace(world.cluster, declared=False), world.observe())
    options = f"--endpoints={state.members[1].client_url} '--cacert=/my ca.pem'"
    assert advice("run `etcdctl defrag`", state) == f"run `etcdctl defrag {options}`"
    assert f"etcdctl member remove {state.listed[0].id:x} " in advice(rejoin_remedy("master-1"), state)
    assert "`nornir-etcd adopt " in advice("run `nornir-etcd deploy`", state)
    urls = ",".join(member.client_url for member in state.members)
    diagnose = "nornir-etcd diagnose --write"
    assert advice(f"run `{diagnose}`", state) == f"run `{diagnose} --endpoints={urls} '--cacert=/my ca.pem'`"


@pytest.mark.parametrize("word", ["a b", "it's", "$(echo a)", "-`echo a`%s", "a\nb", "http://[::1]:2380"])
def test_a_word_from_a_host_stays_one_word(word: str) -> None:
    assert not set(quote_word(word)) & set("`\n")
    assert subprocess.check_output(["/bin/sh"], input=f"printf %s {quote_word(word)}", text=True) == word
