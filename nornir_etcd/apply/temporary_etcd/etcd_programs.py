"""Finds the programs of etcd that the user has installed on this machine. No others are run here."""

import os
import re
import shutil
import subprocess
from contextlib import suppress

from nornir_etcd.apply.temporary_etcd.on_controller import Programs
from nornir_etcd.etcd.versions import Version, parse_version
from nornir_etcd.plan.stop_start.base import tools_of

_VERSION_SECONDS = 20.0
_RELEASE = r"(?m)^(?:etcd|etcdutl|etcdctl) [Vv]ersion: (\S+)"


def installed_programs(version: Version) -> Programs | None:
    """Return the programs in PATH, if they are of this minor release."""
    etcd = shutil.which("etcd")
    if etcd is None or not _is_of_release([etcd, "--version"], version):
        return None
    tools = filter(None, map(shutil.which, tools_of(version)))
    return next((Programs((etcd,), (tool,)) for tool in tools if _is_of_release([tool, "version"], version)), None)


def _is_of_release(command: list[str], version: Version) -> bool:
    """Whether a program runs on this machine and has the same minor release."""
    environment = {"PATH": os.environ.get("PATH", os.defpath), "ETCDCTL_API": "3"}
    with suppress(OSError, subprocess.TimeoutExpired, ValueError):
        completed = subprocess.run(  # noqa: S603 - the user's own program
            command, capture_output=True, timeout=_VERSION_SECONDS, check=False, env=environment
        )
        release = re.search(_RELEASE, completed.stdout.decode(errors="replace"))
        return release is not None and parse_version(release[1]).line == version.line
    return False
