"""The defaults that 0.4.0 changed hold in every kind of workspace: those that only real hosts can show."""

import os
import shlex
import shutil
from contextlib import chdir

import pytest

import nornir_etcd
from nornir_etcd.lab.clusters import build
from nornir_etcd.model.kubeadm_config import image_tag
from nornir_etcd.ssh.session import CONNECTION_NAME
from nornir_etcd.tasks import put_file
from tests.faults.faults import wait_for
from tests.forked import Forked
from tests.lab import apiserver
from tests.lab.host_files import CONFIGURATION, serve_kubeadm_config
from tests.lab.test_last_apiserver import configure, configured
from tests.lab.trials import BROKEN, without_trials
from tests.lab.upgrades import way
from tests.lab.workspace import ETCDCTL, MANIFEST, ONE_LEADER, PROGRAM, QUICK_KUBELET
from tests.unit.workspaces import KINDS, Workspace, covers

pytestmark = pytest.mark.lab

NODE = "node-1"
PKI = apiserver.PKI
OWN_CA = f"{PKI}/etcd/ca.pem"
FOR_APISERVER = {"certfile": f"{PKI}/apiserver-etcd-client.pem", "keyfile": f"{PKI}/apiserver-etcd-client-key.pem"}
ENCRYPTION = f"{PKI}/encryption.yaml"
PROVIDERS = "resources: [{resources: [secrets], providers: [{aescbc: {keys: [{name: %s, secret: %s}]}}]}]"
V2 = f"curl -s --cacert {PKI}/ca.pem --cert {PKI}/etcd.pem --key {PKI}/etcd-key.pem https://127.0.0.1:2379/v2/keys/a"


def workspace_for(lab, kind, folder, size):
    """Return a workspace for the first hosts of a lab."""

    def program(cwd, *words):
        out = folder / "out"
        err = folder / "err"
        process = Forked((str(PROGRAM), *words), cwd, {**os.environ, "COLUMNS": "1000"}, out, err)
        process.wait(timeout=300)
        return process.returncode, out.read_text() + err.read_text()

    addresses = {node.name: node.address for node in lab.nodes[:size]}
    login = {"use_keys": True, "key_file": str(lab.key_file), "alt_key_file": str(lab.known_hosts)}
    return Workspace(kind, folder / "workspace", addresses, login, program)


@pytest.fixture(params=KINDS)
def start(request, fresh_lab, tmp_path):
    """Return a function that makes a workspace of each kind, whose owner has deployed the first hosts."""

    def start(size=1, *, deployed=True, **settings):
        workspace = workspace_for(fresh_lab, request.param, tmp_path, size)
        workspace.set(**{"etcd_version": "3.5.16-0"} | QUICK_KUBELET | settings)
        if deployed:
            workspace.succeed("deploy")
        workspace.hand_over()
        return workspace

    return start


def put(lab, key, value):
    lab.run(NODE, f"{ETCDCTL} put {key} {shlex.quote(value)}")


def get(lab, key):
    return lab.run(NODE, f"{ETCDCTL} get {key} --print-value-only").stdout.strip()


def read(lab, path):
    return lab.run(NODE, f"cat {path}").stdout


@covers("A backup has the CAs", "restore --from gives")
def test_a_backup_brings_the_ca_back_and_a_copy_gets_its_own(start, fresh_lab):
    workspace = start()
    workspace.allow_signing()
    ca = read(fresh_lab, OWN_CA)
    put(fresh_lab, "a", "b")
    workspace.succeed("backup")

    def restore(name, **arguments):
        fresh_lab.wipe(NODE)
        for folder in ("certs/example", "ca"):
            shutil.rmtree(workspace.folder / folder, ignore_errors=True)
        workspace.set(deploy_name=name)
        workspace.succeed("restore", confirm=name, **arguments)
        assert get(fresh_lab, "a") == "b"
        return read(fresh_lab, OWN_CA)

    assert restore("example") == ca
    workspace.succeed("certs_renew", force=True)
    assert restore("copy", from_cluster="example") != ca


@covers("restore adds missing keys", "restore and recover kill an API server")
def test_a_restore_kills_the_api_server_and_gives_it_the_key_that_it_lacks(start, fresh_lab):
    def start_apiserver(name, letter):
        fresh_lab.node(NODE).write(ENCRYPTION, PROVIDERS % (name, letter * 32), 0o600)
        flags = {"encryption-provider-config": ENCRYPTION, "audit-log-path": name}
        starts = len(apiserver.starts(fresh_lab, NODE))
        lingers = apiserver.FOREVER if starts else 60
        apiserver.place(fresh_lab, NODE, more_flags=flags, lingers=lingers, **FOR_APISERVER)
        wait_for(
            lambda: len(apiserver.starts(fresh_lab, NODE)) > starts and apiserver.alive(fresh_lab, NODE), "it runs"
        )

    workspace = start(etcd_ca="intermediate")
    start_apiserver("old", "A")
    put(fresh_lab, "/registry/secrets/shop/db", "k8s:enc:aescbc:v1:old:" + "x" * 32)
    workspace.succeed("backup")
    start_apiserver("new", "B")
    restored = workspace.run("restore", confirm="example")  # Only a kill ends this API server within an hour.
    assert restored.cluster["outcome"] == "changed", restored.output
    keys = read(fresh_lab, ENCRYPTION)
    assert 0 < keys.find("B" * 32) < keys.find("A" * 32)
    wait_for(lambda: apiserver.alive(fresh_lab, NODE), "it writes again")


