"""The page of the Python API, from the exported names and the docstrings."""

from __future__ import annotations

import inspect
from collections import Counter
from collections.abc import Iterator
from importlib import import_module
from importlib.metadata import entry_points
from typing import Any, Final

import nornir_etcd
from docs.generator import own_checks
from docs.generator.commands import Command, all_commands, flag
from docs.generator.markdown import anchor, blocks, code, codes, fenced, paragraph, table
from docs.generator.source import Docstring, argument_rows, argument_table, covering, raised, sentence, signature_block
from nornir_etcd import exceptions
from nornir_etcd.adoption.adopt import Adopted
from nornir_etcd.adoption.session import SshLogin
from nornir_etcd.engine import checks_list
from nornir_etcd.report import outputs
from nornir_etcd.runbooks import catalogue

INTRODUCTION: Final = """
# Python API

[Scripts](../python/scripts.md) has examples. `help(verify)` shows the same texts as this page.

## What is public

Public is what this manual names. Later releases keep these names with their arguments and fields, or the
[changelog](../../CHANGELOG.md) says what to write instead:

- Everything that `nornir_etcd` exports: the list below.
- The [tasks](tasks.md) in `nornir_etcd.tasks`, the [exceptions](#exceptions) in `nornir_etcd.exceptions`, and the
  [plugins and entry points](#plugins-and-entry-points).
- The [fixtures](../python/testing.md) of `nornir_etcd.testing`.
- The names that this manual gives [with another module](#names-in-other-modules).
- Commands and options, variables, the fields of [reports](report.md) and [events](events.md), metrics, and the codes of
  findings and refusals.

Everything else is internal, and may change in any release. So may the wording of messages: read codes and fields
instead. If you reach an object only through another object, only the attributes that this reference lists are public.
"""
COMMANDS: Final = """
## Commands as functions

`certs renew` is `certs_renew`, and `--accept-downtime` is `accept_downtime=True`. Each function below returns a
[report](report.md), which includes errors on hosts. It raises an `InventoryError` if the inventory or an argument is
wrong. A run reads the whole clusters of the selected hosts, and changes only these hosts. `certs_rotate_ca`, `restore`
and `recover` always cover all members.

With `load_workspace`, relative paths in the inventory and in `overrides` refer to the workspace. Those that you pass to
`report.save` or `restore(file=...)` refer to the working directory, and so do those inside an ssh config.

`check=` and `skip=` take a pattern or a list of them: a [code](findings.md) (`"cert.expiring"`), its beginning
(`"cert"`) or a glob (`"*.unreachable"`).
"""
RUNBOOKS: Final = """
## Your own runbooks

[`@runbook`](#runbook) calls your function with a `Run`. The `Run` yields a `Member` for each host's turn. It also
returns the `Plan` of a command, and a `Plan` yields a `PlannedMember` for each restart.
[Write your own runbook](../python/runbooks.md) has examples.
"""
OF_RUNBOOKS: Final = ("Run", "Member", "Plan", "PlannedMember")
CLASSES: Final = ("RunHistory", "MemberLog", "StopAnswer", "RunInterrupted", "WholeInventory")
ELSEWHERE: Final = {
    "nornir_etcd.cli.script": "",
    "nornir_etcd.cli.progress.ProgressProcessor": "A Nornir processor that shows the progress of a run.",
    "nornir_etcd.readings.read_backups": "For `plan.apply`: reads the backup store, while the next reading runs.",
    "nornir_etcd.readings.read_cluster": "For `plan.apply`: reads all hosts and members at once.",
    "nornir_etcd.readings.read_encryption": "For `plan.apply`: reads how the API servers encrypt values.",
    "nornir_etcd.report.diff.differences": "",
    "nornir_etcd.report.diff.to_text": "",
    "nornir_etcd.report.document.from_json": "Return a report from the text of a `.json` or `.jsonl` file.",
    "nornir_etcd.report.events.EventFile": "",
}
"""Public names that `nornir_etcd` does not export. Without a text, their summary is shown."""
SHARED_BY: Final = 5
"""An argument that this many commands have is described once."""
MEANINGS: Final = {
    "nr": "Nornir with the inventory.",
    "inventory": "`nr.inventory`.",
    "overrides": "Variables that override the inventory, by name.",
    "host": "A member's host, or its name, its address, or the name of its member.",
    "owner": "Who has the hold; by default, user@hostname of this machine.",
    "ssh": "Also read the hosts.",
}
"""Arguments that some docstrings leave out."""
LOG: Final = """
The result is a [table](report.md#tables) of the `last` messages in the last 2,000 lines of the member's newest
container or service run. Its columns are `time`, `level`, `count`, `message`, `error` and `details`.
"""
HISTORY: Final = """
It is a [table](report.md#tables) with the columns `started_at`, `finished_at`, `cluster`, `user`, `machine`, `command`,
`commit`, `dirty`, `reviewed`, `outcome` and `changes`. See [Work as a team](../how-to/team.md#see-what-happened).
"""
PLUGINS: Final = {
    "etcd": "A gRPC connection to the host's member: a client of the package etcd3. "
    "[Options](settings.md#etcd-connection).",
    "etcd_ssh": "An SSH session that checks host keys and opens no shell. [Options](settings.md#ssh-connection).",
    "EtcdAnsibleInventory": "Reads the members from an Ansible inventory. "
    "[Options](settings.md#ansible-inventory-plugin).",
}
GROUPS: Final = {
    checks_list.GROUP: "A module with your checks, under any name.",
    outputs.GROUP: "A function that returns a report as text. The entry point's name is the suffix without its dot.",
}


