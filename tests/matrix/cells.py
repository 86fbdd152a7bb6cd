"""The cells of the matrix: a kind of cluster, a command that changes something, and what the controller knows."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Any, NamedTuple

from tests.matrix.clusters import KINDS

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab

RUNS = 5
"""How often a command is run: one that failed three times has done damage at the fourth."""

COMMANDS = {
    "deploy": ["deploy"],
    "deploy-flag": ["deploy --set etcd_snapshot_count=5000"],
    "deploy-more": ["deploy --set etcd_quota_backend_bytes=4294967296 --set etcd_extra_sans=[etcd.example.com]"],
    "certs": ["certs"],
    "certs-renew": ["certs renew --force"],
    "certs-rotate-ca": [
        "certs rotate-ca --set etcd_ca=dedicated",
        "certs rotate-ca --set etcd_ca=dedicated --clients-trust-new",
        "certs rotate-ca --set etcd_ca=dedicated --clients-trust-new --clients-use-new",
    ],
    "upgrade": ["upgrade --to {later}"],
    "members-apply": ["members apply --yes"],
}
"""The command lines of each run; the last one holds for all that follow."""

SETTINGS = ("right", "none", "runtime", "data", "address")
"""What the controller knows: all that is right; the hosts' addresses alone; or all but one thing, which is wrong."""


class Cell(NamedTuple):
    """A square of the matrix: names of KINDS, COMMANDS and SETTINGS."""

    kind: str
    command: str
    settings: str

    def __str__(self) -> str:
        return "-".join(self)

    def words(self, run: int, later: str) -> list[str]:
        """Return the command line of a run, counted from 0; `later` is a release to upgrade to."""
        lines = COMMANDS[self.command]
        return lines[min(run, len(lines) - 1)].format(later=later).split()

    def inventory(self, lab: Lab) -> dict[str, Any]:
        """Return the arguments of Workspace.inventory."""
        kind = KINDS[self.kind]
        data = {"etcd_timeout": 5} | ({} if self.settings == "none" else kind.settings)
        if self.settings == "data":
            data["etcd_data_dir"] = "/var/lib/etcd-other"
        docker = kind.docker != (self.settings == "runtime") and self.settings != "none"
        hosts = {node.name: {"container_runtime": "docker" if docker else "containerd"} for node in lab.nodes}
        if self.settings == "address":
            for node in lab.nodes:
                hosts[node.name]["etcd_address"] = f"{node.address}1"  # 10.77.0.111 for 10.77.0.11: nobody has it
        return {"data": data, "hosts": hosts}


CELLS = [Cell(kind, command, settings) for kind in KINDS for settings in SETTINGS for command in COMMANDS]
PAIRWISE = [
    cell
    for cell in CELLS
    if cell.settings == SETTINGS[([*KINDS].index(cell.kind) + [*COMMANDS].index(cell.command)) % len(SETTINGS)]
]
"""Each kind with each command. The settings take turns, so that every kind and every command meets all of them."""
CHOSEN = CELLS if os.environ.get("MATRIX") == "all" else PAIRWISE
