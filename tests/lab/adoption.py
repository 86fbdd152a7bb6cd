"""These helpers run `adopt` on lab hosts, and list what `verify` then finds wrong."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.lab import Lab
    from tests.lab.workspace import Run

OF_THE_ROLE = {"file.mode", "cert.sans", "cert.shared"}
"""The role has one certificate for all hosts, which names none of them, and leaves its key readable by everyone."""


def adopt(lab: Lab, folder: Path, *words: str) -> Run:
    """Type `nornir-etcd adopt` in a folder, for the first host of a lab."""
    target = f"root@{lab.nodes[0].address}"
    process = Workspace(lab, folder).start("adopt", target, "--key", str(lab.key_file), "--yes", *words)
    return Workspace(lab, folder).finish(process)


def wrong(run: Run) -> set[str]:
    """Return the codes of what is neither ok nor an advice, but for what only a busy machine makes slow."""
    return {code for _, code, _ in run.amiss} - {"member.round_trip"}
