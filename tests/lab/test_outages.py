"""A runbook that has broken one of five members does not break a second, although the quorum would allow it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd import Member, Outcome, Run, runbook
from nornir_etcd.tasks import shell
from tests.faults.faults import wait_for
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"


def is_marked(member: Member) -> bool:
    return bool(member.read(task=shell, command="test -e /run/marked", accept=(0, 1)).exit_code == 0)


@runbook
def change(run: Run, command: str = "true", *, skips: bool = True) -> None:
    for member in run.one_at_a_time(is_done=is_marked if skips else None):
        member.run(task=shell, command=command)


def test_only_the_broken_host_gets_a_turn(wiped_wide_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    workspace = Workspace(wiped_wide_lab, tmp_path)
    workspace.inventory()
    assert workspace.run("deploy").cluster["outcome"] == "changed"
    monkeypatch.chdir(tmp_path)
    nr = workspace.nornir()

    def refused(**arguments: Any) -> list[str]:
        (cluster,) = change(nr, **arguments).clusters
        assert cluster.outcome is not Outcome.FAILED, cluster
        return [refusal.code for refusal in cluster.refused]

    wiped_wide_lab.run("node-1", f"touch /run/marked; mv {MANIFEST} /run/manifest")
    wait_for(lambda: refused(dry_run=True) == ["turn.done_but_down"], "a dry run is refused", seconds=90)
    assert refused() == ["turn.done_but_down"]
    assert refused(hosts="node-2", accept_unknown=True) == ["turn.done_but_down"]
    assert refused(hosts="node-2", skips=False) == ["turn.other_down"]
    assert refused(hosts="node-2", skips=False, accept_unknown=True) == []
    assert refused(skips=False, dry_run=True) == [], "the broken host is first, and its turn may repair it"
    assert refused(hosts="node-1", skips=False, command=f"mv /run/manifest {MANIFEST}") == []
    assert refused(hosts="node-2") == []
