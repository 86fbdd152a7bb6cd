"""Runbooks drain the nodes of a real control plane. All tests share it, because it takes minutes to build.

The inventory's names differ from those of the nodes, and each host's kubeconfig leads to its own API server.
"""

from __future__ import annotations

import json
import signal
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest
import yaml

import nornir_etcd
from nornir_etcd import Run, runbook
from nornir_etcd.apply.hosts.turn_marker import TURN_MARKERS
from nornir_etcd.apply.nodes.marker import MARKER
from nornir_etcd.engine.interruption import STOPPED_NOTE
from nornir_etcd.lab.provision import PAUSE_IMAGE
from nornir_etcd.model.node import CORDON_ANNOTATION
from nornir_etcd.report.data.step import AWAIT_APISERVER
from nornir_etcd.tasks import shell
from nornir_etcd.testing import lab_for_tests, need_root, require_own_pid_namespaces
from tests.kubernetes.plane import COMMAND_TIMEOUT, HOSTS, Plane, eventually
from tests.lab import workspace as labs
from tests.lab.own_runbooks import start
from tests.mentions import Mentions
from tests.needs import kubernetes_programs

if TYPE_CHECKING:
    import subprocess
    from collections.abc import Callable, Iterator

pytestmark = pytest.mark.lab

ADMIN = "/etc/kubernetes/admin.conf"
SHOWN_STEPS = ("cordon", "drain", "install updates", "reboot", "uncordon", "await-node", "shell", "upgrade-member")


def prepare(plane: Plane) -> None:
    plane.build()
    plane.adopt()
    path = plane.workspace.directory / "inventory/hosts.yaml"
    hosts = yaml.safe_load(path.read_text())
    for name, host in hosts.items():
        host["data"] = (host.get("data") or {}) | {"etcd_name": name}
    path.write_text(yaml.safe_dump({name.replace("node", "host"): host for name, host in hosts.items()}))
    for node in plane.lab.nodes:
        node.run(f"sed -i 's|server: .*|server: https://{node.address}:6443|' {ADMIN}")


@pytest.fixture(scope="module")
def shared_plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Plane]:
    need_root()
    with lab_for_tests("-drain", kubernetes=kubernetes_programs()) as lab:
        plane = Plane(lab, tmp_path_factory.mktemp("drain"))
        prepare(plane)
        yield plane


@pytest.fixture
def plane(shared_plane: Plane, monkeypatch: pytest.MonkeyPatch) -> Plane:
    """The control plane without workloads, cordons and pending updates."""
    plane = shared_plane
    monkeypatch.chdir(plane.workspace.directory)
    with plane.workspace.nornir() as nr:
        require_own_pid_namespaces(nr)
    plane.kubectl("delete deployments,daemonsets,poddisruptionbudgets,pods --all")
    plane.kubectl(f"uncordon {' '.join(HOSTS)}")
    plane.kubectl(f"annotate nodes --all {CORDON_ANNOTATION}-")
    plane.lab.each(lambda node: node.run(f"rm -f {MARKER} {TURN_MARKERS}/* /etc/outdated /run/nornir-etcd-patch"))
    return plane


def create(plane: Plane, kind: str, name: str, **pod: Any) -> None:
    """Create a Pod, or a controller with its Pods, and wait until they are ready."""
    labels = {"app": name}
    spec = {
        "hostNetwork": True,
        "tolerations": [{"key": "node-role.kubernetes.io/control-plane"}],
        "containers": [{"name": "pause", "image": PAUSE_IMAGE}],
        **pod,
    }
    body = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "labels": labels}, "spec": spec}
    if kind != "Pod":
        template = {"metadata": {"labels": labels}, "spec": spec}
        body |= {"apiVersion": "apps/v1", "spec": {"selector": {"matchLabels": labels}, "template": template}}
    plane.lab.node(HOSTS[0]).write("/root/object.json", json.dumps(body))
    plane.kubectl("create --filename /root/object.json")
    wait = "wait --for condition=Ready" if kind == "Pod" else "rollout status"
    plane.kubectl(f"{wait} {kind}/{name} --timeout 300s")


def create_tenant(plane: Plane, *, is_protected: bool = False) -> str:
    """Create a Deployment whose Pod is on node-2 and can move, and return that Pod's name."""
    plane.kubectl("cordon node-1 node-3")
    create(plane, "Deployment", "tenant")
    plane.kubectl("uncordon node-1 node-3")
    if is_protected:
        plane.kubectl("create poddisruptionbudget keep-one --selector app=tenant --min-available 1")
        plane.kubectl("wait poddisruptionbudget/keep-one --for jsonpath={.status.currentHealthy}=1 --timeout 300s")
    return pods(plane, "tenant")[0]


