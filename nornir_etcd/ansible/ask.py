"""Reads inventories with Ansible's own commands and the ansible.cfg that applies here."""

import json
import os
import re
import shutil
import subprocess
import sys
from codecs import BOM_UTF8
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.util import textfile, yaml_document
from nornir_etcd.util.installation import install_command

TIMEOUT_SECONDS = 120
"""Time limit for one Ansible command. A command takes about one second, or longer if it fetches an inventory."""
MAX_NESTING_DEPTH = 100
"""Nesting depth of groups or values that Ansible can always read. A few hundred exceed Python's recursion limit."""
_HOST_FAILURE = r"(?m)^(\S+) \| (?:FAILED!|UNREACHABLE!) => "
_HIDDEN = range(0xE000, 0xE080)
"""The private-use characters that stand for ASCII in Ansible's answers. From 2.22 on, Ansible masks every text in its
output that equals a password or a value of a vault, even the 1 in an address."""
_HIDDEN_ANSWER = f"[{chr(_HIDDEN[0])}-{chr(_HIDDEN[-1])}]+"
_BEFORE_THE_CAUSE = r"(?s)^.*for '\w+': "
_KEYWORD_ERROR = r"Error processing keyword '(\w+)': (.*)"
"""Matches Ansible's error about a login variable. Ansible renders these variables for every task."""
_UNPARSED_SOURCE = r"Unable to parse (.+) as an inventory source"
_PATH_IN_ERROR = (
    rf"(?m){_UNPARSED_SOURCE}|^Origin: (/.+?)(?::\d+)*$|File '(/.+)' could not be decoded|config file \((/.+?)\): "
)
"""Matches the file paths in Ansible's error messages."""
_QUOTED_CONTENT = r",? got: (.+)| '(.+)'"
"""Matches the part of an error message that quotes the content of a file."""
_YAML_SUFFIXES = frozenset({".yml", ".yaml", ".json"})
_ENCODING_WARNING = "Non UTF-8 encoded data replaced"
_ERROR = r"(?m)^(?:\[ERROR\]:|ERROR[!:]) *(.*)"
_ENVIRONMENT = {
    "ANSIBLE_NOCOLOR": "1",
    "ANSIBLE_STDOUT_CALLBACK": "minimal",
    "ANSIBLE_CALLBACK_RESULT_FORMAT": "json",
    "ANSIBLE_INVENTORY_UNPARSED_FAILED": "1",
    "ANSIBLE_NO_LOG": "0",
    "ANSIBLE_LOG_PATH": os.devnull,  # An empty path means the current folder, which Ansible 2.17.0 fails to open.
    "ANSIBLE_LOAD_CALLBACK_PLUGINS": "0",
    "LC_ALL": "en_US.UTF-8" if sys.platform == "darwin" else "C.UTF-8",
}
"""Environment variables that override ansible.cfg, so that Ansible's output is complete and can be parsed.

They also keep the passwords in that output away from logs and callbacks. LC_ALL is set because Ansible only starts if
the locale is installed and uses UTF-8.
"""


