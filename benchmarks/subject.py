"""nornir-etcd as users run it, in a workspace for lab hosts."""

from __future__ import annotations

import os
import shutil
import tempfile
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import yaml

from benchmarks.cost import PATIENCE, SECONDS, measured, run
from benchmarks.figures import MEMBERS, Cost
from nornir_etcd.lab import Lab
from nornir_etcd.lab.inventory import write_inventory
from nornir_etcd.util import yaml_writer

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

_FROM_WHEEL = Path(__file__).parent.parent / ".venv/.wheel/bin/nornir-etcd"
PROGRAM = Path(os.environ.get("BENCH_PROGRAM") or _FROM_WHEEL).absolute()
"""The nornir-etcd executable that is measured. `make bench` installs the default from a wheel of the checkout."""
PYTHON = PROGRAM.with_name("python")


class Subject:
    """nornir-etcd with an inventory of a lab's hosts, in clusters of three.

    Args:
        lab: the hosts.
        directory: its workspace.
        program: the command that starts it.
    """

    def __init__(self, lab: Lab, directory: Path, program: Sequence[str | Path] = (PROGRAM,)) -> None:
        self.lab = lab
        self.directory = directory
        self.program = program
        hosts = {node.name: {"deploy_name": f"cluster-{count // MEMBERS}"} for count, node in enumerate(lab.nodes)}
        write_inventory(lab, directory, hosts=hosts)

    def forget(self) -> None:
        """Remove CA and certificates, as before a first deployment."""
        shutil.rmtree(self.directory / "certs", ignore_errors=True)

    def deploy(self) -> Cost:
        """Create a CA and certificates, and deploy to empty hosts."""
        self.forget()
        return self.run("deploy")

    def deploy_again(self) -> Cost:
        """Deploy to hosts that have everything."""
        return self.run("deploy")

    def verify(self) -> Cost:
        """Run all checks."""
        return self.run("verify")

    def run(self, *words: str, seconds: float = SECONDS) -> Cost:
        """Run nornir-etcd and return the cost.

        Raises:
            RunFailed: the exit code was not 0.
        """
        with measured(self.lab) as cost:
            own = run([*self.program, *words], self.directory, seconds)
            cost.wall = own.wall
            cost.memory = own.memory
        return cost


def be_patient(workspace: Path, hosts: int) -> None:
    """Give a workspace the same timeouts as the other programs, and enough workers for all hosts at once."""
    paths = [workspace / "groups.yaml", workspace / "config.yaml"]
    groups, config = (yaml.safe_load(path.read_text(encoding="utf-8")) for path in paths)
    groups["etcd"].setdefault("data", {}).update(etcd_timeout=PATIENCE, etcd_health_timeout=SECONDS // 2)
    extras = groups["etcd"]["connection_options"]["netmiko"]["extras"]
    extras |= dict.fromkeys(("conn_timeout", "banner_timeout", "auth_timeout"), PATIENCE)
    runner = config["runner"]["options"]
    runner["num_workers"] = max(runner["num_workers"], hosts)
    for path, content in zip(paths, (groups, config), strict=True):
        path.write_text(yaml_writer.document(content), encoding="utf-8")


@contextmanager
def on_new_lab(hosts: int) -> Iterator[Subject]:
    """Create a lab with its images on every host, and a workspace. Other programs put their folders beside it."""
    lab = Lab(f"bench-{os.getpid()}", hosts, preload=True, until_exit=True)
    lab.up()
    try:
        with tempfile.TemporaryDirectory(prefix="bench-") as directory:
            yield Subject(lab, Path(directory, "nornir-etcd"))
    finally:
        lab.down()
