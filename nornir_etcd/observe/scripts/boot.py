"""The part of the script that reads what starts at boot, and the parser for its output. Pure: no I/O."""

import re

from nornir_etcd.model.machine import Boot, Starter
from nornir_etcd.model.paths import Layout
from nornir_etcd.ssh.script import load_scripts, shell_call

FUNCTIONS = "observe/scripts/boot.sh"


def boot_script(paths: Layout) -> str:
    """Return the shell function `read_boot`."""
    return f"{load_scripts(FUNCTIONS)}\nread_boot() {{ {shell_call('boot', paths.data, *paths.form.boot_units)}; }}"


def parse_boot(text: str) -> Boot:
    """Return the output of `read_boot`."""
    file_system = re.search(r"(?m)^data (\S+)", text)
    has_systemd = "systemd" in text.splitlines()
    return Boot(parse_starters(text) if has_systemd else None, file_system[1] if file_system else "")


def parse_starters(text: str) -> tuple[Starter, ...]:
    """Return the lines of the shell function `starter`."""
    rows = re.findall(r"(?m)^starter (\S+)\|([a-z-]*)\|(yes|no)$", text)
    return tuple(Starter(unit, state, starts == "yes") for unit, state, starts in rows)