def pods(plane: Plane, app: str) -> list[str]:
    return plane.kubectl(f"get pods --selector app={app} --output jsonpath={{.items[*].metadata.name}}").split()


def cordoned(plane: Plane) -> list[str]:
    names = "--output jsonpath={.items[*].metadata.name}"
    return plane.kubectl(f"get nodes --field-selector spec.unschedulable=true {names}").split()


def assert_only_cordoned(plane: Plane, *nodes: str) -> None:
    """Assert that nothing of a runbook is left on nodes and hosts."""
    assert cordoned(plane) == list(nodes)
    assert CORDON_ANNOTATION not in plane.kubectl("get nodes --output json")
    plane.lab.each(lambda node: node.run(f"test ! -e {MARKER}"))


def start_patch(plane: Plane, *words: str) -> subprocess.Popen[str]:
    commands = ("--refresh", "true", "--pending", "test ! -e /etc/outdated || exit 100")
    return start(plane.workspace, "patch", *commands, "--install", "rm -f /etc/outdated", *words)


def patch(plane: Plane, *words: str) -> labs.Run:
    run = plane.workspace.finish(start_patch(plane, *words), timeout=COMMAND_TIMEOUT)
    print(run.out, run.err)  # noqa: T201 - pytest shows it if the test fails
    return run


@runbook
def service(run: Run, command: str = "true", done: str = "", *, lose: bool = False) -> None:
    for member in run.one_at_a_time(is_done=lambda member: member.name in done):
        member.drain(delete_emptydir_data=lose, delete_bare_pods=lose)
        member.run(task=shell, command=command)


def call(plane: Plane, function: Callable[..., nornir_etcd.Report] = service, **arguments: Any) -> dict[str, Any]:
    """Call a runbook, by default on host-2, and return the cluster's report."""
    with plane.workspace.nornir() as nr:
        cluster = function(nr, **{"hosts": ["host-2"], **arguments}).clusters[0]
    print(cluster.error, cluster.refusals, cluster.notes, [step.error for step in cluster.plan])  # noqa: T201 - as above
    return cluster.model_dump(mode="json")


def steps(cluster: dict[str, Any], host: str = "host-2") -> list[str]:
    """Return the names of a host's steps, each with its status unless it is done."""
    named = ((step["id"].removeprefix(f"{host}/"), step["status"]) for step in cluster["plan"])
    return [f"{name} {status}".removesuffix(" done") for name, status in named if name in SHOWN_STEPS]


def step(cluster: dict[str, Any], name: str) -> Any:
    return next(step for step in cluster["plan"] if step["id"] == f"host-2/{name}")


def refusals(cluster: dict[str, Any]) -> list[str]:
    return [refusal["code"] for refusal in cluster["refused"]]


@contextmanager
def kubeconfig_changed(plane: Plane, command: str, *nodes: str) -> Iterator[None]:
    for node in nodes:
        plane.lab.run(node, f"cp -p {ADMIN} /root/admin.conf && {command} {ADMIN}")
    try:
        yield
    finally:
        for node in nodes:
            plane.lab.run(node, f"mv /root/admin.conf {ADMIN}")


def test_patch_drains_only_hosts_with_updates_and_keeps_an_earlier_cordon(plane: Plane) -> None:
    tenant = create_tenant(plane)
    create(plane, "DaemonSet", "agent", volumes=[{"name": "cache", "emptyDir": {}}])
    agents = pods(plane, "agent")
    plane.kubectl("cordon node-3")
    for node in HOSTS[1:]:
        plane.lab.run(node, "touch /etc/outdated")
    work = ["drain", "shell", "install updates", "reboot"]

    planned = patch(plane, "--drain", "--dry-run").cluster
    assert steps(planned) == [f"{name} planned" for name in ("cordon", *work, "uncordon")]
    assert step(planned, "drain")["output"] == Mentions(tenant, lines=1)
    assert pods(plane, "tenant") == [tenant]
    assert_only_cordoned(plane, "node-3")

    patched = patch(plane, "--drain").cluster
    assert patched["outcome"] == "changed"
    assert steps(patched, "host-1") == []
    assert steps(patched, "host-2") == ["cordon", *work, "uncordon"]
    assert steps(patched, "host-3") == [*work, "await-node"]
    assert Mentions("node-3", "cordoned") in patched["notes"]
    assert (plane.host_of("tenant"), pods(plane, "agent")) == ("node-1", agents)
    assert_only_cordoned(plane, "node-3")


