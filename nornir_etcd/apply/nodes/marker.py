"""The file on a host that names the runbook which may have left the host's node cordoned.

It is written before the cordon and removed after the uncordon. Only the node itself shows who has cordoned it. The file
shows that the node must be read, so that other runs need neither kubectl nor an API server.
"""

from collections.abc import Sequence
from shlex import quote

from nornir.core import Nornir
from nornir.core.task import Task

from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, read_or_unknown

MARKER = "/var/lib/nornir-etcd-cordon"
_SCRIPT_SECONDS = 60.0


def write_marker(nr: Nornir, host: str, runbook: str) -> None:
    """Write the file, so that it also survives a loss of power."""
    _run(nr, host, f"printf %s {quote(runbook)} | dd of={MARKER} conv=fsync", "write")


def remove_marker(nr: Nornir, host: str, runbook: str) -> None:
    """Remove the file, unless it is that of another runbook."""
    _run(nr, host, f'[ "$(cat {MARKER})" != {quote(runbook)} ] || rm {MARKER}', "remove")


def read_markers(nr: Nornir, hosts: Sequence[str]) -> dict[str, Maybe[str]]:
    """Return the runbook that each host's file names; empty if it has no such file."""

    def read_cordon_marker(task: Task) -> Maybe[str]:
        return read_or_unknown(lambda: _run(nr, task.host.name, f"[ ! -e {MARKER} ] || head -c 255 {MARKER}", "read"))

    return run_on_hosts(nr, read_cordon_marker, hosts=hosts)


def _run(nr: Nornir, name: str, script: str, verb: str) -> str:
    host = nr.inventory.hosts[name]
    completed = run_script(host, nr.config, script, deadline=_SCRIPT_SECONDS, purpose=f"{verb} {MARKER}")
    return completed.stdout.decode(errors="replace").strip()
