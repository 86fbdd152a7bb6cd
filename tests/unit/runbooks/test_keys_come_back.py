"""Whichever copy of a workspace saves the backups, a restore gives etcd the CA that its clients trust, or asks."""

import shutil
from contextlib import contextmanager

import pytest

import nornir_etcd
from nornir_etcd.backups.catalogue import read_saved_order, read_sound_manifests
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.model.paths import layout
from nornir_etcd.signers.store import store_of
from tests.unit.builders import Node
from tests.unit.simulation.harness import Harness, text_of
from tests.unit.simulation.hosts import Host

pytestmark = pytest.mark.costly

KEEP_TWO = {f"etcd_backup_keep_{rule}": 0 for rule in ("hourly", "daily", "weekly")} | {"etcd_backup_keep_last": 2}


@pytest.fixture(params=["intermediate"])
def team(request, tmp_path):
    with Harness(tmp_path, 1, etcd_ca=request.param, **KEEP_TWO) as made:
        yield made


def folder(harness):
    return harness.workspace / "certs/example"


@contextmanager
def other_copy(harness, cas=None):
    """Let the workspace have no CAs, as a clone, or those in another folder."""
    aside = folder(harness).rename(harness.folder / "aside")
    if cas:
        shutil.copytree(cas, folder(harness))
    yield
    shutil.rmtree(folder(harness), ignore_errors=True)
    aside.rename(folder(harness))


def manifests(harness):
    store = FolderStore(harness.workspace / "backups")
    return list(read_sound_manifests(store, read_saved_order(store, "example")))


def stored(harness):
    return [manifest.backup.id for manifest in manifests(harness)]


def save(harness, times=1, **overrides):
    for _ in range(times):
        report = nornir_etcd.backup(harness.nr, overrides=overrides)
        assert report.clusters[0].backup, text_of(report)
    return stored(harness)[-1]


def as_release_4(harness):
    """Remove from the manifests what 0.4.0 did not record."""
    for manifest in manifests(harness):
        earlier = manifest.model_copy(update={"cas": (), "ca_keys": None})
        (harness.workspace / "backups" / manifest.backup.manifest).write_bytes(earlier.to_bytes())


def rotate(harness):
    """Replace the CA, and remove any backup that this has saved."""
    before = stored(harness)
    options = {"force": True, "accept_downtime": True, "clients_trust_new": True, "clients_use_new": True}
    report = nornir_etcd.certs_rotate_ca(harness.nr, **options, overrides={"etcd_backup_keep_last": "99"})
    assert not report.failed, text_of(report)
    for backup in set(stored(harness)) - set(before):
        for path in harness.workspace.glob(f"backups/example/{backup}.*"):
            path.unlink()


def lose_hosts(harness):
    for member in harness.cluster.members:
        harness.wipe(member.name)
        harness.site.hosts[member.name] = Host(Node(member))
    harness.site.pass_time()


def lose_all(harness):
    lose_hosts(harness)
    shutil.rmtree(folder(harness))


def trusted(harness):
    member = harness.cluster.members[0]
    return harness.observe([member]).hosts[member.name].texts.get(layout(member.settings).trusted_ca)


def restore(harness, **options):
    return nornir_etcd.restore(harness.nr, confirm="example", **options)


def refusals(report):
    return [refusal.code for refusal in report.clusters[0].refused]


def keys_finding(harness):
    findings = nornir_etcd.verify(harness.nr, check="backup.keys").clusters[0].findings
    return next((finding for finding in findings if finding.code == "backup.keys"), None)


@pytest.mark.parametrize("team", ["intermediate", "cluster"], indirect=True)
@pytest.mark.parametrize("is_earlier", [False, True])
def test_backups_of_a_clone_neither_prune_the_keys_nor_lose_them(team, is_earlier):
    ca = trusted(team)
    with_keys = save(team)
    with other_copy(team):
        save(team)
        if is_earlier:
            as_release_4(team)
        save(team, 2)
        assert (stored(team)[0], len(stored(team))) == (with_keys, 3)
        assert keys_finding(team).severity == "ok"
    if is_earlier:
        as_release_4(team)
    lose_all(team)
    report = restore(team)
    assert (report.exit_code, trusted(team)) == (0, ca), text_of(report)
    assert store_of(team.cluster).read().cluster_ca.key


def test_the_backup_with_the_keys_expires_once_a_later_one_has_them(team):
    first = save(team)
    with other_copy(team):
        save(team, 2)
    save(team)
    assert first not in stored(team)


def test_backups_of_the_database_alone_get_the_ca_of_another(team):
    ca = trusted(team)
    save(team)
    save(team, 3, etcd_backup_content="database")
    lose_all(team)
    assert (restore(team).exit_code, trusted(team)) == (0, ca)


