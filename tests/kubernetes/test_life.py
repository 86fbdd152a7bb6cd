"""One life of a real control plane, as a user types it, with a writer through each API server."""

from __future__ import annotations

import time

import pytest

from tests.kubernetes.accidents.admin import Admin
from tests.kubernetes.accidents.application import Application
from tests.kubernetes.accidents.comparison import differences
from tests.kubernetes.accidents.rule import output_faults, run_undelete
from tests.kubernetes.plane import HOSTS, NO_OUTAGE, Plane
from tests.kubernetes.stand_ins import assert_like_kubeadm
from tests.lab.adoption import wrong

pytestmark = pytest.mark.lab


def test_a_control_plane_is_adopted_upgraded_repaired_and_restored_under_writes(plane: Plane) -> None:
    plane.build()
    assert_like_kubeadm(plane)
    with plane.writing():
        adopt(plane)
        give_all_members(plane)
        apiservers = plane.containers("kube-apiserver")
        upgrade(plane)
        renew(plane)
        repair(plane)
        undelete(plane)
        assert plane.containers("kube-apiserver") == apiservers
        assert plane.writer.lost() == set()
        restore(plane)
        assert wrong(plane.workspace.run("verify")) == set()
        assert plane.run("deploy").cluster["outcome"] == "unchanged"


def adopt(plane: Plane) -> None:
    with plane.step("adopt"):
        assert "3 members, built by kubeadm" in plane.adopt().out
        verified = plane.run("verify")
        assert wrong(verified) == set(), verified.out
        assert plane.run("deploy", "--dry-run").cluster["plan"] == []


def give_all_members(plane: Plane) -> None:
    members = plane.containers("etcd")
    with plane.step("apiservers") as pauses:
        plane.run("apiservers", "--update-kubeadm-config")
    assert pauses["any"] < NO_OUTAGE
    assert [plane.flags(host, "kube-apiserver")["etcd-servers"].count("https://") for host in HOSTS] == [3, 3, 3]
    assert "etcd-servers" in plane.kubectl("get --namespace kube-system configmap kubeadm-config --output yaml")
    assert plane.containers("etcd") == members


def upgrade(plane: Plane) -> None:
    with plane.step("upgrade") as pauses:
        run = plane.upgrade()
    assert max(pauses.values()) < NO_OUTAGE
    done = [(step["host"], step["action"]) for step in run.cluster["plan"] if step["status"] == "done"]
    assert all(done.index((host, "rehearse-upgrade")) < done.index((host, "upgrade-member")) for host in HOSTS)
    assert {member["version"] for member in run.cluster["members"]} == {plane.next_release.partition("-")[0]}


def renew(plane: Plane) -> None:
    serials = "for file in /etc/kubernetes/pki/etcd/[ps]*.crt; do openssl x509 -noout -serial -in $file; done"
    before = {serial for host in HOSTS for serial in plane.lab.run(host, serials).stdout.split()}
    members = plane.containers("etcd")
    with plane.step("certs renew") as pauses:
        plane.run("certs", "renew", "--force")
    after = {serial for host in HOSTS for serial in plane.lab.run(host, serials).stdout.split()}
    assert max(pauses.values()) < NO_OUTAGE
    assert len(after - before) == 2 * len(HOSTS)
    assert plane.containers("etcd") == members


def repair(plane: Plane) -> None:
    with plane.step("lose a member"):
        plane.lose_data("node-3")
    assert plane.workspace.run("verify").code == 1
    with plane.step("members apply") as pauses:
        run = plane.run("members", "apply", "--yes")
    assert max(pauses.values()) < NO_OUTAGE
    assert "3 of 3 members healthy" in run.out


def undelete(plane: Plane) -> None:
    """The quick case of test_accidents.py. The namespace stays, because its deletion alone would take 10 s."""
    admin = Admin(plane.lab, plane.directory, ignored_namespace="default")  # The writer fills that one.
    application = Application(admin, "mistake", has_operator=False)
    application.install()
    before = admin.settled_objects()
    plane.run("backup", "create")  # The history may be compacted at any moment.
    admin.kubectl("delete deployments,statefulsets,secrets,services,pvc --all --namespace mistake")
    admin.await_gone({name for name in before if (name.resource, name.namespace) == ("pods", "mistake")})
    with plane.step("undelete") as pauses:
        run = run_undelete(plane.workspace, "mistake")
    assert max(pauses.values()) < NO_OUTAGE
    assert run.code == 0, run.out + run.err
    after = admin.objects_when(lambda now: not differences(before, now))
    assert differences(before, after) == {}, run.out
    assert output_faults(run, before) == []


def controllers(plane: Plane) -> set[str]:
    """Return the running containers of all controller managers and schedulers, even of those that do not lead."""
    names = ("kube-controller-manager", "kube-scheduler")
    return {container for name in names for container in plane.containers(name).values() if container}


def restore(plane: Plane) -> None:
    writer = plane.writer
    plane.kubectl("create secret generic deleted --from-literal=password=kept")
    saved = writer.between(0, time.time())
    with plane.step("backup") as pauses:
        plane.run("backup", "create")
    assert max(pauses.values()) < NO_OUTAGE
    saved_at = time.time()
    plane.kubectl("delete secret deleted")
    writer.wait()
    too_late = writer.between(saved_at, time.time())
    caches = controllers(plane)
    with plane.step("restore"):
        plane.run("restore", "--confirm", "etcd")
    restored_at = time.time()
    with plane.step("a new Pod"):
        assert plane.deploy_pod("after-the-restore") in HOSTS
    assert caches.isdisjoint(controllers(plane))
    since = writer.between(restored_at, time.time())
    for names in writer.stored().values():
        assert {write.name for write in (*saved, *since)} <= names
        assert names.isdisjoint(write.name for write in too_late)
    assert min(write.revision for write in since) > max(write.revision for write in too_late)
    assert plane.kubectl("get secret deleted --output jsonpath={.data.password}") == "a2VwdA=="
