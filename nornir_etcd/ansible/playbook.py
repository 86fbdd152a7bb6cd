"""Reads the variables that a playbook sets for the etcd members, and turns them into options for Ansible's commands."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.util import yaml_document, yaml_writer
from nornir_etcd.util.yaml_errors import TOO_DEEP

ROLE = "etcd"
_TASKS = ("pre_tasks", "tasks", "post_tasks")
_ROLE_TASKS = ("import_role", "include_role", "ansible.builtin.import_role", "ansible.builtin.include_role")
_KEYWORDS = (
    "any_errors_fatal|become(_exe|_flags|_method|_user)?|check_mode|collections|connection|debugger|delegate_(facts|to)"
    "|diff|environment|ignore_(errors|unreachable)|module_defaults|name|no_log|port|remote_user|role|run_once|tags"
    "|throttle|timeout|vars|when"
)
"""The keywords of a role in a play. Ansible takes every other key as a variable."""
MAX_IMPORTS = 25
"""Maximum nesting depth of `import_playbook`."""


class Play(NamedTuple):
    """The settings of a playbook's etcd plays.

    Attributes:
        group: the group that the plays run on; empty without a playbook.
        options: options that pass the playbook's variables to Ansible's commands.
        remote_user: the SSH user if no variable sets it; empty if no play sets one.
        notes: what was not read, one line each.
    """

    group: str = ""
    options: tuple[str, ...] = ()
    remote_user: str = ""
    notes: Sequence[str] = ()


def read_playbook(path: Path, folder: Path) -> Play:
    """Return the group, the variables and the SSH user that a playbook sets for the etcd members.

    Reads the plays with the role etcd. If there are none, reads the plays for the group etcd.

    Args:
        path: the playbook; imported playbooks are read too.
        folder: where to write files that the options refer to.

    Raises:
        InventoryError: it cannot be read, has no etcd play, or its etcd plays disagree.
    """
    try:
        return _read_playbook(path, folder)
    except RecursionError:  # With aliases, a value can be far deeper than its text.
        raise InventoryError(f"{path}: in its variables, {TOO_DEEP}") from None


def _read_playbook(path: Path, folder: Path) -> Play:
    plays = list(_read_plays(path, 0))
    etcd_plays = [(file, play) for file, play in plays if ROLE in dict(_roles(play))]
    etcd_plays = etcd_plays or [(file, play) for file, play in plays if _hosts(play) == ROLE]
    if not etcd_plays:
        raise InventoryError(f"{path}: no play has the role {ROLE} or is for the group {ROLE}")
    group = _hosts(etcd_plays[0][1])
    if not isinstance(group, str) or any(_hosts(play) != group for _, play in etcd_plays):
        raise InventoryError(f"{path}: hosts: expected one group in all plays of etcd, found several")
    users = sorted({str(user) for _, play in etcd_plays if (user := play.get("remote_user"))})
    if len(users) > 1:
        raise InventoryError(f"{path}: remote_user: expected one in all plays of etcd, found {', '.join(users)}")
    notes: list[str] = []
    options = ["--playbook-dir", str(path.parent.absolute())]
    values: dict[str, str] = {}
    for file, play in etcd_plays:
        notes += _notes(file, play)
        role_variables = [variables for role, variables in _roles(play) if role == ROLE]
        sources = [*filter(None, [play.get("vars"), *_vars_files(file, play, notes), *role_variables])]
        play_values = {name: value for source in sources for name, value in _comparable_variables(source).items()}
        if differences := [name for name, value in play_values.items() if values.get(name, value) != value]:
            expected = "expected one value in all plays of etcd, found several"
            raise InventoryError(*(f"{file}: {name}: {expected}" for name in differences))
        values |= play_values
        for number, source in enumerate(sources, len(options)):
            variables_file = (
                source if isinstance(source, Path) else _write_variables(source, folder / f"vars-{number}.yml")
            )
            options += ["-e", f"@{variables_file}"]
    return Play(group, tuple(options), "".join(users), notes)


def _notes(file: Path, play: Mapping[str, Any]) -> Iterator[str]:
    if play.get("vars_prompt"):
        yield f"{file}: vars_prompt: it is not read; set these variables in the inventory"
    if play.get("environment"):
        yield f"{file}: environment: it is not read; commands on the hosts get no variables"
    for path in (file.parent / "roles" / ROLE / part for part in ("defaults", "vars")):
        if path.exists():
            yield f"{path}: it is not read; set the variables that you changed there in the inventory"


def _vars_files(file: Path, play: Mapping[str, Any], notes: list[str]) -> Iterator[Path]:
    """Yield the files in a play's vars_files. Ansible looks for them in the folder vars first."""
    files = play.get("vars_files") or []
    for name in files if isinstance(files, list) else [files]:
        paths = [file.parent / "vars" / name, file.parent / name] if isinstance(name, str) else []
        if path := next(filter(Path.is_file, paths), None):
            yield path
        else:
            notes.append(f"{file}: vars_files: {name!r} is not read; expected the path of one file, without Jinja")


