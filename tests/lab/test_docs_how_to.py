"""The commands of the start page and of the pages for tasks, typed on lab hosts."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest
import yaml

from nornir_etcd.lab.reset import wipe_hosts
from tests.contract.registries import registry
from tests.lab import pages
from tests.lab.databases import fill, is_repaired
from tests.lab.releases import FORMER, LATER, NEEDS_UPGRADE
from tests.lab.runs import WAIVERS
from tests.lab.saved_images import save_image
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

IN_THE_LAB = {
    "master-": "node-",
    "3.5.37-0": LATER,
    "rotate-ca": "rotate-ca --set etcd_ca=dedicated",
    "init . --yes": "init copy && cd copy && nornir-etcd init . --yes",
}
SETTINGS = {"etcd_waivers": WAIVERS, "etcd_restarts_warning": 20, "etcd_quota_backend_bytes": 16 * 2**20}

ON_A_HEALTHY_CLUSTER = [
    ("how-to/prepare-hosts.md", ""),
    ("how-to/verify.md", ""),
    ("how-to/verify.md", "Select checks"),
    ("how-to/verify.md", "Compare the members' data"),
    ("how-to/verify.md", "Audit"),
    ("how-to/verify.md", "Compare two runs"),
    ("how-to/backup.md", ""),
    ("how-to/encryption.md", ""),
    ("how-to/renew-certificates.md", ""),
    ("how-to/replace-ca.md", "Rotate"),
    ("how-to/members.md", ""),
    ("how-to/maintain.md", ""),
    ("how-to/maintain.md", "Leaders"),
    ("how-to/usage.md", ""),
    ("incidents/slow.md", ""),
    ("how-to/monitor.md", "With Prometheus"),
    ("how-to/monitor.md", "With Nagios or Icinga"),
    ("how-to/fleets.md", ""),
    ("how-to/fleets.md", "Get results as they come"),
    ("how-to/workers.md", "More cores"),
    ("how-to/airgap.md", "List the images"),
    ("how-to/airgap.md", "Or load them into the hosts"),
    ("how-to/update.md", ""),
    ("how-to/upgrade.md", ""),
]
"""Pages and their sections, in the order in which they are typed."""
CREATE = ("start.md", "Create a cluster")
PUSH = ("how-to/airgap.md", "Push them to a registry")
FULL = ("incidents/full-database.md", "The alarm NOSPACE")

ELSEWHERE = {
    ("start.md", "Install"): "test_install.py",
    ("start.md", "Adopt a cluster"): "test_adopt.py",
    ("how-to/airgap.md", "Bring the program"): "test_install.py",
    ("how-to/apiservers.md", ""): "test_apiserver.py",
    ("how-to/from-the-role.md", "Take over the cluster"): "test_change_over.py",
    ("how-to/from-the-role.md", "Go back"): "test_change_over.py",
    ("how-to/reboot.md", "kured"): "test_safe_to_stop.py",
    ("how-to/schedule.md", "Passwords"): "test_docs_schedule.py",
    ("how-to/schedule.md", "Prepare"): "test_docs_schedule.py",
    ("how-to/schedule.md", "With systemd"): "test_docs_schedule.py",
    ("how-to/schedule.md", "With cron"): "test_docs_schedule.py",
    ("how-to/schedule.md", "Every night"): "test_docs_schedule.py",
    ("how-to/team.md", "Put the workspace into Git"): "test_docs_team.py",
    ("how-to/team.md", "Work from a clone"): "test_docs_team.py",
    ("how-to/team.md", "Let a colleague sign"): "test_docs_team.py",
    ("how-to/team.md", "Review an upgrade"): "test_docs_team.py",
    ("how-to/team.md", "See what happened"): "test_docs_team.py",
    ("incidents/expired-certificates.md", ""): "test_certs_life.py",
    ("incidents/expired-certificates.md", "The CA has expired"): "../faults/test_remedies.py",
    ("incidents/slow.md", "Move the data to its own disk"): "test_own_disk.py",
    ("incidents/undelete.md", ""): "../kubernetes/test_undelete.py",
    ("incidents/undelete.md", "Single objects, and files"): "../kubernetes/test_undelete.py",
}
"""Sections whose commands another file runs."""
NOT_TYPED = {
    ("start.md", "Try it in the lab"): "it creates a lab of its own",
    ("how-to/airgap.md", "Bring the images"): "needs the internet",
    ("how-to/ansible.md", "Create a workspace from it"): "needs your inventory; see the contract tests of Ansible",
    ("how-to/monitor.md", "From inside Kubernetes"): "needs a network for Pods",
    ("how-to/reboot.md", "kubectl drain"): "needs a network for Pods",
    ("how-to/without-tls.md", "Without an inventory"): "needs three kinds of clusters; see test_without_tls.py",
    ("how-to/workers.md", "More machines"): "needs several machines; see tests/dask_cluster.py",
    ("incidents/not-answering.md", "etcd's authentication is on"): "see test_users.py",
    ("incidents/slow.md", "Find the user behind an API server"): "needs an API server with an audit log",
}
"""Sections that no test types as they stand, with the reason."""

MOTD = '''\
from nornir_etcd import Run, runbook
from nornir_etcd.cli import script
from nornir_etcd.tasks import put_file


@runbook
def motd(run: Run) -> None:
    """Warn users who log in."""
    run.on_all_hosts(task=put_file, path="/etc/motd", text="This host runs etcd.\\n")


if __name__ == "__main__":
    script(motd)
'''
"""A runbook that writes a file with `put_file`."""


def play(section: tuple[str, str], directory: Path) -> str:
    page, title = section
    return pages.play(pages.sections(page)[title], directory, IN_THE_LAB)


@pytest.fixture(scope="module")
def workspace(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Workspace:
    """A healthy cluster that can be upgraded, and the archive of its image."""
    made = Workspace(wipe_hosts(lab), tmp_path_factory.mktemp("workspace"))
    made.inventory(data={**SETTINGS, "etcd_version": FORMER})
    made.deployed()
    (made.directory / "images").mkdir()
    save_image(FORMER, f"registry.k8s.io/etcd:{FORMER}", made.directory / "images")
    return made


def test_every_section_with_commands_is_typed_or_has_its_reason() -> None:
    names = ["start.md", *(str(path.relative_to(pages.DOCS)) for path in pages.DOCS.glob("*/*.md"))]
    with_commands = {
        (name, title)
        for name in names
        if not name.startswith(("reference/", "project/")) and name != "incidents/disaster.md"  # typed whole
        for title, blocks in pages.sections(name).items()
        if any(block.language == "sh" for block in blocks)
    }
    assert with_commands == {*ON_A_HEALTHY_CLUSTER, CREATE, PUSH, FULL, *ELSEWHERE, *NOT_TYPED}


@NEEDS_UPGRADE
def test_the_pages_work_one_after_the_other(workspace: Workspace) -> None:
    for section in ON_A_HEALTHY_CLUSTER:
        play(section, workspace.directory)
    workspace.inventory(data={**SETTINGS, "etcd_version": LATER})
    assert {member["version"] for member in workspace.verify().cluster["members"]} == {LATER.partition("-")[0]}

    fill(workspace.lab)
    play(FULL, workspace.directory)
    assert is_repaired(workspace.lab)


def test_the_runbook_that_writes_a_file_shows_its_diff_and_changes_it_once(workspace: Workspace) -> None:
    (workspace.directory / "motd.py").write_text(MOTD)

    def run(options: str = "") -> str:
        return pages.play([pages.Block("sh", f"python motd.py {options}")], workspace.directory)

    assert "+This host runs etcd." in run("--dry-run -v")
    assert "etcd" not in workspace.lab.run("node-1", "cat /etc/motd", check=False).stdout
    assert run().startswith("example CHANGED")
    assert workspace.lab.run("node-3", "cat /etc/motd").stdout == "This host runs etcd.\n"
    assert re.search(r"unchanged(?: [\d.]+ s)? +put_file +all members", run())  # a step that is slow shows its time


def test_the_start_page_alone_leads_to_a_running_cluster(
    systemd_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A registry on this machine stands for registry.k8s.io. The page for sites without internet fills it."""
    init, hosts, settings, *deploy, on_host = pages.sections(CREATE[0])[CREATE[1]]
    pages.play([init], tmp_path)
    directory = tmp_path / "etcd"
    addresses = {f"10.0.0.{number}": node.address for number, node in enumerate(systemd_lab.nodes, 1)}
    (directory / "inventory/hosts.yaml").write_text(pages.replaced(hosts.text, addresses))
    (directory / "images").mkdir()
    save_image(LATER, f"registry.k8s.io/etcd:{LATER}", directory / "images")
    with registry(tmp_path / "registry") as server:
        groups = yaml.safe_load((directory / "inventory/groups.yaml").read_text())
        groups["etcd"]["connection_options"]["netmiko"]["extras"]["key_file"] = str(systemd_lab.key_file)
        groups["etcd"]["data"] |= yaml.safe_load(settings.text.replace("registry.k8s.io", server.address))
        groups["etcd"]["data"] |= {"etcd_version": LATER, "etcd_waivers": WAIVERS}
        (directory / "inventory/groups.yaml").write_text(yaml.safe_dump(groups))
        pages.play(pages.sections(PUSH[0])[PUSH[1]], directory, {"registry-ca.pem": str(server.ca)})
        monkeypatch.setenv("SSL_CERT_FILE", str(server.ca))
        monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
        pages.play(deploy, directory, {"hosts trust": "hosts trust --yes"})
    assert systemd_lab.run("node-1", on_host.text).stdout.count("started") == 3
    assert systemd_lab.run("node-1", "systemctl is-active etcd").stdout == "active\n"
