"""Clusters of kubeadm and kubespray are upgraded in place, under a writer: only what was asked for changes."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.lab.clusters import DEFAULT_VERSION, kubespray
from nornir_etcd.lab.clusters.site import Site
from tests.contract.releases import newer_patch, older_minor, programs
from tests.lab.host_files import CONFIGURATION, ENVIRONMENT, changes, serve_kubeadm_config, texts
from tests.lab.in_place import adopted, writer
from tests.lab.releases import LAST_STEP, each_upgrade
from tests.lab.upgrades import upgraded, versions, way
from tests.lab.workspace import MANIFEST
from tests.mentions import Mentions

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Workspace

pytestmark = pytest.mark.lab

UNIT = "/etc/systemd/system/etcd.service"
RENAMED_IN_3_6 = [
    "+     - --feature-gates=InitialCorruptCheck=true",
    "+     - --watch-progress-notify-interval=5s",
    "-     - --experimental-initial-corrupt-check=true",
    "-     - --experimental-watch-progress-notify-interval=5s",
]
"""The lines of kubeadm's manifest that change besides the image."""


@each_upgrade(LAST_STEP)
def test_kubeadms_cluster_is_upgraded_and_keeps_all_but_its_image(
    fresh_lab: Lab, tmp_path: Path, former: str, later: str
) -> None:
    workspace = adopted(fresh_lab, "kubeadm", tmp_path, version=former)
    config = serve_kubeadm_config(fresh_lab, "node-1")
    before = texts(workspace, MANIFEST)
    with writer(workspace) as writing:
        run = workspace.run("upgrade", "--to", later, "--update-kubeadm-config")
        assert run.code == 0, run.out + run.err
        again = workspace.run("upgrade", "--to", later, "--update-kubeadm-config")
        assert not writing.stop().judgement.lost
    assert (again.cluster["outcome"], len(upgraded(run)), len(versions(run))) == ("unchanged", 3, 1)
    after = texts(workspace, MANIFEST)
    (changed,) = changes(before, after)
    flags = [line for line in changed if later not in line.replace(former, later)]
    into_3_6 = parse_version(former).series < (3, 6) <= parse_version(later).series
    assert sorted(flags) == (RENAMED_IN_3_6 if into_3_6 else [])
    assert all("kubeadm.kubernetes.io/etcd.advertise-client-urls" in text for text in after.values())
    found = json.loads(config.read_text())["data"]["ClusterConfiguration"]
    assert found == CONFIGURATION.replace("  local:\n", f'  local:\n    imageTag: "{later}"\n')
    notes = " ".join(run.cluster["notes"])
    assert "nornir-etcd restore --backup" in notes
    assert "also in every later upgrade" in notes
    assert workspace.deploy("--dry-run").cluster["plan"] == []


def play(lab: Lab, version: str, **inventory: Any) -> None:
    """Let kubespray's playbook run again."""
    kubespray.run_playbook(Site(lab, version, Path()), kubespray.Inventory(**inventory))


