"""`undelete` on a real control plane."""

from __future__ import annotations

import base64
import json
import stat
import sys
import time
from typing import TYPE_CHECKING

import pytest
import yaml

from nornir_etcd.apply.undelete.api import KubernetesClient
from nornir_etcd.etcd_client.rpc import call_etcd, snapshot
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.plan.undelete.accident import SAME_COMMAND
from nornir_etcd.ssh.upload import UPLOAD_FOLDER
from tests.contract.clients import client_of
from tests.contract.etcd_cluster import EtcdCluster
from tests.kubernetes.plane import HOSTS, Plane, eventually
from tests.kubernetes.shop import DEFINITIONS, PASSWORD, POD, VOLUMES, Shop, encrypt, key_of
from tests.kubernetes.undelete import ADMISSION, ETCDCTL, compact, password, rows, secret, states, undelete
from tests.lab import pages

if TYPE_CHECKING:
    from pathlib import Path


pytestmark = pytest.mark.lab
RUNBOOK = """
import nornir_etcd

@nornir_etcd.runbook
def bring_back(run):
    run.command(nornir_etcd.undelete, objects="crd/widgets.example.com", confirm="etcd")
    run.command(nornir_etcd.verify)

print([(row["name"], row["state"]) for row in bring_back(nornir_etcd.load_workspace()).table("objects")])
"""


def test_a_namespace_of_500_objects_comes_back_as_it_was_while_no_write_fails(plane: Plane) -> None:
    plane.build()
    encrypt(plane.lab, HOSTS, "key1")
    plane.adopt()
    shop = Shop(plane.lab, plane.directory)
    shop.fill(50)
    plane.run("backup", "create")  # the history may be compacted at any moment
    before = shop.content()
    assert len(before) > 500
    shop.delete()
    listing, bringing = split(pages.sections("incidents/undelete.md")[""])
    with plane.writing() as writer:
        assert "whose claimRef is changed" in " ".join(pages.play(listing, plane.workspace.directory).split())
        assert shop.ask("GET", "/api/v1/namespaces/shop")[0] == 404
        writer.last_errors.clear()
        with plane.step("undelete"):
            pages.play(bringing, plane.workspace.directory, {"example": "etcd"})
        assert writer.last_errors == {}
        assert writer.lost() == set()
    shop.await_bound("data")
    assert shop.content() == before
    running = "get pods --namespace shop --field-selector status.phase=Running --output name"
    assert len(eventually(lambda: plane.kubectl(running).split(), "the Pod of the Deployment")) == 1
    assert plane.run("undelete", "shop").cluster["outcome"] == "unchanged"
    assert_nothing_is_left(plane, HOSTS)


def split(blocks: list[pages.Block]) -> tuple[list[pages.Block], list[pages.Block]]:
    """Return the commands that change nothing, and the rest with the name of the lab's cluster in its output."""
    return blocks[:1], [block._replace(text=block.text.replace("example", "etcd")) for block in blocks[1:]]


def assert_nothing_is_left(plane: Plane, hosts: tuple[str, ...] = HOSTS[:1]) -> None:
    for host in hosts:
        assert plane.lab.run(host, f"ls -A {UPLOAD_FOLDER} 2>/dev/null; pgrep -fa '^/proc/self/' || true").stdout == ""
    secrets = [PASSWORD, base64.b64encode(PASSWORD.encode()).decode(), key_of("key1")]
    for path in plane.workspace.directory.rglob("*"):
        if path.is_file() and "files" not in path.parts and "backups" not in path.parts:
            assert not any(secret.encode() in path.read_bytes() for secret in secrets), path


