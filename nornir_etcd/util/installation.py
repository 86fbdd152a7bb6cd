"""The commands with which users set up what is missing: a package beside this one, or a workspace.

After an installation with pipx or uv, the `pip` on the user's PATH belongs to another Python.
"""

import shlex
import sys
from pathlib import Path

NEW_WORKSPACE_REMEDY = (
    "create one with `nornir-etcd init DIR` (new cluster) or `nornir-etcd adopt HOST` (running cluster)"
)


def install_command(package: str) -> str:
    """Return the shell command that installs a package so that this program can import it."""
    environment = Path(sys.prefix)
    if (environment / "pipx_metadata.json").exists():
        return shlex.join(["pipx", "inject", environment.name, package])
    if (environment / "uv-receipt.toml").exists():
        # `uv tool install --with` would need the program's source again, and would drop packages added earlier.
        return shlex.join(["uv", "pip", "install", "--python", str(environment), package])
    return shlex.join([sys.executable, "-m", "pip", "install", package])
