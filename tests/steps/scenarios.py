"""What each command that changes something is run for in the matrix.

tests/unit/steps/test_cases.py fails if such a command has no scenario, or an action is in none.
"""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING, Literal, NamedTuple

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from nornir_etcd.model.node import CORDON_ANNOTATION
from nornir_etcd.model.own_keys import DIAGNOSE_KEY
from nornir_etcd.testing import cannot_run, require_own_pid_namespaces
from tests.contract.releases import TAGS, programs
from tests.faults.faults import wait_for
from tests.faults.images import forget_image
from tests.kubernetes.plane import Plane
from tests.kubernetes.shop import Shop
from tests.lab import apiserver, databases
from tests.lab.certificates import start_apiserver
from tests.lab.databases import MIB, SMALL, safe
from tests.lab.membership import switch_off
from tests.lab.releases import NO_UPGRADE, upgrade_paths
from tests.lab.runs import WAIVED
from tests.lab.workspace import ETCDCTL, MANIFEST, PROGRAM
from tests.steps import drain, secret_file
from tests.steps.inside import PUT_FILE, TRANSFER, TRIAL_START, WATCH
from tests.steps.stage import THREE
from tests.unit.program import ROOT

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from tests.steps.boundaries import Boundary
    from tests.steps.stage import Stage

SETTINGS = WAIVED | {"etcd_start_timeout": 30, "etcd_health_timeout": 25}
"""A run waits this long for a member that a fault keeps down. One that is in order takes a few seconds."""
OWN_RUNBOOK = "own runbook"
NARROW = "members apply --yes --accept-no-margin"
SERIAL = "openssl s_client -connect 127.0.0.1:2379 </dev/null 2>/dev/null | openssl x509 -noout"
UPGRADE = max(upgrade_paths(TAGS), key=len)[-2:]
"""The newest two releases of the lab, of which one can follow the other."""


class Job(NamedTuple):
    """What a scenario has prepared.

    Args:
        argv: the command.
        is_done: whether the hosts show that it has done its work.
        members: the hosts of the members afterwards.
        staying: those of them that are members all the time.
        is_intact: whether each thing that it changes is as before or as afterwards.
    """

    argv: tuple[str, ...]
    is_done: Callable[[], bool]
    members: Sequence[str] = THREE
    staying: Sequence[str] = THREE
    is_intact: Callable[[], bool] = lambda: True


class Scenario(NamedTuple):
    """A reason to run a command.

    Args:
        command: the name of its function, or OWN_RUNBOOK.
        prepare: builds the cluster and the reason.
        hosts: the lab that it needs.
        clients: `served` if the cluster accepts writes before the run, and `waiting` if not. `later` if the command
            takes writes back, so that they can only be judged afterwards.
        has_margin: whether the cluster can lose a member before the run.
        inside: a moment inside a step or the command, which meets each fault.
    """

    command: str
    prepare: Callable[[Stage], Job]
    hosts: Literal["pods", "services", "kubernetes"] = "pods"
    clients: Literal["served", "waiting", "later"] = "served"
    has_margin: bool = True
    inside: Boundary | None = None

    @property
    def words(self) -> str:
        """The command as users type it."""
        words = self.command.replace("_", "-" if self.command == "move_leader" else " ", 1).replace("_", "-")
        return words if self.command == OWN_RUNBOOK else f"`{words}`"


def program(words: str) -> tuple[str, ...]:
    return (str(PROGRAM), *words.split())


def want(stage: Stage, hosts: Sequence[str] = THREE, absent: Sequence[str] = (), **data: object) -> None:
    """Write the inventory."""
    stage.hosts = hosts
    others = {node.name: None for node in stage.lab.nodes if node.name not in hosts}
    former = {host: {"etcd_member": "absent"} for host in absent}
    stage.workspace.inventory(data=SETTINGS | data, hosts=others | former)


def deployed(stage: Stage, hosts: Sequence[str] = THREE, **data: object) -> None:
    want(stage, hosts, **data)
    if data.get("etcd_deploy_mode") == "systemd":  # only static Pods are saved
        stage.workspace.deploy()
    else:
        stage.workspace.deployed()


def as_services(stage: Stage, version: str = DEFAULT_VERSION) -> dict[str, object]:
    source = programs(version, stage.workspace.directory.with_name("programs"))
    return {"etcd_deploy_mode": "systemd", "etcd_programs": str(source), "etcd_version": version}