def _comparable_variables(source: object) -> dict[str, str]:
    """Return the variables in a mapping or a file as strings, for comparison; empty if the file is encrypted."""
    if isinstance(source, Path):
        with suppress(InventoryError):  # Ansible reports an unreadable file later.
            source = yaml_document.read(source, kind="rt")
    return {str(name): str(value) for name, value in source.items()} if isinstance(source, dict) else {}


def _write_variables(variables: object, path: Path) -> Path:
    """Write variables to a file, and return its path. Vault tags stay unchanged, because Ansible reads them."""
    path.write_text(yaml_writer.dump_round_trip(variables), encoding="utf-8")
    return path


def _read_plays(path: Path, depth: int) -> Iterator[tuple[Path, Mapping[str, Any]]]:
    content = yaml_document.read(path, kind="rt")
    if not isinstance(content, list) or not all(isinstance(play, dict) for play in content):
        raise InventoryError(f"{path}: expected a playbook, a list of plays, found something else or nothing")
    for play in content:
        imported = play.get("import_playbook") or play.get("ansible.builtin.import_playbook")
        if parts := [part for part in ("roles", *_TASKS) if not isinstance(play.get(part) or [], Iterable)]:
            raise InventoryError(f"{path}: {parts[0]}: expected a list, found a single value")
        if not imported:
            yield path, play
        elif depth >= MAX_IMPORTS:
            problem = f"expected at most {MAX_IMPORTS} imports within each other, found more, or a cycle"
            raise InventoryError(f"{path}: import_playbook: {problem}")
        elif not isinstance(imported, str) or "{{" in imported:
            raise InventoryError(f"{path}: import_playbook: expected the path of a playbook, found {imported!r}")
        else:
            yield from _read_plays(path.parent / imported, depth + 1)


def _hosts(play: Mapping[str, Any]) -> object:
    hosts = play.get("hosts")
    return str(hosts[0]) if isinstance(hosts, list) and len(hosts) == 1 else hosts


def _roles(play: Mapping[str, Any]) -> Iterator[tuple[str, object]]:
    """Yield the short name and the variables of each role that a play or its tasks use."""
    for role in play.get("roles") or ():
        entry = role if isinstance(role, dict) else {"role": role}
        name = _short_role_name(entry.get("role") or entry.get("name"))
        yield name, entry.get("vars")
        yield name, {key: value for key, value in entry.items() if not re.fullmatch(_KEYWORDS, str(key))}
    for task in [task for part in _TASKS for task in play.get(part) or () if isinstance(task, dict)]:
        for keyword in _ROLE_TASKS:
            if isinstance(called := task.get(keyword), dict):
                yield _short_role_name(called.get("name")), task.get("vars")


def _short_role_name(role: object) -> str:
    return str(role).rpartition("/")[2].rpartition(".")[2]
