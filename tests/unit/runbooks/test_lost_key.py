"""A running cluster whose CA key is lost gets a new CA, but only after the places that have the key were named."""

import shutil

import pytest

import nornir_etcd
from nornir_etcd.pki.certificate import fingerprints
from nornir_etcd.signers.store import store_of
from tests.mentions import Mentions
from tests.unit.simulation.harness import Harness, Killed, text_of

pytestmark = pytest.mark.costly

NEW_CA = "`nornir-etcd certs rotate-ca --accept-new-ca`"
READY = {"clients_trust_new": True, "clients_use_new": True}
DUE = {"etcd_renew_days": 400, "etcd_cert_days": 500}


def lose(harness, pattern=""):
    """Remove the files that match from the cluster's folder, or the whole folder."""
    folder = harness.workspace / "certs/example"
    for path in list(folder.glob(pattern)) if pattern else [folder]:
        shutil.rmtree(path) if path.is_dir() else path.unlink()


def rotate(harness, **options):
    report = nornir_etcd.certs_rotate_ca(harness.nr, **options)
    assert not report.clusters[0].stopped, text_of(report)
    return report.clusters[0]


def refusal(report):
    (cluster,) = report.clusters
    assert cluster.plan == []
    return cluster.refused[0]


def assert_has_new_ca(harness):
    store = store_of(harness.cluster).read()
    assert (store.can_sign, store.trust.phase) == (True, "settled")
    assert {host.node.placed[1] for host in harness.site.hosts.values()} == {store.trusted}
    assert harness.log[-1].what == "save-backup"
    assert len(harness.most_down) == 1
    report = nornir_etcd.certs_renew(harness.nr, force=True)
    assert not report.failed, text_of(report)


@pytest.mark.parametrize(
    ("kind", "lost", "new_kind"),
    [
        ("cluster", "", "dedicated"),
        ("cluster", "ca-key.pem", "dedicated"),
        ("intermediate", "", "dedicated"),
        ("intermediate", "**/ca-key.pem", "dedicated"),
        ("intermediate", "authorities/*/ca-key.pem", "intermediate"),
        ("intermediate", "[at][ur]*", "intermediate"),  # authorities/ and trust.json
        ("dedicated", "", "dedicated"),
    ],
)
def test_the_advice_leads_through_both_pauses_to_a_new_ca(tmp_path, kind, lost, new_kind):
    with Harness(tmp_path, etcd_ca=kind) as harness:
        harness.set(etcd_ca=None)
        lose(harness, lost)
        for command in (nornir_etcd.certs_renew, nornir_etcd.certs_rotate_ca):
            remedy = refusal(command(harness.nr, force=True)).remedy
            assert remedy == Mentions("no backup has the key", "if another copy", NEW_CA)
        assert "add-ca" in [step.action for step in rotate(harness, accept_new_ca=True, dry_run=True).plan]
        assert harness.log == []
        assert rotate(harness, accept_new_ca=True).notes[-1] == Mentions("paused", "clients_trust_new")
        assert rotate(harness, clients_trust_new=True).notes[-1] == Mentions("paused", "clients_use_new")
        assert rotate(harness, accept_new_ca=True, **READY).authority.kind == new_kind
        assert len(harness.hosts_of("add-ca")) == 1
        assert_has_new_ca(harness)


def test_without_the_roots_key_alone_nothing_needs_a_confirmation(tmp_path):
    with Harness(tmp_path, etcd_ca="intermediate") as harness:
        lose(harness, "ca-key.pem")
        assert rotate(harness, force=True, **READY).authority.kind == "dedicated"
        assert_has_new_ca(harness)


def kill_at(harness, action, host=None, **options):
    def kill(_host):
        raise Killed

    harness.on(action, kill, host)
    with pytest.raises(Killed):
        nornir_etcd.certs_rotate_ca(harness.nr, **options)
    harness.revive()
    harness.on(action, None)


@pytest.mark.parametrize(("action", "host"), [("add-ca", None), ("place-files", "master-2"), ("issue-client", None)])
def test_the_same_command_continues_after_a_kill(tmp_path, action, host):
    with Harness(tmp_path) as harness:
        lose(harness)
        kill_at(harness, action, host, accept_new_ca=True, **READY)
        rotate(harness, accept_new_ca=True, **READY)
        assert len(store_of(harness.cluster).read().known) == 2
        assert_has_new_ca(harness)


