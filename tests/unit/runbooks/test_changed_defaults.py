"""The defaults that 0.4.0 changed hold in every kind of workspace.

The files of the same name in tests/lab and tests/kubernetes have those that hosts in memory cannot show.
"""

import builtins
import re
import runpy
import shutil
import signal
from contextlib import ExitStack, chdir
from dataclasses import replace
from time import sleep

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from nornir import InitNornir

import nornir_etcd
from nornir_etcd.engine import interruption, notebook
from nornir_etcd.etcd_client.connection import HostFile
from nornir_etcd.etcd_client.route import lacks_files
from nornir_etcd.model.apiserver import parse_apiserver
from nornir_etcd.model.backup_manifest import BackupManifest
from nornir_etcd.observe import credentials
from nornir_etcd.observe.cluster import _observe_once
from nornir_etcd.util.shipped import shipped_folder
from tests.kubernetes import test_changed_defaults as on_kubernetes
from tests.lab import test_changed_defaults as on_hosts
from tests.unit.deployment.files.pod_samples import KUBEADM
from tests.unit.program import ROOT
from tests.unit.simulation.harness import NEW, Harness
from tests.unit.simulation.hosts import MIB
from tests.unit.simulation.swaps import swapped
from tests.unit.workspaces import ENABLE_PASSWORD, KINDS, Workspace, covers

NAMES = ["master-1", "master-2", "master-3"]
DRIFT = {"etcd_snapshot_count": 20000}
costly = pytest.mark.costly


def test_every_changed_default_is_tried():
    section = (ROOT / "CHANGELOG.md").read_text().partition("\n## 0.4.0")[2].partition("\n### When you update")[0]
    entries = [re.sub(r"\[|\]\(.*?\)|`", "", " ".join(text.split())) for text in section.split("\n- **")[1:]]
    names = [*globals().items(), *vars(on_hosts).items(), *vars(on_kubernetes).items()]
    tests = [test for name, test in names if name.startswith("test_")]
    openings = {opening for test in tests for opening in vars(test).get("defaults", ())}
    matches = {opening: [entry for entry in entries if entry.startswith(opening)] for opening in openings}
    assert {opening for opening, found in matches.items() if len(found) != 1} == set()
    assert [entry for entry in entries if [entry] not in matches.values()] == []


@pytest.fixture(params=KINDS)
def kind(request):
    return request.param


@pytest.fixture(scope="module")
def login(tmp_path_factory):
    known_hosts = tmp_path_factory.mktemp("login") / "known_hosts"
    known_hosts.touch()
    key = known_hosts.with_name("key")
    key.touch(0o600)
    key.write_bytes(Ed25519PrivateKey.generate().private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()))
    return {"use_keys": True, "key_file": str(key), "alt_key_file": str(known_hosts)}


@pytest.fixture
def start(kind, tmp_path, login):
    """Return a function that makes a workspace of this kind for hosts in memory, and returns it with the harness."""

    def start(size=3, *, spare=0, deployed=True, **settings):
        harness = stack.enter_context(Harness(tmp_path, size, deployed=deployed, **settings))
        lend_certificates(harness, stack)
        for _ in range(spare):
            harness.add_host()

        def program(folder, *words):
            done = harness.cli(*words, cwd=folder)
            return done.code, done.output

        addresses = {member.name: member.address for member in harness.cluster.hosts}
        workspace = Workspace(kind, tmp_path / "workspace-copy", addresses, login, program)
        if deployed:
            shutil.copytree(harness.workspace / "certs/example", workspace.owner / "certs/example")
            workspace.set(**harness.settings)
        if deployed and kind == "clone":
            assert workspace.run("certs", hosts=NAMES[:size]).hosts_of("export-cas")
        workspace.hand_over()
        harness.workspace = workspace.folder
        harness.log.clear()
        return workspace, harness

    with ExitStack() as stack:
        yield start


def lend_certificates(harness, stack):
    """Let a workspace without a client certificate borrow a member's, as it does on real hosts."""

    def borrow(task, **_):
        name = task.host.name
        pair, ca = harness.site.hosts[name].node.placed or (None, None)
        contents = {"cacert": ca, "cert": pair.certificate, "key": pair.key} if pair else {}
        return {option: HostFile(name, f"/{option}", content) for option, content in contents.items()}

    def observe(nr, cluster, *facts, **options):
        observation = harness.stand_ins._observe(nr, cluster, *facts, **options)
        if any(lacks_files(host, cluster.member(name)) for name, host in nr.inventory.hosts.items()):
            credentials.borrow_from_hosts(nr, cluster, observation.hosts)
        return observation

    stack.enter_context(swapped(credentials._borrow_certificate, borrow))
    stack.enter_context(swapped(_observe_once, observe))


