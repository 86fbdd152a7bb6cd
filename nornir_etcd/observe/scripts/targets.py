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
    running = (process for process in processes.parse_processes(output["processes"].stdout) if process.pid == pid)
    process = next(running, None)
    return tuple(parse_targets(output[f"sockets:{pid}"].stdout, process)) if process else ()


def parse_targets(text: str, process: processes.ObservedProcess) -> list[ExposureTarget]:
    """Parse the output of `sockets_of` for a process. Return none for a container with its own network."""
    if process.is_published:
        return []
    return listening_targets(parse_listeners(text), None if process.problem else process.flags)
