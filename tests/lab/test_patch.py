"""runbooks/patch.py and its shorter copy in the manual, with the real apt."""

from __future__ import annotations

import runpy
import sys
from typing import TYPE_CHECKING, Any

import pytest

from nornir_etcd.report.task_output import failure_line
from tests.faults.faults import NODES
from tests.lab import pages
from tests.lab.apt import Apt
from tests.lab.own_runbooks import rebooted, script, services
from tests.lab.workspace import Workspace
from tests.mentions import Mentions
from tests.unit.program import ROOT

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_etcd.lab import Lab

    Command = Callable[[str], Any]

pytestmark = pytest.mark.lab

PATCH = runpy.run_path(str(ROOT / "runbooks" / "patch.py"))
UNATTENDED = 'test "$DEBIAN_FRONTEND $NEEDRESTART_SUSPEND $LC_ALL" = "noninteractive 1 C"'


@pytest.fixture
def apt(etcd_lab: Lab) -> Apt:
    return Apt(etcd_lab, "node-1")


@pytest.fixture
def command(apt: Apt, tmp_path: Path) -> Iterator[Command]:
    """Runs one of the runbook's commands by its name, without a cluster and a reboot."""
    workspace = Workspace(apt.lab, tmp_path)
    workspace.inventory()
    with workspace.nornir().filter(name=apt.node) as nr:
        yield lambda name: nr.run(task=PATCH["when_unlocked"], command=PATCH[name], on_failed=True)[apt.node][0]


def update(command: Command) -> None:
    for name, exit_code in (("REFRESH", 0), ("PENDING", 100), ("INSTALL", 0), ("PENDING", 0)):
        result = command(name)
        assert result.exit_code == exit_code, (name, result.result)


def test_what_is_kept_back_is_named_and_nothing_is_removed(apt: Apt, command: Command) -> None:
    apt.install("tool", "pinned", "gradual", "rival", "victim")
    apt.run("apt-mark hold pinned")
    apt.publish("tool", 2)
    apt.publish("pinned", 2)
    apt.publish("gradual", 2, "Phased-Update-Percentage: 0")
    apt.publish("rival", 2, "Conflicts: victim")
    update(command)
    assert apt.configured() == {"tool": 2, "pinned": 1, "gradual": 1, "rival": 1, "victim": 1}
    assert set(command("PENDING").result.split()) & set(apt.configured()) == {"pinned", "gradual", "rival"}


def test_one_dead_mirror_among_others_is_a_failure(apt: Apt, command: Command) -> None:
    apt.install("tool")
    apt.run("echo 'deb [trusted=yes] http://127.0.0.1:9/ ./' >> /etc/apt/sources.list")
    result = command("REFRESH")
    assert result.failed
    assert failure_line(result.result).startswith("E: Failed to fetch http://127.0.0.1:9/")


@pytest.mark.parametrize("lock", ["lists/lock", "cache/archives/lock", "dpkg/lock-frontend", "dpkg/lock"])
def test_it_waits_for_each_lock(apt: Apt, command: Command, lock: str) -> None:
    apt.install("tool")
    apt.publish("tool", 2)
    apt.lock(lock, 8)
    update(command)
    assert apt.configured() == {"tool": 2}


@pytest.mark.parametrize("fault", ["exit 1", "kill -KILL $PPID"])
def test_a_failed_or_killed_dpkg_is_finished_by_the_next_run(apt: Apt, command: Command, fault: str) -> None:
    apt.install("tool")
    apt.publish("tool", 2, postinst=f"test -e /srv/apt/repaired || {fault}")
    command("REFRESH")
    assert command("INSTALL").failed
    apt.run("touch /srv/apt/repaired")
    update(command)
    assert apt.configured() == {"tool": 2}


def test_a_package_that_cannot_be_configured_is_named_and_replaced_by_its_fix(apt: Apt, command: Command) -> None:
    apt.install("tool", "user")
    apt.publish("tool", 2, postinst="exit 1")
    apt.publish("user", 2, "Depends: tool (>= 2)")
    command("REFRESH")
    for _ in range(2):
        assert failure_line(command("INSTALL").result).startswith("dpkg: error processing package tool ")
    apt.publish("tool", 3)
    update(command)
    assert apt.configured() == {"tool": 3, "user": 2}


