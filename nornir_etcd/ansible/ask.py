"""Reads inventories with Ansible's own commands and the ansible.cfg that applies here."""

import json
import os
import re
import shutil
import subprocess
import sys
from codecs import BOM_UTF8
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.util import textfile

SECONDS = 120
"""Time limit for one command. It takes about one second, or longer if an inventory is fetched."""
DEEPEST = 100
"""Levels that Ansible is sure to read. It ends at Python's limit of recursion, after some hundred."""
_ANSWER = r"(?m)^(\S+) \| (SUCCESS|CHANGED|FAILED!|UNREACHABLE!) => "
_BEFORE_THE_CAUSE = r"(?s)^.*for '\w+': "
_OF_A_KEYWORD = r"Error processing keyword '(\w+)': (.*)"
"""An error in a login variable, which Ansible renders for every task."""
_UNREAD = r"Unable to parse (.+) as an inventory source"
_NAMED = rf"(?m){_UNREAD}|^Origin: (/.+?)(?::\d+)*$|File '(/.+)' could not be decoded|config file \((/.+?)\): "
"""The files that Ansible's errors name."""
_QUOTED = r",? got: (.+)| '(.+)'"
"""The part of an error that quotes the file."""
_YAML = frozenset({".yml", ".yaml", ".json"})
_REPLACED = "Non UTF-8 encoded data replaced"
_ERROR = r"(?m)^(?:\[ERROR\]:|ERROR[!:]) *(.*)"
_PLAIN = {
    "ANSIBLE_NOCOLOR": "1",
    "ANSIBLE_STDOUT_CALLBACK": "minimal",
    "ANSIBLE_CALLBACK_RESULT_FORMAT": "json",
    "ANSIBLE_INVENTORY_UNPARSED_FAILED": "1",
    "ANSIBLE_NO_LOG": "0",
    "ANSIBLE_LOG_PATH": os.devnull,  # an empty path is the current folder, which 2.17.0 fails to open
    "ANSIBLE_LOAD_CALLBACK_PLUGINS": "0",
    "LC_ALL": "en_US.UTF-8" if sys.platform == "darwin" else "C.UTF-8",
}
"""Overrides ansible.cfg: answers are complete and can be read, and no log or callback gets the passwords in them.

Ansible only starts if the locale is installed and uses UTF-8."""


