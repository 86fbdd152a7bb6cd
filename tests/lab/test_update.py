"""Each earlier release, installed from Git's history, deploys a cluster and saves it. Then its user updates.

test_releases.py starts from files that the releases have left. Here their own code writes them, and their cluster runs.
"""

from __future__ import annotations

import json
import re
import subprocess
from typing import TYPE_CHECKING

import pytest
import yaml
from packaging.version import Version

from hatch_build import RELEASE
from nornir_etcd.testing import cannot_run, need_root
from tests.lab import pages
from tests.lab.controller_user import ENVIRONMENT, INSTALL_WHEELS, User, collect_wheels, without_routes
from tests.lab.releases import FORMER, LATER, NEEDS_UPGRADE
from tests.lab.runs import WAIVERS
from tests.lab.workspace import ETCDCTL, Workspace
from tests.unit.program import ROOT
from tests.unit.releases import RELEASES
from tests.unit.repository import git, publish
from tests.unit.tools import need

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = [pytest.mark.lab, NEEDS_UPGRADE]

FIRST = "927b9dc"
"""It has no backups, but saves a snapshot before an upgrade."""
SECOND = "45a4f7b"
"""The first with a requirements.lock."""
PROGRAM = """
from nornir import InitNornir
from nornir_etcd import deploy, verify

nr = InitNornir(config_file="config.yaml")
assert not deploy(nr, dry_run=True).changed
print([member.healthy for member in verify(nr).clusters[0].members])
"""
"""A user's own, as the README of each release has it."""


@pytest.fixture(scope="module")
def wheels(tmp_path_factory: pytest.TempPathFactory) -> Path:
    need_root()
    url = publish(tmp_path_factory.mktemp("published"), with_history=True)
    return collect_wheels(url, tmp_path_factory.mktemp("collected"))


def install(user: User, commit: str) -> None:
    """Install a release with the dependencies that it was tested with. Its bounds exclude some of today's."""
    argv = [need("git", "git"), f"--git-dir={ROOT}/.git", "rev-parse", "--verify", f"{commit}^{{commit}}"]
    resolved = subprocess.run(argv, capture_output=True, text=True, check=False, timeout=60)  # noqa: S603 - git
    if resolved.returncode:
        cannot_run(f"the commit {commit} is missing: run the tests in a complete clone")
    lock = git(ROOT, "show", f"{SECOND if commit == FIRST else commit}:requirements.lock")
    pins = re.findall(r"(?m)^\w[^\\\n]*", lock)  # with hashes, pip would refuse a Git URL
    (user.home / "tested.txt").write_text("\n".join(pins))
    user.type(f"python3 -m venv {ENVIRONMENT}", user.home)
    user.type(f"pip install --constraint tested.txt git+{ROOT.as_uri()}@{resolved.stdout.strip()}", user.home)


def version(user: User) -> Version:
    """Return the version that pip compares. The first release has no --version."""
    asking = "from importlib.metadata import version; print(version('nornir-etcd'))"
    return Version(user.type(f'python -c "{asking}"', user.home))


def describe(lab: Lab, workspace: Path, release: str) -> None:
    """Edit the inventory that `init` wrote."""
    hosts = {node.name: {"hostname": node.address, "groups": ["etcd"]} for node in lab.nodes}
    (workspace / "inventory/hosts.yaml").write_text(yaml.safe_dump(hosts))
    groups = yaml.safe_load((workspace / "inventory/groups.yaml").read_text())
    groups["etcd"]["connection_options"]["netmiko"]["extras"]["key_file"] = str(lab.key_file)
    groups["etcd"]["data"] |= {"etcd_version": release, "etcd_waivers": WAIVERS, "etcd_restarts_warning": 20}
    (workspace / "inventory/groups.yaml").write_text(yaml.safe_dump(groups))


def value(lab: Lab) -> str:
    return lab.run("node-2", f"{ETCDCTL} get --print-value-only /kept").stdout.strip()


@pytest.mark.parametrize("commit", [release.name for release in RELEASES])
def test_its_cluster_programs_reports_and_backup_work_after_the_update(
    commit: str, wheels: Path, fresh_lab: Lab, tmp_path: Path
) -> None:
    user = User(tmp_path / "home")
    install(user, commit)
    earlier = version(user)
    workspace = user.home / "etcd"
    user.type("nornir-etcd init etcd", user.home)
    describe(fresh_lab, workspace, FORMER if commit == FIRST else LATER)
    user.type("nornir-etcd hosts trust --yes\nnornir-etcd deploy", workspace)
    fresh_lab.run("node-1", f"{ETCDCTL} put /kept saved")
    if commit == FIRST:
        describe(fresh_lab, workspace, LATER)
        user.type("nornir-etcd upgrade --set etcd_snapshot_dir=kept", workspace)
    else:
        user.type("nornir-etcd backup create", workspace)
    (workspace / "own.py").write_text(PROGRAM)
    printed = user.type("python own.py", workspace)
    user.type("nornir-etcd verify --output before.json", workspace)
    containers = Workspace(fresh_lab, workspace).containers()
    assert all(containers.values())

    (user.home / "wheels").symlink_to(wheels)
    user.play([INSTALL_WHEELS], user.home, place=without_routes)
    assert max(earlier, Version(RELEASE)) < version(user)

    assert user.type("python own.py", workspace) == printed == "[True, True, True]\n"
    user.type("nornir-etcd verify --output after.json", workspace)
    assert "3 of 3 members healthy" in user.type("nornir-etcd report show before.json", workspace)
    if commit == FIRST or earlier >= Version("0.4.0"):
        user.type("nornir-etcd report diff before.json after.json", workspace)
    else:  # Their backups have only the database.
        new, counts = user.type("! nornir-etcd report diff before.json after.json", workspace).splitlines()
        assert new.startswith("new: example backup.keys: - → warning")
        assert counts == "0 worse · 1 new · 0 better · 0 gone · 0 changed"
    assert "nothing changed" in user.type("nornir-etcd deploy", workspace)

    user.play(pages.sections("how-to/update.md")[""], workspace)
    for script in ("certs", "deploy", "members", "upgrade"):
        user.type(f"python runbooks/{script}.py --dry-run", workspace)
    user.type("nornir-etcd certs\nnornir-etcd deploy --output deploy.json", workspace)
    outcome = json.loads((workspace / "deploy.json").read_text())["clusters"][0]["outcome"]
    assert outcome == ("changed" if commit == FIRST else "unchanged")
    is_restarted = Workspace(fresh_lab, workspace).containers() != containers
    assert is_restarted == (commit == FIRST), "the changelog names each restart"

    fresh_lab.run("node-1", f"{ETCDCTL} put /kept overwritten")
    if commit == FIRST:
        user.type("nornir-etcd restore --confirm example --file kept/*.db", workspace)
    else:
        user.type("nornir-etcd backup check --rehearse\nnornir-etcd restore --confirm example", workspace)
    assert value(fresh_lab) == "saved"