def test_kubesprays_service_gets_another_release_and_flags_in_its_own_files(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = adopted(systemd_lab, "kubespray", tmp_path)
    later = way(systemd_lab)[-1]
    play(systemd_lab, DEFAULT_VERSION, events=True)
    source = f"etcd_programs={programs(later, tmp_path)}"
    units = texts(workspace, UNIT)
    before = texts(workspace, ENVIRONMENT)
    ask = f"stat -c '%a %U:%G' {ENVIRONMENT}; ls /usr/local/bin"
    access = workspace.lab.run("node-1", ask).stdout
    with writer(workspace) as writing:
        run = workspace.run("upgrade", "--to", later, "--set", source)
        assert run.code == 0, run.out + run.err
        assert (len(upgraded(run)), texts(workspace, ENVIRONMENT)) == (3, before)
        changed = workspace.deploy("--set", "etcd_snapshot_count=50000")
        assert not writing.stop().judgement.lost
    assert changes(before, texts(workspace, ENVIRONMENT)) == {
        ("- ETCD_SNAPSHOT_COUNT=100000", "+ ETCD_SNAPSHOT_COUNT=50000")
    }
    assert texts(workspace, UNIT) == units
    assert workspace.lab.run("node-1", ask).stdout == access
    notes = " ".join([*run.cluster["notes"], *changed.cluster["notes"]])
    assert Mentions("inventory", f"etcd_version: {later.partition('-')[0]}") in notes.splitlines()
    assert "etcd_extra_vars: {ETCD_SNAPSHOT_COUNT: '50000'}" in notes
    restart = "systemctl restart etcd-events.service"
    assert f"`{restart}`" in notes
    for node in systemd_lab.nodes:
        systemd_lab.run(node.name, restart, timeout=60)
    play(systemd_lab, later, events=True, extra={"ETCD_SNAPSHOT_COUNT": "50000"})
    etcdctl = kubespray.CLIENT.for_host("node-1").etcdctl
    for port in (2379, 2383):
        asked = f"{etcdctl.replace('2379', str(port))} endpoint status --cluster -w json"
        found = json.loads(systemd_lab.run("node-1", asked).stdout)
        assert [one["Status"]["version"] for one in found] == [later.partition("-")[0]] * 3
    workspace.verify()
    assert workspace.deploy("--dry-run", "--set", "etcd_snapshot_count=50000").cluster["plan"] == []


def replace_programs(workspace: Workspace, folder: Path) -> None:
    """Replace etcd on the disks as kubespray does, but restart nothing."""
    for node in workspace.lab.nodes:
        for program in folder.glob("etcd*"):
            target = workspace.lab.root(node.name) / "usr/local/bin" / program.name
            target.unlink(missing_ok=True)
            shutil.copy(program, target)


def test_older_programs_on_the_disks_are_replaced_whether_a_member_has_died_of_them_or_not(
    systemd_lab: Lab, tmp_path: Path
) -> None:
    old = older_minor()
    runs = newer_patch()
    workspace = adopted(systemd_lab, "kubespray", tmp_path, version=runs)
    source = f"etcd_programs={programs(runs, tmp_path)}"
    older = programs(old, tmp_path)
    for dead in ((), ("node-2",), ("node-1", "node-2", "node-3")):
        replace_programs(workspace, older)
        for node in dead:
            systemd_lab.run(node, "! systemctl restart etcd")  # an older minor does not start again
        found = workspace.run("verify").findings("version.program", "critical")
        assert len(found) == 3
        name = Mentions("etcd_version", parse_version(runs), "`nornir-etcd deploy`")
        assert all(one["remedy"] == name for one in found if one["subject"] in dead)
        deploy = Mentions("not restart", "`nornir-etcd deploy`")
        assert all(one["remedy"] == deploy for one in found if one["subject"] not in dead)
        workspace.deploy(
            "--set", source, *(("--set", f"etcd_version={parse_version(runs)}") if len(dead) == len(found) else ())
        )
        for node in systemd_lab.nodes:
            on_disk = systemd_lab.run(node.name, "/usr/local/bin/etcd --version").stdout
            assert str(parse_version(runs)) in on_disk
        assert not workspace.run("verify").findings("version.program", "critical")


@each_upgrade(LAST_STEP)
def test_newer_programs_on_the_disks_are_started_by_an_upgrade(
    systemd_lab: Lab, tmp_path: Path, former: str, later: str
) -> None:
    workspace = adopted(systemd_lab, "kubespray", tmp_path, version=former)
    replace_programs(workspace, programs(later, tmp_path))
    found = workspace.run("verify").findings("version.program", "warning")
    assert [one["remedy"].startswith("run `nornir-etcd upgrade --to ") for one in found] == 3 * [True]
    run = workspace.run("upgrade")
    assert run.code == 0, run.out + run.err
    assert (len(upgraded(run)), versions(run)) == (3, {str(parse_version(later))})
    assert workspace.deploy().cluster["outcome"] == "unchanged"


@each_upgrade(LAST_STEP)
def test_an_upgrade_continues_after_one_member_has_started_with_newer_programs(
    systemd_lab: Lab, tmp_path: Path, former: str, later: str
) -> None:
    workspace = adopted(systemd_lab, "kubespray", tmp_path, version=former)
    replace_programs(workspace, programs(later, tmp_path))
    systemd_lab.run("node-2", "systemctl restart etcd", timeout=60)  # with variables that 3.6 does not know
    run = workspace.run("upgrade")
    assert run.code == 0, run.out + run.err
    assert (sorted(upgraded(run)), versions(run)) == (["node-1", "node-3"], {str(parse_version(later))})
    assert workspace.deploy().cluster["outcome"] == "unchanged"
