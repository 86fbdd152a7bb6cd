"""A rotation of the CA ends with a backup that has the new key."""

import pytest

import nornir_etcd
from nornir_etcd.backups.catalogue import read_newest_backups
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.signers.store import store_of
from tests.mentions import Mentions
from tests.unit.simulation.harness import Harness, Killed

pytestmark = pytest.mark.costly

ROTATE = ("certs", "rotate-ca", "--force", "--clients-trust-new", "--clients-use-new")
UNSAVED = "no backup was saved with its new key"
OWN_FILE = """
import nornir_etcd
from nornir_etcd import Run, runbook
from nornir_etcd.tasks import shell


@runbook(options_of=nornir_etcd.certs_rotate_ca)
def rotate(run: Run) -> None:
    run.on_all_hosts(task=shell, command="announce")
    run.command(nornir_etcd.certs_rotate_ca)
"""


@pytest.fixture
def harness(tmp_path):
    with Harness(tmp_path) as harness:
        yield harness


def has_saved_key(harness):
    signer = store_of(harness.cluster).read().trust.signer
    manifests = read_newest_backups(FolderStore(harness.workspace / "backups"), "example").with_keys
    return any(signer in ca.subject for manifest in manifests for ca in manifest.ca_keys)


def count(harness, *actions):
    return [len(harness.hosts_of(action)) for action in actions]


@pytest.mark.parametrize("has_own_file", [False, True])
def test_the_last_step_saves_the_new_key(harness, has_own_file):
    if has_own_file:
        harness.write("runbooks/certs_rotate_ca.py", OWN_FILE)
    assert "ends with a backup" in harness.cli(*ROTATE, "--dry-run").output
    done = harness.cli(*ROTATE)
    assert (done.code, done.output) == (0, Mentions("replaced the CA", "the rotation is complete"))
    assert harness.log[-1].what == "save-backup"
    assert count(harness, "save-backup", "announce") == [1, 3 * has_own_file]
    assert has_saved_key(harness)
    assert "nothing to rotate" in harness.cli("certs", "rotate-ca").output


def test_a_rotation_that_has_paused_saves_it_too(harness):
    assert "paused" in harness.cli(*ROTATE[:-1]).output
    assert harness.cli(*ROTATE).code == 0
    assert count(harness, "add-ca", "save-backup") == [1, 1]
    assert has_saved_key(harness)


def test_a_run_that_was_killed_before_the_backup_is_finished_without_another_ca(harness):
    def kill(_host):
        raise Killed

    harness.on("save-backup", kill)
    with pytest.raises(Killed):
        nornir_etcd.certs_rotate_ca(harness.nr, force=True, clients_trust_new=True, clients_use_new=True)
    harness.revive()
    harness.on("save-backup", None)
    assert "would save a backup" in harness.cli(*ROTATE, "--dry-run").output
    assert harness.cli(*ROTATE).code == 0
    assert count(harness, "add-ca") == [1]
    assert has_saved_key(harness)


def test_after_a_failed_backup_the_rotation_stands_and_the_advice_finishes_it(harness):
    harness.fail("save-backup")
    for _ in range(2):
        done = harness.cli(*ROTATE)
        assert (done.code, done.output) == (3, Mentions(UNSAVED, "`nornir-etcd backup create`"))
    assert count(harness, "add-ca", "retire-ca") == [1, 1]
    harness.on("save-backup", None)
    assert harness.cli("backup", "create").code == 0
    assert has_saved_key(harness)
    assert "nothing to rotate" in harness.cli("certs", "rotate-ca").output


def test_a_store_that_cannot_be_written_does_not_keep_the_ca_from_being_replaced(harness):
    harness.set(etcd_backup_store=str(harness.write("not-a-folder", "")))
    done = harness.cli(*ROTATE)
    assert (done.code, done.output) == (3, Mentions(UNSAVED, "`nornir-etcd backup create`"))
    assert count(harness, "retire-ca", "replace-manifest") == [1, 6]


def test_a_backup_without_a_key_to_encrypt_for_does_not_count(harness):
    for name in ("backup.pub", "certs/backup.key"):
        (harness.workspace / name).unlink()
    done = harness.cli(*ROTATE)
    assert (done.code, done.output) == (3, Mentions(UNSAVED, "`nornir-etcd init . --yes`"))


@pytest.mark.parametrize("content", ["database", "without-ca-keys"])
def test_keys_that_were_declined_stay_out_of_backups(harness, content):
    harness.set(etcd_backup_content=content)
    done = harness.cli(*ROTATE)
    assert (done.code, done.output) == (0, Mentions("no backup gets the new CA's key", content, "keep a copy"))
    assert count(harness, "retire-ca", "save-backup") == [1, 0]