def test_jobs_pods_and_claims_are_treated_by_their_state(small: Plane, shop: Shop) -> None:
    template = {"spec": POD | {"restartPolicy": "Never"}}
    shop.create("ConfigMap", "obsolete")
    shop.create("RoleBinding", "guest", roleRef={"kind": "ClusterRole", "name": "view"})
    shop.create("Job", "done", spec={"template": template, "completions": 0})
    shop.create("Job", "waiting", spec={"template": template, "suspend": True})
    shop.create("ResourceQuota", "quota", spec={"hard": {"count/configmaps": "5", "pods": "5"}})
    eventually(lambda: shop.get("ResourceQuota", "quota")["status"].get("used"), "the quota's status")
    eventually(lambda: shop.ask("GET", shop.path("ServiceAccount", "default"))[0] == 200, "the account")
    shop.must("PATCH", shop.path("ServiceAccount", "default"), {"imagePullSecrets": [{"name": "registry"}]})
    shop.create("Pod", "bare", spec=POD)
    shop.claim("kept", shop.create("Widget", "operator"))
    shop.claim("lost")
    shop.claim("both")
    service = shop.create("Service", "web", spec={"ports": [{"port": 80}]})
    eventually(lambda: shop.get("Job", "done")["status"].get("completionTime"), "the Job's end")
    shop.must("DELETE", shop.path("ConfigMap", "obsolete"))
    time.sleep(SAME_COMMAND.total_seconds() + 5)
    shop.must("DELETE", shop.path("Service", "web"))
    shop.must("DELETE", shop.path("RoleBinding", "guest"))
    shop.delete()
    for name in ("lost", "both"):
        shop.must("DELETE", f"{VOLUMES}/{shop.name}-{name}")
    taken = {"ports": [{"port": 80}], "clusterIP": service["spec"]["clusterIP"]}
    shop.must("POST", "/api/v1/namespaces/default/services", {"metadata": {"name": "other"}, "spec": taken})

    run = undelete(small, shop.name, "--exclude", f"pv/{shop.name}-lost")
    shop.await_bound("both")
    assert states(run, "jobs/done", "configmaps/obsolete", "rolebindings/guest") == ["left-out"] * 3
    assert states(run, "jobs/waiting", "pods/bare", "resourcequotas/quota", "services/web") == ["created"] * 4
    assert shop.ask("GET", shop.path("Job", "done"))[0] == 404
    assert "its data does not come back" in rows(run)["persistentvolumeclaims/lost"]["reason"]
    assert "another cluster IP" in rows(run)["services/web"]["reason"]
    account = rows(run)["serviceaccounts/default"]
    assert "imagePullSecrets" in shop.get("ServiceAccount", "default") or "differs" in account["reason"]
    shop.await_bound("kept")
    claim = shop.get("PersistentVolumeClaim", "kept")
    assert claim["spec"]["volumeName"] == f"{shop.name}-kept"
    assert claim["metadata"]["ownerReferences"][0]["uid"] == shop.get("Widget", "operator")["metadata"]["uid"]
    assert states(undelete(small, "cm/obsolete", "-n", shop.name), "configmaps/obsolete") == ["created"]


def test_after_a_compaction_the_newest_backup_that_has_it_is_used(small: Plane, shop: Shop) -> None:
    secret(shop, password="older")  # noqa: S106 - a test's
    older = small.run("backup", "create").cluster["backup"]["id"]
    shop.must("PATCH", shop.path("Secret", "db"), {"stringData": {"password": PASSWORD}})
    shop.create("ConfigMap", "held")
    shop.must("PATCH", shop.path("ConfigMap", "held"), {"metadata": {"finalizers": ["example.com/hold"]}})
    newer = small.run("backup", "create").cluster["backup"]["id"]
    shop.must("DELETE", f"/api/v1/namespaces/{shop.name}")
    eventually(lambda: shop.ask("GET", shop.path("Secret", "db"))[0] == 404, "the deletion")
    assert undelete(small, shop.name, code=3).cluster["refused"][0]["code"] == "undelete.terminating"
    compact(small)
    small.run("backup", "create")  # it has the namespace as Terminating
    shop.must("PATCH", shop.path("ConfigMap", "held"), {"metadata": {"finalizers": None}})
    eventually(lambda: shop.ask("GET", f"/api/v1/namespaces/{shop.name}")[0] == 404, "no namespace")

    listed = undelete(small, "--from", newer, "-n", shop.name)
    assert states(listed, f"namespaces/{shop.name}", "secrets/db") == ["deleted"] * 2
    assert rows(undelete(small, shop.name))["secrets/db"]["source"] == f"backup {newer}"
    assert password(shop) == PASSWORD
    assert states(undelete(small, "secret/db", "-n", shop.name, "--from", older), "secrets/db") == ["exists"]
    assert password(shop) == PASSWORD
    assert "found no deletion of namespaces/mistyped" in undelete(small, "mistyped", code=3).cluster["refusals"][0]


def test_a_backup_from_after_the_deletion_keeps_the_history(small: Plane, shop: Shop) -> None:
    secret(shop)
    shop.delete()
    path = small.run("backup", "create").cluster["backup"]["path"]
    compact(small)
    assert states(undelete(small), f"namespaces/{shop.name}") == ["deleted"]
    run = undelete(small, "secret/db", "-n", shop.name, "--from", path)
    created = [name for name, row in rows(run).items() if row["state"] != "deleted"]
    assert created == [f"namespaces/{shop.name}", "secrets/db"]
    assert password(shop) == PASSWORD


