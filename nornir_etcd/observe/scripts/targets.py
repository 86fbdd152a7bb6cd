"""Parses the list of a member's listening sockets, which `observe.exposure` then reads without a certificate."""

from nornir_etcd.model.exposure import ExposureTarget
from nornir_etcd.model.observation import Listener
from nornir_etcd.model.targets import listening_targets
from nornir_etcd.observe.scripts import processes
from nornir_etcd.observe.scripts.answer import HostOutput
from nornir_etcd.observe.scripts.listeners import parse_listeners
from nornir_etcd.unknown import Maybe, Unknown

FUNCTIONS = "observe/scripts/targets.sh"


def targets_at(address: str, listeners: Maybe[tuple[Listener, ...]], output: HostOutput) -> tuple[ExposureTarget, ...]:
    """Return the sockets of the process at a member's address; none if it is unclear which process that is."""
    pids = set() if isinstance(listeners, Unknown) else processes.holders_at(address, listeners)
    if len(pids) != 1:
        return ()
    (pid,) = pids
    return tuple(parse_targets(output[f"sockets:{pid}"].stdout))


def parse_targets(text: str) -> list[ExposureTarget]:
    """Parse the sockets in the output of `show_sockets`. Return none for a container with its own network."""
    running = processes.parse_processes(text)
    if len(running) != 1 or running[0].is_published:
        return []
    return listening_targets(parse_listeners(text), None if running[0].problem else running[0].flags)
