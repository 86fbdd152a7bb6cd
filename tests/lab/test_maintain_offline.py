"""`maintain` on releases that are only defragmented while they are stopped, however their members are started."""

from __future__ import annotations

import re
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import KINDS, hand_made
from nornir_etcd.testing import lab_for_tests
from tests.contract.releases import older_minor, programs
from tests.faults.boundaries import Watched
from tests.faults.faults import wait_for
from tests.faults.kills import kill_at_every_boundary, place
from tests.lab import in_place
from tests.lab.databases import MIB, fill, fragment, is_repaired, sizes
from tests.lab.maintenance import NODES, QUOTA, deployed
from tests.lab.runs import actions
from tests.lab.upgrades import leader, writer
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run, Workspace

pytestmark = pytest.mark.lab

OLD = "3.5.16-0"
STOP = "defragment-offline"
SNAP = "/var/lib/etcd/member/snap"
ASKED = ("--accept-restart", "--set", f"etcd_fragmentation_warning_bytes={MIB}")
ETCDCTL = hand_made.CLIENT.etcdctl


def files(lab: Lab) -> list[str]:
    """Return owner and mode of the database and its folders on each host, and whatever else is there."""
    script = f"stat -c '%n %U:%G %a' {SNAP}/.. {SNAP} {SNAP}/db; ls -A {SNAP} | grep -vxE 'db|.*snap' || :"
    return [lab.run(node, script).stdout for node in NODES]


def configuration(lab: Lab) -> list[str]:
    """Return the manifests, units and certificates on each host, with their inodes and times."""
    find = "find /etc/kubernetes /etc/systemd/system /etc/etcd* /etc/ssl/etcd -type f -printf '%p %m %i %T@\\n'"
    return [lab.run(node, f"{find} 2>/dev/null | sort").stdout for node in NODES]


def work(run: Run) -> list[str]:
    assert run.code == 0, run.out
    return [action for action in actions(run) if action != "move-leader"]


def is_defragmented_under_a_writer(workspace: Workspace, etcdctl: str) -> None:
    lab = workspace.lab
    fragment(lab, etcdctl)
    lab.run("node-2", f"chmod 640 {SNAP}/db")
    before = files(lab), configuration(lab)
    with in_place.writer(workspace) as writes:
        run = workspace.run("maintain", *ASKED)
        writes.wait()
        verdict = writes.stop()
    assert work(run) == ["save-backup", *[STOP] * 3]
    assert verdict.ok, verdict
    assert max(sizes(lab, etcdctl)) < 4 * MIB
    assert (files(lab), configuration(lab)) == before