def test_a_damaged_backup_does_not_count_as_having_the_keys(team):
    ca = trusted(team)
    sound = save(team)
    damaged = save(team)
    archive = team.workspace / f"backups/example/{damaged}.tar.zst"
    archive.write_bytes(archive.read_bytes()[:-9])
    assert team.cli("backup", "check").code == 1
    with other_copy(team):
        save(team, 3)
    assert sound in stored(team)
    lose_all(team)
    assert (restore(team).exit_code, trusted(team)) == (0, ca)


def test_without_the_key_a_new_ca_needs_its_own_confirmation(team):
    ca = trusted(team)
    with other_copy(team):
        save(team)
    lose_all(team)
    assert "--accept-new-ca" in team.cli("restore", "--dry-run").output
    assert refusals(restore(team, accept_loss=True)) == ["confirm.new_ca"]
    assert (trusted(team), folder(team).exists()) == (None, False)
    report = restore(team, accept_new_ca=True)
    assert report.exit_code == 0, text_of(report)
    assert trusted(team) not in {ca, None}
    assert "etcd's CA has changed" in text_of(report)


def test_keys_that_cannot_be_decrypted_are_named_in_the_refusal(team):
    save(team)
    lose_all(team)
    (team.workspace / "certs/backup.key").unlink()
    report = restore(team)
    assert refusals(report) == ["confirm.new_ca"]
    assert "copy the certs/backup.key" in report.clusters[0].refusals[0]


@pytest.mark.parametrize("is_earlier", [False, True])
def test_the_key_of_a_former_ca_does_not_pass_for_the_present_one(team, is_earlier):
    save(team)
    rotate(team)
    with other_copy(team):
        save(team)
        if is_earlier:
            as_release_4(team)
        assert "in the copy of the workspace that has the key" in keys_finding(team).remedy
    lose_all(team)
    assert refusals(restore(team)) == ["confirm.new_ca"]


def test_the_warning_about_the_keys_ends_with_its_remedy(team):
    assert keys_finding(team) is None
    save(team)
    rotate(team)
    finding = keys_finding(team)
    assert (finding.severity, finding.remedy) == ("warning", "run `nornir-etcd backup create`")
    assert team.cli("backup", "create").code == 0
    assert keys_finding(team).severity == "ok"


@pytest.mark.parametrize("content", ["database", "without-ca-keys"])
def test_keys_that_are_declined_are_neither_saved_nor_missed(team, content):
    team.set(etcd_backup_content=content)
    save(team)
    assert manifests(team)[0].ca_keys == ()
    assert keys_finding(team) is None


@pytest.mark.parametrize("lose", [lose_all, lambda team: shutil.rmtree(folder(team))])
def test_a_backup_from_before_a_rotation_does_not_bring_the_former_ca_back(team, lose):
    before = save(team)
    rotate(team)
    ca = trusted(team)
    save(team)
    lose(team)
    report = restore(team, backup=before)
    assert (report.exit_code, trusted(team)) == (0, ca), text_of(report)
    assert store_of(team.cluster).read().can_sign


def test_a_copy_behind_a_rotation_saves_and_restores_the_present_ca(team):
    stale = shutil.copytree(folder(team), team.folder / "stale")
    rotate(team)
    ca = trusted(team)
    save(team)
    with other_copy(team, stale):
        save(team, 3)
        lose_hosts(team)
        report = restore(team)
        assert (report.exit_code, trusted(team)) == (0, ca), text_of(report)
        assert list(folder(team).glob("former-*/ca-key.pem"))


def test_a_ca_that_was_made_on_the_new_machine_is_not_used_unasked(team):
    ca = trusted(team)
    save(team)
    lose_all(team)
    assert not nornir_etcd.certs(team.nr).failed
    for member in team.cluster.members:
        team.site.hosts[member.name] = Host(Node(member))
    (refusal,) = restore(team).clusters[0].refused
    assert (refusal.code, "aside" in refusal.remedy) == ("confirm.new_ca", True)
    folder(team).rename(team.folder / "aside")
    assert (restore(team).exit_code, trusted(team)) == (0, ca)


def test_a_folder_without_its_keys_gets_them_if_the_hosts_need_certificates(team):
    ca = trusted(team)
    save(team)
    for key in folder(team).rglob("ca-key.pem"):
        key.unlink()
    assert restore(team).exit_code == 0
    assert not store_of(team.cluster).read().can_sign
    lose_hosts(team)
    assert (restore(team).exit_code, trusted(team)) == (0, ca)