def succeed(stage: Stage, words: str) -> None:
    run = stage.workspace.run(*words.split())
    assert run.code == 0, run.out + run.err


def follower(stage: Stage, name: str = "node-3") -> str:
    """Let that host's member be a follower, so that the steps are the same each time."""
    if stage.leader() == name:
        other = next(status for host, status in stage.statuses().items() if host != name)
        stage.lab.run(name, f"{ETCDCTL} move-leader {other['header']['member_id']:x}")
    return name


def must_pull(stage: Stage, hosts: Sequence[str] = THREE, tag: str = DEFAULT_VERSION) -> None:
    """Remove an image that an earlier case has left on these hosts, so that the steps are the same each time."""
    for host in hosts:
        forget_image(stage.lab, tag, host)


def has_flag(stage: Stage, flag: str) -> Callable[[], bool]:
    return lambda: stage.holds_everywhere(f"tr '\\0' '\\n' </proc/$(pgrep -x etcd)/cmdline | grep -qx -- {flag}")


def serves_other(stage: Stage, option: str) -> Callable[[], bool]:
    """Return whether each member then serves a certificate in which that option of openssl shows something else."""

    def shown() -> list[str]:
        return [stage.lab.run(host, f"{SERIAL} {option}").stdout for host in THREE]

    before = shown()
    return lambda: all(now != former for now, former in zip(shown(), before, strict=True))


def is_small(stage: Stage) -> bool:
    return all(status["dbSize"] < 8 * MIB for status in stage.statuses().values())


def has_backup(stage: Stage) -> bool:
    return stage.workspace.finish(stage.workspace.start("backup", "check", "--all")).code == 0


def first_deploy(stage: Stage) -> Job:
    want(stage)
    must_pull(stage)
    return Job(program("deploy"), lambda: len(stage.statuses()) == 3)


def new_flag(stage: Stage) -> Job:
    deployed(stage)
    want(stage, etcd_snapshot_count=20000)
    return Job(program("deploy"), has_flag(stage, "--snapshot-count=20000"))


def new_flag_of_services(stage: Stage) -> Job:
    services = as_services(stage)
    deployed(stage, **services)
    want(stage, **services, etcd_snapshot_count=20000)
    return Job(program("deploy"), has_flag(stage, "--snapshot-count=20000"))


def services_to_pods(stage: Stage) -> Job:
    deployed(stage, **as_services(stage))
    want(stage, etcd_deploy_mode="manifest", etcd_version=DEFAULT_VERSION)
    must_pull(stage)
    moved = f"test -e {MANIFEST} && ! systemctl is-active etcd && ! systemctl is-enabled etcd"
    return Job(program("deploy"), lambda: stage.holds_everywhere(moved))


def new_name(stage: Stage) -> Job:
    deployed(stage)
    want(stage, etcd_extra_sans=["etcd.example.com"])
    return Job(program("certs"), serves_other(stage, "-ext subjectAltName"))


def renewal(stage: Stage) -> Job:
    deployed(stage)
    return Job(program("certs renew --force"), serves_other(stage, "-serial"))


def new_ca(stage: Stage) -> Job:
    deployed(stage)
    start_apiserver(stage.workspace, "node-1")
    want(stage, etcd_ca="dedicated")
    rotate = program("certs rotate-ca --accept-downtime --clients-trust-new --clients-use-new")
    return Job(rotate, serves_other(stage, "-ext authorityKeyIdentifier"))


def new_release(stage: Stage, hosts: Sequence[str] = THREE) -> Job:
    if len(UPGRADE) < 2:
        cannot_run(NO_UPGRADE)
    former, later = UPGRADE
    deployed(stage, hosts, etcd_version=former)
    want(stage, hosts, etcd_version=later)
    must_pull(stage, hosts, later)

    def is_done() -> bool:
        return {f"{status['version']}-0" for status in stage.statuses().values()} == {later}

    return Job(program("upgrade"), is_done, hosts, hosts)


def other_host(stage: Stage) -> Job:
    deployed(stage)
    leaving = follower(stage)
    want(stage, (*THREE, "node-4"), absent=[leaving])
    must_pull(stage, ["node-4"])
    is_gone = f"test ! -e {MANIFEST} && ! pgrep -x etcd"
    members = ("node-1", "node-2", "node-4")
    return Job(program("members apply --yes"), lambda: stage.holds(leaving, is_gone), members, members[:2])


