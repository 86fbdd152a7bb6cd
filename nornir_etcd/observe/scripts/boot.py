"""The part of the script that reads what starts at boot, and the parser for its output."""

import re

from nornir_etcd.model.machine import Boot, Starter
from nornir_etcd.model.paths import Layout
from nornir_etcd.observe.scripts.answer import HostOutput
from nornir_etcd.observe.scripts.daemons import parse_kubelet, parse_runtime
from nornir_etcd.observe.scripts.mounts import parse_disks
from nornir_etcd.unknown import Maybe, Unknown
from nornir_etcd.util.shell_scripts import load_scripts, shell_call

FUNCTIONS = "observe/scripts/starter.sh"
_TICKS_PER_SECOND = 100
"""The unit of a process's start time, field 22 in proc_pid_stat(5), on all architectures that etcd supports."""


def boot_script(paths: Layout) -> str:
    """Return the shell function `read_boot`, which prints what the host would mount and start at its next boot."""
    units = paths.deploy_mode.boot_units
    files = [FUNCTIONS, "observe/scripts/boot.sh"]
    calls = [shell_call("part boot boot", *units), "part disks disks"]
    if daemon := units[1:]:
        files.append("observe/scripts/daemons.sh")
        calls += [shell_call("part kubelet next_kubelet", units[0]), shell_call("part daemon next_runtime", *daemon)]
    return f"{load_scripts(*files)}\nread_boot() {{ {'; '.join(calls)}; }}"


def parse_boot(output: HostOutput) -> Maybe[Boot]:
    """Parse the output of the shell function `read_boot`."""
    text = output.read("boot", str, "the start at boot")
    if isinstance(text, Unknown):
        return text
    kubelet = output["kubelet"].stdout
    daemon = output["daemon"].stdout
    file_system = re.search(r"(?m)^data (\S+)", text)
    has_systemd = "systemd" in text.splitlines()
    return Boot(
        starters=parse_starters(f"{text}\n{kubelet}\n{daemon}") if has_systemd else None,
        file_system=file_system[1] if file_system else "",
        disks=parse_disks(output["disks"].stdout, output["above"].stdout),
        kubelet=parse_kubelet(kubelet) if kubelet else None,
        runtime=parse_runtime(daemon, output["images"].stdout) if daemon else None,
        booted=_boot_time(text),
    )


def _boot_time(text: str) -> float:
    """Return when init was started. On a host that is a container, that is later than the kernel's start."""
    times = re.search(r"(?m)^btime (\d{1,12})\n1 \(.{0,64}\)(?: \S+){19} (\d{1,15}) ", text)
    return int(times[1]) + int(times[2]) / _TICKS_PER_SECOND if times else 0.0


def parse_starters(text: str) -> tuple[Starter, ...]:
    """Parse the output of the shell function `starter`: the state of each unit, and whether it starts at boot."""
    rows = re.findall(r"(?m)^starter (\S+)\|([a-z-]*)\|(yes|no)$", text)
    return tuple(Starter(unit, state, starts == "yes") for unit, state, starts in rows)
