"""Every command acts on the verdict that a member has other data than the majority."""

import shutil
from dataclasses import replace

import pytest

import nornir_etcd
from nornir_etcd.backups.catalogue import read_saved_order
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.model.paths import DIVERGENCE_FOLDER
from tests.mentions import Mentions
from tests.unit.simulation.harness import Harness

pytestmark = pytest.mark.costly

ONLY_THE_LAST = {f"etcd_backup_keep_{name}": 0 for name in ("hourly", "daily", "weekly")} | {"etcd_backup_keep_last": 1}


@pytest.fixture
def large(harness):
    """master-1 leads, master-2 sends the backups, and only snapshots can compare their data."""
    harness.site.is_large = True
    return harness


def found(harness, *names):
    """Give members different data, and let a verification find that."""
    for flaw, name in enumerate(names, 1):
        harness.flip(name, flaw)
    assert harness.cli("verify", "--check", "cluster.hash").code == 1


def backups(harness):
    """Return the IDs of the backups, the oldest first."""
    return [backup.id for backup in read_saved_order(FolderStore(harness.workspace / "backups"), "example")]


def flaws(harness):
    return [harness.site.backup_flaws[backup] for backup in backups(harness)]


def is_equal(harness):
    return [host.process.data.flaw for host in harness.site.hosts.values()] == [0] * len(harness.site.hosts)


def test_nightly_reads_each_snapshot_once(large):
    assert large.cli("nightly").code == 0
    assert large.snapshots == ["master-1", "master-3", "master-2"]


def test_nightly_saves_the_data_of_the_majority_from_the_first_night_on(large):
    large.flip("master-2")
    for _ in range(2):
        done = large.cli("nightly")
        assert (done.code, done.output) == (1, Mentions("master-2 has other data", without=["FAILED"]))
    assert large.cli("backup", "create", "--hosts", "master-2").code == 0
    assert flaws(large) == [0, 0, 0]


def test_nightly_does_not_blame_a_member_for_the_snapshot_of_the_one_that_it_has_replaced(large):
    large.flip("master-1")

    def replace_member(_host):
        data = large.site.hosts["master-1"].data
        entry = data.raft.members.pop(data.node_id)
        data.node_id = data.raft.leader = 0xABC
        data.raft.members[data.node_id] = replace(entry, id=data.node_id)
        data.flaw = 0

    large.on("save-backup", replace_member)
    assert large.cli("nightly").code == 0


def test_no_healthy_member_is_stopped_beside_a_divergent_one(large):
    found(large, "master-2")
    shutil.rmtree(large.workspace / ".nightly", ignore_errors=True)
    large.set(etcd_snapshot_count=20000)
    for command in (
        "deploy",
        "safe-to-stop master-3",
        "move-leader --to master-2",
        "upgrade --set etcd_version=3.5.30-0",
    ):
        done = large.cli(*command.split())
        assert done.code, command
        assert done.output == Mentions("other data", "members apply --hosts master-2 --yes"), command
    assert large.log == []
    assert nornir_etcd.safe_to_stop(large.nr, "master-2")


def test_the_verdict_lasts_while_a_member_of_the_majority_is_down(large):
    found(large, "master-2")
    large.switch_off("master-3")
    assert large.cli("nightly").output == Mentions("master-2 has other data")
    assert flaws(large) == [0]
    done = large.cli("members", "apply", "--hosts", "master-2", "--yes")
    assert done.output == Mentions("REFUSED", "no majority answers", "first start master-3")
    assert "set-data-aside" not in {done.what for done in large.log}


def test_the_verdict_ends_when_a_comparison_finds_the_data_equal(large):
    found(large, "master-2")
    large.flip("master-2", 0)
    assert large.cli("verify").code == 1
    assert large.cli("verify", "--check", "cluster.hash").code == 0
    assert large.cli("verify").code == 0
    assert large.cli("safe-to-stop", "master-3").code == 0


def test_a_run_that_cannot_write_the_record_still_reports_the_verdict(large):
    for name in large.variables:
        large.file_on(name, DIVERGENCE_FOLDER).touch()
    large.flip("master-2")
    done = large.cli("nightly")
    assert (done.code, done.output) == (1, Mentions("master-2 has other data", "other commands will not know"))
    assert flaws(large) == [0]


def test_a_dry_run_writes_no_record(harness):
    harness.flip("master-2")
    assert harness.cli("members", "apply", "--dry-run").output == Mentions("set-data-aside")
    assert not harness.file_on("master-1", DIVERGENCE_FOLDER).exists()


