"""Runs the real commands and runbook files of a real workspace on hosts in memory.

    def test_a_check_follows_each_restart(tmp_path):
        with Harness(tmp_path) as harness:  # master-1, which leads, master-2 and master-3; or size=5, deployed=False
            harness.set(etcd_snapshot_count=20000)  # This changes the inventory, as add_host() does.
            harness.edit("runbooks/deploy.py", old, new)  # It adds member.run(task=shell, command="smoke-test").
            harness.on("smoke-test", lambda host: (1, "no answer"), host="master-3")  # A shell command or an action.
            result = harness.cli("deploy")  # Or nornir_etcd.deploy(harness.nr), or a function with @runbook.
            assert result.code != 0, result.output
            assert harness.hosts_of("replace-manifest") == ["master-2", "master-3"]
            assert harness.log[-1] == ("master-3", "smoke-test")
            assert harness.running == {"master-1": "3.5.16", "master-2": "3.5.16", "master-3": "3.5.16"}
            assert len(harness.most_down) == 1
            assert not harness.has_lost_quorum

No shell command really runs: each succeeds without output, unless `on` says otherwise. `systemctl stop etcd`, `start`
and `restart` act on the member in both deploy modes, and `exit N` fails. A task in a file gets the harness from
`Harness.current`. A marker, which is any file /var/lib/nornir-etcd*, needs no stand-in: see `file_on`.

`stand_ins.py` lists what is replaced, `hosts.py` has the hosts, and `actions.py` what each action does to them.
"""

import gc
import io
import logging
import os
import re
import signal
import sys
import warnings
from contextlib import ExitStack, chdir, contextmanager, redirect_stderr, redirect_stdout
from copy import deepcopy
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

import yaml

import nornir_etcd
from nornir_etcd.apply.data.private_content import PrivateContent, with_private_content
from nornir_etcd.backups.archive import SourceFile, save_archive
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.cli import interrupt
from nornir_etcd.cli.main import app, main
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.backup_manifest import DATABASE, BackedUpMember, BackupManifest
from nornir_etcd.model.definition import image_of
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.paths import layout
from nornir_etcd.util.signals import STOP_SIGNALS
from nornir_etcd.workspace import create_workspace
from tests.unit.builders import Node
from tests.unit.simulation.hosts import Host, Site
from tests.unit.simulation.stand_ins import Killed, SimulationFault, StandIns

__all__ = ["NEW", "OLD", "Done", "Harness", "Killed", "SimulationFault", "text_of"]

OLD = "3.5.16-0"
NEW = "3.5.30-0"
SETTINGS = {"deploy_name": "example", "etcd_ca": "dedicated", "etcd_user": "root", "etcd_version": OLD}
STAMP_LAG = timedelta(minutes=30)
_DEPLOYED = {}
"""The hosts and the controller's certificates after a first deploy, by its inventory."""


class Done(NamedTuple):
    """An entry of the log: the name of an action, a shell command, or "reboot". The controller's name is empty."""

    host: str
    what: str


class Exit(NamedTuple):
    """How the command line has ended."""

    code: int
    stdout: str
    stderr: str

    @property
    def output(self):
        return self.stdout + self.stderr


