"""What to change by hand in a text that this program cannot edit."""

import re
from collections.abc import Mapping

from nornir_etcd.deployment.files import config_file
from nornir_etcd.deployment.files.arguments import variable_name
from nornir_etcd.deployment.files.config_edit import config_line
from nornir_etcd.deployment.files.config_keys import has_key, place
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.commands import quoted
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState


class Uneditable(InventoryError):
    """A member's text cannot be given what it needs. That only stops the steps that would write it."""

    def __init__(self, host: str, fault: Fault) -> None:
        super().__init__(fault.refusal("file.uneditable", host))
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
    return f"by hand, {', '.join(changes) or 'correct that file'}; {in_turn(member)}"


def in_turn(member: MemberState) -> str:
    """Return how an operator applies a change to a member without risk to the quorum."""
    allowed = f"`nornir-etcd safe-to-stop {member.name}` allows it, one member at a time"
    if command := member.form.restart_command:
        return f"when {allowed}, run `{command}` there"
    return f"that needs a restart of etcd, so only do it when {allowed}"


def flag_changes(member: MemberState, flags: Mapping[str, str | None]) -> str:
    """Return the lines to change for these flags, each with its file. None removes a flag."""
    return ", ".join(_change(member, name, value) for name, value in flags.items())


def _change(member: MemberState, flag: str, value: str | None) -> str:
    """Return the change of one flag, in the words of the place that has it now."""
    if path := member.written_flag(config_file.FLAG):
        return _change_in_config(path, flag, value)
    variable = variable_name(flag)
    option = rf"(?<![\w-])--?{re.escape(flag)}(?![\w-])"
    where = _line_with(member, rf"(?<![\w${{]){variable}(?:=|\s*$)")
    name = variable if where else f"--{flag}"
    where = where or _line_with(member, option)
    if value is None:
        return f"remove {name}{where and f' from {where}'}"
    if re.search(r"[^\w@%+=:,./\[\]-]", value):  # a shell may read the file, and other members choose their names
        value = quoted(value)
    if where:
        return f"set `{name}={value}` in {where}"
    if member.definition is None:  # etcd does not start if it gets both the flag and its variable
        return f"give etcd `{name}={value}` (in place of any {variable}, or as a key if it has a configuration file)"
    if where := _line_with(member, r"^ETCD_\w+="):
        return f"add `{variable}={value}` to {where.rpartition(' line ')[0]}"
    where = _line_with(member, r"(?<![\w-])--?(?:name|data-dir|listen-client-urls)(?![\w-])")
    return f"give etcd `{name}={value}`{where and f' beside its flags in {where}'}"


def _change_in_config(path: str, flag: str, value: str | None) -> str:
    *section, key = place(flag)
    where = f"{section[0]} in {path}" if section else path
    if value is None:
        return f"remove {key} from {where}"
    if not has_key(flag):
        return f"remove {flag} from etcd_extra_args (etcd does not read it from {path})"
    try:
        return f"set `{config_line(flag, value)}` {'under' if section else 'in'} {where}"
    except ValueError:
        return f"correct {flag} in the inventory"


def _line_with(member: MemberState, pattern: str) -> str:
    """Return the file and the number of the last line of a member's text that matches and is no comment."""
    places = [
        f"{path} line {number}"
        for path, content in member.form.parts(member.definition or "", member.paths.definition).items()
        for number, line in enumerate(content.split("\n"), 1)
        if re.search(pattern, line) and not line.lstrip().startswith(("#", ";"))
    ]
    return places[-1] if places else ""