def test_a_refused_object_is_named_and_the_same_command_continues(small: Plane, shop: Shop) -> None:
    widget = shop.create("Widget", "operator", spec={"password": PASSWORD})
    secret(shop, owner=widget)
    shop.deployment("web", owner=widget)
    shop.create("ConfigMap", "other")
    shop.delete()
    rule = {"apiGroups": ["example.com"], "apiVersions": ["*"], "operations": ["CREATE"], "resources": ["widgets"]}
    validation = {"expression": "false", "messageExpression": "'not today: ' + object.spec.password"}
    policy = {"matchConstraints": {"resourceRules": [rule]}, "validations": [validation]}
    binding = {"policyName": "no", "validationActions": ["Deny"]}
    shop.must("POST", f"{ADMISSION}/validatingadmissionpolicies", {"metadata": {"name": "no"}, "spec": policy})
    shop.must("POST", f"{ADMISSION}/validatingadmissionpolicybindings", {"metadata": {"name": "no"}, "spec": binding})
    trial = {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "trial"}}

    def is_allowed() -> bool:
        return shop.ask("POST", "/apis/example.com/v1/namespaces/default/widgets?dryRun=All", trial)[0] == 201

    eventually(lambda: not is_allowed(), "the policy")
    run = undelete(small, shop.name, code=3)
    names = ("widgets.example.com/operator", "deployments/web", "secrets/db", "configmaps/other")
    assert states(run, *names) == ["refused", "refused", "refused", "created"]
    assert "not today: (hidden)" in rows(run)[names[0]]["reason"]
    assert "not today" in run.cluster["plan"][0]["error"]

    shop.must("DELETE", f"{ADMISSION}/validatingadmissionpolicybindings/no")
    eventually(is_allowed, "no policy")
    assert states(undelete(small, shop.name), *names) == ["created", "created", "created", "exists"]
    uid = shop.get("Widget", "operator")["metadata"]["uid"]
    for metadata in (shop.get("Secret", "db")["metadata"], shop.get("Deployment", "web")["metadata"]):
        assert [owner["uid"] for owner in metadata["ownerReferences"]] == [uid]
        assert "nornir-etcd/owners" not in metadata.get("annotations", {})
    assert_nothing_is_left(small)


def test_an_object_brings_what_it_has_owned_from_python(small: Plane, shop: Shop) -> None:
    secret(shop, owner=shop.create("Widget", "operator"))
    shop.create("ConfigMap", "unrelated")
    role = "/apis/rbac.authorization.k8s.io/v1/clusterroles"
    shop.must("POST", role, {"metadata": {"name": "shop:Reader"}})
    for path in (shop.path("Widget", "operator"), shop.path("ConfigMap", "unrelated"), f"{role}/shop:Reader"):
        shop.must("DELETE", path)
    eventually(lambda: shop.ask("GET", shop.path("Secret", "db"))[0] == 404, "the garbage collector")

    assert small.workspace.run("undelete", "widget/operator", "-n", shop.name).cluster["refused"][0]["code"] == (
        "confirm.restore"
    )
    program = (
        "import nornir_etcd; objects = ['Widget/operator', 'clusterrole/shop:Reader']; "
        "nr = nornir_etcd.load_workspace(); "
        "events = []; "
        f"report = nornir_etcd.undelete(nr, objects, namespace={shop.name!r}, confirm='etcd', events=events.append); "
        "rows = [row for row in report.table('objects') if row['state'] == 'created']; "
        "print(report.changed, sorted((row['name'], row['state']) for row in rows)); "
        "print([event.step for event in events if event.event == 'step-progress' and event.done == event.total])"
    )
    printed = small.workspace.finish(small.workspace.launch(sys.executable, "-c", program))
    assert printed.out.splitlines() == [
        "True [('db', 'created'), ('operator', 'created'), ('shop:Reader', 'created')]",
        "['node-1/create-objects']",
    ]
    assert password(shop) == PASSWORD
    assert states(undelete(small, "configmaps", "-n", shop.name), "configmaps/unrelated") == ["created"]


def test_a_reviewed_plan_holds_only_for_the_same_objects(small: Plane, shop: Shop) -> None:
    secret(shop)
    shop.create("ConfigMap", "other")
    for path in (shop.path("Secret", "db"), shop.path("ConfigMap", "other")):
        shop.must("DELETE", path)
    small.run("undelete", "secret/db", "-n", shop.name, "--dry-run", "--output", "plan.json")
    reviewed = ("-n", shop.name, "--plan", "plan.json", "--confirm", "etcd")
    refused = small.workspace.run("undelete", "secret/db", "configmap/other", *reviewed)
    assert [refusal["code"] for refusal in refused.cluster["refused"]] == ["plan.differs"]
    small.run("undelete", "secret/db", *reviewed)
    assert password(shop) == PASSWORD


