"""Checks whether systemd would start a member's unit again, and lists the settings that a trial start covers."""

from __future__ import annotations

import posixpath
import re
from contextlib import suppress
from typing import TYPE_CHECKING

from nornir_etcd.deployment.files import unit
from nornir_etcd.model.fault import Fault
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.plan.start.next_start import NextStart

# The groups of settings are from systemd.unit(5), systemd.service(5), systemd.exec(5) and systemd.resource-control(5).
SANDBOX_SETTINGS = (
    r"User|Group|SupplementaryGroups|WorkingDirectory|UMask|Limit[A-Z]+|TasksMax|Protect\w+|Private(?!Network)\w+"
    r"|Restrict(?!NetworkInterfaces)\w+|SystemCall\w+|NoNewPrivileges|CapabilityBoundingSet|AmbientCapabilities"
    r"|SecureBits|LockPersonality|MemoryDenyWriteExecute|ProcSubset|KeyringMode|Device(?:Allow|Policy)"
    r"|(?:ReadOnly|Inaccessible)(?:Paths|Directories)|BindReadOnlyPaths|SocketBind\w+"
)
"""The settings of the unit that also apply to the etcd of a trial start."""
PRECONDITIONS = (
    r"Condition\w+|Assert\w+|EnvironmentFile|ReadWrite(?:Paths|Directories)|Nice|(?:CPU|IO)Scheduling\w+|CPUAffinity"
)
"""The settings that are tested by starting a shell before a trial start.

The trial's etcd does not get them, because it must neither write to the member's paths nor compete with the member.
"""
REQUIREMENTS = r"Requires|Requisite|BindsTo"
MEMORY_LIMITS = r"MemoryMax|MemoryLimit"
HOOKS = r"ExecCondition|ExecStartPre|ExecStartPost"
"""The settings that run extra commands. A trial start skips them, because the commands may do anything."""
_HARMLESS = (
    r"FailureAction|Restart\w*|StartLimit\w+|Timeout\w*Sec|Kill\w+|SendSIG\w+|OOM\w+|Slice"
    r"|ExecStop\w*|ExecReload|Syslog\w+|Log[A-Z]\w+|NotifyAccess|PermissionsStartOnly|SuccessExitStatus"
    r"|\w+Accounting|\w+Weight|CPUQuota|CPUShares|Memory(?:Min|Low|High|SwapMax)|RemoveIPC|Delegate"
    r"|(?:State|Logs|Cache|Runtime|Configuration)Directory\w*|Environment|UnsetEnvironment"
)
"""The settings that cannot prevent a start, or that are already covered as part of etcd's invocation."""
_COVERED = (
    rf"(?:{SANDBOX_SETTINGS}|{PRECONDITIONS}|{REQUIREMENTS}|{MEMORY_LIMITS}|ExecStart)=.*|(?:{HOOKS})=-.*"
    r"|Type=(?:simple|exec|notify|idle)|Standard\w+=[a-z+]+|\w+=(?:no|false)"
)
_NEEDED_PATHS = r"WorkingDirectory|EnvironmentFile|(?:Condition|Assert)(?:Path|File|Directory)\w+|\w+Paths"


def settings(start: NextStart, names: str) -> list[unit.Setting]:
    """Return the settings of the unit and its drop-ins whose names match a pattern; none if they cannot be read."""
    try:
        return unit.settings(start.definition, names)
    except ValueError:
        return []


def memory_limit(definition: str) -> int:
    """Return a unit's memory limit in bytes; 0 if it has no limit that is given as a size."""
    with suppress(ValueError):
        for setting in unit.settings(definition, MEMORY_LIMITS)[-1:]:
            if size := re.fullmatch("([0-9]{1,15})([KMGT]?)", setting.words[0]):
                return int(size[1]) << 10 * " KMGT".index(size[2] or " ")
    return 0


def differences(start: NextStart) -> Iterator[str]:
    """Yield the differences that file times do not reveal, such as after a restart without `daemon-reload`."""
    rows = start.last.rows
    if start.running_flags and not isinstance(start.parsed_invocation, ValueError):
        for flag in sorted({*start.flags, *start.running_flags}):
            # The observation omits variables that may hold secrets.
            if start.changes_flag(flag) and not re.search("pass|secret", flag):
                yield f"--{flag} in its files is not what etcd runs with"
    if rows.first("NeedDaemonReload") == "yes":
        yield f"systemd has not loaded the present files of {start.member.deploy_mode.unit}"
    has_its_user = not rows.all("user") or rows.first("ids").startswith(f"{rows.first('user')}:")
    if not has_its_user and not isinstance(start.parsed_invocation, ValueError):  # A script may change the user.
        yield "the user of the unit is not the one that etcd runs as"
    for setting in settings(start, _NEEDED_PATHS):
        for path in setting.words:
            if start.last.lacks(posixpath.normpath(path)):
                yield f"{path} is missing, which {setting.name}= names"