def start_apiservers(harness, *names):
    for name in names:
        host = harness.site.hosts[name]
        host.write(host.paths.apiserver_manifest, KUBEADM)


def endpoints(harness, name):
    host = harness.site.hosts[name]
    return parse_apiserver(host.text(host.paths.apiserver_manifest)).etcd_servers


def certificate(harness, name):
    return harness.site.hosts[name].node.placed[0].certificate


@costly
@pytest.mark.parametrize("kind", ["script"])
def test_a_script_in_another_folder_creates_no_second_ca(start):
    """A plain `InitNornir` does not remember its file, so the working directory counts as a copy without keys."""
    workspace, harness = start()
    files = {f"{name}_file": str(workspace.folder / f"net/{name}s.yaml") for name in ("host", "group")}
    with chdir(workspace.elsewhere):
        nr = InitNornir(inventory={"options": files}, logging={"enabled": False})
        assert nornir_etcd.verify(nr).exit_code == nornir_etcd.deploy(nr).exit_code == 0
        assert nornir_etcd.certs_renew(nr, force=True).exit_code == 3
    assert (harness.log, list(workspace.elsewhere.rglob("*.pem"))) == ([], [])


# Backups.


@costly
@covers("A backup has the CAs")
def test_the_keys_in_a_backup_are_encrypted_for_the_login_key(start):
    workspace, _ = start()
    saved = workspace.succeed("backup")
    (path,) = workspace.folder.glob("backups/example/*Z.json")
    recipients = BackupManifest.from_bytes(path.read_bytes(), "").key_archive.recipients
    assert any(recipient.startswith("ssh-ed25519") for recipient in recipients), saved.output


@costly
@covers("The last backup before an upgrade stays")
def test_the_backup_before_an_upgrade_is_not_pruned(start):
    workspace, harness = start()
    workspace.set(etcd_backup_keep_last=1, **{f"etcd_backup_keep_{rule}": 0 for rule in ("hourly", "daily", "weekly")})
    workspace.set(etcd_version=NEW)
    workspace.succeed("upgrade")
    for _ in range(2):
        workspace.succeed("backup")
    before, _, newest = sorted(harness.site.backups)
    assert {path.name.partition(".")[0] for path in workspace.folder.glob("backups/example/*.zst")} == {before, newest}


# Certificates and secrets.


@costly
@covers("New workspaces have etcd_ca: intermediate")
def test_a_new_cluster_gets_a_ca_of_its_own(start):
    workspace, _ = start(deployed=False)
    assert workspace.succeed("deploy").cluster["authority"]["kind"] == "intermediate"
    assert workspace.succeed("verify").severities("ca.shared") == {"ok"}


@costly
@covers("ca.shared is a warning")
def test_a_shared_ca_is_a_warning(start):
    workspace, _ = start(etcd_ca="cluster")
    assert workspace.succeed("verify").severities("ca.shared") == {"warning"}
    assert workspace.cli("verify", "--exit-style", "nagios")[0] == 1


@costly
@covers("certs rotate-ca always pauses")
def test_a_rotation_pauses_before_it_locks_a_client_out(start):
    workspace, harness = start()
    workspace.allow_signing()
    start_apiservers(harness, "master-1", "master-2")
    before = certificate(harness, "master-1")
    paused = workspace.succeed("certs_rotate_ca", force=True)
    assert "--clients-trust-new" in paused.output or "clients_trust_new" in paused.output
    assert certificate(harness, "master-1") == before
    assert workspace.succeed("certs_rotate_ca", clients_trust_new=True).cluster["authority"]["phase"] == "new-leaves"
    done = workspace.succeed("certs_rotate_ca", clients_use_new=True)
    assert done.cluster["authority"]["phase"] == "settled"


@costly
@covers("certs and nightly repair every flaw")
@pytest.mark.parametrize("command", ["certs", "nightly"])
def test_a_flawed_certificate_is_repaired(start, command):
    workspace, harness = start()
    workspace.allow_signing()
    harness.site.hosts["master-2"].node.placed = harness.site.hosts["master-3"].node.placed
    assert workspace.run("verify").code == 1
    if command == "nightly":  # It only changes a cluster with a problem if a certificate is about to expire.
        workspace.set(etcd_cert_days=800, etcd_renew_days=400, etcd_cert_critical_days=400)
    assert "master-2" in workspace.succeed(command).hosts_of("place-files")
    workspace.succeed("verify")


