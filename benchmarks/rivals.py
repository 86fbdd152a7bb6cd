"""Runs ansible-core and pyinfra on a lab's hosts. Their playbooks are in playbooks/."""

from __future__ import annotations

import json
import os
import shutil
import signal
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from benchmarks.cost import PATIENCE, measured, processes, run
from benchmarks.floor import AWAIT, LOOK, MANIFEST, PKI

if TYPE_CHECKING:
    from benchmarks.figures import Cost
    from nornir_etcd.lab import Lab

PLAYBOOKS = Path(__file__).parent / "playbooks"
BIN = Path(__file__).parent.parent / ".venv/.bench/bin"
"""The folder with the rivals' executables, which `make bench` installs from requirements.lock."""
FILES = (f"{PKI[1:]}/ca.pem", f"{PKI[1:]}/etcd.pem", f"{PKI[1:]}/etcd-key.pem", MANIFEST)
VARIABLES = {"pki": PKI, "manifest": f"/{MANIFEST}", "await_health": AWAIT, "read_member": LOOK}
ANSIBLE_CFG = """\
[defaults]
inventory = inventory.json
home = {directory}
forks = {forks}
timeout = {timeout}
interpreter_python = {python}

[ssh_connection]
pipelining = true
control_path_dir = {directory}
ssh_args = -F none -o ControlMaster=auto -o ControlPersist=300s -o KexAlgorithms=curve25519-sha256
    -o IdentitiesOnly=yes -o StrictHostKeyChecking=yes -o UserKnownHostsFile={known_hosts}
"""


class Rival:
    """A program that nornir-etcd is compared with. It deploys by copying the files that nornir-etcd has made.

    Args:
        lab: the hosts.
        directory: its workspace, which does not exist yet.
    """

    def __init__(self, lab: Lab, directory: Path) -> None:
        self.lab = lab
        self.directory = shutil.copytree(PLAYBOOKS, directory)
        for name, content in self._inventory().items():
            (directory / name).write_text(content, encoding="utf-8")

    def keep_files(self) -> None:
        """Store the current certificates and manifests of the hosts, for `deploy` to copy."""
        for node in self.lab.nodes:
            root = node.root()
            folder = self.directory / "files" / node.name
            folder.mkdir(parents=True, exist_ok=True)
            for path in FILES:
                shutil.copy(root / path, folder)

    def deploy(self) -> Cost:
        """Copy the files that differ, and wait until every member is healthy."""
        return self._run("deploy")

    deploy_again = deploy

    def verify(self) -> Cost:
        """Read the members."""
        return self._run("verify")

    def command(self, playbook: str) -> list[str]:
        """Return the command line for `deploy` or `verify`."""
        raise NotImplementedError

    def _inventory(self) -> dict[str, str]:
        """Return the files that describe the lab, by name."""
        raise NotImplementedError

    def _close(self) -> float:
        """End the processes that a run has left, and return their CPU seconds."""
        return 0.0

    def _run(self, playbook: str) -> Cost:
        with measured(self.lab) as cost:
            try:
                own = run(self.command(playbook), self.directory)
            finally:
                cost.cpu = self._close()
            cost.wall = own.wall
            cost.memory = own.memory
        return cost


class Ansible(Rival):
    """ansible-playbook with pipelining, one SSH master for each host, and a fork for each host."""

    def command(self, playbook: str) -> list[str]:
        """Return the command line for `deploy` or `verify`."""
        return [str(BIN / "ansible-playbook"), f"{playbook}.yaml"]

    def _inventory(self) -> dict[str, str]:
        hosts = {node.name: {"ansible_host": node.address} for node in self.lab.nodes}
        login = {"ansible_user": "root", "ansible_ssh_private_key_file": str(self.lab.key_file)}
        python = shutil.which("/usr/bin/python3") or sys.executable  # Lab hosts have this machine's programs.
        lab = {"forks": len(hosts), "known_hosts": self.lab.known_hosts, "python": python}
        return {
            "inventory.json": json.dumps({"etcd": {"hosts": hosts, "vars": login | VARIABLES}}),
            "ansible.cfg": ANSIBLE_CFG.format(directory=self.directory, timeout=PATIENCE, **lab),
        }

    def _close(self) -> float:
        """End the SSH masters, so that the next run logs in again, and return their CPU seconds.

        The masters have detached from their parents, so they are found by the socket path in their command lines.
        """
        cpu = 0.0
        for process in processes():
            with suppress(OSError):  # The process has exited.
                if Path(f"/proc/{process.pid}/cmdline").read_bytes().startswith(f"ssh: {self.directory}/".encode()):
                    cpu += process.cpu
                    os.kill(process.pid, signal.SIGTERM)
        return cpu


class Pyinfra(Rival):
    """pyinfra on all hosts at once, without the pass that shows the changes first."""

    def command(self, playbook: str) -> list[str]:
        """Return the command line for `deploy` or `verify`."""
        return [str(BIN / "pyinfra"), "--yes", "--parallel", str(self.lab.hosts), "inventory.py", f"{playbook}.py"]

    def _inventory(self) -> dict[str, str]:
        hosts = [(node.name, {"ssh_hostname": node.address}) for node in self.lab.nodes]
        login = {
            "ssh_user": "root",
            "ssh_key": str(self.lab.key_file),
            "ssh_config_file": os.devnull,
            "ssh_known_hosts_file": str(self.lab.known_hosts),
            "ssh_strict_host_key_checking": "yes",
            "ssh_paramiko_connect_kwargs": dict.fromkeys(("timeout", "banner_timeout", "auth_timeout"), PATIENCE),
        }
        return {"inventory.py": f"etcd = {(hosts, login | VARIABLES)!r}\n"}
