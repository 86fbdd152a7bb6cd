"""A restore or recovery has all that it needs before the first member stops, and no other host blocks the rescue."""

import re

import pytest

import nornir_etcd
from nornir_etcd.observe import containers
from nornir_etcd.observe.prerequisites import read_prerequisites
from nornir_etcd.plan.data.prerequisites import HostPrerequisites
from tests.unit.builders import Node
from tests.unit.simulation.harness import NEW, OLD, Harness, Killed, text_of
from tests.unit.simulation.hosts import Host

pytestmark = pytest.mark.costly

NAMES = ["master-1", "master-2", "master-3"]
RECOVER = ("recover", "--confirm", "example")
in_both_modes = pytest.mark.parametrize("mode", ["manifest", "systemd"])


def lose_two(harness):
    """Let master-2 lose its data, and install master-3 again."""
    harness.stop("master-2")
    harness.site.hosts["master-2"].data = None
    harness.start("master-2")
    installed = harness.site.hosts["master-3"]
    harness.site.hosts["master-3"] = Host(Node(installed.node.member), now=installed.now)


def kill(_host):
    raise Killed


def advised_hosts(ended):
    return re.search(r"pass --lost (\S+) to do that", " ".join(ended.output.split()))[1]


def answer(monkeypatch, harness, function, replacement):
    """Replace a stand-in of a harness that has yet to be entered."""
    readings = harness.stand_ins._readings()
    monkeypatch.setattr(harness.stand_ins, "_readings", lambda: readings | {function: replacement})


@in_both_modes
def test_a_host_that_joins_later_is_prepared_before_the_stop_as_the_dry_run_shows(tmp_path, mode):
    with Harness(tmp_path, etcd_deploy_mode=mode) as harness:
        lose_two(harness)
        shown = [(step.host, step.action) for step in nornir_etcd.recover(harness.nr, dry_run=True).plan]
        assert harness.log == []
        report = nornir_etcd.recover(harness.nr, confirm="example")
        assert report.exit_code == 0, text_of(report)
        preparing = [done for done in harness.log if done.what in {"pull-image", "place-files"}]
        assert preparing == [("master-3", "pull-image"), ("master-3", "place-files")]
        assert harness.log[:2] == preparing == shown[:2]
        assert [host for host, action in shown if action == "add-learner"] == harness.hosts_of("add-learner")


@in_both_modes
def test_a_failed_pull_stops_nothing_and_its_advice_rescues_the_data(tmp_path, mode):
    with Harness(tmp_path, etcd_deploy_mode=mode) as harness:
        lose_two(harness)
        harness.fail("pull-image")
        failed = harness.cli(*RECOVER)
        assert not harness.hosts_of("stop-member")
        assert advised_hosts(failed) == "master-3"
        rescued = harness.cli(*RECOVER, "--lost", "master-3")
        assert harness.voters == NAMES[:2], rescued.output
        assert "the cluster serves without master-3" in rescued.output
        harness.on("pull-image", None)
        assert harness.cli("recover").code == 0
        assert harness.voters == NAMES


def test_an_image_that_the_registry_lacks_is_refused_with_advice_that_is_accepted(tmp_path, monkeypatch):
    harness = Harness(tmp_path)
    answer(monkeypatch, harness, containers._check_registry, lambda *_, **__: False)
    with harness:
        lose_two(harness)
        assert advised_hosts(harness.cli("recover", "--dry-run")) == "master-3"
        rescued = harness.cli(*RECOVER, "--lost", "master-3")
        assert harness.voters == NAMES[:2]
        assert "REFUSED" not in rescued.output
        assert "the registry does not have" in rescued.output


def test_nobody_is_advised_to_give_up_a_host_if_that_would_not_help(tmp_path, monkeypatch):
    harness = Harness(tmp_path)
    answer(monkeypatch, harness, containers._check_registry, lambda *_, **__: False)
    with harness:
        lose_two(harness)
        harness.site.hosts["master-1"].node.images = frozenset()
        refused = harness.cli(*RECOVER)
        assert "the registry does not have" in refused.output
        assert "--lost" not in refused.output
        assert harness.log == []


@pytest.mark.parametrize(
    ("host", "code"),
    [
        (HostPrerequisites(failure="ctr: not found"), "restore.programs"),
        (HostPrerequisites(data_bytes=2**40), "restore.space"),
        (HostPrerequisites(fixed_by="mount"), "data.elsewhere"),
    ],
)
def test_what_would_fail_the_rebuild_is_refused_before_the_stop(tmp_path, monkeypatch, host, code):
    harness = Harness(tmp_path)
    answer(monkeypatch, harness, read_prerequisites, lambda *_, **__: host)
    with harness:
        lose_two(harness)
        (cluster,) = nornir_etcd.recover(harness.nr, confirm="example").clusters
        assert [(refusal.code, refusal.host) for refusal in cluster.refused] == [(code, "master-1")]
        assert harness.log == []


@in_both_modes
@pytest.mark.parametrize("step", ["rebuild-data", "start-restored-member", "add-learner"])
def test_a_recovery_keeps_the_release_of_the_data_even_if_it_is_repeated(tmp_path, mode, step):
    with Harness(tmp_path, etcd_deploy_mode=mode) as harness:
        lose_two(harness)
        harness.set(etcd_version=NEW)
        harness.on(step, kill)
        with pytest.raises(Killed):
            nornir_etcd.recover(harness.nr, confirm="example")
        harness.on(step, None)
        harness.revive()
        report = nornir_etcd.recover(harness.nr, confirm="example")
        assert harness.running == dict.fromkeys(NAMES, OLD.removesuffix("-0")), text_of(report)
        assert harness.hosts_of("pull-image") == ["master-3"]
        assert any("`nornir-etcd upgrade`" in note for note in report.clusters[0].notes)
