"""What exceeds a limit is one line and the exit code 2, under caps on memory and processor time."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from nornir_etcd.engine import groups
from nornir_etcd.engine.nornir_config import load_workspace
from tests.mentions import Mentions
from tests.unit.backups.snapshots import claiming, zeros, zstd
from tests.unit.program import Done, run

MIB = 2**20
CAPPED = """
import gc, json, os, resource, sys
from nornir_etcd.cli.main import main
import nornir_etcd.report.saved, nornir_etcd.engine.nornir_config, nornir_etcd.runbooks.commands.saved_usage
import nornir_etcd.ansible.playbook, nornir_etcd.cli.progress, nornir_etcd.util.yaml_document

gc.freeze()
for folder, words in json.loads(sys.argv[1]).items():
    if child := os.fork():
        print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), flush=True)
        continue
    os.chdir(folder)
    for stream, name in enumerate(("out", "err"), 1):
        os.dup2(os.open(name, os.O_WRONLY | os.O_CREAT), stream)
    with open("/proc/self/statm") as status:
        memory = int(status.read().split()[0]) * resource.getpagesize() + (200 << 20)
    resource.setrlimit(resource.RLIMIT_AS, (memory, memory))
    resource.setrlimit(resource.RLIMIT_CPU, (20, 20))
    sys.argv[1:] = words
    main()