@covers("A backup is incomplete if the v2 API has keys", "restore adds missing keys")
def test_keys_of_the_v2_api_make_a_backup_incomplete_and_stop_a_restore(start, fresh_lab):
    workspace = start(etcd_extra_args={"enable-v2": "true"})
    fresh_lab.run(NODE, f"{V2} -X PUT -d value=b")
    saved = workspace.run("backup")
    assert (saved.code, saved.severities("backup.complete")) == (1, {"critical"}), saved.output
    assert workspace.run("restore", confirm="example").refused == {"confirm.loss"}


@covers("recover repeats the last writes")
def test_a_recovery_repeats_the_last_write(start, fresh_lab):
    """etcd does not flush a new commit index alone, and here the database does not save it in time either."""
    workspace = start(3, etcd_extra_args={"backend-batch-interval": "1h"}, **ONE_LEADER)
    fresh_lab.run("node-3", "kill -STOP $(pgrep -x etcd)")  # Now a write is only acknowledged if the survivor has it.
    fresh_lab.run(NODE, f"until {ETCDCTL} get /; do sleep 1; done", timeout=120)
    put(fresh_lab, "/last", "acknowledged")
    fresh_lab.run(NODE, f"mv {MANIFEST} /root/ && kill -KILL $(pgrep -x etcd)")
    for node in ("node-2", "node-3"):
        fresh_lab.run(node, "kill -KILL $(pgrep -x etcd); find /var/lib/etcd -mindepth 1 -delete")
    fresh_lab.run(NODE, f"mv /root/etcd.yaml {MANIFEST}")
    assert "put /last" in workspace.succeed("recover", confirm="example").output
    assert get(fresh_lab, "/last") == "acknowledged"


@covers("No member is stopped after a trial start", "nornir-etcd run FILE refuses")
def test_no_member_is_stopped_after_a_broken_trial_or_by_a_file_in_a_dry_run(start, fresh_lab):
    workspace = start()
    process = fresh_lab.run(NODE, "pgrep -x etcd").stdout
    workspace.set(etcd_quota_backend_bytes=3 * 2**30)
    with without_trials(fresh_lab, BROKEN):
        refused = workspace.run("deploy", accept_downtime=True)
    assert (refused.code, "context canceled" in refused.output) == (3, True), refused.output
    load = "InitNornir(config_file='config.yaml')" if workspace.kind == "script" else "load_workspace()"
    imports = "from nornir import InitNornir\nfrom nornir_etcd import deploy, load_workspace\n"
    workspace.write("plain.py", f"{imports}deploy({load}, accept_downtime=True).print()\n")
    assert workspace.program(workspace.folder, "run", "plain.py", "--hosts", NODE)[0] == 2
    code, output = workspace.program(workspace.folder, "run", "plain.py", "--", "--dry-run")
    assert (code, "replace-manifest" in output) == (0, True), output
    assert fresh_lab.run(NODE, "pgrep -x etcd").stdout == process


@covers("put_file takes other users' access away", "A Nornir object keeps", "A run that changes a cluster leaves")
def test_a_secret_is_private_sessions_are_kept_and_a_change_is_recorded(start, fresh_lab):
    workspace = start()
    workspace.write("token", "secret\n")
    fresh_lab.node(NODE).write("/etc/kubernetes/token", "former\n", 0o644)
    with chdir(workspace.folder if workspace.kind == "script" else workspace.elsewhere), workspace.nornir() as nr:
        host = nr.inventory.hosts[NODE]
        nornir_etcd.verify(nr)
        session = host.connections[CONNECTION_NAME]
        nornir_etcd.verify(nr)
        assert host.connections[CONNECTION_NAME] is session
        members = nr.filter(name=NODE)
        members.run(task=put_file, path="/etc/kubernetes/token", file="token", secret=True).raise_on_error()
    assert not session.connection.is_alive()
    assert fresh_lab.run(NODE, "stat -c %a /etc/kubernetes/token").stdout in {"600\n", "640\n"}
    workspace.set(etcd_snapshot_count=20000)
    workspace.succeed("deploy", accept_downtime=True)
    records = read(fresh_lab, "/var/lib/nornir-etcd-history.jsonl")
    assert "replace-manifest" in records
    code, output = workspace.cli("history")
    assert (code, output.count("deploy")) == (0, 2), output


@covers("An imageTag or an address for metrics")
def test_kubeadms_configuration_follows_an_upgrade(start, fresh_lab):
    *_, former, later = way(fresh_lab)
    build(fresh_lab, "kubeadm", version=former, size=1)
    workspace = start(deployed=False, etcd_preset="kubeadm", etcd_version=later)
    config = serve_kubeadm_config(fresh_lab, NODE)
    configure(config, CONFIGURATION.replace("  local:\n", f"  local:\n    imageTag: {former}\n"))
    upgraded = workspace.run("upgrade", accept_downtime=True)
    assert image_tag(configured(config)) == later, upgraded.output
