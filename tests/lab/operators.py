"""Unix users on a lab host that serves as their controller."""

from __future__ import annotations

import shlex
import sys
import sysconfig
from pathlib import Path
from typing import TYPE_CHECKING

from tests.unit.program import ROOT

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab

CONTROLLER = "node-1"
PROGRAM = "/opt/nornir-etcd/bin/nornir-etcd"


def install(lab: Lab) -> None:
    """Install the program for all users. The host reaches no package index, so it gets those of the tests."""
    mounts = {"/opt/packages": sysconfig.get_path("purelib"), "/opt/source": ROOT}
    lines = [f"mkdir {target} && mount --bind {source} {target}" for target, source in mounts.items()]
    lines += [f"chmod o+x {folder}" for folder in Path(sys.base_prefix).parents if folder == Path("/root")]
    lines += [f"{Path(sys.executable).resolve()} -m venv --without-pip /opt/nornir-etcd"]
    lab.run(CONTROLLER, " && ".join(lines))
    node = lab.node(CONTROLLER)
    packages = f"python{sysconfig.get_python_version()}/site-packages"
    node.write(f"/opt/nornir-etcd/lib/{packages}/tests.pth", "\n".join(mounts))
    node.write(PROGRAM, "#!/opt/nornir-etcd/bin/python\nfrom nornir_etcd.cli.__main__ import main\nmain()\n", 0o755)


class Account:
    """A user on the controller, whose workspace is ~/etcd."""

    def __init__(self, lab: Lab, user: str) -> None:
        self.lab = lab
        self.user = user

    def type(self, commands: str, folder: str = "~/etcd") -> str:
        """Run commands in the workspace, and return their output. The first one that fails fails the test."""
        script = f"PATH=$PATH:/opt/nornir-etcd/bin\ncd {folder}\n{commands}"
        done = self.lab.run(
            CONTROLLER, f"sudo -H -u {self.user} bash -ec {shlex.quote(script)}", check=False, timeout=180
        )
        journal = self.lab.run(CONTROLLER, "journalctl -u 'nornir-etcd-*' || true").stdout if done.returncode else ""
        assert done.returncode == 0, f"{done.stdout}\n{done.stderr}\n{journal}"
        return done.stdout

    def write(self, path: str, text: str) -> None:
        self.type(f"umask 077; printf '%s\\n' {shlex.quote(text)} >{path}")