def test_an_update_that_ended_between_two_packages_is_finished(apt: Apt, command: Command) -> None:
    apt.install("tool", "library", "other")
    apt.publish("other", 2)
    apt.publish("library", 2)
    apt.publish("tool", 2, "Depends: library (= 2)")
    apt.run("dpkg --unpack /srv/apt/repo/tool_2_all.deb")
    update(command)
    assert apt.configured() == {"tool": 2, "library": 2, "other": 2}


def offer_kernel_and_prompt(apt: Apt) -> dict[str, int]:
    """Publish an update that needs a new package, and one that asks. Return the versions after them."""
    apt.install("linux-image")
    apt.install("tool", conffile="first")
    apt.run("echo mine > /srv/tool.conf")
    apt.publish("linux-image-2", 1)
    apt.publish("linux-image", 2, "Depends: linux-image-2")
    apt.publish("tool", 2, conffile="second", postinst=UNATTENDED)
    return {"linux-image": 2, "linux-image-2": 1, "tool": 2}


def test_only_hosts_with_updates_or_a_due_reboot_get_a_turn(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = services(systemd_lab, tmp_path)
    outdated, due, current = (Apt(systemd_lab, node) for node in NODES)
    expected = offer_kernel_and_prompt(outdated)
    outdated.publish("linux-image-2", 1, postinst="test -e /srv/apt/repaired")
    due.install("tool")
    due.run("touch /run/reboot-required")
    current.install("pinned")
    current.publish("pinned", 2)
    current.run("apt-mark hold pinned")

    first_line = script(workspace, "patch", "--hosts", "node-1", code=3).out.splitlines()[0]
    assert first_line == Mentions('"install updates"', "exit code 100", "dpkg: error processing package linux-image-2")
    outdated.run("test ! -e /run/reboot-required; touch /srv/apt/repaired")
    patched = script(workspace, "patch")
    assert sorted(rebooted(patched)) == ["node-1", "node-2"]
    assert (outdated.configured(), outdated.run("cat /srv/tool.conf")) == (expected, "mine\n")
    assert "pinned" in patched.out
    assert script(workspace, "patch").cluster["outcome"] == "unchanged"


def test_a_new_kernel_or_the_answer_of_dnf_makes_a_reboot_due(apt: Apt) -> None:
    def is_due() -> bool:
        return apt.lab.run(apt.node, PATCH["REBOOT_DUE"], check=False).returncode == 0

    assert not is_due()
    apt.run("mkdir -p /boot && mount -t tmpfs tmpfs /boot")
    try:
        apt.run("touch /boot/config-6.1.0-99; sleep 1")
        assert not is_due()
        apt.run("touch -d 2020-01-01 /boot/vmlinuz-6.1.0-99")  # A package gives its files the time of its build.
        assert is_due()
    finally:
        apt.run("umount /boot")
    for answer, expected in (("Reboot is required to fully utilize these updates.", True), ("Error: no cache", False)):
        apt.lab.node(apt.node).write("/usr/local/bin/needs-restarting", f"#!/bin/sh\necho '{answer}'; exit 1\n", 0o755)
        assert is_due() == expected
    apt.run("rm /usr/local/bin/needs-restarting")


def test_the_copy_in_the_manual_installs_a_kernel_and_answers_prompts(systemd_lab: Lab, tmp_path: Path) -> None:
    workspace = services(systemd_lab, tmp_path)
    apt = Apt(systemd_lab, "node-1")
    expected = offer_kernel_and_prompt(apt)
    (example,) = pages.sections("python/runbooks.md")[""]
    (workspace.directory / "patch.py").write_text(example.text)
    run = workspace.finish(workspace.launch(sys.executable, "patch.py", "--hosts", "node-1"))
    assert run.code == 0, run.out + run.err
    assert (apt.configured(), apt.run("cat /srv/tool.conf")) == (expected, "mine\n")
