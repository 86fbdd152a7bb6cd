"""The workspaces in which a default must hold, besides the one that `init` makes for its owner.

clone     a colleague's Git clone of a workspace that shares its CAs. It has no certs/ and no backups.
ansible   the result of `init --from-ansible`.
project   somebody's own Nornir project with switches, which `init` has never touched. The command line runs in
          another folder, with `--config`.
script    the same project, from Python with a plain `InitNornir`.
"""

import json
import shutil
from contextlib import chdir
from typing import NamedTuple

import yaml
from nornir import InitNornir

import nornir_etcd
from nornir_etcd.backups.workspace_key import PRIVATE_KEY
from nornir_etcd.workspace import create_workspace
from tests.unit.repository import git

KINDS = ("clone", "ansible", "project", "script")
ENABLE_PASSWORD = "enable-the-switch"  # noqa: S105 - of the test
_WORDS = {"backup": "backup create", "certs_rotate_ca": "certs rotate-ca"}
_OPTIONS = {"from_cluster": "from", "overrides": "set"}
_CONVERTED = {}
"""The files that `init --from-ansible` has written, by the Ansible inventory."""


def covers(*openings):
    """Name the changed defaults that a test tries, each by the first words of its entry in the changelog."""

    def mark(test):
        test.defaults = openings
        return test

    return mark


class Result(NamedTuple):
    """The exit code of a command, the report of its only cluster, and what it has printed."""

    code: int
    cluster: dict
    output: str

    def hosts_of(self, action):
        return [step["host"] for step in self.cluster["plan"] if step["action"] == action]

    def severities(self, code):
        return {finding["severity"] for finding in self.cluster["findings"] if finding["code"] == code}

    @property
    def refused(self):
        return {refusal["code"] for refusal in self.cluster["refused"]}