def test_a_budget_ends_the_run_before_the_reboot_and_so_does_ctrl_c(plane: Plane) -> None:
    tenant = create_tenant(plane, is_protected=True)
    plane.lab.run("node-2", "touch /etc/outdated")
    assert Mentions(tenant, "keep-one") in call(plane, dry_run=True)["notes"]

    blocked = patch(plane, "--drain", "--drain-timeout", "5")
    assert (blocked.code, steps(blocked.cluster)) == (3, ["cordon", "drain failed", "uncordon"])
    assert blocked.out.splitlines()[0] == Mentions("host-2", "node-2", f"default/{tenant}", "keep-one")
    assert_only_cordoned(plane)

    process = start_patch(plane, "--drain")
    plane.lab.run("node-2", "until pgrep -f '^kubectl .* drain '; do sleep 1; done", timeout=COMMAND_TIMEOUT)
    process.send_signal(signal.SIGINT)
    assert steps(plane.workspace.finish(process).cluster) == ["cordon", "drain skipped", "uncordon"]
    assert pods(plane, "tenant") == [tenant]
    assert_only_cordoned(plane)


def test_a_run_that_was_killed_in_the_reboot_is_continued_without_the_option(plane: Plane) -> None:
    plane.lab.run("node-2", "touch /etc/outdated")
    process = start_patch(plane, "--drain")
    has_booted = "test ! -e /etc/outdated && test ! -e /run/nornir-etcd-patch"

    def is_rebooted() -> bool:
        with plane.workspace.nornir().filter(name="host-2") as nr:
            return not nr.run(task=shell, command=has_booted, on_failed=True).failed

    try:
        eventually(is_rebooted, "a reboot", COMMAND_TIMEOUT)
    finally:
        process.kill()
        process.wait()
    assert cordoned(plane) == ["node-2"]
    assert steps(patch(plane).cluster) == ["uncordon"]
    assert_only_cordoned(plane)


def test_after_a_failed_task_the_node_stays_cordoned_until_the_same_runbook_has_finished_it(plane: Plane) -> None:
    @runbook
    def other(run: Run) -> None:
        for member in run.one_at_a_time():
            member.drain()

    failed = call(plane, command="false")
    assert steps(failed) == ["cordon", "drain", "shell failed"]
    assert Mentions("host-2", "kubectl uncordon node-2") in failed["notes"]
    assert Mentions("host-2", "`service`") in call(plane, other)["notes"]
    assert Mentions("host-2", "`service`") in call(plane, hosts=["host-1"], done="host-1")["notes"]
    assert steps(call(plane, done="host-2", skip_unfinished=True, dry_run=True)) == ["uncordon planned"]
    assert cordoned(plane) == ["node-2"]

    continued = call(plane, hosts=["host-1", "host-2"])
    cordons = [step["id"] for step in continued["plan"] if step["id"].endswith("cordon")]
    assert cordons == ["host-2/uncordon", "host-1/cordon", "host-1/uncordon"]
    assert_only_cordoned(plane)


def test_a_host_that_is_done_is_uncordoned_before_the_next_drain(plane: Plane) -> None:
    assert steps(call(plane, command="false"))[-1:] == ["shell failed"]
    continued = call(plane, hosts=["host-1", "host-2"], done="host-2", skip_unfinished=True)
    cordons = [step["id"] for step in continued["plan"] if step["id"].endswith("cordon")]
    assert cordons == ["host-2/uncordon", "host-1/cordon", "host-1/uncordon"]
    assert_only_cordoned(plane)


def test_a_cordon_that_an_administrator_has_set_since_stays(plane: Plane) -> None:
    assert steps(call(plane, command="false"))[-1:] == ["shell failed"]
    plane.kubectl("uncordon node-2")
    plane.kubectl("cordon node-2")
    assert step(call(plane, done="host-2", skip_unfinished=True), "uncordon")["changed"] is False
    assert_only_cordoned(plane, "node-2")


def test_bare_pods_and_empty_dirs_need_a_confirmation(plane: Plane) -> None:
    create(plane, "Pod", "bare", nodeName="node-2")
    # Its replacement ignores the cordon, and must not keep the drain from ending.
    create(plane, "Deployment", "pinned", nodeName="node-2", volumes=[{"name": "cache", "emptyDir": {}}])
    (pinned,) = pods(plane, "pinned")
    refused = call(plane)
    assert (refusals(refused), steps(refused)) == (["drain.bare_pod", "drain.empty_dir"], [])
    assert refused["refusals"] == [Mentions("default/bare"), Mentions(pinned)]
    assert step(call(plane, lose=True), "drain")["output"] == Mentions("default/bare", pinned, lines=2)
    assert pods(plane, "bare") == []
    assert_only_cordoned(plane)


def test_another_host_runs_kubectl_if_the_host_itself_cannot(plane: Plane) -> None:
    with kubeconfig_changed(plane, "rm", *HOSTS):
        refused = call(plane)
    assert (refusals(refused), refused["refusals"]) == (["drain.no_access"], [Mentions("host-2", "kubectl", ADMIN)])
    with kubeconfig_changed(plane, "sed -i s/:6443/:9/", "node-2"), kubeconfig_changed(plane, "rm", "node-1"):
        assert steps(call(plane)) == ["cordon", "drain", "shell", "uncordon"]
    assert_only_cordoned(plane)