@costly
@covers("A valid certificate on a host stays")
def test_a_valid_certificate_stays_and_an_outdated_ca_changes_nothing(start, tmp_path):
    workspace, harness = start()
    workspace.allow_signing()
    folders = [folder for name in ("certs", "ca") if (folder := workspace.folder / name).exists()]
    for folder in folders:
        shutil.copytree(folder, tmp_path / "before" / folder.name)

    def go_back():
        for folder in folders:
            shutil.rmtree(folder)
            shutil.copytree(tmp_path / "before" / folder.name, folder)

    workspace.succeed("certs_renew", force=True)
    renewed = certificate(harness, "master-1")
    go_back()
    assert workspace.succeed("deploy").cluster["plan"] == []
    assert certificate(harness, "master-1") == renewed
    workspace.succeed("certs_rotate_ca", force=True, clients_trust_new=True, clients_use_new=True)
    go_back()
    shutil.rmtree(workspace.folder / "backups")  # Otherwise, the renewal would take the new CA from there.
    refused = workspace.run("certs_renew", force=True)
    assert (refused.refused, refused.cluster["plan"]) == ({"ca.outdated"}, [])


@costly
@covers("init --to-verify refuses")
def test_an_inventory_with_a_password_is_not_handed_on(start, kind, tmp_path):
    workspace, _ = start()
    workspace.allow_signing()
    if kind in {"clone", "ansible"}:
        assert workspace.cli("init", str(tmp_path / "first"), "--to-verify")[0] == 0
        workspace.write("inventory/defaults.yaml", f"password: {ENABLE_PASSWORD}\n")
    code, output = workspace.cli("init", str(tmp_path / "second"), "--to-verify")
    assert (code, "defaults.yaml: contains a password" in output) == (2, True), output
    assert not (tmp_path / "second").exists()


# Members and API servers.


@costly
@covers("No command stops the last API server")
@pytest.mark.parametrize(("command", "settings"), [("upgrade", {"etcd_version": NEW}), ("deploy", DRIFT)])
def test_the_last_api_server_is_not_stopped(start, command, settings):
    workspace, harness = start()
    start_apiservers(harness, "master-2")
    workspace.allow_signing()
    workspace.succeed("certs")  # for the new API server
    harness.log.clear()
    workspace.set(**settings)
    refused = workspace.run(command)
    assert (refused.code, harness.log) == (3, []), refused.output
    assert re.search("accept.downtime", refused.output)


@costly
@covers("API servers follow the members", "--accept-no-margin is no longer needed")
def test_api_servers_follow_a_member_that_is_removed_while_it_is_down(start):
    workspace, harness = start()
    start_apiservers(harness, "master-1", "master-2")
    workspace.allow_signing()
    workspace.succeed("apiservers")
    harness.stop("master-3")
    workspace.set("master-3", etcd_member="absent")
    workspace.succeed("members_apply")
    assert harness.voters == NAMES[:2]
    assert [len(endpoints(harness, name)) for name in NAMES[:2]] == [2, 2]


@costly
@covers("--accept-no-margin is no longer needed")
def test_a_single_member_grows_to_three(start):
    workspace, harness = start(1, spare=2)
    workspace.allow_signing()
    workspace.succeed("members_apply")
    assert harness.voters == NAMES


@costly
@covers("If all members are absent")
def test_a_cluster_without_members_is_retired_after_its_name_is_confirmed(start):
    workspace, harness = start()
    workspace.set(etcd_member="absent")
    assert (workspace.run("members_apply").code, len(harness.running)) == (3, 3)
    workspace.succeed("members_apply", confirm="example")
    assert not harness.running
    assert list(workspace.folder.glob("backups/example/*.zst"))


@costly
@covers("nightly and maintain restart older releases")
@pytest.mark.parametrize("command", ["maintain", "nightly"])
def test_an_older_release_is_defragmented_shortly_before_its_quota(start, command):
    workspace, harness = start(etcd_quota_backend_bytes=1040 * MIB)
    for host in harness.site.hosts.values():
        host.data.is_fragmented = True
    assert sorted(workspace.succeed(command).hosts_of("defragment-offline")) == NAMES
    assert len(harness.most_down) == 1


