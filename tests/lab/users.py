"""These helpers create users with different login shells and sudo rules on lab hosts."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING, Any

import yaml

from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from tests.lab.workspace import Run

NODES = ("node-1", "node-2", "node-3")
USER = "operator-1"
PASSWORD = "Ünd so-weiter 'NOT SHOWN' $(exit)"  # noqa: S105 - the point of the tests
HOME = f"/opt/{USER}"
SHELLS = {"node-1": "zsh", "node-2": "fish", "node-3": "tcsh"}
NOISY = {"zsh": ".zshenv", "fish": ".config/fish/config.fish", "tcsh": ".tcshrc", "bash": ".bashrc", "dash": ".profile"}


class Users:
    """A user on every host of the lab, and what is done to it."""

    def __init__(self, workspace: Workspace) -> None:
        self.workspace = workspace
        self.lab = workspace.lab
        self.key = self.lab.key_file

    def add(self, node: str, *, shell: str = "dash", sudo: str = "NOPASSWD: ALL") -> None:
        """Add the user, its key and its rule in sudoers; its start-up file prints, and sets a wide umask."""
        path = shutil.which(shell)
        public = self.key.with_suffix(".pub").read_text()
        noise = f"{HOME}/{NOISY[shell]}"
        rule = f"{USER} ALL=(ALL) {sudo}" if sudo else ""
        self.lab.run(
            node,
            f"useradd -m -d {HOME} -s {path} {USER} && mkdir -p -m 700 {HOME}/.ssh && mkdir -p $(dirname {noise})\n"
            f"chpasswd <<'END'\n{USER}:{PASSWORD}\nEND\n"
            f"cat >{HOME}/.ssh/authorized_keys <<'END'\n{public}END\n"
            f"printf 'echo Welcome to the machine\\numask 0\\n' >{noise}; chown -R {USER} {HOME}\n"
            f"echo '{rule}' >/etc/sudoers.d/lab; chmod 440 /etc/sudoers.d/lab",
        )

    def remove(self, node: str) -> None:
        self.lab.run(node, f"rm -f /etc/sudoers.d/lab; userdel -r {USER} 2>/dev/null || true", check=False)

    def inventory(self, hosts: dict[str, dict[str, Any]] | None = None, **extras: Any) -> None:
        """Write an inventory in which the user logs in; `hosts` changes the extras of single ones."""
        self.workspace.inventory()
        path = self.workspace.directory / "hosts.yaml"
        found = yaml.safe_load(path.read_text())
        for name, host in found.items():
            own = extras | (hosts or {}).get(name, {})
            host["username"] = own.pop("username", USER)
            host["data"] = own.pop("data", {})
            host["connection_options"] = {"netmiko": {"extras": own}}
            if "port" in own:
                host["port"] = own.pop("port")
            if "password" in own:
                host["password"] = own.pop("password")
        path.write_text(yaml.safe_dump(found))

    def told(self, run: Run) -> str:
        """Everything that a run has told anyone."""
        files = ("nornir.log", "report.json")
        return run.out + run.err + "".join((self.workspace.directory / name).read_text() for name in files)