def test_a_node_that_is_not_ready_is_not_uncordoned(plane: Plane) -> None:
    assert steps(call(plane, command="false"))[-1:] == ["shell failed"]
    plane.lab.run("node-2", "systemctl stop kubelet")
    try:
        plane.kubectl("wait node/node-2 --for condition=Ready=Unknown --timeout 300s")
        failed = call(plane, done="host-2", skip_unfinished=True, overrides={"etcd_start_timeout": "10"})
    finally:
        plane.lab.run("node-2", "systemctl start kubelet")
    assert step(failed, "uncordon")["error"] == Mentions("node-2", "Ready")
    assert cordoned(plane) == ["node-2"]
    assert steps(call(plane, done="host-2")) == ["uncordon"]


def test_a_member_that_fails_during_the_drain_keeps_the_host_untouched(plane: Plane) -> None:
    pid = int(plane.lab.run("node-3", "pgrep -x etcd").stdout)

    @runbook
    def unlucky(run: Run) -> None:
        for member in run.one_at_a_time():
            member.drain()
            plane.lab.run("node-3", f"kill -STOP {pid}")
            member.run(task=shell, command="true")

    plane.workspace.run("move-leader", "--to", "host-1")
    try:
        refused = call(plane, unlucky)
    finally:
        plane.lab.run("node-3", f"kill -CONT {pid}", check=False)
        eventually(lambda: plane.workspace.finish(plane.workspace.start("safe-to-stop", "host-2")).code == 0, "a yes")
    assert (refusals(refused), steps(refused)) == (["quorum.lost"], ["cordon", "drain", "uncordon"])
    assert_only_cordoned(plane)


def test_a_turn_waits_for_an_api_server_that_is_late_and_is_refused_if_it_stays_down(plane: Plane) -> None:
    def signal_apiserver(name: str) -> None:
        plane.lab.run("node-3", f"pkill -{name} -x kube-apiserver")

    def waits(cluster: dict[str, Any]) -> list[str]:
        steps = [step for step in cluster["plan"] if AWAIT_APISERVER in step["id"]]
        return [step["status"] for step in steps if "host-3" in step["reason"]]

    def delay_apiserver() -> None:
        """The gate looks twice, and each look waits 5 s for an answer."""
        signal_apiserver("STOP")
        plane.lab.run("node-3", "(sleep 25; pkill -CONT -x kube-apiserver) >/dev/null 2>&1 &")

    @runbook
    def late(run: Run) -> None:
        delay_apiserver()
        for member in run.one_at_a_time():
            member.drain()
            delay_apiserver()
            member.run(task=shell, command="true")

    @runbook
    def down(run: Run) -> None:
        for member in run.plan(nornir_etcd.upgrade, to=plane.next_release).one_at_a_time():
            signal_apiserver("STOP")
            member.drain()

    @runbook
    def impatient(run: Run) -> None:
        for member in run.one_at_a_time(is_done=lambda _: nornir_etcd.interrupt()):
            member.drain()

    plane.workspace.run("move-leader", "--to", "host-3")
    try:
        waited = call(plane, late)
        assert (refusals(waited), steps(waited)) == ([], ["cordon", "drain", "shell", "uncordon"])
        assert waits(waited) == ["done", "done"]
        refused = call(plane, down, hosts=None, overrides={"etcd_health_timeout": "15"})
        with pytest.raises(nornir_etcd.RunInterrupted) as interrupted:
            call(plane, impatient)
    finally:
        signal_apiserver("CONT")
    stopped = interrupted.value.report.clusters[0]
    assert (list(stopped.refusals), STOPPED_NOTE in stopped.notes) == ([], True)
    assert (refusals(refused), waits(refused)[-1]) == (["turn.other_down"], "skipped")
    assert STOPPED_NOTE not in refused["notes"]
    assert_only_cordoned(plane)


def test_a_turn_of_a_plan_drains_and_is_continued(plane: Plane) -> None:
    @runbook(options_of=nornir_etcd.upgrade)
    def upgrade(run: Run) -> None:
        for member in run.plan(nornir_etcd.upgrade).one_at_a_time():
            member.drain()
            member.apply()
            member.read(task=shell, command=f"test {member.name} != {broken}")

    broken = "host-2"
    failed = call(plane, upgrade, hosts=None, to=plane.next_release)
    assert steps(failed) == ["cordon", "drain", "upgrade-member", "shell failed"]
    assert cordoned(plane) == ["node-2"]
    broken = "none"
    assert steps(call(plane, upgrade, hosts=None, to=plane.next_release)) == ["drain", "shell", "uncordon"]
    assert_only_cordoned(plane)
