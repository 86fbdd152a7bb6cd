"""These helpers provide the files of a small workspace, and run `nornir-etcd backup` in it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.unit.program import PROGRAM, run

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.program import Done

CONFIG = """
inventory:
  plugin: SimpleInventory
  options: {host_file: hosts.yaml, group_file: groups.yaml}
logging: {enabled: false}
"""
HOSTS = "node-1: {hostname: 127.0.0.1, port: 1, groups: [etcd], data: {deploy_name: east, etcd_address: 192.0.2.11}}\n"
LAST: tuple[str, ...] = ("--set", "etcd_backup_keep_last=1", "--set", "etcd_backup_keep_hourly=0")
LAST += ("--set", "etcd_backup_keep_daily=0", "--set", "etcd_backup_keep_weekly=0")


def backup(workspace: Path, *words: str) -> Done:
    return run(PROGRAM, "backup", *words, cwd=workspace)