class Workspace:
    """A workspace of one kind.

    Args:
        kind: one of `KINDS`.
        folder: where it is made.
        addresses: the members' addresses, by name.
        login: netmiko's extras, with `key_file` and `alt_key_file`.
        program: a function that runs the command line with a folder and words, and returns its code and output.
    """

    def __init__(self, kind, folder, addresses, login, program):
        self.kind = kind
        self.folder = folder
        self.owner = folder.with_name(f"{folder.name}-owner") if kind == "clone" else folder
        self.elsewhere = folder.with_name(f"{folder.name}-elsewhere")
        self.elsewhere.mkdir()
        self.program = program
        self._inventory = "net" if kind in {"project", "script"} else "inventory"
        hosts = {name: {"hostname": address, "groups": ["etcd"]} for name, address in addresses.items()}
        if kind == "clone":
            self._init(hosts, login)
        elif kind == "ansible":
            self._convert(addresses, login)
        else:
            self._write_project(hosts, login)

    def _init(self, hosts, login):
        create_workspace(self.owner, {"inventory/hosts.yaml": yaml.safe_dump(hosts)})
        path = self.owner / "inventory/groups.yaml"
        groups = yaml.safe_load(path.read_text())
        groups["etcd"]["connection_options"]["netmiko"]["extras"] |= login
        groups["etcd"]["data"]["etcd_shared_ca_dir"] = "ca"
        path.write_text(yaml.safe_dump(groups))
        self._disable_log()

    def _convert(self, addresses, login):
        lines = "".join(f"{name} ansible_host={address}\n" for name, address in addresses.items())
        text = f"[etcd]\n{lines}[etcd:vars]\nansible_user=root\nansible_ssh_private_key_file={login['key_file']}\n"
        if text not in _CONVERTED:
            (self.elsewhere / "hosts.ini").write_text(text)
            code, output = self.program(self.elsewhere, "init", "new", "--from-ansible", "hosts.ini")
            assert code == 0, output
            made = self.elsewhere / "new"
            files = (path for path in made.rglob("*") if path.is_file())
            _CONVERTED[text] = {path.relative_to(made): (path.read_bytes(), path.stat().st_mode) for path in files}
            shutil.rmtree(made)
            (self.elsewhere / "hosts.ini").unlink()
        for name, (content, mode) in _CONVERTED[text].items():
            self.write(name, content.decode()).chmod(mode)
        shutil.copy(login["alt_key_file"], self.folder / "known_hosts")
        self._disable_log()

    def _write_project(self, hosts, login):
        files = {"host_file": "net/hosts.yaml", "group_file": "net/groups.yaml", "defaults_file": "net/defaults.yaml"}
        etcd = {"username": "root", "platform": "linux", "connection_options": {"netmiko": {"extras": login}}}
        switches = {"netmiko": {"extras": {"secret": ENABLE_PASSWORD, "fast_cli": False}}}
        contents = {
            "config.yaml": {"inventory": {"options": files}, "logging": {"enabled": False}},
            "net/hosts.yaml": {"switch-1": {"hostname": "127.0.0.1", "port": 1, "groups": ["switches"]}} | hosts,
            "net/groups.yaml": {"switches": {"data": {"vlans": [10, 20]}}, "etcd": etcd},
            "net/defaults.yaml": {"platform": "ios", "username": "admin", "connection_options": switches},
        }
        for name, content in contents.items():
            self.write(name, yaml.safe_dump(content))
        self.write("templates/interfaces.j2", "interface {{ name }}\n")

    def _disable_log(self):
        """Nornir sets up its log only once in a process."""
        path = self.owner / "config.yaml"
        path.write_text(path.read_text().replace("logging:\n", "logging:\n  enabled: false\n"))

    @property
    def _present(self):
        """The folder in which commands run: the owner's, until it is cloned."""
        return self.folder if self.folder.exists() else self.owner

    def hand_over(self):
        """Let the colleague clone the owner's workspace. The other kinds have only one copy."""
        if self.kind == "clone":
            git(self.owner, "init", "--quiet")
            git(self.owner, "add", "--all")
            git(self.owner, "commit", "--quiet", "--message", "Our clusters")
            git(self.owner, "clone", "--quiet", ".", str(self.folder))

    def allow_signing(self):
        """Give a clone a key that opens the shared CAs, and import them."""
        if self.kind == "clone":
            (self.folder / PRIVATE_KEY).parent.mkdir(exist_ok=True)
            shutil.copy(self.owner / PRIVATE_KEY, self.folder / PRIVATE_KEY)
            assert self.run("certs").hosts_of("import-cas")

    def write(self, name, text):
        path = (self._present if self.kind == "clone" else self.folder) / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def set(self, host=None, **variables):
        """Set variables of a host, or else of the group etcd."""
        path = self._present / self._inventory / ("hosts.yaml" if host else "groups.yaml")
        content = yaml.safe_load(path.read_text())
        content[host or "etcd"].setdefault("data", {}).update(variables)
        path.write_text(yaml.safe_dump(content))

    def nornir(self):
        """Return Nornir as a program of this workspace gets it. A script needs `with chdir(workspace.folder)`."""
        if self.kind == "script":
            return InitNornir(config_file="config.yaml")
        return nornir_etcd.load_workspace(self._present)

    def cli(self, *words):
        """Run the command line, and return its exit code and output."""
        if self.kind == "project":
            return self.program(self.elsewhere, *words, "--config", str(self.folder / "config.yaml"))
        return self.program(self._present, *words)

    def run(self, command, *targets, **arguments):
        """Run a command, named and with arguments as in Python: as a function in a script, else on the command line."""
        saved = self.folder.with_name("report.json")
        saved.unlink(missing_ok=True)
        if self.kind == "script":
            with chdir(self.folder), self.nornir() as nr:
                report = getattr(nornir_etcd, command)(nr, *([list(targets)] if targets else []), **arguments)
            report.save(saved)
            code, output = report.exit_code, saved.read_text()
        else:
            options = (word for name, value in arguments.items() for word in _option(name, value))
            words = _WORDS.get(command, command.replace("_", " ")).split()
            code, output = self.cli(*words, *targets, *options, "--output", str(saved))
        assert saved.exists(), output
        assert ENABLE_PASSWORD not in output + saved.read_text()
        assert not list(self.elsewhere.iterdir()), "the command has written into its working directory"
        (cluster,) = json.loads(saved.read_text())["clusters"]
        return Result(code, cluster, output)

    def succeed(self, command, *targets, **arguments):
        result = self.run(command, *targets, **arguments)
        assert result.code == 0, result.output
        return result


def _option(name, value):
    option = _OPTIONS.get(name, name).replace("_", "-")
    if isinstance(value, bool):
        return [f"--{option}" if value else f"--no-{option}"]
    if isinstance(value, dict):
        return [word for key, item in value.items() for word in (f"--{option}", f"{key}={item}")]
    return [word for item in (value if isinstance(value, list) else [value]) for word in (f"--{option}", str(item))]