class Ansible(NamedTuple):
    """Runs Ansible's commands with an inventory.

    Args:
        inventories: the inventory files or folders, as for `ansible -i`.
        options: further options that all these commands accept, such as `--playbook-dir` and `-e`.
    """

    inventories: Sequence[Path]
    options: Sequence[str] = ()

    def list_inventory(self, group: str) -> tuple[dict[str, Any], list[str]]:
        """Return the output of `ansible-inventory --list` for a group, and a message for each unreadable source.

        Jinja is not rendered and vaults stay encrypted. Hosts outside the group are ignored, because their variables
        may be encrypted.

        Raises:
            InventoryError: Ansible cannot read the inventory; the error has Ansible's reason.
        """
        # Unlike what Ansible displays, this output is not masked: see `_HIDDEN`.
        process = self._run("ansible-inventory", "--list", "--limit", group, "--output", "/dev/stdout")
        if process.returncode:
            raise InventoryError(*self._failure_reasons(process.stderr))
        sources = [path for path in self.inventories if _ENCODING_WARNING in process.stderr and path.is_file()]
        unread = [f"{path}: Ansible cannot read it" for path in re.findall(_UNPARSED_SOURCE, process.stderr)]
        return json.loads(process.stdout), [*filter(None, map(_file_problem, sources)), *unread]

    def list_groups(self) -> list[str]:
        """Return the names of the groups, without reading their variables; none if Ansible fails."""
        names = re.findall(r"(?m)\|--@(.+):$", self._run("ansible-inventory", "--graph").stdout)
        return sorted(set(names) - {"ungrouped"})

    def evaluate(
        self, hosts: Sequence[str], expressions: Mapping[str, str]
    ) -> tuple[dict[str, dict[str, Any]], dict[tuple[str, str], str]]:
        """Let Ansible evaluate Jinja expressions for each host, and return the values and the errors.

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
            attempt_hosts, names = attempts.pop()
            failed_hosts = []
            for host, answer in self._run_debug_module(attempt_hosts, {name: expressions[name] for name in names}):
                if isinstance(answer, dict):
                    values[host] |= answer
                elif keyword := re.search(_KEYWORD_ERROR, answer):
                    short = {"remote_addr": "host", "remote_user": "user"}.get(keyword[1], keyword[1])
                    variables = {f"ansible_{short}", f"ansible_ssh_{short}"} & expressions.keys()
                    faults[host, min(variables, default=f"ansible_{short}")] = keyword[2]
                elif len(names) == 1:
                    faults[host, names[0]] = answer
                else:
                    failed_hosts.append(host)
            if failed_hosts:  # One failing expression hides the values of all expressions, so try each half separately.
                half = len(names) // 2
                attempts += [(failed_hosts, names[:half]), (failed_hosts, names[half:])]
        return values, faults

    def _run_debug_module(
        self, hosts: list[str], expressions: Mapping[str, str]
    ) -> Iterator[tuple[str, dict[str, Any] | str]]:
        """Run Ansible's `debug` module, which connects to no host, and yield each host with its values or its error."""
        message = ", ".join(f"{json.dumps(name)}: ({expression})" for name, expression in expressions.items())
        table = f"dict(range({len(_HIDDEN)}) | zip(range({_HIDDEN.start}, {_HIDDEN.stop})))"
        hidden = f"([inventory_hostname, {{{message}}}] | to_json).translate({table})"
        arguments = json.dumps({"msg": f"{{{{ {hidden} }}}}"})
        process = self._run("ansible", ",".join(hosts), "-m", "ansible.builtin.debug", "-a", arguments)
        to_ascii = {code: number for number, code in enumerate(_HIDDEN)}
        values = dict(json.loads(text.translate(to_ascii)) for text in re.findall(_HIDDEN_ANSWER, process.stdout))
        errors = dict(_task_errors(process.stdout))
        if not values and not errors:
            raise InventoryError(*self._failure_reasons(process.stderr))
        for host in hosts:
            yield host, values[host] if host in values else errors.get(host, "Ansible cannot evaluate it")

    def _failure_reasons(self, errors: str) -> list[str]:
        """Return the reasons for a failed command, given its stderr. Raw stderr may quote passwords from files."""
        if "maximum recursion depth exceeded" in errors:
            fault = f"groups or values are nested too deeply for Ansible; nest them at most {MAX_NESTING_DEPTH} deep"
            return [f"{', '.join(map(str, self.inventories))}: {fault}"]
        files = [Path("".join(names)) for names in re.findall(_PATH_IN_ERROR, errors)]
        # The error is in a file of variables, which Ansible does not name.
        if not files and "YAML parsing failed" in errors:
            folders = [path if path.is_dir() else path.parent for path in self.inventories]
            folders += [Path(value) for option, value in pairwise(self.options) if option == "--playbook-dir"]
            files = [file for folder in dict.fromkeys(folders) for file in folder.glob("*_vars/**/*") if file.is_file()]
            files += [Path(word[1:]) for word in self.options if word.startswith("@")]
        files = list(dict.fromkeys(files))
        if faults := [*filter(None, map(_file_problem, files))] or [
            *filter(None, (_rejection_reason(path, errors) for path in files))
        ]:
            return faults
        reason = next(iter(re.findall(_ERROR, errors)), "it gave no answer")
        return [f"Ansible: {reason}; `ansible-inventory --list` with the same inventory shows more"]

    def _run(self, program: str, *words: str) -> subprocess.CompletedProcess[str]:
        """Run one of Ansible's programs. It may ask for a vault password on the terminal."""
        path = shutil.which(program, path=str(Path(sys.executable).parent)) or shutil.which(program)
        if path is None:
            raise InventoryError(
                f"the command {program} is missing; install it with `{install_command('ansible-core')}`"
            )
        sources = [word for inventory in self.inventories for word in ("-i", str(inventory))]
        run = partial(subprocess.run, capture_output=True, check=False, encoding="utf-8", errors="replace")
        try:
            return run([path, *words, *sources, *self.options], env=os.environ | _ENVIRONMENT, timeout=TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired as error:
            raise InventoryError(f"{program} did not finish within {TIMEOUT_SECONDS} s") from error


def _task_errors(output: str) -> Iterator[tuple[str, str]]:
    """Yield each host for which a task has failed, with the cause."""
    for failure in re.finditer(_HOST_FAILURE, output):
        message = "its message is masked"
        with suppress(ValueError):
            message = json.JSONDecoder().raw_decode(output, failure.end())[0].get("msg")
        yield failure[1], re.sub(_BEFORE_THE_CAUSE, "", " ".join(str(message).split()))


def _file_problem(path: Path) -> str:
    """Return why Ansible cannot read a file as text or YAML; empty if the file is fine."""
    try:
        text = textfile.read(path)  # Ansible reads only UTF-8, even in YAML.
        if path.suffix in _YAML_SUFFIXES:
            yaml_document.load(text, path, "rt")
    except InventoryError as error:
        return str(error)
    if path.suffix not in _YAML_SUFFIXES and textfile.read_bytes(path).startswith(BOM_UTF8):
        expected = "expected text that Ansible can read, found a byte-order mark"
        return f"{path}: {expected}; save the file as UTF-8 without BOM"
    return ""


def _rejection_reason(path: Path, errors: str) -> str:
    """Return Ansible's reason for rejecting a file; empty if `errors` has no reason for this file.

    Quoted content of the file is removed, and its line number is given instead.
    """
    plugin = f"'{'yaml' if path.suffix in _YAML_SUFFIXES else 'ini'}' plugin: (?:Failed to parse inventory: )?(.+)"
    causes = re.findall(plugin, errors.partition(f"Unable to parse {path} as")[0])
    if not causes:
        return ""
    quoted = re.search(_QUOTED_CONTENT, causes[-1])
    part = (quoted[1] or quoted[2]) if quoted else "\n"
    lines = [number for number, line in enumerate(textfile.read(path).splitlines(), 1) if part in line]
    place = f"line {lines[0]}: " if len(lines) == 1 else ""
    return f"{path}: {place}Ansible: {re.sub(_QUOTED_CONTENT, '', causes[-1])}"