def dead_host(stage: Stage) -> Job:
    deployed(stage)
    dead = follower(stage)
    switch_off(stage.lab, dead)
    members = ("node-1", "node-2", "node-4")
    want(stage, (*THREE, "node-4"), absent=[dead])
    must_pull(stage, ["node-4"])
    return Job(program(NARROW), lambda: len(stage.statuses()) == 3, members, members[:2])


def lose_data(stage: Stage, host: str) -> None:
    stage.lab.run(host, "pkill -STOP -x etcd; find /var/lib/etcd -mindepth 1 -delete; pkill -KILL -x etcd || true")
    stage.workspace.await_stop(host)


def lost_data(stage: Stage) -> Job:
    deployed(stage)
    stage.lab.run("node-1", f"{ETCDCTL} put earlier value")
    host = follower(stage)
    lose_data(stage, host)
    return Job(program(NARROW), lambda: stage.has(host, "earlier"), staying=THREE[:2])


def backup(stage: Stage) -> Job:
    deployed(stage)
    return Job(program("backup create"), lambda: has_backup(stage))


def restore(stage: Stage) -> Job:
    deployed(stage)
    apiserver.place(stage.lab, "node-1")
    databases.put_hex_dumps(stage.lab, 6)
    stage.lab.run("node-1", f"{ETCDCTL} put earlier value")
    succeed(stage, "backup create")
    stage.lab.run("node-1", f"{ETCDCTL} put later value")

    def is_done() -> bool:
        has_data = all(stage.has(host, "earlier") and not stage.has(host, "later") for host in THREE)
        return has_data and apiserver.alive(stage.lab, "node-1")

    return Job(program("restore --confirm example"), is_done)


def lost_quorum(stage: Stage) -> Job:
    deployed(stage)
    stage.lab.run("node-1", f"{ETCDCTL} put earlier value && {ETCDCTL} get earlier")
    for host in THREE[1:]:
        lose_data(stage, host)
    wait_for(lambda: "leader" not in stage.statuses().get("node-1", {"leader": 0}), "no member leads")
    return Job(program("recover --confirm example"), lambda: all(stage.has(host, "earlier") for host in THREE))


def free_space(stage: Stage) -> Job:
    deployed(stage, **safe(), **SMALL)
    databases.fragment(stage.lab)
    return Job(program("maintain"), lambda: is_small(stage))


def free_space_when_stopped(stage: Stage) -> Job:
    deployed(stage, **SMALL)
    databases.fragment(stage.lab)
    return Job(program("maintain --accept-restart"), lambda: is_small(stage))


def full_database(stage: Stage) -> Job:
    deployed(stage, **safe(), **SMALL, etcd_quota_backend_bytes=16 * MIB)
    databases.fill(stage.lab)
    return Job(program("maintain"), lambda: databases.is_repaired(stage.lab))


def other_leader(stage: Stage) -> Job:
    deployed(stage)
    host = follower(stage)
    return Job(program(f"move-leader --to {host}"), lambda: stage.leader() == host)


def night(stage: Stage) -> Job:
    deployed(stage, **safe(), **SMALL)
    databases.fragment(stage.lab)
    want(stage, **safe(), **SMALL, etcd_cert_days=800, etcd_renew_days=400)
    is_renewed = serves_other(stage, "-serial")
    return Job(program("nightly"), lambda: is_renewed() and is_small(stage) and has_backup(stage))


def all_endpoints(stage: Stage) -> Job:
    deployed(stage)
    hosts = THREE[:2]
    for host in hosts:
        apiserver.place(stage.lab, host)
    wait_for(lambda: all(apiserver.alive(stage.lab, host) for host in hosts), "the API servers write", 60)
    uses_all = f"pgrep -f '[k]ube-apiserver.*--etcd-servers=[^ ]*{stage.url('node-3')}'"
    return Job(program("apiservers"), lambda: all(stage.holds(host, uses_all) for host in hosts))


def deleted_namespace(stage: Stage) -> Job:
    name = f"shop-{stage.statuses()['node-1']['header']['revision']}"
    shop = Shop(stage.lab, stage.workspace.directory.parent, name)
    shop.await_server()
    shop.begin()
    for number in range(10):
        shop.create("ConfigMap", f"app-{number}", data={"number": str(number)})
    succeed(stage, "backup create")  # the history may be compacted at any moment
    before = shop.content()
    shop.delete()

    def is_back() -> bool:
        shop.await_server()
        return shop.content() == before

    return Job(program(f"undelete {name} --confirm etcd"), is_back)