class Ansible(NamedTuple):
    """Runs Ansible's commands with an inventory.

    Args:
        inventories: as for `ansible -i`.
        more: further options that all these commands accept, such as `--playbook-dir` and `-e`.
    """

    inventories: Sequence[Path]
    options: Sequence[str] = ()

    def inventory(self, group: str) -> tuple[dict[str, Any], list[str]]:
        """Return the output of `ansible-inventory --list` for a group's hosts, and what it cannot read, one line each.

        Jinja is not rendered and vaults stay encrypted. Other hosts are ignored: their variables may be encrypted.

        Raises:
            InventoryError: Ansible cannot read it; the error has Ansible's reason.
        """
        done = self._run("ansible-inventory", "--list", "--limit", group)
        if done.returncode:
            raise InventoryError(*self._reasons(done.stderr))
        sources = [path for path in self.inventories if _REPLACED in done.stderr and path.is_file()]
        unread = [f"{path}: Ansible cannot read it" for path in re.findall(_UNREAD, done.stderr)]
        return json.loads(done.stdout), [*filter(None, map(_fault, sources)), *unread]

    def groups(self) -> list[str]:
        """Return the names of the groups, without reading their variables; none if Ansible fails."""
        names = re.findall(r"(?m)\|--@(.+):$", self._run("ansible-inventory", "--graph").stdout)
        return sorted(set(names) - {"ungrouped"})

    def values(
        self, hosts: Sequence[str], expressions: Mapping[str, str]
    ) -> tuple[dict[str, dict[str, Any]], dict[tuple[str, str], str]]:
        """Return the values of expressions for hosts, and why some hosts have none.

        Args:
            hosts: names in the inventory.
            expressions: Jinja expressions by name.

        Returns:
            Values by host and name. For missing values, Ansible's reason by host and name.
        """
        values: dict[str, dict[str, Any]] = {host: {} for host in hosts}
        faults: dict[tuple[str, str], str] = {}
        attempts = [(list(hosts), list(expressions))]
        while attempts:
            chosen, names = attempts.pop()
            failed = []
            for host, answer in self._debug(chosen, {name: expressions[name] for name in names}):
                if isinstance(answer, dict):
                    values[host] |= answer
                elif keyword := re.search(_OF_A_KEYWORD, answer):
                    short = {"remote_addr": "host", "remote_user": "user"}.get(keyword[1], keyword[1])
                    variables = {f"ansible_{short}", f"ansible_ssh_{short}"} & expressions.keys()
                    faults[host, min(variables, default=f"ansible_{short}")] = keyword[2]
                elif len(names) == 1:
                    faults[host, names[0]] = answer
                else:
                    failed.append(host)
            if failed:  # one failure hides the other values: try each half
                half = len(names) // 2
                attempts += [(failed, names[:half]), (failed, names[half:])]
        return values, faults

    def _debug(self, hosts: list[str], expressions: Mapping[str, str]) -> Iterator[tuple[str, dict[str, Any] | str]]:
        """Yield Ansible's answer for each host: values, or why there are none. Does not connect to any host."""
        message = ", ".join(f"{json.dumps(name)}: ({expression})" for name, expression in expressions.items())
        arguments = json.dumps({"msg": f"{{{{ {{{message}}} }}}}"})
        done = self._run("ansible", ",".join(hosts), "-m", "ansible.builtin.debug", "-a", arguments)
        answers = list(re.finditer(_ANSWER, done.stdout))
        if not answers:
            raise InventoryError(*self._reasons(done.stderr))
        for answer in answers:
            output = json.JSONDecoder().raw_decode(done.stdout, answer.end())[0].get("msg")
            cause = output if isinstance(output, dict) else re.sub(_BEFORE_THE_CAUSE, "", " ".join(str(output).split()))
            yield answer[1], cause

    def _reasons(self, errors: str) -> list[str]:
        """Return why Ansible could not read anything. Its other messages may quote files, and so passwords."""
        if "maximum recursion depth exceeded" in errors:
            fault = f"groups or values are nested too deeply for Ansible; nest them at most {DEEPEST} deep"
            return [f"{', '.join(map(str, self.inventories))}: {fault}"]
        files = [Path("".join(names)) for names in re.findall(_NAMED, errors)]
        if not files and "YAML parsing failed" in errors:  # in variables, whose file Ansible does not name
            folders = [path if path.is_dir() else path.parent for path in self.inventories]
            folders += [Path(value) for option, value in pairwise(self.options) if option == "--playbook-dir"]
            files = [file for folder in dict.fromkeys(folders) for file in folder.glob("*_vars/**/*") if file.is_file()]
            files += [Path(word[1:]) for word in self.options if word.startswith("@")]
        files = list(dict.fromkeys(files))
        if faults := [*filter(None, map(_fault, files))] or [*filter(None, (_cause(path, errors) for path in files))]:
            return faults
        reason = next(iter(re.findall(_ERROR, errors)), "it gave no answer")
        return [f"Ansible: {reason}; `ansible-inventory --list` with the same inventory shows more"]

    def _run(self, program: str, *words: str) -> subprocess.CompletedProcess[str]:
        """Run one of Ansible's programs. It may ask for a vault password on the terminal."""
        path = shutil.which(program, path=str(Path(sys.executable).parent)) or shutil.which(program)
        if path is None:
            raise InventoryError(f"the command {program} is missing; install it with `pip install ansible-core`")
        sources = [word for inventory in self.inventories for word in ("-i", str(inventory))]
        run = partial(subprocess.run, capture_output=True, check=False, encoding="utf-8", errors="replace")
        try:
            return run([path, *words, *sources, *self.options], env=os.environ | _PLAIN, timeout=SECONDS)
        except subprocess.TimeoutExpired as error:
            raise InventoryError(f"{program} did not finish within {SECONDS} s") from error


def _fault(path: Path) -> str:
    """Return why a file is no text or YAML that Ansible can read; empty if it is."""
    try:
        textfile.read_yaml(path, kind="rt") if path.suffix in _YAML else textfile.read(path)
    except InventoryError as error:
        return str(error)
    mark = textfile.byte_order_mark(textfile.read_bytes(path))
    if mark and not (path.suffix in _YAML and mark == BOM_UTF8):
        expected = "expected text that Ansible can read, found a byte-order mark"
        return f"{path}: {expected}; save the file as UTF-8 without BOM"
    return ""


def _cause(path: Path, errors: str) -> str:
    """Return Ansible's reason for refusing a file, without what it quotes, but with the line; empty if it has none."""
    plugin = f"'{'yaml' if path.suffix in _YAML else 'ini'}' plugin: (?:Failed to parse inventory: )?(.+)"
    causes = re.findall(plugin, errors.partition(f"Unable to parse {path} as")[0])
    if not causes:
        return ""
    quoted = re.search(_QUOTED, causes[-1])
    part = (quoted[1] or quoted[2]) if quoted else "\n"
    lines = [number for number, line in enumerate(textfile.read(path).splitlines(), 1) if part in line]
    place = f"line {lines[0]}: " if len(lines) == 1 else ""
    return f"{path}: {place}Ansible: {re.sub(_QUOTED, '', causes[-1])}"
