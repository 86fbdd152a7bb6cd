"""What to change by hand in a text that this program cannot edit. Pure: no I/O."""

import re
from collections.abc import Mapping

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.texts import config_file
from nornir_etcd.texts.arguments import variable_name

IN_TURN = "then restart etcd, one member at a time"


class Uneditable(InventoryError):
    """A member's text cannot be given what it needs. That only stops the steps that would write it."""

    def __init__(self, host: str, fault: Fault) -> None:
        super().__init__(f"{host}: {fault}")
        self.fault = fault


def by_hand(member: MemberState, flags: Mapping[str, str | None], release: str = "") -> str:
    """Return what an operator changes instead.

    Args:
        member: the member.
        flags: the flags that differ, by name; None for one to remove.
        release: the release to install; empty if it stays.
    """
    changes = [_change(member, name, value) for name, value in flags.items()]
    if release:
        changes.append(f"install etcd {release}")
    return f"by hand, {', '.join(changes)}; {IN_TURN}" if changes else "change it there by hand"


def _change(member: MemberState, flag: str, value: str | None) -> str:
    """Return the change of one flag, in the words of the place that has it now."""
    if path := member.flag(config_file.FLAG):
        return (
            f"remove {flag} from {path}" if value is None else f"set `{config_file.config_line(flag, value)}` in {path}"
        )
    variable = variable_name(flag)
    place, line = _line_with(member, rf"(?:-{re.escape(flag)}|\b{variable})(?![\w-])")
    name = variable if variable in line else f"--{flag}"
    if value is None:
        return f"remove {name}{place and f' from {place}'}"
    return f"set `{name}={value}` in {place}" if place else f"give etcd `{name}={value}`"


def _line_with(member: MemberState, pattern: str) -> tuple[str, str]:
    """Return the place of the last line of a member's text that matches and is no comment, and the line itself."""
    matches = [
        (f"{path} line {number}", line)
        for path, content in member.form.parts(member.manifest or "", member.paths.manifest).items()
        for number, line in enumerate(content.split("\n"), 1)
        if re.search(pattern, line) and not line.lstrip().startswith("#")
    ]
    return matches[-1] if matches else ("", "")
