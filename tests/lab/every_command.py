"""Runs every command on an adopted cluster, to compare its results with and without other processes on the hosts."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

from nornir_etcd.lab.clusters import DEFAULT_VERSION
from tests.contract.releases import programs
from tests.lab.adoption import adopt, wrong
from tests.lab.in_place import vary_group

if TYPE_CHECKING:
    from tests.lab.workspace import Run, Workspace

READING = (("verify",), ("certs", "status"), ("members", "status"), ("members", "plan"), ("usage",))
APPLY = ("members", "apply", "--yes", "--accept-no-margin")


def changes(release: str) -> list[tuple[str, ...]]:
    return [
        ("backup", "create"),
        ("nightly",),
        ("certs",),
        ("certs", "renew", "--force"),
        ("maintain",),
        ("move-leader", "--to", "node-1"),
        APPLY,
        ("deploy", "--set", "etcd_snapshot_count=20000"),
        ("restore", "--confirm", "etcd"),
        ("upgrade", "--to", release),
    ]


def result_of(run: Run) -> tuple[object, ...]:
    """Return what does not depend on the time, nor on which member leads."""
    actions = sorted(step["action"] for step in run.cluster["plan"] if step["action"] != "move-leader")
    return run.code, actions, [refusal["code"] for refusal in run.cluster["refused"]], wrong(run)


def results_without_change(workspace: Workspace, release: str) -> dict[object, tuple[object, ...]]:
    """Return the results of all commands that only read, and of the dry runs of the others."""
    planned = [*changes(release), ("certs", "rotate-ca"), ("apiservers",), ("recover",)]
    # A test restore is recorded and changes later findings, so it comes first.
    for words in (("backup", "check", "--rehearse"), ("safe-to-stop", "node-3")):
        run = workspace.finish(workspace.start(*words))
        assert run.code == 0, run.out + run.err
    results: dict[object, tuple[object, ...]] = {words: result_of(workspace.run(*words)) for words in READING}
    results |= {words: result_of(workspace.run(*words, "--dry-run")) for words in planned}
    again = workspace.directory.parent / "again"
    again.mkdir()
    code = adopt(workspace.lab, again).code
    results["adopt"] = (code, {path.name: path.read_text() for path in again.glob("etcd/inventory/*.yaml")})
    shutil.rmtree(again)
    return results


def change_everything(workspace: Workspace, release: str, planned: dict[object, tuple[object, ...]]) -> None:
    """Run the commands that change a cluster. Each succeeds, unless its dry run was refused."""
    for words in changes(release):
        tag = release if words[0] == "upgrade" else DEFAULT_VERSION
        source = f"etcd_programs={programs(tag, workspace.directory.parent / tag)}"  # only services use it
        run = workspace.run(*words, "--set", source, timeout=900)
        assert run.code == (3 if planned[words][2] else 0), f"{words}\n{run.out}\n{run.err}"
        assert all(step["status"] == "done" for step in run.cluster["plan"]), run.out
        if words[0] == "upgrade" and not run.code:
            vary_group(workspace, etcd_version=release)
