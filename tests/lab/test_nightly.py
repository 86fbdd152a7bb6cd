"""`nightly` on a cluster that is well, that is not, and that it can heal."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import KINDS
from tests.faults.kills import kill_at_every_boundary, place
from tests.lab import in_place
from tests.lab.databases import MIB, fill, fragment, is_repaired, safe, sizes
from tests.lab.maintenance import DUE, MAIL, NIGHTLY_QUOTA, deployed
from tests.lab.runs import WAIVED, actions
from tests.lab.upgrades import leader, writer
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run

pytestmark = pytest.mark.lab

SAVED = ["save-backup", "prove-backup"]


def in_order(run: Run) -> list[str]:
    """Return the actions that were done, each once."""
    return [action for action in dict.fromkeys(actions(run)) if action != "move-leader"]


def days_left(run: Run) -> list[int]:
    return [member["certificate_days_left"] for member in run.cluster["members"] if member["healthy"]]


def test_it_does_what_is_due_in_order_and_changes_an_unwell_cluster_only_to_heal_it(
    fresh_lab: Lab, tmp_path: Path
) -> None:
    workspace = deployed(fresh_lab, tmp_path, **NIGHTLY_QUOTA)
    _, hole = workspace.run("nightly", *MAIL).out.splitlines()  # A hole in the lab's release is mailed once.
    assert hole == Mentions("advice for example", "security hole")
    silent = workspace.run("nightly", *MAIL)
    assert (silent.code, silent.out + silent.err, actions(silent)) == (0, "", SAVED)
    assert (silent.cluster["outcome"], len(silent.findings("backup.proven", "ok"))) == ("unchanged", 1)

    fragment(fresh_lab)
    with writer(workspace) as writes:
        run = workspace.run("nightly", *MAIL, *DUE)
        writes.wait()
        verdict = writes.stop()
    assert verdict.ok, verdict
    assert run.code == 0, run.out
    assert in_order(run) == [*SAVED, "defragment", "issue-client", "issue-certificate", "place-files"]
    headline, heading, *_ = run.out.splitlines()
    done = (f"backup {run.cluster['backup']['id']}", "test-restored", "renewed 4", "defragmented 3")
    assert (headline, heading) == (Mentions("CHANGED example:", *done, "3 of 3"), "done in example:")
    assert run.out.count("paused for") == 3
    assert min(days_left(run)) > 700
    assert run.findings("member.db.fragmentation", "warning") == [], "it is verified at the end"

    fill(fresh_lab)
    healed = workspace.run("nightly", *MAIL, "--without", "backup,prove")
    assert (healed.code, in_order(healed)) == (0, ["save-backup", "compact", "defragment", "disarm-nospace"]), (
        healed.out
    )
    assert "was filled by" in healed.out
    assert is_repaired(fresh_lab)

    fragment(fresh_lab)
    fresh_lab.kill(max({"node-2", "node-3"} - {leader(workspace)}))
    later = ("--set", "etcd_cert_days=1600", "--set", "etcd_renew_days=1000")
    unwell = workspace.run("nightly", *MAIL, *later, "--without", "prove")
    assert (unwell.code, actions(unwell)) == (1, ["save-backup"]), unwell.out
    assert Mentions("not maintained", "not well") in unwell.out.splitlines()
    assert Mentions("not renewed", "7 days") in unwell.out.splitlines()
    urgent = workspace.run("nightly", *later, "--set", "etcd_cert_critical_days=900", "--without", "backup,prove")
    assert in_order(urgent) == ["issue-client", "issue-certificate", "place-files"], urgent.out
    assert min(days_left(urgent)) > 1500


def test_without_a_backup_nothing_is_changed_and_a_full_database_is_tested_after_its_repair(
    fresh_lab: Lab, tmp_path: Path
) -> None:
    workspace = deployed(fresh_lab, tmp_path, **NIGHTLY_QUOTA)
    fragment(fresh_lab)
    (tmp_path / "file").touch()
    refused = workspace.run("nightly", *DUE, "--set", "etcd_backup_store=file/store")
    assert (refused.code, refused.cluster["plan"]) == (3, []), refused.out
    assert min(sizes(fresh_lab)) > 8 * MIB
    fill(fresh_lab)
    run = workspace.run("nightly")
    assert (run.code, in_order(run)) == (
        0,
        ["save-backup", "compact", "defragment", "disarm-nospace", "prove-backup"],
    ), run.out
    assert run.findings("backup.proven", "ok")


def test_it_is_completed_under_a_writer_if_it_is_killed_at_every_boundary(fresh_lab: Lab, tmp_path: Path) -> None:
    workspace = deployed(fresh_lab, tmp_path)
    fragment(fresh_lab)
    with writer(workspace) as writes:
        struck = kill_at_every_boundary(workspace, place, "nightly", *DUE, lives=True)
        writes.wait()
        verdict = writes.stop()
    assert verdict.ok, verdict
    assert {*SAVED, "defragment", "place-files"} <= {step.split("/")[-1] for _, step in struck}
    last = workspace.run("nightly", *DUE)
    assert (last.code, min(days_left(last)) > 700) == (0, True), last.out
    assert last.findings("member.db.fragmentation", "warning") == []


@pytest.mark.parametrize("kind", ["kubeadm", "kubespray", "systemd"])
def test_it_works_on_clusters_that_others_built(kind: str, systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = in_place.adopted(systemd_lab, kind, tmp_path, version=safe()["etcd_version"])
    etcdctl = KINDS[kind].client("node-1").etcdctl
    fragment(systemd_lab, etcdctl)
    options = (
        "--set",
        f"etcd_fragmentation_warning_bytes={MIB}",
        "--set",
        f"etcd_waivers={json.dumps(*WAIVED.values())}",
    )
    with in_place.writer(workspace) as writes:
        run = workspace.run("nightly", *options, *DUE)
        writes.wait()
        verdict = writes.stop()
    assert verdict.ok, verdict
    assert (run.code, in_order(run)[:3]) == (0, [*SAVED, "defragment"]), run.out
    assert len(run.steps("save-backup")) == 1
    assert min(days_left(run)) > 700
    assert max(sizes(systemd_lab, etcdctl)) < 4 * MIB