@pytest.mark.parametrize("phase", ["trust-both", "new-leaves"])
@pytest.mark.parametrize("killed_at", [None, "master-2", "master-3"])
def test_a_key_that_is_lost_during_a_rotation_leaves_all_certificates_valid(tmp_path, phase, killed_at):
    with Harness(tmp_path) as harness:
        options = {"force": True, "clients_trust_new": phase == "new-leaves"}
        if killed_at and phase == "new-leaves":
            rotate(harness, force=True)
        if killed_at:
            kill_at(harness, "place-files", killed_at, **options)
        else:
            rotate(harness, **options)
        before = frozenset.intersection(*(fingerprints(host.node.placed[1]) for host in harness.site.hosts.values()))
        lose(harness)
        assert rotate(harness, accept_new_ca=True).notes[-1] == Mentions("paused", "clients_trust_new")
        assert all(fingerprints(host.node.placed[1]) > before for host in harness.site.hosts.values())
        rotate(harness, **READY)
        assert_has_new_ca(harness)


def test_certificates_that_are_due_wait_for_the_new_ca(tmp_path):
    with Harness(tmp_path) as harness:
        harness.set(etcd_extra_sans=["etcd.example.com"], **DUE)
        lose(harness)
        (finding, *_) = (
            one for one in nornir_etcd.verify(harness.nr).clusters[0].findings if one.code == "cert.expiring"
        )
        assert finding.remedy == Mentions("cannot sign", NEW_CA, without=["certs renew"])
        assert text_of(nornir_etcd.nightly(harness.nr)).count("--accept-new-ca") > 0
        rotate(harness, accept_new_ca=True)
        assert refusal(nornir_etcd.certs_renew(harness.nr)).remedy == Mentions("continues to the new CA")
        rotate(harness, **READY)
        assert_has_new_ca(harness)


@pytest.mark.parametrize("lost", ["", "**/ca-key.pem"])
@pytest.mark.parametrize("words", ["certs", "certs renew --force", "certs rotate-ca --force"])
def test_a_command_that_has_to_sign_takes_the_key_from_a_backup(tmp_path, lost, words):
    with Harness(tmp_path) as harness:
        nornir_etcd.backup(harness.nr)
        store = store_of(harness.cluster)
        before = store.read().authorities
        lose(harness, lost)
        idle = nornir_etcd.certs(harness.nr).clusters[0]
        assert (idle.plan, idle.refusals, store.read().can_sign) == ([], [], False), "nothing is due"
        harness.set(**DUE)
        assert "restore-cas" in harness.cli(*words.split(), "--dry-run").output
        assert not store.read().can_sign
        done = harness.cli(*words.split())
        assert done.code == 0, done.output
        assert harness.hosts_of("issue-certificate") == ["master-1", "master-2", "master-3"]
        assert before.items() <= store.read().authorities.items()


def test_only_a_backup_with_this_very_key_is_named(tmp_path):
    with Harness(tmp_path) as harness:
        earlier = nornir_etcd.backup(harness.nr).clusters[0].backup.id
        saved = rotate(harness, force=True, **READY).backup.id
        lose(harness)
        nornir_etcd.backup(harness.nr)
        (harness.workspace / "certs/backup.key").unlink()
        remedy = refusal(nornir_etcd.certs_rotate_ca(harness.nr)).remedy
        assert remedy.startswith(f"backup {saved} has it")
        assert remedy == Mentions("only if the key cannot be recovered", NEW_CA, without=[earlier, "another copy"])
        assert Mentions("may not be lost", saved) in rotate(harness, accept_new_ca=True, dry_run=True).notes
        for path in (harness.workspace / "backups/example").glob(f"{saved}.*"):
            path.unlink()
        assert refusal(nornir_etcd.certs_rotate_ca(harness.nr)).remedy.startswith("no backup has the key")


def test_a_key_in_the_shared_file_is_used_even_if_it_is_called_lost(tmp_path):
    with Harness(tmp_path, deployed=False, etcd_shared_ca_dir="ca") as harness:
        nornir_etcd.deploy(harness.nr)
        harness.site.pass_time(7200)
        lose(harness)
        assert refusal(nornir_etcd.certs_rotate_ca(harness.nr)).remedy == Mentions("ca/example.json has it")
        actions = [step.action for step in rotate(harness, accept_new_ca=True).plan]
        assert actions == ["import-cas", "issue-client"]


def test_an_outdated_shared_file_still_gives_the_roots_key(tmp_path):
    with Harness(tmp_path, etcd_ca="intermediate", deployed=False, etcd_shared_ca_dir="ca") as harness:
        nornir_etcd.deploy(harness.nr)
        harness.site.pass_time(7200)
        committed = (harness.workspace / "ca/example.json").read_text()
        rotate(harness, force=True, **READY)
        harness.write("ca/example.json", committed)
        lose(harness)
        assert rotate(harness, accept_new_ca=True, **READY).authority.kind == "intermediate"
        assert (harness.workspace / "ca/example.json").read_text() != committed
        assert_has_new_ca(harness)


def test_nothing_begins_while_a_member_is_down(tmp_path):
    with Harness(tmp_path) as harness:
        lose(harness)
        harness.stop("master-2")
        assert refusal(nornir_etcd.certs_rotate_ca(harness.nr, accept_new_ca=True)).code == "member.unhealthy"
        assert not (harness.workspace / "certs/example").exists()