"""
"""Runs each command in a process of its own, which gets 200 MiB beyond what Python and the imports take."""
WORKSPACE = {
    "config.yaml": "inventory: {options: {host_file: hosts.yaml, group_file: groups.yaml}}\nlogging: {enabled: false}",
    "hosts.yaml": "node-1: {groups: [etcd]}",
    "groups.yaml": "etcd: {}",
}
LIST = "backup list"
"""It loads the whole workspace, and connects to no host."""

Content = str | bytes | Callable[[Path], object]


def huge(path: Path) -> None:
    with path.open("wb") as file:
        file.truncate(1500 * MIB)


def endless(path: Path) -> None:
    path.unlink(missing_ok=True)
    path.symlink_to("/dev/zero")


def nested(levels: int) -> str:
    return "".join(f"{' ' * level}data:\n" for level in range(levels))


def aliases(levels: int, value: str = "a") -> str:
    """Return ten times as many values with each line."""
    lines = (f"l{level + 1}: &l{level + 1} [{', '.join([f'*l{level}'] * 10)}]\n" for level in range(levels))
    return f"l0: &l0 {value}\n{''.join(lines)}"


def deep_aliases(levels: int) -> str:
    """Return a flat mapping in which each value is a list with the value before it."""
    entries = (f"l{level + 1}: &l{level + 1} [*l{level}]" for level in range(levels))
    return f"{{l0: &l0 a, {', '.join(entries)}}}"


def chain(length: int) -> str:
    names = ["etcd", *(f"g{number}" for number in range(1, length))]
    return "".join(f"{name}: {{groups: {names[at + 1 : at + 2]}}}\n" for at, name in enumerate(names))


def ladder(steps: int) -> str:
    """Return groups with two parents each, and so twice as many paths with each step."""
    rungs = (f"{side}{step}: {{groups: [a{step + 1}, b{step + 1}]}}\n" for step in range(steps) for side in "ab")
    return f"etcd: {{groups: [a0]}}\n{''.join(rungs)}a{steps}: {{}}\nb{steps}: {{}}\n"


def references(count: int) -> str:
    variables = {f"v{number}": f"{{{{ v{number + 1} }}}}" for number in range(count)}
    return json.dumps({"etcd": {"data": {"etcd_timeout": "{{ v0 }}", **variables}}})


def many_lists(path: Path) -> None:
    path.write_bytes(b"[" + b"[]," * 5_000_000 + b"[]]")


PLAYBOOK = "init new --from-ansible hosts.yaml --playbook site.yml"
CASES: dict[str, tuple[str, str, Content, Mentions]] = {
    "huge report": (
        "report diff a a",
        "a",
        huge,
        Mentions("a:", "1,500 MiB", "512 MiB"),
    ),
    "report beyond the memory": ("report diff a a", "a", many_lists, Mentions("a:", "memory")),
    "deep report": (
        "report show a",
        "a",
        '{"a":' * 2000 + "1" + "}" * 2000,
        Mentions("a:", "JSON", "100 levels"),
    ),
    "huge configuration": (
        LIST,
        "config.yaml",
        huge,
        Mentions("config.yaml:", "1,500 MiB", "16 MiB"),
    ),
    "endless inventory": (
        LIST,
        "hosts.yaml",
        endless,
        Mentions("hosts.yaml:", "more than", "16 MiB"),
    ),
    "deep configuration": (LIST, "config.yaml", nested(2000), Mentions("config.yaml:", "nested too deeply")),
    "deep inventory": (LIST, "groups.yaml", nested(2000), Mentions("groups.yaml:", "nested too deeply")),
    "deep brackets": (
        LIST,
        "defaults.yaml",
        "[" * 2000 + "]" * 2000,
        Mentions("defaults.yaml:", "nested too deeply"),
    ),
    "many values": (LIST, "defaults.yaml", aliases(10), Mentions("defaults.yaml: more than 2,000,000 values")),
    "many characters": (
        LIST,
        "defaults.yaml",
        aliases(5, "a" * 10_000),
        Mentions("defaults.yaml: more than 200,000,000 characters"),
    ),
    "alias of itself": (
        LIST,
        "defaults.yaml",
        "data: &a {b: *a}",
        Mentions("defaults.yaml:", "alias", "contains"),
    ),
    "chain of groups": (
        LIST,
        "groups.yaml",
        chain(1500),
        Mentions("chain", "100 groups", "groups.yaml"),
    ),
    "paths of groups": (
        LIST,
        "groups.yaml",
        ladder(40),
        Mentions("2,000 groups", "groups.yaml"),
    ),
    "chain of variables": (
        LIST,
        "groups.yaml",
        references(60),
        Mentions("etcd_timeout:", "50 deep"),
    ),
    "deep value": (f"{LIST} --set etcd_extra_args={'[' * 600}", "a", "", Mentions("nested too deeply")),
    "deep playbook": (PLAYBOOK, "site.yml", nested(2000), Mentions("site.yml:", "nested too deeply")),
    "deep aliases in a playbook": (
        PLAYBOOK,
        "site.yml",
        json.dumps([{"hosts": "etcd", "roles": ["etcd"], "vars": "VARS"}]).replace('"VARS"', deep_aliases(1200)),
        Mentions("site.yml:", "nested too deeply"),
    ),
    "cycle of playbooks": (
        PLAYBOOK,
        "site.yml",
        "- import_playbook: site.yml",
        Mentions("site.yml: import_playbook:", "25"),
    ),
    "number of roles": (
        PLAYBOOK,
        "site.yml",
        "- {hosts: etcd, roles: 5}",
        Mentions("site.yml: roles: expected a list"),
    ),
    "huge database": ("usage --from a", "a", zstd(claiming(2**26)) + zeros(100_000), Mentions("the limit of 128 GiB")),
}
"""The command, its file with the content, and a part of the error."""


def create(folder: Path, contents: dict[str, Content]) -> None:
    folder.mkdir(exist_ok=True)
    for name, content in (WORKSPACE | contents).items():
        if callable(content):
            content(folder / name)
        else:
            (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)


@pytest.fixture(scope="module")
def results(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Done]:
    """One program runs all cases, because the imports take longer than they do."""
    root = tmp_path_factory.mktemp("limits")
    for case, (_, name, content, _) in CASES.items():
        create(root / case, {name: content})
    commands = {case: words.split() for case, (words, *_) in CASES.items()}
    done = run(sys.executable, "-c", CAPPED, json.dumps(commands), cwd=root)
    assert (done.code, done.err) == (0, "")
    return {
        case: Done(int(code), (root / case / "out").read_text(), (root / case / "err").read_text())
        for case, code in zip(CASES, done.out.split(), strict=True)
    }


@pytest.mark.costly
def test_each_excess_is_one_line_with_its_limit(results: dict[str, Done]) -> None:
    for case, done in results.items():
        assert (done.code, done.out, done.err.count("\n")) == (2, "", 1), (case, done)
        assert done.err == CASES[case][-1], case


@pytest.mark.costly
def test_what_is_just_within_the_limits_is_loaded(tmp_path: Path) -> None:
    create(tmp_path, {"groups.yaml": chain(groups.MAX_GROUP_DEPTH), "defaults.yaml": nested(100)})
    host = load_workspace(tmp_path).inventory.hosts["node-1"]
    assert len(host.extended_groups()) == groups.MAX_GROUP_DEPTH
    assert json.dumps(host["data"]).count("{") == 98
