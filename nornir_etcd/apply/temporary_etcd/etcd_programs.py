"""Finds the etcd binaries that the user has installed on the controller, which runs no other etcd binaries."""

import os
import re
import shutil
import subprocess
from contextlib import suppress

from nornir_etcd.apply.temporary_etcd.on_controller import Programs
from nornir_etcd.etcd.versions import Version, parse_version
from nornir_etcd.plan.stop_start.base import tools_of

_VERSION_SECONDS = 20.0
_VERSION_LINE = r"(?m)^(?:etcd|etcdutl|etcdctl) [Vv]ersion: (\S+)"


def installed_programs(version: Version) -> Programs | None:
    """Find etcd and its restore tool in PATH. Return None unless both belong to the release series of `version`."""
    etcd = shutil.which("etcd")
    if etcd is None or not _has_release_series([etcd, "--version"], version):
        return None
    tools = filter(None, map(shutil.which, tools_of(version)))
    return next((Programs((etcd,), (tool,)) for tool in tools if _has_release_series([tool, "version"], version)), None)


def _has_release_series(command: list[str], version: Version) -> bool:
    """Run a binary's version command, and return whether it reports the release series of `version`."""
    environment = {"PATH": os.environ.get("PATH", os.defpath), "ETCDCTL_API": "3"}
    with suppress(OSError, subprocess.TimeoutExpired, ValueError):
        completed = subprocess.run(  # noqa: S603 - the user's own program
            command, capture_output=True, timeout=_VERSION_SECONDS, check=False, env=environment
        )
        release = re.search(_VERSION_LINE, completed.stdout.decode(errors="replace"))
        return release is not None and parse_version(release[1]).line == version.line
    return False
