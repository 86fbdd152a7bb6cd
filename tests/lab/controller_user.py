"""A user of a controller who has nothing of the source tree or of its environment, and installs the package."""

from __future__ import annotations

import os
import shlex
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from tests.lab import pages
from tests.unit.repository import git

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    Place = Callable[..., list[str]]
    """Returns the command by which another is run in a network namespace."""

ENVIRONMENT = "~/.venvs/nornir-etcd"
"""Where the pages install it."""
OF_PIP = (".config/pip", ".pip", ".cache/pip")
"""How pip finds this machine's index, and what it has downloaded."""
COLLECT_WHEELS, INSTALL_WHEELS = pages.sections("how-to/airgap.md")["Bring the program"]


def without_routes(*argv: str) -> list[str]:
    """Return the command by which another is run in a new network namespace, which has no interface that is up."""
    return ["unshare", "--net", *argv]


class User:
    """A home directory, and a shell in which the user's own environment is active as soon as it exists."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.environment = home / ENVIRONMENT.removeprefix("~/")
        (home / "bin").mkdir(parents=True)
        (home / "bin/python3").symlink_to(Path(sys.executable).resolve())
        self.variables = {"HOME": str(home), "PATH": f"{home}/bin:/usr/sbin:/sbin:{os.defpath}", "COLUMNS": "200"}
        for name in OF_PIP:
            if (Path.home() / name).exists():
                (home / name).parent.mkdir(exist_ok=True)
                (home / name).symlink_to(Path.home() / name)

    def play(
        self,
        blocks: Iterable[pages.Block],
        directory: Path,
        replacements: Mapping[str, str] = {},
        place: Place | None = None,
    ) -> str:
        """Type blocks as `pages.play` does. In a `place`, pip has no configuration, which could name other wheels."""
        typed = [
            block._replace(text=self._command(pages.replaced(block.text, replacements), place))
            if block.language == "sh"
            else block
            for block in blocks
        ]
        return pages.play(typed, directory)

    def type(self, commands: str, directory: Path, place: Place | None = None) -> str:
        """Type commands, which must succeed, and return what they have printed."""
        return self.play([pages.Block("sh", commands)], directory, place=place)

    def _command(self, commands: str, place: Place | None) -> str:
        activate = f"{ENVIRONMENT}/bin/activate"
        # With `exit`, bash does not replace itself with the last command, which may look for its shell.
        script = f"[ ! -e {activate} ] || . {activate}\n{commands}\nexit"
        variables = [f"{name}={value}" for name, value in self.variables.items()]
        argv = [*variables, "bash", "-eu", "-o", "pipefail", "-c", script]
        if place:
            return shlex.join(place("env", "--ignore-environment", f"PIP_CONFIG_FILE={os.devnull}", *argv))
        unset = [f"--unset={name}" for name in os.environ if name.startswith(("PYTHON", "VIRTUAL_ENV", "XDG_DATA"))]
        return shlex.join(["env", *unset, *argv])


def collect_wheels(url: str, folder: Path) -> Path:
    """Return the folder of wheels that the page for sites without internet access collects from a repository."""
    user = User(folder / "home")
    git(folder, "clone", "--quiet", url, "clone")
    user.type(f"python3 -m venv {ENVIRONMENT}", folder)
    user.play([COLLECT_WHEELS], folder / "clone")
    return (folder / "clone/wheels").rename(folder / "wheels")