def _functions() -> list[str]:
    return [name for name in dir(nornir_etcd) if inspect.isfunction(getattr(nornir_etcd, name))]


def _link(name: str) -> str:
    if name in OF_RUNBOOKS:
        return "#your-own-runbooks"
    if name in {"check", "NornirEtcdError", "InventoryError"}:
        return "#your-own-checks" if name == "check" else "#exceptions"
    is_here = name in (*_functions(), *CLASSES, "Check", "MemberState")
    return f"{'' if is_here else 'report.md'}#{'tables' if name == 'Table' else anchor(name)}"


def _exported() -> str:
    kinds = {"functions": _functions(), "classes and objects": sorted(set(dir(nornir_etcd)) - set(_functions()))}
    links = {kind: ", ".join(f"[`{name}`]({_link(name)})" for name in names) for kind, names in kinds.items()}
    return table(["exported", "names"], links.items())


def _renamed(command: Command) -> Iterator[tuple[str, str]]:
    arguments = inspect.signature(getattr(nornir_etcd, command.function)).parameters
    for option in command.parameters:
        is_option = option.param_type_name == "option"
        if is_option and option.name in arguments and flag(option) != f"--{option.name.replace('_', '-')}":
            value = "=False" if flag(option).startswith("--no-") else "=True" if option.is_flag else "="
            yield code(flag(option)), code(option.name + value)


def _differences() -> Iterator[str]:
    with_report = [command for command in all_commands() if command.function in catalogue.commands()]
    users: dict[tuple[str, str], list[str]] = {}
    only_options: dict[str, None] = {}
    for command in with_report:
        for pair in _renamed(command):
            users.setdefault(pair, []).append(command.name)
        arguments = inspect.signature(getattr(nornir_etcd, command.function)).parameters
        only_options |= {flag(option): None for option in command.parameters if option.name not in arguments}
    yield "These options have another name in Python:"
    rows = [(*pair, "all" if len(names) == len(with_report) else codes(names)) for pair, names in users.items()]
    yield table(["option", "argument", "commands"], rows)
    yield paragraph(
        f"These options have no argument: {codes(only_options)}. Use `load_workspace`, `nr.filter`, `executor=`, "
        "`report.save`, `news` and `host_settings` instead, or let `script` give your program all options."
    )
    without = ", ".join(command.link for command in all_commands() if not command.function)
    yield paragraph(f"These commands have no function: {without}.")
    yield "`adopt`, `history` and `safe-to-stop` have [functions](#other-functions) that return no report."


def _commands() -> Iterator[str]:
    rows = {name: argument_rows(function, {}) for name, function in catalogue.commands().items()}
    counts = Counter(row for arguments in rows.values() for row in arguments.values())
    shared = [row for row, count in counts.items() if count >= SHARED_BY]
    yield from (COMMANDS, *_differences(), "### Shared arguments", argument_table(shared))
    for name, function in catalogue.commands().items():
        (command,) = (command for command in all_commands() if command.function == name)
        yield f"### {name}"
        yield signature_block(name, function)
        yield paragraph(f"{Docstring.of(function).paragraphs[0]} See {command.link}.")
        yield argument_table(row for row in rows[name].values() if row not in shared)


