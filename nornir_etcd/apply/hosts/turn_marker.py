"""The file which shows that a runbook has changed a host's member, and that the user's tasks have not passed since.

It is on the host so that every copy of the workspace sees it, and it survives a reboot.
"""

from collections.abc import Sequence
from shlex import quote
from urllib.parse import quote as percent_encode

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, read_or_unknown

TURN_MARKERS = "/var/lib/nornir-etcd-turns"
_SCRIPT_SECONDS = 60.0


def marker_path(cluster: str, function: str, command: str) -> str:
    """Return the marker of a runbook's loop over a command's plan. A host may have members of several clusters."""
    return f"{TURN_MARKERS}/{percent_encode(f'{cluster}+{function}+{command}', safe='+')}"


def write_turn_marker(nr: Nornir, host: str, path: str) -> None:
    """Create a marker, so that it also survives a loss of power."""
    _run(nr, host, f"mkdir -p {TURN_MARKERS} && : >{quote(path)} && sync {quote(path)} {TURN_MARKERS}", f"write {path}")


def remove_turn_marker(nr: Nornir, host: str, path: str) -> None:
    """Remove a marker, if it exists."""
    _run(nr, host, f"rm -f {quote(path)}", f"remove {path}")


def read_turn_markers(nr: Nornir, hosts: Sequence[str], path: str) -> dict[str, Maybe[bool]]:
    """Return whether each host has a marker."""

    def read_turn_marker(task: Task) -> Maybe[bool]:
        script = f"[ ! -e {quote(path)} ] || echo found"
        return read_or_unknown(lambda: bool(_run(nr, task.host.name, script, f"look for {path}")))

    return run_on_hosts(nr, read_turn_marker, hosts=hosts)


def _run(nr: Nornir, name: str, script: str, purpose: str) -> bytes:
    return run_script(nr.inventory.hosts[name], nr.config, script, deadline=_SCRIPT_SECONDS, purpose=purpose).stdout