def test_files_are_private_and_kubectl_takes_them(small: Plane, shop: Shop) -> None:
    secret(shop)
    shop.must("DELETE", shop.path("Secret", "db"))
    blocks = pages.sections("incidents/undelete.md")["Single objects, and files"]
    pages.play(blocks, small.workspace.directory, {"shop": shop.name, "out/": "files/"})
    assert shop.ask("GET", shop.path("Secret", "db"))[0] == 404
    (file,) = (small.workspace.directory / "files").glob("*.yaml")
    assert [stat.S_IMODE(path.stat().st_mode) for path in (file.parent, file)] == [0o700, 0o600]
    assert "uid" not in yaml.safe_load(file.read_text())["metadata"]
    small.lab.node("node-1").write("/root/secret.yaml", file.read_text())
    small.kubectl("create --filename /root/secret.yaml")
    assert password(shop) == PASSWORD
    assert_nothing_is_left(small)


def test_the_objects_of_a_definition_come_back_with_it_in_a_users_runbook(small: Plane, shop: Shop) -> None:
    shop.create("Widget", "first", spec={"size": 1})
    shop.must("DELETE", f"{DEFINITIONS}/widgets.example.com")
    eventually(lambda: shop.ask("GET", f"{DEFINITIONS}/widgets.example.com")[0] == 404, "no definition")
    printed = small.workspace.finish(small.workspace.launch(sys.executable, "-c", RUNBOOK))
    assert "('first', 'created')" in printed.out, printed.out + printed.err
    assert shop.get("Widget", "first")["spec"] == {"size": 1}


def test_hosts_keep_nothing_if_the_controller_is_killed(small: Plane, shop: Shop) -> None:
    secret(shop)
    shop.must("DELETE", shop.path("Secret", "db"))
    running = "pgrep -fc '^/proc/self/.*--secure-port' || true"
    process = small.workspace.start("undelete", "secret/db", "-n", shop.name, "--dry-run")
    end = time.monotonic() + 60
    while small.lab.run("node-1", running).stdout.strip() == "0":
        assert time.monotonic() < end
    process.kill()
    small.workspace.finish(process)
    eventually(lambda: not small.lab.run("node-1", f"ls -A {UPLOAD_FOLDER} 2>/dev/null || true").stdout, "a clean host")
    assert_nothing_is_left(small)


def test_the_api_server_may_be_on_a_host_that_is_no_member(small: Plane, shop: Shop) -> None:
    secret(shop)
    shop.must("DELETE", shop.path("Secret", "db"))
    inventory = small.workspace.directory / "inventory"
    before = (inventory / "hosts.yaml").read_text()
    group = yaml.safe_load((inventory / "groups.yaml").read_text())["etcd"]
    login = {name: part for name, part in group.items() if name != "data"}
    control = {"control": {"hostname": small.lab.node("node-1").address, **login}}
    (inventory / "hosts.yaml").write_text(before + yaml.safe_dump(control))
    try:
        assert "expected a host of the inventory" in undelete(small, shop.name, "--via", "other", code=3).out
        run = undelete(small, "secret/db", "-n", shop.name, "--via", "control")
    finally:
        (inventory / "hosts.yaml").write_text(before)
    assert [step["id"] for step in run.cluster["plan"]] == ["control/create-objects"]
    assert password(shop) == PASSWORD


def test_an_api_server_that_is_starting_is_waited_for(small: Plane, api: KubernetesClient) -> None:
    """It listens before it has read who may do what, and forbids everything until then."""
    small.lab.run("node-1", "pkill -KILL -x kube-apiserver; while pgrep -x kube-apiserver; do sleep 0.1; done")
    small.lab.run("node-1", "until ss -Hltn sport = 6443 | grep .; do sleep 0.05; done", timeout=120)
    assert api.find("/api/v1/namespaces/kube-system")["kind"] == "Namespace"


