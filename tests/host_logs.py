"""Keeps the logs of a failed test's hosts. The next test wipes them, and a failure may not come again."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from nornir_etcd.lab import Lab
from nornir_etcd.lab.machine import LabError

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

READ_LOGS = """
tail -n 3000 /var/log/kubelet.log /var/log/containerd.log /var/log/pods/*/*/*.log
journalctl --no-pager --output short-iso-precise --lines 3000
"""


def save_host_logs(fixtures: Iterable[object], folder: Path) -> None:
    """Write a file for each host of the labs that the fixtures are or have. A host that is off gets none."""
    labs = {lab.name: lab for fixture in fixtures if isinstance(lab := getattr(fixture, "lab", fixture), Lab)}
    for lab in labs.values():
        for node in lab.nodes:
            with suppress(LabError):
                logs = lab.run(node.name, READ_LOGS, check=False, timeout=10).stdout
                (folder / f"{lab.name}-{node.name}.log").write_text(logs, encoding="utf-8")
