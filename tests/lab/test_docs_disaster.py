"""Each disaster of docs/incidents/disaster.md, made on lab hosts, and what a user types then."""

from __future__ import annotations

import inspect
import shutil
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.reset import wipe_hosts
from tests.lab import pages
from tests.lab.membership import await_no_leader
from tests.lab.workspace import ETCDCTL, Workspace

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

PAGE = "incidents/disaster.md"

# All disasters hit the same cluster within minutes, and a kubelet may count each restart that repairs one.
MANY_RESTARTS = {"etcd_restarts_warning": 20}


@pytest.fixture(scope="module")
def workspace(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Workspace:
    """A healthy cluster."""
    made = Workspace(wipe_hosts(lab), tmp_path_factory.mktemp("workspace"))
    made.inventory(data=MANY_RESTARTS)
    assert made.finish(made.start("init", ".", "--yes")).code == 0
    made.deployed()
    return made


def play(workspace: Workspace, title: str) -> None:
    """Type each block of a section, and hold what it prints to the block after it."""
    pages.play(pages.sections(PAGE)[title], workspace.directory)


def etcdctl(workspace: Workspace, words: str) -> str:
    return workspace.lab.run("node-1", f"{ETCDCTL} {words}").stdout


def lose(workspace: Workspace, *nodes: str) -> None:
    """Let hosts come back with empty disks. A member that is left notices within two election timeouts."""
    for node in nodes:
        workspace.lab.wipe(node)
    if nodes == ("node-2", "node-3"):
        await_no_leader(workspace.lab, "node-1")


def test_every_disaster_ends_with_the_data(workspace: Workspace) -> None:
    """The sections in order: each begins with the cluster that the one before has left."""
    for name in "ac":
        etcdctl(workspace, f"put /registry/pods/{name} 1")
    play(workspace, "Before it happens")

    lose(workspace, "node-3")
    play(workspace, "One host is lost")
    assert "/registry/pods/a" in etcdctl(workspace, "get --prefix /registry")

    etcdctl(workspace, "del --prefix /registry")
    play(workspace, "Somebody deleted data")
    assert "/registry/pods/a" in etcdctl(workspace, "get --prefix /registry")

    etcdctl(workspace, "put /registry/pods/b 2")
    lose(workspace, "node-2", "node-3")
    play(workspace, "Most hosts are lost")
    assert "/registry/pods/b" in etcdctl(workspace, "get --prefix /registry")

    for node in ("node-2", "node-3"):
        workspace.lab.kill(node)
    await_no_leader(workspace.lab, "node-1")
    recovered = workspace.run("recover", "--lost", "node-2,node-3", "--confirm", "example")
    assert recovered.cluster["outcome"] == "changed", recovered.out
    for node in ("node-2", "node-3"):
        workspace.lab.start(node)
    workspace.lab.run("node-2", f"until {ETCDCTL} put /registry/lost 1; do sleep 0.2; done", timeout=90)
    play(workspace, "Lost hosts come back")
    assert "/registry/lost" not in etcdctl(workspace, "get --prefix /registry")

    lose(workspace, "node-1", "node-2", "node-3")
    play(workspace, "All hosts are lost")
    assert "/registry/pods/a" in etcdctl(workspace, "get --prefix /registry")

    authority = (workspace.directory / "certs" / "example" / "ca.pem").read_bytes()
    lose(workspace, "node-1", "node-2", "node-3")
    shutil.rmtree(workspace.directory / "certs" / "example")
    play(workspace, "This machine is lost, too")
    assert "/registry/pods/a" in etcdctl(workspace, "get --prefix /registry")
    assert (workspace.directory / "certs" / "example" / "ca.pem").read_bytes() == authority


def test_the_page_has_no_other_section() -> None:
    told = inspect.getsource(test_every_disaster_ends_with_the_data)
    assert [title for title in pages.sections(PAGE) if title and f'"{title}"' not in told] == []
