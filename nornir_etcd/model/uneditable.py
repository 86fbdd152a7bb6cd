"""Tells the operator what to change by hand in a definition that nornir-etcd cannot edit."""

import re
from collections.abc import Mapping

from nornir_etcd.deployment.files import config_file
from nornir_etcd.deployment.files.arguments import variable_name
from nornir_etcd.deployment.files.config_edit import config_line
from nornir_etcd.deployment.files.config_keys import config_key_path, has_key
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.commands import quote_word
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState


class Uneditable(InventoryError):
    """A member's manifest or unit cannot be edited as required. This only stops the steps that would write it."""

    def __init__(self, host: str, fault: Fault) -> None:
        super().__init__(fault.refusal("file.uneditable", host))
        self.fault = fault


def manual_edit_remedy(member: MemberState, flags: Mapping[str, str | None], release: str = "") -> str:
    """Return the remedy that tells an operator how to change a member's flags and release by hand.

    Args:
        member: the member.
        flags: the flags that differ, by name; None for one to remove.
        release: the release to install; empty if it stays.
    """
    changes = [_flag_instruction(member, name, value) for name, value in flags.items()]
    if release:
        changes.append(f"install etcd {release}")
    return f"by hand, {', '.join(changes) or 'correct that file'}; {safe_restart_advice(member)}"


def safe_restart_advice(member: MemberState) -> str:
    """Return the advice on how to restart a member after a manual change without risk to the quorum."""
    allowed = f"`nornir-etcd safe-to-stop {member.name}` allows it, one member at a time"
    if command := member.deploy_mode.restart_command:
        return f"when {allowed}, run `{command}` there"
    return f"that needs a restart of etcd, so only do it when {allowed}"


def flag_changes(member: MemberState, flags: Mapping[str, str | None]) -> str:
    """Return the instructions to change these flags by hand, each with its file and line. None removes a flag."""
    return ", ".join(_flag_instruction(member, name, value) for name, value in flags.items())


def _flag_instruction(member: MemberState, flag: str, value: str | None) -> str:
    """Return the instruction to change one flag by hand, as the argument, variable or key that sets it now."""
    if path := member.written_flag(config_file.FLAG):
        return _config_instruction(path, flag, value)
    variable = variable_name(flag)
    option = rf"(?<![\w-])--?{re.escape(flag)}(?![\w-])"
    where = _find_line(member, rf"(?<![\w${{]){variable}(?:=|\s*$)")
    name = variable if where else f"--{flag}"
    where = where or _find_line(member, option)
    if value is None:
        return f"remove {name}{where and f' from {where}'}"
    # A shell may read the file, and the value may contain names that other members have chosen.
    if re.search(r"[^\w@%+=:,./\[\]-]", value):
        value = quote_word(value)
    if where:
        return f"set `{name}={value}` in {where}"
    if member.definition is None:  # etcd does not start if it gets both the flag and its variable.
        return f"give etcd `{name}={value}` (in place of any {variable}, or as a key if it has a configuration file)"
    if where := _find_line(member, r"^ETCD_\w+="):
        return f"add `{variable}={value}` to {where.rpartition(' line ')[0]}"
    where = _find_line(member, r"(?<![\w-])--?(?:name|data-dir|listen-client-urls)(?![\w-])")
    return f"give etcd `{name}={value}`{where and f' beside its flags in {where}'}"


def _config_instruction(path: str, flag: str, value: str | None) -> str:
    *section, key = config_key_path(flag)
    where = f"{section[0]} in {path}" if section else path
    if value is None:
        return f"remove {key} from {where}"
    if not has_key(flag):
        return f"remove {flag} from etcd_extra_args (etcd does not read it from {path})"
    try:
        return f"set `{config_line(flag, value)}` {'under' if section else 'in'} {where}"
    except ValueError:
        return f"correct {flag} in the inventory"


def _find_line(member: MemberState, pattern: str) -> str:
    """Return "PATH line N" for the last match in a member's definition outside comments; empty if there is none."""
    places = [
        f"{path} line {number}"
        for path, content in member.deploy_mode.parts(member.definition or "", member.paths.definition).items()
        for number, line in enumerate(content.split("\n"), 1)
        if re.search(pattern, line) and not line.lstrip().startswith(("#", ";"))
    ]
    return places[-1] if places else ""