def test_a_divergent_leader_hands_over_to_the_right_data_before_anybody_joins(tmp_path):
    with Harness(tmp_path, 5) as harness:
        harness.site.is_large = True
        harness.flip("master-1")
        harness.flip("master-2")
        harness.wipe("master-5")
        done = harness.cli("members", "apply", "--yes")
        assert done.output == Mentions("REFUSED", "no majority", "--keep HOST")
        done = harness.cli("members", "apply", "--keep", "master-4", "--yes")
        assert done.code == 0, done.output
        assert is_equal(harness)
        assert not harness.has_lost_quorum


def test_a_new_host_does_not_get_the_data_of_a_leader_that_was_never_compared(large):
    large.flip("master-1")
    large.add_host()
    assert large.cli("deploy").output == Mentions("REFUSED", "members apply")
    assert large.cli("members", "apply", "--yes").code == 0
    assert is_equal(large)


def test_one_of_two_members_is_replaced_without_losing_the_quorum(tmp_path):
    with Harness(tmp_path, 2) as harness:
        found(harness, "master-1")
        done = harness.cli("members", "apply", "--keep", "master-2", "--yes")
        assert done.code == 0, done.output
        assert is_equal(harness)
        assert not harness.has_lost_quorum


def test_the_choice_of_a_member_does_not_overrule_a_majority(harness):
    harness.flip("master-2")
    done = harness.cli("members", "apply", "--keep", "master-2", "--yes")
    assert done.output == Mentions("REFUSED", "master-2: its data cannot be kept")
    assert harness.log == []


def test_a_restore_does_not_choose_a_backup_that_may_have_wrong_data(large):
    large.set(**ONLY_THE_LAST)
    large.cli("nightly")
    large.flip("master-2")
    for _ in range(2):
        large.cli("backup", "create")
    found(large)
    good, tainted = backups(large)
    assert flaws(large) == [0, 1]
    assert large.cli("members", "apply", "--yes").code == 0
    assert large.cli("backup", "list").output == Mentions(f"backup {tainted} may have wrong data")
    done = large.cli("restore", "--confirm", "example")
    assert done.output == Mentions("REFUSED", f"{tainted}: the newest, marked", f"{good}: the last one without", "old")
    assert large.cli("restore", "--backup", tainted, "--dry-run").output == Mentions("PLANNED", "may have wrong data")
    assert large.cli("restore", "--backup", good, "--confirm", "example").code == 0
    assert is_equal(large)


def test_the_warning_about_a_mark_ends_with_its_remedy(harness):
    harness.flip("master-2")
    harness.cli("backup", "create")
    assert harness.cli("members", "apply", "--yes").code == 0
    assert harness.cli("verify").output == Mentions("WARNING", "may have wrong data", "`nornir-etcd backup create`")
    harness.cli("backup", "create")
    assert harness.cli("verify").output == Mentions("example OK")


def test_a_restore_knows_the_verdict_even_if_the_store_has_no_mark(large):
    large.flip("master-2")
    large.cli("backup", "create")
    found(large)
    (mark,) = large.workspace.glob("backups/*/*.tainted")
    mark.unlink()
    assert large.cli("restore", "--dry-run").output == Mentions("REFUSED", "may have wrong data")


@pytest.mark.parametrize("names", [["master-2"], ["master-2", "master-3"]])
def test_the_last_backup_from_before_a_divergence_is_not_pruned(large, names):
    large.set(**ONLY_THE_LAST)
    large.cli("nightly")
    (before,) = backups(large)
    for flaw, name in enumerate(names, 1):
        large.flip(name, flaw)
    for _ in range(3):
        done = large.cli("nightly")
    assert ("it is marked" in done.output) == (len(names) > 1)
    assert backups(large)[:-2] == [before], "the last two are the newest, and the one that was tested before it"


def test_members_that_crash_on_their_databases_do_not_count_for_the_quorum(harness):
    harness.damage("master-1", "pages")
    harness.damage("master-2", "database")
    advice = "run `nornir-etcd recover` to rebuild the cluster from the data of master-3"
    assert harness.cli("verify").output == Mentions("damaged", advice, without=["enough members"])
    assert harness.cli("deploy").output == Mentions("REFUSED", advice)
    done = harness.cli("recover", "--confirm", "example")
    assert done.code == 0, done.output
    assert harness.hosts_of("rebuild-data") == ["master-3"]
