"""What takes the place of the package's lowest I/O: SSH, gRPC, the locks, the actions on hosts, and waiting.

All that decides or orders work stays the real code. So does the controller's own work: the inventory, the templates,
the CAs and certificates, and the store of the backups. Any other I/O ends the test with a `SimulationFault`.
"""

import os
import re
import shlex
import socket
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial, wraps
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import grpc
from nornir.core.task import AggregatedResult, Result
from nornir.plugins.runners import ThreadedRunner

from nornir_etcd.apply.actions import FIRST_PARTS, FUNCTIONS
from nornir_etcd.apply.certificates import issue
from nornir_etcd.apply.data import apiserver_keys, backup, host_files
from nornir_etcd.apply.data.agreement import agreement_of
from nornir_etcd.apply.data.last_backup import save_last_backup
from nornir_etcd.apply.data.private_content import read_private_content
from nornir_etcd.apply.deployment.await_member import container_log
from nornir_etcd.apply.kubeadm_config import observe_kubeadm_config
from nornir_etcd.apply.locks import etcd as etcd_lock
from nornir_etcd.apply.locks.host_lock import take_host_lock
from nornir_etcd.apply.temporary_etcd.restore import run_test_restore
from nornir_etcd.apply.trial_start.run import try_starts
from nornir_etcd.backups.catalogue import save_test_restore_result
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.backups.store import backup_store
from nornir_etcd.deployment.files import service, unit
from nornir_etcd.engine import leaving
from nornir_etcd.engine.git import commit_of
from nornir_etcd.etcd.digest import Digest
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.exceptions import CommandFailed, HostUnreachable, StepFailed
from nornir_etcd.model.backup_manifest import RestoreTestResult
from nornir_etcd.model.exposure import Exposure
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.history import HISTORY_FILE
from nornir_etcd.model.paths import layout
from nornir_etcd.model.rows import ScriptRows
from nornir_etcd.model.state import cluster_state
from nornir_etcd.observe import (
    apiserver,
    clients,
    cluster,
    compaction,
    containers,
    credentials,
    disks,
    encryption,
    exposure,
    gate,
    logs,
    offline_tool,
    old_data,
    other_etcds,
    peers,
    prerequisites,
    restore_target,
    running,
    snapshots,
    stuck,
    v2_keys,
)
from nornir_etcd.observe.host import observe_host
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.prerequisites import HostPrerequisites, Program
from nornir_etcd.plan.data.saved_cas import used_cas
from nornir_etcd.plan.start.verdict import TrialResult
from nornir_etcd.settings.addresses import image_tag
from nornir_etcd.ssh import files, session
from nornir_etcd.ssh.result import CompletedScript
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import NOT_READ, Unknown
from tests.unit.builders import HASH
from tests.unit.simulation.actions import Work
from tests.unit.simulation.swaps import remembering, swapped

NOT_SIMULATED = Unknown("it is not simulated")
OWN_FILES = "/var/lib/nornir-etcd"
"""How the paths of the small files begin that runs leave on a host, such as the history and the markers."""
LEAST_SLEEP_SECONDS = 30.0
"""The controller's clock advances at least this far in a sleep, so that a wait for minutes needs few observations."""
_QUIET_SCRIPTS = ("check that etcd's files can be written",)
"""The purposes of the scripts that print nothing if all is well."""

_PARSERS = {
    function: remembering(function)
    for function in (service.effective_flags, service.etcd_words, unit.parts, unit.command_words)
}
"""A run parses each unit hundreds of times, which would take most of the time of a test with services."""


class SimulationFault(BaseException):
    """A rule of the hosts was broken, or something is not simulated. The engine would report an `Exception` instead."""


class Killed(BaseException):
    """The controller was ended. It reaches no host any more, not even from a `finally` block."""


class _Digest(Digest):
    revision = HASH.revision
    compact_revision = HASH.compact_revision

    def __init__(self, flaw):
        self.flaw = flaw

    def hash_kv(self, *_):
        return HASH._replace(hash=HASH.hash + self.flaw)


class _HostLock:
    def __init__(self, stand_ins, name, note):
        self.stand_ins = stand_ins
        self.name = name
        self.note = note

    def lost(self):
        is_held = self.stand_ins.host_locks.get(self.name) is self
        return "" if is_held else f"{self.name}: the lock of the host is lost"

    def send(self, line):
        if not self.stand_ins.is_killed:
            with self.stand_ins.harness.file_on(self.name, HISTORY_FILE).open("ab") as history:
                history.write(line)

    def free(self):
        if not self.lost():
            del self.stand_ins.host_locks[self.name]

    def sign(self):
        pass

    def close(self, _timeout):
        pass