def patches(stage: Stage) -> Job:
    deployed(stage)
    require_own_pid_namespaces(stage.workspace.nornir())
    for host in THREE:
        stage.lab.run(host, "rm -f /etc/patched /run/nornir-etcd-patch")
    commands = ("--refresh", "true", "--pending", "test -e /etc/patched || exit 100", "--install", "touch /etc/patched")
    is_patched = "test -e /etc/patched && test ! -e /run/nornir-etcd-patch"
    return Job((str(ROOT / "runbooks/patch.py"), *commands), lambda: stage.holds_everywhere(is_patched))


def drained_node(stage: Stage) -> Job:
    plane = Plane(stage.lab, stage.workspace.directory.parent)
    host = follower(stage, "node-2")
    name = f"tenant-{stage.statuses()[host]['header']['revision']}"

    def await_server() -> None:
        wait_for(lambda: stage.holds("node-1", "kubectl get --raw /readyz"), "the API server is ready", 300)

    await_server()
    plane.kubectl("delete deployments --all")
    plane.kubectl("cordon node-1 node-3")
    assert plane.deploy_pod(name) == host
    plane.kubectl("uncordon node-1 node-3")
    stage.lab.run(host, f"rm -f {drain.SERVICED}")

    def is_done() -> bool:
        await_server()
        nodes = plane.kubectl("get nodes --output json")
        is_uncordoned = CORDON_ANNOTATION not in nodes and '"unschedulable": true' not in nodes
        return is_uncordoned and plane.host_of(name) != host and stage.holds(host, f"test -e {drain.SERVICED}")

    return Job((drain.__file__,), is_done)


def new_file(stage: Stage) -> Job:
    deployed(stage)
    for host in THREE:
        stage.lab.node(host).write(secret_file.PATH, "former", 0o600)

    def has_one_of(*texts: str) -> Callable[[], bool]:
        digests = "|".join(hashlib.sha256(text.encode()).hexdigest() for text in texts)
        return lambda: stage.holds_everywhere(f"sha256sum {secret_file.PATH} | grep -E '{digests}'")

    return Job((secret_file.__file__,), has_one_of(secret_file.TEXT), is_intact=has_one_of("former", secret_file.TEXT))


def measured_writes(stage: Stage) -> Job:
    deployed(stage)
    return Job(program("diagnose --write --duration 15s"), lambda: not stage.has("node-1", DIAGNOSE_KEY.decode()))


SCENARIOS = {
    "first deploy": Scenario("deploy", first_deploy, clients="waiting"),
    "new flag": Scenario("deploy", new_flag, inside=TRIAL_START),
    "new name": Scenario("certs", new_name),
    "renewal": Scenario("certs_renew", renewal),
    "new CA": Scenario("certs_rotate_ca", new_ca),
    "new release": Scenario("upgrade", new_release),
    "other host": Scenario("members_apply", other_host),
    "dead host": Scenario("members_apply", dead_host, has_margin=False),
    "lost data": Scenario("members_apply", lost_data, has_margin=False),
    "backup": Scenario("backup", backup),
    "restore": Scenario("restore", restore, clients="later", inside=TRANSFER),
    "lost quorum": Scenario("recover", lost_quorum, clients="waiting"),
    "free space": Scenario("maintain", free_space),
    "stopped defragmentation": Scenario("maintain", free_space_when_stopped),
    "full database": Scenario("maintain", full_database, clients="waiting"),
    "other leader": Scenario("move_leader", other_leader),
    "night": Scenario("nightly", night),
    "all endpoints": Scenario("apiservers", all_endpoints),
    "patches": Scenario(OWN_RUNBOOK, patches),
    "new file": Scenario(OWN_RUNBOOK, new_file, inside=PUT_FILE),
    "measured writes": Scenario("diagnose", measured_writes, inside=WATCH),
    "new flag of services": Scenario("deploy", new_flag_of_services, "services", inside=TRIAL_START),
    "services to pods": Scenario("deploy", services_to_pods, "services"),
    "deleted namespace": Scenario("undelete", deleted_namespace, "kubernetes"),
    "drained node": Scenario(OWN_RUNBOOK, drained_node, "kubernetes"),
}
