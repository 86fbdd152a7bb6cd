"""Hosts that come up with another address: one command gives their members the new one, and no data is lost."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import KINDS
from nornir_etcd.testing import lab_for_tests
from tests.lab.in_place import adopted
from tests.lab.membership import move
from tests.lab.workspace import ETCDCTL, Workspace

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab


@pytest.fixture
def own_lab(request: pytest.FixtureRequest) -> Iterator[Lab]:
    """A lab of its own: other tests need the addresses of theirs."""
    with lab_for_tests("-moved", hosts=request.param) as made:
        yield made


@pytest.mark.parametrize(
    ("own_lab", "kind", "moved"),
    [
        (1, "", ["node-1"]),
        (3, "", ["node-2"]),
        (3, "kubeadm", ["node-2", "node-3"]),
    ],
    indirect=["own_lab"],
)
def test_members_follow_their_hosts_to_other_addresses(
    own_lab: Lab, kind: str, moved: list[str], tmp_path: Path
) -> None:
    if kind:
        workspace = adopted(own_lab, kind, tmp_path)
        hosts = workspace.directory / "inventory/hosts.yaml"
        etcdctl = KINDS[kind].client("node-1").etcdctl
    else:
        workspace = Workspace(own_lab, tmp_path)
        workspace.inventory()
        workspace.deploy()
        hosts = tmp_path / "hosts.yaml"
        etcdctl = ETCDCTL
    own_lab.run("node-1", f"{etcdctl} put kept 'by all'")
    move(workspace, hosts, moved)
    done = workspace.run("members", "apply")
    assert done.code == 0, done.out + done.err
    assert own_lab.run(moved[0], f"{etcdctl} get --print-value-only kept").stdout == "by all\n"
    assert workspace.deploy().cluster["outcome"] == "unchanged"
    assert not workspace.run("verify").findings("member.missing", "critical")
