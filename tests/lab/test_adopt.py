"""A cluster that others built gets a workspace from one of its hosts. In it, verify and deploy find nothing wrong."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab.clusters import KINDS, build
from nornir_etcd.testing import lab_for_tests
from tests.lab import pages
from tests.lab.adoption import adopt, wrong
from tests.lab.kubeadm_again import join
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

FOUND = "find /etc /var/lib/etcd -not -path '*/member*' -printf '%p %m %u %i %T@ %l\\n' | sort"


def test_a_cluster_of_kubeadm_is_verified_and_unchanged_after_adopt(fresh_lab: Lab, tmp_path: Path) -> None:
    build(fresh_lab, "kubeadm")
    before = [fresh_lab.run(node.name, FOUND).stdout for node in fresh_lab.nodes]
    done = adopt(fresh_lab, tmp_path)
    assert done.code == 0, done.err
    assert "3 members, built by kubeadm" in done.out
    assert "PRIVATE KEY" not in done.out + done.err
    assert "version.floor" in done.out, "the release of the lab lacks a security fix"
    made = tmp_path / "etcd"
    assert [
        path.name for path in made.rglob("*") if path.is_file() and path.stat().st_mode & 0o077 and "key" in path.name
    ] == []
    key = fresh_lab.run("node-1", "cat /etc/kubernetes/pki/etcd/ca.key").stdout
    assert (made / "certs" / "etcd" / "ca-key.pem").read_text() == key
    workspace = Workspace(fresh_lab, made)
    assert wrong(workspace.verify()) == set()
    planned = workspace.deploy("--dry-run").cluster
    assert (planned["outcome"], planned["plan"]) == ("unchanged", [])
    files = {path: path.stat().st_mtime_ns for path in made.rglob("*")}
    again = adopt(fresh_lab, tmp_path)
    assert (again.code, again.out) == (0, "every member is in the inventory\n"), again.err
    assert {path: path.stat().st_mtime_ns for path in made.rglob("*")} == files
    assert [fresh_lab.run(node.name, FOUND).stdout for node in fresh_lab.nodes] == before
    assert list(tmp_path.glob(".nornir*")) == []


def test_a_member_that_kubeadm_adds_later_stays_and_is_taken_in(wiped_wide_lab: Lab, tmp_path: Path) -> None:
    build(wiped_wide_lab, "kubeadm", size=3)
    assert adopt(wiped_wide_lab, tmp_path).code == 0
    join(wiped_wide_lab, "node-4")
    workspace = Workspace(wiped_wide_lab, tmp_path / "etcd")
    (unlisted,) = workspace.verify(code=1).findings("member.unexpected", "critical")
    assert "run `nornir-etcd adopt`" in unlisted["remedy"]
    assert workspace.run("members", "apply", "--accept-no-margin", "--yes").cluster["plan"] == []
    inventory = workspace.directory / "inventory/hosts.yaml"
    before = inventory.read_text()
    assert workspace.finish(workspace.start("adopt")).code == 2, "nobody has confirmed it"
    assert inventory.read_text() == before
    assert workspace.finish(workspace.start("adopt", "--yes")).code == 0
    assert inventory.read_text().startswith(before)
    assert len(workspace.verify().cluster["members"]) == 4
    assert workspace.deploy().cluster["outcome"] == "unchanged"


@pytest.fixture
def built(request: pytest.FixtureRequest) -> Iterator[Lab]:
    """A lab with a cluster as another tool builds it."""
    kind = KINDS[request.param]
    with lab_for_tests("-adopt", docker=3 if kind.docker else 0, systemd=kind.systemd) as made:
        build(made, request.param)
        yield made


@pytest.mark.parametrize("built", ["kubespray-docker"], indirect=True)  # test_life.py begins so with the other kinds
def test_a_cluster_under_docker_is_unchanged_after_adopt(built: Lab, tmp_path: Path) -> None:
    done = adopt(built, tmp_path, "--directory", "prod")
    assert done.code == 0, done.err
    workspace = Workspace(built, tmp_path / "prod")
    assert not wrong(workspace.run("verify"))
    assert workspace.deploy("--dry-run").cluster["outcome"] == "unchanged"


@pytest.mark.parametrize("built", ["kubeadm"], indirect=True)  # test_install.py adopts kubespray's
def test_the_commands_of_the_start_page_work(built: Lab, tmp_path: Path) -> None:
    host = f"root@{built.nodes[0].address} --key {built.key_file} --yes"
    printed = pages.play(pages.sections("start.md")["Adopt a cluster"], tmp_path, {"root@10.0.0.1": host})
    assert "nothing to change" in printed