@costly
@covers("On a host with SELinux")
def test_a_pod_gets_its_selinux_type_when_it_restarts_anyway(start, monkeypatch):
    workspace, harness = start()
    observe = harness.observe

    def with_selinux(members):
        observation = observe(members)
        observation.hosts.update({name: replace(host, has_selinux=True) for name, host in observation.hosts.items()})
        return observation

    monkeypatch.setattr(harness, "observe", with_selinux)
    assert workspace.succeed("deploy").cluster["plan"] == []
    workspace.set(**DRIFT)
    workspace.succeed("deploy")
    assert all("spc_t" in host.process.text for host in harness.site.hosts.values())


# Runs and runbooks.

OWN_RUNBOOK = """
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import shell

@runbook
def own(run: Run) -> None:
    for member in run.one_at_a_time():
        try:
            member.run(task=shell, command="exit 1")
        finally:
            member.run(task=shell, command="clean-up", harmless=True)

if __name__ == "__main__":
    script(own)
"""


@costly
@covers("A command runs its file in runbooks/")
def test_a_changed_file_runs_except_with_a_plain_nornir(start, kind):
    workspace, harness = start()
    workspace.allow_signing()
    text = (
        (shipped_folder() / "runbooks/certs.py").read_text().replace("    place_files,\n", "    place_files, shell,\n")
    )
    mark = "    run.on_all_hosts(task=shell, command='mark')\n    plan = "
    workspace.write("runbooks/certs.py", text.replace("    plan = ", mark))
    workspace.succeed("certs", builtin=True)
    assert not harness.hosts_of("mark")
    for command in ("certs", "certs_renew", "nightly"):
        harness.log.clear()
        if command == "nightly":
            workspace.set(etcd_cert_days=800, etcd_renew_days=400)  # It only runs the file if a renewal is due.
        workspace.succeed(command)
        assert harness.hosts_of("mark") == ([] if kind == "script" else NAMES), command


@costly
@covers("Your own tasks in finally")
def test_clean_up_runs_after_a_failure(start, kind):
    workspace, harness = start()
    path = workspace.write("own.py", OWN_RUNBOOK)
    if kind == "script":
        with chdir(workspace.folder):
            assert runpy.run_path(str(path))["own"](workspace.nornir()).failed
    else:
        assert workspace.cli("run", str(path))[0] == 3
    assert [done.what for done in harness.log if done.host == "master-2"] == ["exit 1", "clean-up"]


@costly
@covers("SIGTERM and SIGHUP")
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_a_signal_lets_the_running_step_finish(start, kind, number, monkeypatch):
    def send(_host):
        assert callable(signal.getsignal(number)), "the signal would end the program"
        signal.raise_signal(number)
        assert any(all(run.is_requested for run in interruption._RUNNING) or sleep(0.01) for _ in range(3000))

    workspace, harness = start()
    workspace.set(**DRIFT)
    monkeypatch.setattr(interruption, "_PROCESS", interruption.Interruption())
    harness.on("replace-manifest", send)
    if kind == "script":
        with pytest.raises(nornir_etcd.RunInterrupted):
            workspace.run("deploy")
    else:
        assert workspace.run("deploy").code > 128
    assert (harness.hosts_of("replace-manifest"), len(harness.running)) == (["master-2"], 3)


@costly
@covers("In a notebook")
def test_a_notebook_asks_for_the_confirmation(start, monkeypatch):
    workspace, harness = start()
    workspace.set(etcd_member="absent")
    monkeypatch.setattr(notebook, "_is_notebook_cell", lambda: True)
    monkeypatch.setattr(builtins, "input", lambda _prompt: "example")
    with chdir(workspace.folder):
        assert nornir_etcd.members_apply(workspace.nornir()).exit_code == 0
    assert not harness.running


@costly
@covers("A run that has changed hosts keeps its exit code")
def test_a_change_keeps_its_exit_code_if_its_report_cannot_be_written(start, tmp_path):
    workspace, harness = start()
    workspace.set(**DRIFT)
    (tmp_path / "reports").mkdir()
    harness.on("replace-manifest", lambda _: (tmp_path / "reports/report.json").mkdir(exist_ok=True))
    code, output = workspace.cli("deploy", "--output", str(tmp_path / "reports/report.json"))
    assert (code, "report.json" in output) == (0, True), output