class _EtcdLock(etcd_lock.EtcdLock):
    """A lock that is never lost. The locks of the hosts keep a second run out."""

    def __init__(self, *_, **__):
        pass

    def lost(self):
        return ""

    surely_lost = lost

    def announce_restart(self, *_):
        pass

    def free(self):
        pass


class StandIns:
    """The stand-ins for one harness. `with StandIns(harness).installed():` puts them in place."""

    def __init__(self, harness):
        self.harness = harness
        self.host_locks = {}
        self.faults = []
        self.is_killed = False
        self._slept = 0.0
        self._turn = threading.local()
        self._changing = threading.RLock()  # A first deploy pulls the images in a second thread.

    @property
    def site(self):
        return self.harness.site

    @contextmanager
    def installed(self):
        with ExitStack() as stack:
            for function, replacement in (self._readings() | self._connections()).items():
                stack.enter_context(swapped(function, self._guarded(replacement)))
            for function, replacement in (self._controller() | _PARSERS).items():
                stack.enter_context(swapped(function, replacement))
            functions = {action: self._function_of(action, function) for action, function in FUNCTIONS.items()}
            stack.enter_context(patch.dict(FUNCTIONS, functions))
            stack.enter_context(patch.dict(FIRST_PARTS, dict.fromkeys(FIRST_PARTS, self._guarded(self._act))))
            refuse = self._guarded(_refuse_connection)
            for owner, name in ((socket.socket, "connect"), (socket.socket, "connect_ex"), (socket, "getaddrinfo")):
                stack.enter_context(patch.object(owner, name, refuse))
            stack.enter_context(patch.multiple(grpc, secure_channel=refuse, insecure_channel=refuse))
            monotonic = time.monotonic
            sleep = partial(self._sleep, time.sleep)
            stack.enter_context(patch.multiple(time, sleep=sleep, monotonic=lambda: monotonic() + self._slept))
            stack.enter_context(patch.object(os, "fsync", lambda _: None))
            yield

    def _guarded(self, function):
        """Return a function that does nothing after a kill, and whose failed assertions nobody can swallow."""

        @wraps(function)
        def call(*arguments, **keywords):
            if self.is_killed:
                raise Killed
            try:
                return function(*arguments, **keywords)
            except Killed:
                self.is_killed = True
                raise
            except (AssertionError, AttributeError, LookupError, TypeError, ValueError) as error:
                self.faults.append(f"{type(error).__name__}: {error}")
                raise SimulationFault(self.faults[-1]) from error

        return call

    # Time and order.

    def _controller(self):
        return {
            ThreadedRunner.run: self._run_task,
            issue._now: lambda: self.harness.stamp,
            backup_store: lambda settings: FolderStore(Path(settings.etcd_backup_store)),
            commit_of: lambda _: ("", None),
            files._known_hosts_problem: lambda *_: "",
            files._config_problem: lambda *_: "",
            files._key_problem: lambda *_: "",
        }

    def _run_task(self, _runner, task, hosts):
        """Run a task on one host after the other, so that a run can be repeated. A task that waits lets others run."""
        results = {}
        pending = self.harness.in_order(hosts)

        def run_others():
            while pending:
                host = pending.pop(0)
                results[host.name] = task.copy().start(host)

        outer = getattr(self._turn, "run_others", None)
        self._turn.run_others = run_others
        try:
            run_others()
        finally:
            self._turn.run_others = outer
        aggregated = AggregatedResult(task.name)
        aggregated.update({host.name: results[host.name] for host in hosts})
        return aggregated

    def _wait(self):
        if run_others := getattr(self._turn, "run_others", None):
            run_others()
        self.site.settle()

    def _sleep(self, sleep, seconds):
        caller = sys._getframe(1).f_globals["__name__"]
        if caller.startswith("nornir_etcd.") and ".display." not in caller:
            self._guarded(self._pass_time)(seconds)
        else:
            sleep(seconds)

    def _pass_time(self, seconds):
        self._slept += max(seconds, LEAST_SLEEP_SECONDS)
        self.site.pass_time(seconds)
        self._wait()

    # Actions.

    def _function_of(self, action, function):
        if action.touches == "controller":
            return wraps(function)(partial(self._on_controller, function))
        return self._guarded(self._prove if action in FIRST_PARTS else self._act_and_prove)

    def _on_controller(self, function, *task, **keywords):
        step = (keywords.get("work") or task[-1]).step
        self._guarded(self.harness.begin_step)(step)
        self.harness.advance_stamp()
        result = function(*task, **keywords)
        self._guarded(self.harness.end_step)(step)
        return result

    def _act(self, task, work):
        step = work.step
        self.harness.begin_step(step)
        self._require_host(task.host.name)
        with self._changing:
            for _ in Work(self.site, work).parts():
                self.site.pass_time()
                self.harness.continue_step(step)
            self.site.pass_time()
        self.harness.end_step(step)
        return Result(task.host, changed=step.action.changes, diff=step.diff)

    def _prove(self, task, work):
        self._wait()
        if work.step.action.starts or work.step.action is Action.RESTART_MEMBER:
            Work(self.site, work).proof()
        return Result(task.host)

    def _act_and_prove(self, task, work):
        result = self._act(task, work)
        self._prove(task, work)
        return result

    # Readings.

    def _readings(self):
        return {
            cluster._observe_once: self._observe,
            observe_host: self._observe_host,
            cluster.observe_from_one_host: lambda _, expected: self.harness.observe(expected.members),
            gate._read_metrics: lambda task, **_: self.site.metrics(self.site.hosts[task.host.name]),
            apiserver.query_readiness_on_host: lambda *_: (bool(self.site.serving()), "/readyz"),
            apiserver.is_compacted_by_clients: lambda *_: True,
            apiserver.observe_leased_apiservers: lambda *_: (),
            apiserver_keys.read_key_files: lambda *_, **__: NOT_SIMULATED,
            backup._save: self._save_backup,
            clients._read_sockets: lambda *_, **__: (),
            compaction.with_compact_revisions: lambda _, state: state.observation,
            container_log: lambda task, **_: Result(task.host, result=[]),
            containers._check_registry: lambda *_, **__: True,
            containers.read_crash_log: lambda task, **_: self.site.hosts[task.host.name].exited.log,
            credentials._borrow_certificate: lambda *_, **__: {},
            disks.check_v2store: lambda *_, **__: True,
            disks._read_database_bytes: lambda *_, **__: 300 * 2**20,
            disks._read_disk: lambda task, **_: self.site.disks([task.host.name])[task.host.name],
            disks.read_stored_version: self._stored_version,
            encryption.observe_encryption: lambda *_: None,
            exposure.observe_exposure: lambda *_, **__: Exposure((), is_complete=True),
            host_files._read_host: self._read_private_files,
            leaving._answers: lambda member: not self.site.hosts[member.name].is_off,
            logs.observe_milestones: lambda *_: {},
            observe_kubeadm_config: lambda *_: NOT_SIMULATED,
            offline_tool.find_tool: lambda *_, **__: ScriptRows.parse("pid 7\ntool etcdutl"),
            old_data.read_old_data: lambda *_, **__: NOT_SIMULATED,
            other_etcds.observe_other_etcds: lambda *_, **__: (),
            peers._query_unlisted: self._query_unlisted,
            prerequisites.read_prerequisites: self._read_prerequisites,
            restore_target.read_restore_target: lambda *_, **__: NOT_SIMULATED,
            run_test_restore: _pass_test_restore,
            running.observe_running_change: lambda *_: None,
            save_last_backup: self._save_last_backup,
            snapshots.digest_snapshot: lambda task, **_: self._digest(task.host.name),
            stuck.observe_processes: lambda *_: {},
            try_starts: lambda _, starts: {start.member.name: TrialResult() for start in starts},
            v2_keys.observe_v2_keys: lambda *_: False,
        }

    def _observe(self, nr, expected, facts, *, if_degraded, ssh, **_):
        nr.data.reset_failed_hosts()
        self.site.settle()
        observation = self.harness.observe([expected.member(name) for name in nr.inventory.hosts])
        if cluster.is_degraded(observation.hosts, observation.endpoints):
            facts |= if_degraded
        if Fact.HASHES not in facts:
            observation.endpoints.update(
                {name: one._replace(hash=NOT_READ) for name, one in observation.endpoints.items()}
            )
        if not ssh:
            unread = cluster._observe_hosts(nr, expected, observation.hosts, ssh=False)
            observation = replace(observation, hosts=unread, new_writes={})
        return replace(observation, facts=facts)

    def _observe_host(self, task, cluster, *_, **__):
        name = task.host.name
        return Result(task.host, result=self.site.observe([cluster.member(name)]).hosts[name])

    def _query_unlisted(self, _nr, _cluster, info):
        hosts = (host for host in self.site.hosts.values() if host.node.member.peer_url in info.peer_urls)
        return self.site.endpoint(next(hosts))

    def _read_prerequisites(self, task, **_):
        """Return the programs of each image on the host. Each host has its own architecture, so none copies them."""
        name = task.host.name
        releases = [parse_version(image_tag(image)) for image in self.site.hosts[name].node.images]
        tools = ("etcd", "etcdutl", "etcdctl")
        return HostPrerequisites(name, tuple(Program(tool, release, tool) for release in releases for tool in tools))

    def _stored_version(self, task, **_):
        data = self.site.hosts[task.host.name].data
        return "{}.{}.0".format(*data.raft.speaks) if data else Unknown("it has no data")

    def _save_backup(self, job, *_, **__):
        if not self.site.serving():
            raise StepFailed("the cluster has no quorum", host=job.task.host.name)
        name = job.task.host.name
        agreement = agreement_of(job.cluster, job.observation, name, self._digest(name), job.compared)
        content = read_private_content(job.task, job.cluster, job.hosts)
        cas = used_cas(cluster_state(job.cluster, job.observation))
        return self.harness.save_backup(name, content=content, cas=cas, lacks=content.lacks, **agreement._asdict()), []

    def _read_private_files(self, host, _config, member):
        self._require_host(host.name)
        texts = self.site.observe([member]).hosts[host.name].texts
        paths = host_files.expected_files(layout(member.settings), with_ca_keys=True)
        return {path: (0o600, texts[path].encode()) for path in paths if path in texts}, []

    def _digest(self, name):
        self.harness.snapshots.append(name)
        return _Digest(self.site.hosts[name].process.data.flaw)

    def _save_last_backup(self, task, before, *_):
        assert not self.site.serving(), "a write may follow the last backup"
        sender = before.member(task.host.name)
        stopped = SimpleNamespace(data=self.site.hosts[sender.name].data, release=sender.status.version)
        stopped.text = sender.definition
        manifest = self.harness.save_backup(sender.name, stopped)
        return Result(task.host, changed=True, result=backup.SavedBackup(manifest, "backups"))

    # Connections.

    def _connections(self):
        return {
            run_script: self._run_script,
            take_host_lock: self._take_host_lock,
            etcd_lock.take_etcd_lock: _EtcdLock,
            etcd_lock.read_lock: lambda *_: None,
            session.begin_login: lambda *_: None,
            session.usable_session: lambda host: not self.site.hosts[host.name].is_off,
            session.open_session: _refuse_connection,
        }

    def _require_host(self, name):
        if self.site.hosts[name].is_off:
            raise HostUnreachable("no SSH session", host=name)

    def _take_host_lock(self, host, _config, note, **_):
        self._require_host(host.name)
        lock = _HostLock(self, host.name, note)
        holder = self.host_locks.setdefault(host.name, lock)
        return lock if holder is lock else holder.note

    def _run_script(self, host, _config, script, *, purpose, **options):
        name = host.name
        self._require_host(name)
        output = ""
        if purpose == "run the command":
            output = self._run_command(name, script)
        elif purpose == "read the boot ID":
            output = f"{self.site.hosts[name].boots} running"
        elif purpose == "reboot the host":
            self.harness.reboot(name)
        elif purpose not in _QUIET_SCRIPTS:
            return self._run_on_own_files(name, script, purpose, options)
        return CompletedScript(0, output.encode(), b"", 0.0)

    def _run_command(self, name, script):
        """Return what shell.sh would print. Its first word is the variable with the user's command."""
        words = shlex.shlex(script, posix=True)
        words.whitespace_split = True
        words.commenters = ""
        code, output = self.harness.run_command(name, next(words).removeprefix("command="))
        return f"{code} 0 {len(output.encode())}\n{output}"

    def _run_on_own_files(self, name, script, purpose, options):
        """Run a script that only uses `OWN_FILES` with the real shell, on the host's folder."""
        paths = re.findall(r"(?<![\w.])/[\w/.-]+", script)
        others = [path for path in paths if not path.startswith((OWN_FILES, "/dev/null", str(self.harness.workspace)))]
        assert OWN_FILES in script, f"the script to {purpose} is not simulated"
        assert not others, f"the script to {purpose} is not simulated: it names {others[0]}"
        prefix = self.harness.file_on(name, OWN_FILES)
        done = subprocess.run(  # noqa: S603 - a script of the package
            ["/bin/sh", "-c", script.replace(OWN_FILES, f"./{prefix.name}")],
            input=options.get("payload", b""),
            cwd=prefix.parent,
            capture_output=True,
            check=False,
        )
        if done.returncode and options.get("check", True):
            raise CommandFailed(f"failed to {purpose}", host=name, found=done.stderr.decode())
        return CompletedScript(done.returncode, done.stdout, done.stderr, 0.0)


def _refuse_connection(*_, **__):
    raise AssertionError("this code opens a connection, and has no stand-in")


def _pass_test_restore(_nr, cluster, manifest, *_, **__):
    result = RestoreTestResult(at=manifest.created_at, seconds=1.0)
    save_test_restore_result(backup_store(cluster.members[0].settings), manifest.backup, result)
    return result