def faults(start: NextStart) -> Iterator[Maybe[Fault]]:
    """Yield why systemd would not start the unit, and which changes a trial does not cover."""
    rows = start.last.rows
    name = start.member.deploy_mode.unit
    if len(settings(start, "ExecStart")) > 1 and unit.setting(start.definition, "Type") != "oneshot":
        remedy = "put a line `ExecStart=` without a value before the one that is to count"
        yield Fault(f"{name} has more than one ExecStart, which systemd refuses", remedy)
    if not start.planned and rows.first("NeedDaemonReload") != "yes":
        yield from _loaded_unit_faults(start)
    if image := rows.first("pulls"):
        yield Fault(f"Docker no longer has the image that runs as {image}", "pull or tag it again")
    for setting in settings(start, f"{HOOKS}|ExecStart"):
        program = setting.words[0].lstrip("@:+!")
        if start.last.lacks(program) and program != start.binary:
            yield Fault(f"{program} is missing, which {setting.name}= runs", "put it back")
    if start.changed_sources:
        yield from _uncovered_changes(start)


def mask_fault(member: MemberState) -> Fault | None:
    """Return a fault if a member's unit is masked. Masking is deliberate, so unmasking is left to the operator."""
    masks = [path for path in member.deploy_mode.masks if path in member.host.files]
    mask = next((path for path in masks if member.host.files[path].target == "/dev/null"), None)
    if mask is None:
        return None
    unit = member.deploy_mode.unit
    runtime = " --runtime" if mask.startswith("/run/") else ""
    remedy = f"on {member.name}, run `systemctl unmask{runtime} {unit}`"
    if mask == member.paths.unit:  # The link to /dev/null has replaced the unit file.
        remedy += f", and put the unit back at {mask} if you have it"
    return Fault(f"{unit} is masked, so nothing starts etcd", remedy)


def _uncovered_changes(start: NextStart) -> Iterator[Unknown]:
    """Yield an `Unknown` for each possibly changed setting or file that a trial start does not cover.

    Settings that this module does not list count as not covered.
    """
    try:
        for setting in unit.settings(start.definition, rf"(?!(?:{_HARMLESS})$)\w+"):
            if setting.path in start.changed_sources and not re.fullmatch(_COVERED, str(setting), re.DOTALL):
                yield Unknown(f"{setting.path} has changed since etcd started, and no trial covers its {setting.name}=")
    except ValueError as error:
        yield Unknown(str(error))
    for path in start.changed_sources:
        is_read = any(start.last.is_same_file(path, part) for part in unit.parts(start.definition))
        if not is_read and not path.endswith(".d"):
            yield Unknown(f"{path} has changed since etcd started, and no trial covers that file")


def _loaded_unit_faults(start: NextStart) -> Iterator[Maybe[Fault]]:
    rows = start.last.rows
    name = start.member.deploy_mode.unit
    if not rows.first("LoadState"):
        yield Unknown(f"systemd does not answer about {name}")
    elif rows.first("LoadState") != "loaded":
        problem = f"systemd has not loaded {name} ({rows.first('LoadState')})"
        yield Fault(problem, f"see `systemctl status {name}` on the host")
    if required := rows.first("lacks"):
        yield Fault(f"{name} requires {required}, which is missing or masked", "put that unit back, or unmask it")
    for path in rows.all("command"):
        if start.last.lacks(path):
            yield Fault(f"{path} is missing", "put it back")


def systemctl_faults(start: NextStart) -> Iterator[Fault]:
    """Yield why `systemctl stop` and `start` would not work on this etcd process, or would stop other units too."""
    rows = start.last.rows
    name = start.member.deploy_mode.unit
    if rows.first("outside") or rows.first("ActiveState") != "active":
        problem = f"its etcd (pid {start.last.pid}) is not run by {name}"
        yield Fault(problem, f"let {name} run it, or correct etcd_unit_path")
    if rows.first("Transient") == "yes":
        yield Fault(f"{name} is transient, so systemd forgets it when it stops", "give it a unit file")
    for setting in ("RefuseManualStart", "RefuseManualStop"):
        if rows.first(setting) == "yes":
            yield Fault(f"{name} has {setting}=yes", "remove that setting")
    if bound := rows.first("bound"):
        yield Fault(f"{bound} would stop with {name}, and stay stopped", f"make it depend on {name} only by Wants=")