def test_static_pods_are_only_stopped_for_free_space_if_that_is_asked(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = deployed(fresh_lab, tmp_path, etcd_version=OLD)
    fragment(fresh_lab)
    first = leader(workspace)
    containers = workspace.containers()
    before = files(fresh_lab)
    warned = workspace.verify().findings("member.db.fragmentation", "warning")
    assert [finding["remedy"] for finding in warned] == ["run `nornir-etcd maintain --accept-restart`"] * 3
    left = workspace.run("maintain")
    assert (left.cluster["plan"], left.out.count("pass --accept-restart")) == ([], 3), left.out
    planned = workspace.run("maintain", "--accept-restart", "--dry-run")
    assert actions(planned, "planned") == ["save-backup", STOP, STOP, "move-leader", STOP]
    assert workspace.containers() == containers

    with writer(workspace) as writes:
        run = workspace.run("maintain", "--accept-restart")
        writes.wait()
        verdict = writes.stop()
    assert (work(run), run.amiss) == (["save-backup", *[STOP] * 3], [])
    assert verdict.ok, verdict
    assert run.steps(STOP)[-1]["host"] == first
    assert re.search(rf"{first}: stopped for [\d.]+ m?s; [\d.]+ MiB → [\d.]+ [KM]iB\n", run.out), run.out
    assert max(sizes(fresh_lab)) < 4 * MIB
    assert files(fresh_lab) == before
    assert workspace.run("maintain", "--accept-restart").cluster["outcome"] == "unchanged"


def test_a_full_database_is_repaired_if_the_run_is_killed_at_every_boundary(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = deployed(fresh_lab, tmp_path, etcd_version=OLD, **QUOTA)
    fill(fresh_lab)
    before = files(fresh_lab)
    night = workspace.run("nightly", "--without", "backup,prove", "--dry-run")
    assert actions(night, "planned").count(STOP) == 3, night.out
    struck = kill_at_every_boundary(workspace, place, "maintain", lives=True)
    assert {"save-backup", "compact", STOP, "disarm-nospace"} <= {step.split("/")[-1] for _, step in struck}
    assert is_repaired(fresh_lab)
    assert files(fresh_lab) == before


def test_the_only_member_is_started_again_after_a_power_failure(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = in_place.adopted(fresh_lab, "kubeadm", tmp_path, version=OLD, size=1)
    etcdctl = KINDS["kubeadm"].client("node-1").etcdctl
    fragment(fresh_lab, etcdctl)
    assert "pass --accept-downtime" in workspace.run("maintain", *ASKED).out
    command = ("maintain", *ASKED, "--accept-downtime")
    with Watched(workspace, *command, "--set", "etcd_restart_pause_ms=30000") as run:
        run.step("step-started", STOP)
        workspace.await_stop("node-1")
        fresh_lab.kill("node-1")
    fresh_lab.start("node-1")
    assert "the defragmentation of node-1 is unfinished" in workspace.verify(code=1).out
    assert work(workspace.run(*command)) == ["finish-defragmentation", "save-backup", STOP]
    assert max(sizes(fresh_lab, etcdctl)) < 4 * MIB


def test_a_static_pod_that_would_not_start_again_is_not_stopped(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = in_place.adopted(fresh_lab, "kubeadm", tmp_path, version=OLD)
    etcdctl = KINDS["kubeadm"].client("node-1").etcdctl
    is_defragmented_under_a_writer(workspace, etcdctl)
    fragment(fresh_lab, etcdctl)
    fresh_lab.run("node-2", "mv /etc/kubernetes/pki/etcd/ca.crt /root")
    fresh_lab.run("node-3", "ctr -n k8s.io images ls -q | grep /etcd: | xargs ctr -n k8s.io images rm")
    run = workspace.run("maintain", *ASKED, "--dry-run")
    assert [step["host"] for step in run.steps(STOP)] == ["node-1"], run.out
    notes = "\n".join(run.cluster["notes"])
    assert re.search("node-2: .*/etc/kubernetes/pki/etcd/ca.crt is missing", notes), notes
    assert re.search("node-3: .*no longer has the image", notes), notes


def test_static_pods_on_docker(tmp_path: Path) -> None:
    with lab_for_tests("-offline", docker=3) as lab:
        workspace = in_place.adopted(lab, "kubeadm", tmp_path, version=OLD)
        is_defragmented_under_a_writer(workspace, KINDS["kubeadm"].client("node-1").etcdctl)


def test_containers_that_a_service_starts(tmp_path: Path) -> None:
    with lab_for_tests("-offline", docker=3, systemd=True) as lab:
        workspace = in_place.adopted(lab, "kubespray-docker", tmp_path, version=OLD)
        lab.run("node-3", "rm -f /usr/local/bin/etcdutl /usr/local/bin/etcdctl")
        is_defragmented_under_a_writer(workspace, KINDS["kubespray-docker"].client("node-1").etcdctl)


def test_a_full_database_of_our_own_services_is_repaired(systemd_lab: Lab, tmp_path: Path) -> None:
    source = str(programs(OLD, tmp_path / "programs"))
    service = {"etcd_deploy_mode": "systemd", "etcd_programs": source}
    workspace = deployed(systemd_lab, tmp_path, etcd_version=OLD, **service, **QUOTA)
    fill(systemd_lab)
    before = files(systemd_lab)
    run = workspace.run("maintain")
    assert (work(run), run.amiss) == (["save-backup", "compact", *[STOP] * 3, "disarm-nospace"], [])
    assert is_repaired(systemd_lab)
    assert files(systemd_lab) == before


@pytest.mark.parametrize("kind", ["kubespray", "systemd"])
def test_services_of_others(kind: str, systemd_lab: Lab, tmp_path: Path) -> None:
    release = OLD if kind == "kubespray" else older_minor()
    workspace = in_place.adopted(systemd_lab, kind, tmp_path, version=release)
    systemd_lab.run("node-1", "systemd-run --unit=client --property=Requires=etcd.service sleep 3600")
    is_defragmented_under_a_writer(workspace, KINDS[kind].client("node-1").etcdctl)
    assert systemd_lab.run("node-1", "systemctl is-active client && systemctl stop client").stdout == "active\n"


UNIT = "/etc/systemd/system/etcd.service"
OBSTACLES = [
    ("mv /usr/local/bin/etcd /root", "mv /root/etcd /usr/local/bin", Mentions("/usr/local/bin/etcd is missing")),
    (
        "cd /usr/local/bin; mv etcd /root; cp /bin/true etcd",
        "mv /root/etcd /usr/local/bin",
        Mentions("a trial start failed"),
    ),
    (
        "mv /usr/local/bin/etcd?tl /root",
        "mv /root/etcd?tl /usr/local/bin",
        Mentions("no etcdutl", "3.5.16"),
    ),
    (
        "cd /etc/etcd/pki; chown root ca.crt; chmod 600 ca.crt",
        "chown etcd /etc/etcd/pki/ca.crt",
        Mentions("user", "open", "/etc/etcd/pki/ca.crt"),
    ),
    (
        "systemd-run --unit=bound --property=BindsTo=etcd.service sleep 3600",
        "systemctl stop bound",
        Mentions("bound.service would stop with etcd.service"),
    ),
    (
        f"sed -i 's/--name=/--log-level=none &/' {UNIT}",
        ":",
        Mentions(UNIT, "changed", "trial start failed"),
    ),
    (f"mv {UNIT} /root; systemctl mask etcd", ":", Mentions("etcd.service is masked")),
]
"""How to make a service unfit, how to undo that, and the cause that is named."""


def test_a_service_that_would_not_start_again_is_not_stopped(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = in_place.adopted(systemd_lab, "systemd", tmp_path, version=OLD)
    fragment(systemd_lab, ETCDCTL)
    process = systemd_lab.run("node-2", "pgrep -x etcd").stdout
    for harm, repair, cause in OBSTACLES:
        systemd_lab.run("node-2", harm)
        run = workspace.run("maintain", *ASKED, "--hosts", "node-2")
        assert run.cluster["plan"] == [], run.out
        assert cause in run.cluster["notes"], run.out
        systemd_lab.run("node-2", repair)
    assert systemd_lab.run("node-2", "pgrep -x etcd").stdout == process


@contextmanager
def at_the_tool(workspace: Workspace, node: str) -> Iterator[Watched]:
    """Start a run, and enter the block while the member is stopped. Its script waits until /run/slow is gone."""
    slow = '#!/bin/sh\ncase "$*" in *defrag*) touch /run/slow; while [ -e /run/slow ]; do sleep 0.1; done;; esac\n'
    script = f"cat >/usr/local/bin/timeout <<'END'\n{slow}exec /usr/bin/timeout \"$@\"\nEND\n"
    workspace.lab.run(node, f"{script}chmod +x /usr/local/bin/timeout")
    with Watched(workspace, "maintain", *ASKED, "--hosts", node) as run:
        run.step("step-started", STOP)
        wait_for(lambda: not workspace.lab.run(node, "test -e /run/slow", check=False).returncode, "it is stopped", 120)
        workspace.lab.run(node, "rm /usr/local/bin/timeout")
        yield run


def test_a_service_comes_back_whatever_happens_while_it_is_stopped(systemd_lab: Lab, tmp_path: Path) -> None:
    lab = systemd_lab
    node = "node-3"
    workspace = in_place.adopted(lab, "systemd", tmp_path, version=OLD)
    fragment(lab, ETCDCTL)
    before = files(lab)
    command = ("maintain", "--hosts", node)
    lab.run(node, "systemctl disable etcd")

    def comes_back() -> None:
        wait_for(lambda: not lab.run(node, "systemctl is-active etcd", check=False).returncode, "it runs", 120)

    with in_place.writer(workspace) as writes:
        with at_the_tool(workspace, node):  # the script is killed, and its guard starts the member
            lab.run(node, "kill -KILL -$(ps -o pgid= -p $(pgrep -of 'bin/[t]imeout -s KILL') | tr -d ' ')")
        comes_back()
        lab.run(node, "rm /run/slow")
        assert work(workspace.run(*command)) == ["finish-defragmentation"]

        with at_the_tool(workspace, node):
            lab.kill(node)
        lab.start(node)
        (unfinished,) = workspace.verify(code=1).findings("cluster.unfinished", "critical")
        assert f"the defragmentation of {node} is unfinished" in unfinished["message"]
        night = workspace.run("nightly", "--without", "backup,prove")
        assert [step["action"] for step in night.cluster["plan"]] == ["finish-defragmentation"], night.out
        lab.run(node, "rm -f /run/slow")

        with at_the_tool(workspace, node) as run:  # somebody starts it, which must keep the file that it has opened
            hold = f"systemd-run --unit=reader sh -c 'exec sleep 3600 <{SNAP}/db'"
            lab.run(node, f"{hold}; until ls -l /proc/*/fd 2>/dev/null | grep -q 'snap/db$'; do :; done; rm /run/slow")
            failed = run.finish()
        assert "something else has started etcd meanwhile" in failed.steps(STOP)[0]["error"]
        lab.run(node, "systemctl stop reader")
        assert min(sizes(lab, ETCDCTL)) > 8 * MIB

        with at_the_tool(workspace, node) as run:  # the script continues without the controller
            run.kill()
        lab.run(node, "rm /run/slow")
        assert work(workspace.run(*command)) == ["finish-defragmentation"]
        writes.wait()
        verdict = writes.stop()
    assert verdict.ok, verdict
    assert min(sizes(lab, ETCDCTL)) < 8 * MIB
    assert files(lab) == before
