"""A release is tried on copies of the members' data: what that finds, and what it leaves."""

from __future__ import annotations

import os
import re
import threading
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd.database import file_reader, last_applied_entry
from nornir_etcd.etcd.raft_log import _read_records
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.etcd.wal import SNAPSHOT
from tests.faults.boundaries import Watched
from tests.faults.faults import NODES, Faults, wait_for
from tests.faults.images import EXITS, NEVER_READY, add_image
from tests.lab.releases import FIRST_STEP, LAST_STEP, each_release, each_upgrade, version_setting
from tests.lab.runs import errors
from tests.lab.upgrades import paused, upgrade, upgraded, way
from tests.lab.workspace import ETCDCTL
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.lab.workspace import Workspace

pytestmark = pytest.mark.lab

LEFT = "(ls -A /var/lib/etcd; pgrep -af .; ctr -n k8s.io containers ls -q) | grep -e 'rehears[a]l'"


def left(workspace: Workspace) -> str:
    """Copies, processes and containers of rehearsals."""
    return "".join(workspace.lab.run(node, LEFT, check=False).stdout for node in NODES)


def deployed(workspace: Workspace, release: str) -> None:
    workspace.inventory(data=version_setting(release))
    workspace.deployed()


def damage_log(workspace: Workspace, node: str) -> None:
    """Change a value in the WAL. A member that runs never reads it again."""
    workspace.lab.run(node, f"{ETCDCTL} put key the-old-value && {ETCDCTL} put key later")
    (path,) = (workspace.lab.root(node) / "var/lib/etcd/member/wal").glob("*.wal")
    with path.open("r+b") as file:
        file.seek(file.read(2**20).index(b"the-old-value"))
        file.write(b"THE")


@each_upgrade(LAST_STEP)
def test_a_log_that_etcd_cannot_read_stops_the_upgrade_before_any_member_with_etcds_message(
    workspace: Workspace, former: str, later: str
) -> None:
    deployed(workspace, former)
    before = (workspace.containers(), workspace.fingerprint("node-1").split("/var/")[0])
    alone = upgrade(workspace, later, "--rehearse-only")
    assert Mentions("example OK:", "rehearsed", "3 members") in alone.out.splitlines()
    assert {step["action"] for step in alone.cluster["plan"]} <= {"pull-image", "rehearse-upgrade"}
    damage_log(workspace, "node-3")
    run = upgrade(workspace, later, code=3)
    (error,) = errors(run)
    assert error == Mentions("node-3:", later, "not start", "copy")
    assert "walpb: crc mismatch" in error
    assert error == Mentions("current release", "not start")
    assert (workspace.containers(), workspace.fingerprint("node-1").split("/var/")[0]) == before
    assert left(workspace) == ""


@each_upgrade(LAST_STEP)
def test_a_log_that_is_damaged_during_the_upgrade_stops_it_at_that_member(
    workspace: Workspace, former: str, later: str
) -> None:
    deployed(workspace, former)
    with Watched(workspace, "upgrade", "--to", later) as run:
        first = run.step("step-started", "upgrade-member")["host"]
        with paused(run):
            for node in set(NODES) - {first}:
                damage_log(workspace, node)
        done = run.finish()
    assert (done.code, upgraded(done)) == (3, [first])
    assert [step["status"] for step in done.steps("rehearse-again")] == ["failed", "skipped"]


@contextmanager
def rewriting(workspace: Workspace, keys: int) -> Iterator[None]:
    """Fill the database with keys of 100 kB, and keep writing, so that pages are freed and used again."""
    nr = workspace.nornir()
    stop = threading.Event()
    host = nr.inventory.hosts["node-2"]
    client = host.get_connection("etcd", nr.config)

    def rewrite() -> None:
        for number in range(100_000):
            client.put(f"key-{number % keys}", b"")
            if stop.wait(0.02):
                return

    for number in range(keys):
        client.put(f"key-{number}", os.urandom(100_000))
    writing = threading.Thread(target=rewrite)
    writing.start()
    try:
        yield
        assert writing.is_alive(), "a write has failed"
    finally:
        stop.set()
        writing.join()
        host.close_connections()