class Harness:
    """A workspace and its hosts. The package only reaches them inside the `with` block.

    Args:
        folder: an empty folder, such as `tmp_path`.
        size: the number of hosts in the inventory.
        deployed: whether they run a healthy cluster without a backup. Otherwise they are empty.
        settings: variables of the group etcd.

    Attributes:
        workspace: the folder with config.yaml, the inventory, the shipped runbooks, certificates and backups.
        log: a `Done` for each step and shell command that has begun, in their order.
        snapshots: the hosts whose snapshots were read, for a backup or a comparison, in that order.
        site: the hosts.
        stamp: the time in new certificates and backups. Their names have whole seconds, so it runs faster than the
            real clock, and starts behind it.
    """

    current = None
    """The harness whose block runs."""

    def __init__(self, folder, size=3, *, deployed=True, **settings):
        self.folder = Path(folder)
        self.workspace = self.folder / "workspace"
        self.settings = SETTINGS | settings
        self.variables = {f"master-{number}": {} for number in range(1, size + 1)}
        self.site = Site({})
        self.log = []
        self.snapshots = []
        self.stamp = datetime.now(UTC).replace(microsecond=0) - STAMP_LAG
        self.stand_ins = StandIns(self)
        self._is_deployed = deployed
        self._handlers = []
        self._nr = None

    def __enter__(self):
        self._create_workspace()
        if self._is_deployed:
            self._deploy()
        self._write_inventory()
        with ExitStack() as stack:
            stack.enter_context(self.stand_ins.installed())
            stack.enter_context(patch.object(Harness, "current", self))
            stack.enter_context(_forgetting_modules(self.workspace))
            self._stack = stack.pop_all()
        return self

    def __exit__(self, kind, *_):
        self._stack.close()
        if self.stand_ins.faults and not kind:
            raise SimulationFault(self.stand_ins.faults[0])

    def _create_workspace(self):
        create_workspace(self.workspace)
        # Nornir sets up its log once in a process. Without a file, pytest shows the log of a failed test.
        self.edit("config.yaml", "logging:\n", "logging:\n  enabled: false\n")

    def _deploy(self):
        """Run the first deploy, or take the result of an earlier one with the same inventory."""
        key = repr((self.settings, self.variables))
        if key not in _DEPLOYED:
            # A subclass watches and disturbs the runs of its test, which this is not.
            with Harness(self.folder / "first", len(self.variables), deployed=False, **self.settings) as first:
                report = nornir_etcd.deploy(first.nr)
                assert not report.failed, report.headline
                first.site.pass_time(7200)
            files = (path for path in (first.workspace / "certs").rglob("*") if path.is_file())
            certificates = {path.relative_to(first.workspace): path.read_bytes() for path in files}
            _DEPLOYED[key] = (first.site, certificates, first.stamp)
        site, certificates, stamp = _DEPLOYED[key]
        members = {id(host.node.member): host.node.member for host in site.hosts.values()}
        self.site = deepcopy(site, members)
        self.stamp = max(self.stamp, stamp)
        for name, content in certificates.items():
            path = self.workspace / name
            for folder in reversed(name.parents):
                (self.workspace / folder).mkdir(mode=0o700, exist_ok=True)
            path.touch(mode=0o600)
            path.write_bytes(content)

    # The workspace.

    @property
    def nr(self):
        """Nornir from `load_workspace`. It is loaded again after a change of the inventory."""
        self._nr = self._nr or nornir_etcd.load_workspace(self.workspace)
        return self._nr

    @property
    def cluster(self):
        """The cluster as the inventory describes it."""
        (cluster,), _ = nornir_etcd.clusters_in(self.nr.inventory)
        return cluster

    def write(self, name, text):
        """Write a file of the workspace, such as runbooks/deploy.py, and return its path."""
        path = self.workspace / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
        if name.startswith("inventory/") or name == "config.yaml":
            self._nr = None
        return path

    def edit(self, name, old, new):
        """Replace a text that a file of the workspace has exactly once."""
        text = (self.workspace / name).read_text(encoding="utf-8")
        assert text.count(old) == 1, f"{name} has {old!r} {text.count(old)} times"
        return self.write(name, text.replace(old, new))

    def set(self, host=None, **variables):
        """Set variables in the inventory: those of a host, or else those of the group."""
        (self.variables[host] if host else self.settings).update(variables)
        self._write_inventory()

    def add_host(self, **variables):
        """Add an empty host to the inventory, and return its name."""
        name = f"master-{len(self.variables) + 1}"
        self.variables[name] = variables
        self._write_inventory()
        return name

    def _write_inventory(self):
        hosts = {
            name: {"hostname": f"192.0.2.{10 + number}", "groups": ["etcd"], "data": variables}
            for number, (name, variables) in enumerate(self.variables.items(), 1)
        }
        self.write("inventory/hosts.yaml", yaml.safe_dump(hosts))
        self.write("inventory/groups.yaml", yaml.safe_dump({"etcd": {"username": "root", "data": self.settings}}))
        if self.variables.keys() - self.site.hosts.keys():
            for member in self.cluster.hosts:
                self.site.hosts.setdefault(member.name, Host(Node(member)))

    def cli(self, *words, stdin="", cwd=None):
        """Run `nornir-etcd WORDS` in the workspace or in `cwd`, in this process. Its input is no terminal."""
        stdout = io.StringIO()
        stderr = io.StringIO()
        code = 0
        with _as_own_process(), chdir(cwd or self.workspace), redirect_stdout(stdout), redirect_stderr(stderr):
            sys.argv = ["nornir-etcd", *map(str, words)]
            sys.stdin = io.StringIO(stdin)
            try:
                main()
            except SystemExit as end:
                code = end.code or 0
        return Exit(code, stdout.getvalue(), stderr.getvalue())

    # What a test does to the hosts.

    def stop(self, name):
        """Stop a member. It stays down until `start`, or until its host reboots."""
        host = self.site.hosts[name]
        host.is_held = True
        host.crash()
        self.site.pass_time()

    def start(self, name):
        """Start a member that is down, and its host if that is off."""
        host = self.site.hosts[name]
        host.is_held = False
        host.is_off = False
        host.start_as_defined()
        self.site.pass_time()

    def switch_off(self, name):
        """Switch a host off, so that it does not answer and loses its lock."""
        host = self.site.hosts[name]
        host.is_off = True
        host.boots += 1
        self.stand_ins.host_locks.pop(name, None)
        self.stop(name)

    def flip(self, name, flaw=1):
        """Change a value in a running member's database. From now on, members check their peers' data at a start."""
        self.site.hosts[name].data.flaw = flaw
        for host in self.site.hosts.values():
            host.peers = self.site.hosts

    def damage(self, name, part="database"):
        """Damage a member's data, so that it crashes at each start. `hosts.DAMAGE` has the parts."""
        host = self.site.hosts[name]
        host.data.damage = part
        host.crash()
        host.start_as_defined()
        self.site.pass_time()

    def wipe(self, name):
        """Let a member lose its data."""
        host = self.site.hosts[name]
        host.crash()
        host.data = None
        self.site.pass_time()

    def reject(self, name, *texts):
        """Let etcd exit on a host if its definition has one of these texts, such as `NEW`. No text ends that."""
        self.site.hosts[name].rejects = lambda definition: any(text in definition for text in texts)

    def on(self, what, handler, host=None):
        """Call `handler(host)` when an action with this name begins, or for a shell command that contains this text.

        The handler of a command may return its exit code and its output. Any handler may raise `StepFailed`, or
        `Killed`. The newest handler that matches is called, so `on(what, None)` ends an earlier one.
        """
        self._handlers.insert(0, (what, host, handler))

    def fail(self, what, host=None):
        """Let an action fail before it changes anything, or a shell command exit with 1."""
        self.on(what, _FAIL, host)

    def revive(self):
        """Start a new controller after `Killed`."""
        self.stand_ins.is_killed = False
        self.stand_ins.host_locks.clear()

    # What a test sees.

    @property
    def running(self):
        """The release of each member that runs, by host."""
        return {name: str(host.process.release) for name, host in self.site.hosts.items() if host.process}

    @property
    def leader(self):
        """The host of the leader; empty without a quorum."""
        return next((raft.members[raft.leader].name for raft in self.site.serving()), "")

    @property
    def voters(self):
        """The names of the voters in the member list."""
        return [info.name for info in self.site.watched.members.values() if not info.is_learner]

    @property
    def most_down(self):
        """The most voters that were down together. One that restarts is down until somebody waits or observes."""
        return self.site.most_down

    @property
    def has_lost_quorum(self):
        """Whether the voters that were not down were ever no quorum."""
        return self.site.has_lost_quorum

    def hosts_of(self, what):
        """Return the hosts on which an action or a shell command has begun, in that order."""
        return [done.host for done in self.log if done.what == what]

    def file_on(self, name, path):
        """Return the place of a host's file /var/lib/nornir-etcd*. Scripts that only use such files really run."""
        folder = self.folder / "hosts" / name
        folder.mkdir(parents=True, exist_ok=True)
        return folder / Path(path).name

    # What the stand-ins call. A subclass may extend it.

    def observe(self, members):
        """Return what the controller sees of these members."""
        observation = self.site.observe(members)
        for member in members:
            path = layout(member.settings).divergence
            record = self.folder / "hosts" / member.name / path.removeprefix("/var/lib/")
            if observation.hosts[member.name].error is None and record.is_file():
                observation.hosts[member.name].texts[path] = record.read_text()
        return observation

    def in_order(self, hosts):
        """Return the hosts of a task in the order in which they get their turns."""
        return list(hosts)

    def begin_step(self, step):
        self.log.append(Done(step.host, step.action.value))
        handler = self._handler_for(step.host, lambda what: what == step.action)
        if handler is _FAIL:
            raise StepFailed(f"{step.action} has failed, as the test asks", host=step.host)
        if handler:
            handler(step.host)

    def continue_step(self, step):
        """Do nothing. This is called between two parts of a step."""

    def end_step(self, step):
        """Do nothing. This is called when a step has made its changes, before it waits for its member."""

    def run_command(self, name, command):
        """Return the exit code and the output of a user's shell command."""
        self.log.append(Done(name, command))
        if handler := self._handler_for(name, lambda what: what in command):
            return (1, "") if handler is _FAIL else handler(name) or (0, "")
        if command in {"systemctl stop etcd", "systemctl restart etcd"}:
            self.stop(name)
        if command in {"systemctl start etcd", "systemctl restart etcd"}:
            self.start(name)
        code = re.fullmatch(r"exit (\d+)", command)
        return int(code[1]) if code else 0, ""

    def reboot(self, name):
        self.switch_off(name)
        if not self.run_command(name, "reboot")[0]:
            self.start(name)

    def _handler_for(self, name, matches):
        return next((handler for what, host, handler in self._handlers if host in {None, name} and matches(what)), None)

    def advance_stamp(self):
        self.stamp += timedelta(seconds=1)

    def save_backup(self, name, stopped=None, content=None, **fields):
        """Save a backup of a host's member in the workspace's store, and return its manifest."""
        self.advance_stamp()
        process = stopped or self.site.hosts[name].process
        raft = process.data.raft
        members = [
            BackedUpMember(name=info.name, id=hexadecimal(info.id), peer_urls=info.peer_urls, client_urls=())
            for info in raft.members.values()
        ]
        manifest = BackupManifest(
            cluster=self.settings["deploy_name"],
            cluster_id=hexadecimal(raft.id),
            created_at=self.stamp,
            member=name,
            etcd_version=str(process.release),
            image=image_of(process.text),
            revision=7,
            last_revision=7,
            compact_revision=3,
            keys=50,
            hash_kv=1,
            quota=2**31,
            members=tuple(members),
            member_id=hexadecimal(process.data.node_id),
            **fields,
        )
        self.site.backups[manifest.backup.id] = frozenset(process.data.writes)
        self.site.backup_flaws[manifest.backup.id] = process.data.flaw
        database = manifest.backup.id.encode().ljust(4096)
        database += sha256(database).digest()
        store = FolderStore(self.workspace / "backups")
        manifest, files = with_private_content(manifest, content or PrivateContent())
        return save_archive(store, manifest, [SourceFile(DATABASE, 0o600, len(database), [database]), *files], ())


