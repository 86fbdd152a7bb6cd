"""A retirement asks before it cuts clients off, and its last backup has every write that they got acknowledged."""

from __future__ import annotations

import re
import tarfile
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.ssh.download import DOWNLOAD_CHUNK_BYTES
from tests.contract.releases import TAGS
from tests.lab import in_place
from tests.lab.databases import put_hex_dumps
from tests.lab.membership import apply, want, writer
from tests.lab.own_runbooks import deployed, services
from tests.lab.runs import actions, succeed
from tests.lab.workspace import ETCDCTL, MANIFEST, PROGRAM, Workspace
from tests.mentions import Mentions
from tests.steps.boundaries import Boundary, HeldRun

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.writer import Writer

pytestmark = pytest.mark.lab

CONFIRM = ("--confirm", "example")
ABSENT = ("--set", "etcd_member=absent")
RETIRE = (*CONFIRM, *ABSENT, "--accept-clients")
INTERVAL = 0.01
MARK = b"a value that a disk will change"


def restore_without_loss(workspace: Workspace, writing: Writer) -> None:
    restored = succeed(workspace, "restore", *CONFIRM)
    assert Mentions("no later writes") in restored.cluster["notes"]
    writing.wait()
    verdict = writing.stop()
    assert (verdict.judgement.lost, verdict.judgement.altered, verdict.unread) == ([], [], {})


def hold(workspace: Workspace, boundary: Boundary, *words: str) -> HeldRun:
    held = HeldRun(workspace, (str(PROGRAM), "members", "apply", *words), boundary)
    assert held.host_at_boundary(120), (workspace.directory / "out").read_text()
    return held


def leader(workspace: Workspace) -> str:
    members = workspace.run("members", "status").cluster["members"]
    return next(member["name"] for member in members if member["role"] == "leader")


def last_database(workspace: Workspace) -> bytes:
    with tarfile.open(max(workspace.directory.glob("backups/*/*.tar.zst"))) as archive:
        return archive.extractfile("etcd.db").read()


@pytest.mark.parametrize("via", ["direct", "ssh"])
def test_a_client_on_this_machine_refuses_it_and_this_command_does_not(fresh_lab: Lab, tmp_path: Path, via) -> None:
    workspace = deployed(fresh_lab, tmp_path, etcd_via=via)
    plan = ("members", "plan", *ABSENT)
    assert succeed(workspace, *plan).cluster["confirmations"] == ["--confirm example"]
    with writer(workspace, 1, 2, 3) as writing:
        assert succeed(workspace, *plan).cluster["confirmations"] == ["--accept-clients", "--confirm example"]
        (refused,) = apply(workspace, *CONFIRM, *ABSENT, "--yes", code=3).cluster["refused"]
        assert refused["code"] == "confirm.clients"
        assert writing.stop().ok


@pytest.mark.parametrize("version", [TAGS[0], TAGS[-1]])
@pytest.mark.parametrize("size", [1, 3])
def test_a_client_that_keeps_writing_loses_nothing(fresh_lab: Lab, tmp_path: Path, size: int, version: str) -> None:
    workspace = Workspace(fresh_lab, tmp_path)
    numbers = range(1, size + 1)
    want(workspace, *numbers, settings={"etcd_version": version})
    workspace.deploy()
    with writer(workspace, *numbers, interval=INTERVAL) as writing:
        apply(workspace, *RETIRE)
        assert workspace.finish(workspace.start("backup", "check")).code == 0
        restore_without_loss(workspace, writing)