def _other_functions() -> Iterator[str]:
    yield "## Other functions"
    for name in _functions():
        if name not in catalogue.commands():
            function = getattr(nornir_etcd, name)
            docstring = Docstring.of(function)
            yield from (f"### {name}", signature_block(name, function), docstring.text)
            yield argument_table(argument_rows(function, MEANINGS).values())
            yield paragraph(f"Returns: {text}") if (text := docstring.sections.get("Returns")) else ""
            yield raised(function)


def _attributes(kind: type, title: str = "Attributes") -> str:
    rows = [(code(name), sentence(text)) for name, text in Docstring.of(kind).entries(title).items()]
    return table(["attribute", "meaning"], rows) if rows else ""


def _classes() -> Iterator[str]:
    yield "## Other classes"
    for kind in (*(getattr(nornir_etcd, name) for name in CLASSES), Adopted, SshLogin):
        yield from (f"### {kind.__name__}", Docstring.of(kind).text)
        yield {"MemberLog": LOG, "RunHistory": HISTORY}.get(kind.__name__, "")
        yield "It is a `KeyboardInterrupt`." if issubclass(kind, KeyboardInterrupt) else ""
        yield "" if kind.__name__ in CLASSES else f"Its module is `{kind.__module__}`."
        yield _attributes(kind)


def _runbooks() -> Iterator[str]:
    yield RUNBOOKS
    members = {name: dir(getattr(nornir_etcd, name)) for name in OF_RUNBOOKS}
    members["Member"].append("name")
    members["PlannedMember"].append("name")
    rows = [(code(kind), codes(sorted(name for name in names if name[0] != "_"))) for kind, names in members.items()]
    yield table(["class", "methods and attributes"], rows)
    for kind in OF_RUNBOOKS:
        for name, member in vars(getattr(nornir_etcd, kind)).items():
            if not name.startswith("_"):
                yield from _method(f"{kind}.{name}", member)


def _method(name: str, method: object) -> Iterator[str]:
    """Yield the section of a method or a property."""
    docstring = Docstring.of(method)
    yield f"### {name}"
    if inspect.isfunction(method):
        yield signature_block(name, method)
    yield docstring.text
    if arguments := docstring.entries("Args"):
        yield table(["argument", "meaning"], [(code(argument), sentence(text)) for argument, text in arguments.items()])


def _exceptions() -> Iterator[str]:
    yield "## Exceptions"
    yield fenced("\n".join((inspect.getdoc(exceptions) or "").splitlines()[1:]))
    yield "The text of an error is one line, made of these attributes:"
    yield _attributes(exceptions.NornirEtcdError, "Args")
    yield "`InventoryError` and `LocksRefused` can have several problems: `problems` has one line for each."


def _elsewhere() -> Iterator[str]:
    rows = []
    for path, text in ELSEWHERE.items():
        module, _, name = path.rpartition(".")
        thing: Any = getattr(import_module(module), name)
        rows.append((f"`{name}` in `{module}`", text or Docstring.of(thing).paragraphs[0]))
    yield from ("## Names in other modules", table(["name", "what it does"], rows))


def _plugins() -> Iterator[str]:
    groups = ("nornir.plugins.connections", "nornir.plugins.inventory")
    ours = {
        entry.name: group
        for group in groups
        for entry in sorted(entry_points(group=group), key=lambda entry: entry.name)
        if entry.value.startswith("nornir_etcd.")
    }
    covering(ours, PLUGINS)
    yield "## Plugins and entry points"
    yield "Nornir finds these [plugins](../python/plugins.md) once the package is installed:"
    yield table(["name", "group", "what it is"], [(code(name), code(ours[name]), PLUGINS[name]) for name in ours])
    yield "Your own package can [extend](../python/extend.md) the command with entry points in these groups:"
    yield table(["group", "what an entry point names"], [(code(group), text) for group, text in GROUPS.items()])


def page() -> str:
    """Return the page."""
    return blocks(
        INTRODUCTION,
        _exported(),
        *_commands(),
        *_other_functions(),
        *_classes(),
        *_runbooks(),
        own_checks.section(),
        *_exceptions(),
        *_elsewhere(),
        *_plugins(),
    )