_FAIL = object()


def text_of(report):
    """Return a report as the command line prints it, for the message of an assertion."""
    with redirect_stdout(io.StringIO()) as text:
        report.print()
    return text.getvalue()


@contextmanager
def _forgetting_modules(folder):
    """Forget the modules that were imported from a workspace, because the next one has others of the same names."""
    path = list(sys.path)
    known = set(sys.modules)
    try:
        yield
    finally:
        sys.path[:] = path
        for name in sys.modules.keys() - known:
            if (getattr(sys.modules[name], "__file__", None) or "").startswith(str(folder)):
                del sys.modules[name]


@contextmanager
def _as_own_process():
    """Undo what the command line sets up for its process."""
    with ExitStack() as stack:
        stack.enter_context(warnings.catch_warnings())
        stack.enter_context(patch.multiple(sys, argv=sys.argv, stdin=sys.stdin, path=list(sys.path)))
        stack.enter_context(patch.object(sys, "excepthook", sys.excepthook))
        stack.enter_context(patch.object(logging, "lastResort", logging.lastResort))
        stack.enter_context(patch.dict(os.environ))
        stack.enter_context(patch("atexit.register"))
        stack.enter_context(patch.object(interrupt, "_RECEIVED", set()))
        commands = {name: list(getattr(app, name)) for name in ("registered_commands", "registered_groups")}
        stack.enter_context(patch.multiple(app, **commands))
        stack.callback(sys.modules.__setitem__, "__main__", sys.modules["__main__"])
        stack.callback(gc.set_threshold, *gc.get_threshold())
        for number in STOP_SIGNALS:
            stack.callback(signal.signal, number, signal.getsignal(number))
        yield