@each_upgrade(LAST_STEP)
def test_the_copy_of_a_busy_database_is_whole_private_and_removed_after_a_kill(
    workspace: Workspace, faults: Faults, monkeypatch: pytest.MonkeyPatch, former: str, later: str
) -> None:
    monkeypatch.chdir(workspace.directory)
    deployed(workspace, former)
    lab = workspace.lab
    words = ("upgrade", "--to", later, "--rehearse-only", "--hosts", "node-1")
    with rewriting(workspace, 300):
        run = workspace.run(*words)
    assert run.code == 0, run.out
    faults.hold("node-1", "nsenter", "*")  # etcd runs on the copy then
    with Watched(workspace, *words) as watched:
        faults.held("node-1", "nsenter")
        seen = "cd /var/lib/etcd/.rehearsal-*; stat -c %a .; find . -type f -links +1"
        network = "cut -d: -sf1 /proc/$(pgrep -nx etcd)/net/dev"
        assert lab.run("node-1", seen).stdout == "700\n"
        assert not {"eth0"} & set(lab.run("node-1", network).stdout.split())
        watched.kill()
    faults.release("node-1", "nsenter")
    wait_for(lambda: not left(workspace), "nothing is left")


def test_only_a_long_copy_lets_the_disk_rest(workspace: Workspace, faults: Faults) -> None:
    faults.disk("node-1", "/var/lib/etcd", "1200m")  # it has no reflinks
    workspace.deploy()
    words = ("upgrade", "--rehearse-only", "--hosts", "node-1")
    faults.hold("node-1", "sleep", "0.05")
    short = workspace.run(*words, timeout=60)
    assert short.code == 0, short.out
    # etcd ignores a file with such a name.
    workspace.lab.run("node-1", "head -c 140M /dev/urandom >/var/lib/etcd/member/wal/filler.wal")
    with Watched(workspace, *words) as run:
        faults.held("node-1", "sleep")
        (filler,) = (workspace.lab.root("node-1") / "var/lib/etcd").glob(".rehearsal-*/member/wal/filler.wal")
        assert 120 <= filler.stat().st_size / 2**20 <= 132  # the real log was copied before it
        faults.release("node-1", "sleep")
        assert run.finish().code == 0


def last_snapshot(member: Path) -> int:
    """Return the index of the last snapshot of raft that a WAL has: etcd 3.7 starts from it."""
    files = [path.read_bytes() for path in sorted(member.glob("wal/*.wal"))]
    return max(content.index for kind, content in _read_records(files) if kind == SNAPSHOT)


@pytest.mark.parametrize("keys", [1, pytest.param(300)])
@each_upgrade(LAST_STEP)
def test_the_database_of_a_copy_has_every_snapshot_of_its_log(  # noqa: PLR0913, PLR0917 - fixtures and parameters
    workspace: Workspace, faults: Faults, monkeypatch: pytest.MonkeyPatch, keys: int, former: str, later: str
) -> None:
    monkeypatch.chdir(workspace.directory)
    workspace.inventory(data=version_setting(former))
    workspace.deploy("--set", "etcd_snapshot_count=2")
    words = ("upgrade", "--to", later, "--rehearse-only", "--hosts", "node-1")
    faults.hold("node-1", "ctr", "*run*rehearsal-*")  # the copy is complete then
    with rewriting(workspace, keys), Watched(workspace, *words, "--set", "etcd_snapshot_count=2") as run:
        faults.held("node-1", "ctr")
        (member,) = (workspace.lab.root("node-1") / "var/lib/etcd").glob(".rehearsal-*/member")
        with (member / "snap/db").open("rb") as file:
            _, applied = last_applied_entry(file_reader(file))
        assert keys < last_snapshot(member) <= applied
        faults.release("node-1", "ctr")
        done = run.finish()
    assert done.code == 0, done.out


