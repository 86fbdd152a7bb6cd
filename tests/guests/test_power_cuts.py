"""A power cut after each step. What the step has written must be on the disk, and the same command must complete.

The cut kills the controller too. A restore skips its comparison after a write, so that step gets none. Steps that run
together share a cut, so all three hosts may lose their power at once. The guests write nothing back by themselves, and
lose all that was not flushed. After the boot, all of this must hold:

- Each file of nornir-etcd has the content, mode, owner and label that it had before the cut. So do the folders of the
  data, and the programs in an image have their size.
- A member that served starts by itself. If one does not serve, `verify` names the interrupted command.
- That command completes, and no acknowledged write is lost. In a restore, that applies to writes to the restored data.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.util import shell_scripts
from tests.guests.cluster import MODES, GuestCluster
from tests.guests.lab import guests_for_tests
from tests.guests.power_cuts import PowerCuts
from tests.lab.releases import LATER
from tests.steps.jobs.certificates import serves_other
from tests.steps.stage import FIVE, THREE
from tests.steps.trial import member_differences

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

pytestmark = pytest.mark.lab


@pytest.fixture(params=MODES)
def mode(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def cluster(mode: str, tmp_path: Path) -> Iterator[GuestCluster]:
    with guests_for_tests(selinux=True) as lab:
        yield GuestCluster(lab, tmp_path, mode)


def cut_under_a_writer(
    cluster: GuestCluster, words: str, staying: Sequence[str] = THREE, *, serves: bool = True
) -> set[str]:
    """Return the actions after which the power was cut."""
    cuts = PowerCuts(cluster, words)
    with cluster.writer(staying, serves=serves) as writer:
        cuts.run()
        writer.wait(10, timeout=120)
        verdict = writer.stop()
    assert verdict.ok, (verdict.judgement, verdict.violations)
    return cuts.actions


def assert_whole(cluster: GuestCluster, members: Sequence[str] = THREE) -> None:
    assert list(member_differences(cluster, members)) == []
    assert cluster.type("deploy").cluster["outcome"] == "unchanged"


def forget_one_sync() -> None:
    """In the program's process: unpack etcd's programs without flushing them."""
    read = shell_scripts._read_script
    shell_scripts._read_script = lambda path: read(path).replace('persist "$new"/* "$new"', ":")


def test_without_one_sync_a_cut_is_noticed(tmp_path: Path) -> None:
    with guests_for_tests(1) as lab:
        cluster = GuestCluster(lab, tmp_path, "systemd", THREE[:1])
        with pytest.raises(AssertionError, match=r"(?s)pull-image has changed files.*/usr/local/lib/etcd/\S+/etcd"):
            PowerCuts(cluster, "deploy", forget_one_sync).run()
        assert cluster.holds("node-1", "test -f /usr/local/lib/etcd/*/etcd -a ! -s /usr/local/lib/etcd/*/etcd")


def test_deploy(cluster: GuestCluster) -> None:
    assert cut_under_a_writer(cluster, "deploy", serves=False) >= {"pull-image", "prepare-member", "start-member"}
    assert_whole(cluster)


@pytest.mark.parametrize("mode", ["systemd"])  # A Pod gets the same files.
def test_renewal(cluster: GuestCluster) -> None:
    cluster.type("deploy")
    is_renewed = serves_other(cluster, "-serial")
    assert "place-files" in cut_under_a_writer(cluster, "certs renew --force")
    assert is_renewed()
    assert_whole(cluster)


def test_upgrade(cluster: GuestCluster) -> None:
    cluster.type("deploy")
    cluster.want(LATER)
    assert cut_under_a_writer(cluster, "upgrade") >= {"pull-image", "rehearse-upgrade", "upgrade-member"}
    assert {f"{status['version']}-0" for status in cluster.statuses().values()} == {LATER}
    assert_whole(cluster)


@pytest.mark.parametrize("mode", ["manifest"])  # A new service is written as in test_deploy.
def test_joining(mode: str, tmp_path: Path) -> None:
    with guests_for_tests(4, selinux=True) as lab:
        cluster = GuestCluster(lab, tmp_path, mode)
        cluster.type("deploy")
        cluster.hosts = FIVE[:4]
        cluster.want(absent=["node-3"])
        actions = cut_under_a_writer(cluster, "members apply --yes", THREE[:2])
        assert actions >= {"place-files", "add-learner", "start-learner", "promote-member", "clear-member"}
        cluster.hosts = ("node-1", "node-2", "node-4")
        assert_whole(cluster, cluster.hosts)


def test_restore(cluster: GuestCluster) -> None:
    cluster.type("deploy")
    cluster.put("earlier")
    cluster.type("backup create")
    cluster.put("later")
    acknowledged = ["earlier"]

    def write_to_restored_data() -> None:
        """A restore takes back what clients write before it, but must keep what they write to the restored cluster."""
        if cluster.has("node-1", "earlier") and not cluster.has("node-1", "later"):
            acknowledged.append(f"after-cut-{len(acknowledged)}")
            cluster.put(acknowledged[-1])

    cuts = PowerCuts(
        cluster, "restore --confirm example", after_boot=write_to_restored_data, last_action="keep-former-data"
    )
    cuts.run()
    assert cuts.actions >= {"restore-data", "stop-member", "replace-data", "start-restored-member", "keep-former-data"}
    assert len(acknowledged) > 1
    assert all(cluster.has(host, key) for host in THREE for key in acknowledged)
    assert not any(cluster.has(host, "later") for host in THREE)
    assert_whole(cluster)