def test_a_killed_run_can_be_called_off_and_a_late_client_loses_nothing(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = services(systemd_lab, tmp_path)
    held = hold(workspace, Boundary("after", "stop-member", 2), *CONFIRM, *ABSENT)
    held.close()
    assert workspace.verify(*ABSENT, code=1).out == Mentions("retirement is unfinished", "members apply", "--abort")
    succeed(workspace, "restore", "--abort")

    # One of the first two stops waits at the boundary, so its member and the leader keep the quorum.
    first = int(leader(workspace)[-1])
    held = hold(workspace, Boundary("before", "stop-member", 1), *CONFIRM, *ABSENT)
    with writer(workspace, first, interval=INTERVAL) as writing:
        held.release()
        assert workspace.finish(held.process).code == 0
        restore_without_loss(workspace, writing)


@pytest.mark.parametrize(
    "boundary", [Boundary("before", "save-last-backup", 1), Boundary("after", "stop-member", 1)], ids=str
)
def test_a_killed_run_is_continued_with_a_last_backup(fresh_lab: Lab, tmp_path: Path, boundary: Boundary) -> None:
    workspace = deployed(fresh_lab, tmp_path)
    with writer(workspace, 1, 2, 3) as writing:
        hold(workspace, boundary, *RETIRE).close()
        continued = apply(workspace, *RETIRE)
        assert (actions(continued).count("save-last-backup"), continued.out) == (1, Mentions("retired the cluster"))
        assert fresh_lab.run("node-1", "find /etc/kubernetes -not -type d").stdout == "/etc/kubernetes/pki/ca.pem\n"
        restore_without_loss(workspace, writing)


def test_a_failed_backup_starts_the_members_again(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = deployed(fresh_lab, tmp_path)
    with writer(workspace, 1, 2, 3) as writing:
        held = hold(workspace, Boundary("before", "save-last-backup", 1), *RETIRE)
        (tmp_path / "backups").mkdir(exist_ok=True)
        (tmp_path / "backups/example").write_text("not a folder")
        held.release()
        failed = workspace.finish(held.process)
        assert (failed.code, failed.out) == (3, Mentions("put back on all hosts"))
        writing.wait()
        assert writing.stop().ok
    assert {step["status"] for step in failed.steps("retire-member")} == {"skipped"}


def test_five_members_of_which_one_is_down_lose_nothing(wiped_wide_lab: Lab, tmp_path: Path) -> None:
    workspace = deployed(wiped_wide_lab, tmp_path)
    put_hex_dumps(wiped_wide_lab, 2 * DOWNLOAD_CHUNK_BYTES // 2**20)
    wiped_wide_lab.run("node-5", f"rm {MANIFEST}")
    workspace.await_stop("node-5")
    with writer(workspace, 1, 2, 3, 4) as writing:
        apply(workspace, *RETIRE)
        restore_without_loss(workspace, writing)


def test_a_leader_with_other_data_does_not_send_the_backup(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = deployed(fresh_lab, tmp_path)
    fresh_lab.run("node-1", f"{ETCDCTL} put marked '{MARK.decode()}'")
    divergent = leader(workspace)
    with (fresh_lab.root(divergent) / "var/lib/etcd/member/snap/db").open("r+b") as file:
        for match in re.finditer(MARK, file.read()):
            file.seek(match.start())
            file.write(MARK.upper())
    with writer(workspace, 1, 2, 3, interval=INTERVAL) as writing:
        (saved,) = apply(workspace, *RETIRE).steps("save-last-backup")
        assert saved["host"] != divergent
        assert MARK.upper() not in last_database(workspace)
        restore_without_loss(workspace, writing)


def test_an_adopted_service_is_continued_and_its_files_are_kept(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = in_place.adopted(systemd_lab, "kubespray", tmp_path)
    words = ("--confirm", "etcd", *ABSENT, "--accept-clients")
    with in_place.writer(workspace):
        hold(workspace, Boundary("before", "save-last-backup", 1), *words).close()
        assert actions(apply(workspace, *words)).count("save-last-backup") == 1
    kept = systemd_lab.run("node-1", "find /etc/systemd -name 'etcd.service*' ! -name '*.former-*' | sort").stdout
    assert kept == "/etc/systemd/etcd.service.cleared\n/etc/systemd/etcd.service.former\n"
    assert workspace.finish(workspace.start("backup", "check")).code == 0