def test_an_api_server_without_etcd_is_named(
    small: Plane, api: KubernetesClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("nornir_etcd.apply.undelete.api.START_SECONDS", 0)
    small.lab.run("node-1", "pkill -STOP -x etcd")
    try:
        # For a moment, the server repeats the result of its last check of etcd.
        is_live = "curl -fsk --noproxy '*' https://127.0.0.1:6443/livez"
        eventually(lambda: small.lab.run("node-1", is_live, check=False).returncode, "a failing /livez", timeout=20)
        with pytest.raises(StepFailed, match=r"node-1: .*api:6443.*starting"):
            api.find("/api/v1/namespaces/kube-system")
    finally:
        small.lab.run("node-1", "pkill -CONT -x etcd")
    eventually(lambda: api.get("/readyz").is_ok, "an API server")


def test_memory_does_not_grow_with_a_database_of_2_gib(small: Plane, shop: Shop, tmp_path: Path) -> None:
    secret(shop)
    keys = (f"/registry/namespaces/{shop.name}", f"/registry/secrets/{shop.name}/db")
    answers = {key: json.loads(small.lab.run("node-1", f"{ETCDCTL} get {key} --write-out json").stdout) for key in keys}
    values = {key: base64.b64decode(answer["kvs"][0]["value"]) for key, answer in answers.items()}
    shop.must("DELETE", shop.path("Secret", "db"))
    program = (
        "import sys, nornir_etcd; "
        "nr = nornir_etcd.load_workspace(); "
        "report = nornir_etcd.undelete(nr, sys.argv[1], source=sys.argv[2], dry_run=True); "
        "print(report.clusters[0].plan[0].reason); print(open('/proc/self/status').read())"
    )
    etcd = EtcdCluster(tmp_path, flags=[f"--quota-backend-bytes={2**32}"])
    peaks = []
    with etcd, client_of(etcd) as client:
        for key, value in values.items():
            client.put(key, value)
        for batches in (1, 2650):
            for batch in range(batches):
                names = (b"/registry/configmaps/other-%d/%d" % (batch, number) for number in range(100))
                puts = [{"request_put": {"key": name, "value": bytes(8000)}} for name in names]
                call_etcd(client, "KV/Txn", 60, success=puts)
            with (tmp_path / "snapshot.db").open("wb") as file:
                file.writelines(message.blob for message in snapshot(client, timeout=60))
            began = time.monotonic()
            printed = small.workspace.finish(
                small.workspace.launch(sys.executable, "-c", program, shop.name, file.name)
            ).out
            assert printed.startswith("1 object from file"), printed
            peaks.append(int(printed.partition("VmHWM:")[2].split()[0]) // 1024)
            size = (tmp_path / "snapshot.db").stat().st_size // 2**20
            print(f"{size} MiB: {peaks[-1]} MiB, {time.monotonic() - began:.0f} s")  # noqa: T201 - what it measures
    assert size > 2048
    assert peaks[1] - peaks[0] < 32


def test_a_missing_key_is_named_beforehand(small: Plane, shop: Shop) -> None:
    secret(shop)
    shop.create("ConfigMap", "plain")
    shop.delete()
    encrypt(small.lab, HOSTS[:1], "key2")  # the running API server keeps the former file
    try:
        run = undelete(small, shop.name, "--dry-run")
        assert states(run, "secrets/db", "configmaps/plain") == ["unreadable", "planned"]
        assert "needs the aesgcm key key1" in rows(run)["secrets/db"]["reason"]
        alone = undelete(small, "secret/db", "-n", shop.name, "--to-folder", "files", code=3)
        assert alone.cluster["refused"][0]["code"] == "undelete.unreadable"
    finally:
        encrypt(small.lab, HOSTS[:1], "key1")


def test_a_host_on_which_the_api_server_or_the_member_hangs_is_not_used(plane: Plane) -> None:
    plane.build()
    plane.adopt()
    plane.run("move-leader", "--to", "node-3")
    shop = Shop(plane.lab, plane.directory)
    shop.begin()
    programs = ("kube-apiserver", "etcd")
    for name in programs:
        shop.create("ConfigMap", name)
    plane.run("backup", "create")  # the history may be compacted at any moment
    for name in programs:
        shop.must("DELETE", shop.path("ConfigMap", name))
    for name in programs:
        plane.lab.run("node-1", f"pkill -STOP -x {name}")
        run = plane.workspace.run("undelete", f"configmap/{name}", "-n", shop.name, "--confirm", "etcd")
        plane.lab.run("node-1", f"pkill -CONT -x {name}")
        steps = [(step["id"], step["status"]) for step in run.cluster["plan"]]
        assert steps == [("node-2/create-objects", "done")], run.out
        assert plane.kubectl(f"get configmap {name} -n {shop.name} --output name", "node-2") == f"configmap/{name}\n"