@each_upgrade(FIRST_STEP)
def test_the_only_member_starts_on_a_copy_whose_database_is_ahead_of_its_log(
    workspace: Workspace, monkeypatch: pytest.MonkeyPatch, former: str, later: str
) -> None:
    """Unlike others, it becomes a leader there, and appends entries with indexes that the database has."""
    monkeypatch.chdir(workspace.directory)
    workspace.inventory(data={"etcd_version": former, "etcd_snapshot_count": 2}, hosts={"node-1": None, "node-3": None})
    workspace.deploy()
    with rewriting(workspace, 1):
        for version in (former, later):
            upgrade(workspace, version, "--rehearse-only")


@each_release()
def test_a_copy_is_made_again_if_the_member_has_replaced_its_database(
    workspace: Workspace, faults: Faults, release: str
) -> None:
    deployed(workspace, release)
    faults.hold("node-1", "dd", "*.wal*")
    with Watched(workspace, "upgrade", "--rehearse-only", "--hosts", "node-1") as run:
        faults.held("node-1", "dd")
        (first,) = (workspace.lab.root("node-1") / "var/lib/etcd").glob(".rehearsal-*")
        workspace.lab.run("node-1", f"{ETCDCTL} defrag")
        faults.hold("node-1", "nsenter", "*")
        faults.release("node-1", "dd")
        faults.held("node-1", "nsenter")
        assert not first.exists()
        faults.release("node-1", "nsenter")
        assert run.finish().code == 0


@pytest.mark.parametrize("tool", ["dd", "nsenter"])
def test_the_copy_is_removed_after_its_script_was_killed(workspace: Workspace, faults: Faults, tool: str) -> None:
    workspace.deployed()
    faults.hold("node-1", tool, "*.wal*" if tool == "dd" else "*")
    with Watched(workspace, "upgrade", "--rehearse-only", "--hosts", "node-1") as run:
        faults.held("node-1", tool)
        guard = "tr '\\0' '\\n' </proc/$(pgrep -of '[n]ornir-etcd-guard')/cmdline"
        script = workspace.lab.run("node-1", f"{guard} | grep -A1 -x 'nornir-etcd-[g]uard' | tail -n 1").stdout.strip()
        workspace.lab.run("node-1", f"kill -KILL -$(ps -o pgid= -p {script} | tr -d ' ')")
        faults.release("node-1", tool)
        assert "was not rehearsed" in errors(run.finish())[0]
    wait_for(lambda: not left(workspace), "nothing is left")


def test_without_space_for_a_copy_the_operator_decides(workspace: Workspace, faults: Faults) -> None:
    faults.disk("node-2", "/var/lib/etcd", "900m")
    workspace.deploy()
    faults.fill("node-2", "/var/lib/etcd", leave=530 * 2**20)
    later = way(workspace.lab)[-1]
    before = workspace.containers()
    (error,) = errors(upgrade(workspace, later, code=3))
    assert "node-2: " in error
    assert re.search(r"MiB free.*copy.*found 5", error)
    assert "pass --skip-rehearsal" in error
    assert (workspace.containers(), left(workspace)) == (before, "")
    assert len(upgraded(upgrade(workspace, later, "--skip-rehearsal"))) == 3


@pytest.mark.parametrize(
    ("script", "found"), [(EXITS, "this is no etcd"), (NEVER_READY, "none of all entries applied")]
)
def test_an_image_that_is_no_etcd_reaches_no_member(workspace: Workspace, script: str, found: str) -> None:
    workspace.deployed()
    tag = f"{parse_version(way(workspace.lab)[-1])}-none{len(script)}"
    before = workspace.containers()
    add_image(workspace.lab, "ikubeops", script, workspace.directory, [tag])
    run = upgrade(workspace, tag, "--set", "etcd_start_timeout=5", code=3)
    assert [f"this member's data: {found}" in error for error in errors(run)] == [True, True, True]
    assert all(error.endswith("choose another release") for error in errors(run))
    assert (workspace.containers(), left(workspace)) == (before, "")
