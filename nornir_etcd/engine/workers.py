"""Runs clusters in other processes, which may be on other machines.

A worker gets names, options and a digest, and returns a report as JSON. It reads inventory, keys and passwords from its
own copy of the workspace. The digest shows whether that copy describes the cluster as this one does.
"""

import hashlib
import os
import re
import secrets
import signal
import threading
from collections.abc import Mapping
from concurrent.futures import Executor, Future
from functools import lru_cache
from pathlib import Path
from typing import Any, NamedTuple

from nornir.core import Nornir
from nornir.core.inventory import Host, Hosts, Inventory

from nornir_etcd.checks import SUBJECTS
from nornir_etcd.engine.checks_list import added_kinds
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.context import RunContext, never_interrupted, tool_and_version
from nornir_etcd.engine.fleet import AGAIN
from nornir_etcd.engine.interruption import interrupt, interruptible
from nornir_etcd.engine.inventory import EndpointInventory, clusters_in
from nornir_etcd.engine.mistakes import check_access
from nornir_etcd.engine.nornir_config import load_workspace
from nornir_etcd.engine.one_cluster import run_command, unfinished_report
from nornir_etcd.engine.options import FleetOptions
from nornir_etcd.engine.restraint import users_code
from nornir_etcd.exceptions import InventoryError, NornirEtcdError, argument, one_line
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.report.events import Event
from nornir_etcd.report.model import ClusterReport
from nornir_etcd.settings.load import CONTROLLER_PATHS, NAMES
from nornir_etcd.spelling import current_options, use_option_names
from nornir_etcd.ssh.options import merged_options
from nornir_etcd.util.signals import VERIFY_ADVICE
from nornir_etcd.workspace import templates, workspace_folder

WORKSPACE_VARIABLE = "NORNIR_ETCD_WORKSPACE"
"""The environment variable with a worker's workspace, if its path differs from the path on the controller."""
LOCK_SECONDS = 75
"""Seconds that a worker waits for the locks of a cluster. The locks of a lost worker expire after 60 s."""
TERMINATE_SECONDS = 5.0
"""Seconds that a worker has to return its report, if SIGTERM came during its job."""

_LOADING = threading.Lock()

WorkerAnswer = tuple[str, list[Event], bool]
"""A cluster's report as JSON, the events of its run, and whether an interrupt has left work undone."""


class Job(NamedTuple):
    """The order to a worker to run a command on one cluster, as data that can be pickled.

    Attributes:
        tool: name and version of the program.
        token: a random ID of the run, so that a worker loads its workspace only once for all clusters of the run.
        config: path of the configuration file on the controller.
        hosts: the names of the cluster's hosts.
        site: the site of these hosts; empty if the inventory names none.
        digests: hashes with which the worker compares its workspace with the controller's.
        command: the description of the command, without its checks.
        run: the run's context, without callbacks and templates.
        checks: the positions of the command's checks in `SUBJECTS`.
        option_names: the command-line option for each argument, for use in messages.
    """

    tool: str
    token: str
    config: str
    hosts: tuple[str, ...]
    site: str
    digests: dict[str, str]
    command: Command
    run: RunContext
    checks: tuple[int, ...]
    option_names: dict[str, str]


class ProcessWorkers:
    """Workers that run each cluster in another process, through an executor.

    Raises:
        InventoryError: the executor, the inventory or an option cannot be used with other processes.
    """

    def __init__(self, executor: Executor, command: Command, inventory: Inventory, run: RunContext) -> None:
        config = getattr(inventory, "config_file", None) or workspace_folder(inventory.defaults.data) / "config.yaml"
        if problem := _executor_problem(executor, inventory, config, run):
            raise InventoryError(f"{argument('executor')}: {problem}")
        self._executor = executor
        self._command = command
        self._inventory = inventory
        self._run = run
        self._config = str(config)
        self._token = secrets.token_hex(8)

    def start(self, cluster: Cluster) -> Future[WorkerAnswer]:
        """Submit the job for a cluster, and return its future."""
        self._run.announcer(cluster)("cluster-sent", status="may-change" if self._run.changes_hosts else "")
        try:
            return self._executor.submit(work, self._job(cluster))
        except (RuntimeError, OSError) as error:  # The executor is broken, or was shut down.
            failed: Future[WorkerAnswer] = Future()
            failed.set_exception(error)
            return failed

    def report(self, cluster: Cluster, future: Future[WorkerAnswer], /) -> ClusterReport:
        """Return the report of a cluster that has ended, and pass on its events."""
        try:
            text, events, has_left_work = future.result()
        except NornirEtcdError as error:
            return unfinished_report(cluster, f"{cluster.name}: {error}")
        except Exception as error:  # noqa: BLE001 - each executor has its own
            reason = f"{type(error).__name__}: {one_line(error)}".removesuffix(": ")
            remedy = VERIFY_ADVICE if self._run.changes_hosts else AGAIN
            return unfinished_report(cluster, f"{cluster.name}: the worker returned no report: {reason}; {remedy}")
        if has_left_work:  # The whole run is then incomplete, even if only the worker got the signal.
            interrupt()
            self._run.interrupted()
        for event in events:
            if self._run.options.events:
                self._run.options.events(event)
        return ClusterReport.model_validate_json(text)

    def _job(self, cluster: Cluster) -> Job:
        run = self._run
        names = tuple(member.name for member in cluster.hosts)
        confirmed = run.options.confirmations
        scrapes = run.options.scrapes or {}
        options = run.options._replace(
            hosts=None,
            overrides=dict(run.options.overrides or {}),
            plan=None,
            events=None,
            confirmations=confirmed._replace(  # A worker cannot ask the operator.
                ask=None, offer=None, confirm=None if callable(confirmed.confirm) else confirmed.confirm
            ),
            scrapes={name: scrapes[name] for name in names if name in scrapes},
            lock_seconds=LOCK_SECONDS,
            fleet=FleetOptions(),
            given=(),
        )
        plain = run._replace(
            options=options,
            scope=run.scope & set(names),
            templates={},
            refused={},
            interrupted=never_interrupted,
            stores=None,
            surveyed={name: value for name, value in run.surveyed.items() if name == cluster.name},
            clusters=(),
            reviewed={name: review for name, review in run.reviewed.items() if name == cluster.name},
        )
        site = site_of(self._inventory.hosts[cluster.members[0].name])
        checks = tuple(map(SUBJECTS.index, self._command.checks))
        digests = _digests(cluster, self._inventory, run.templates)
        command = self._command._replace(checks=())
        return Job(
            tool_and_version(),
            self._token,
            self._config,
            names,
            site,
            digests,
            command,
            plain,
            checks,
            dict(current_options()),
        )


def _executor_problem(executor: Executor, inventory: Inventory, config: Path, run: RunContext) -> str:
    context = getattr(executor, "_mp_context", None)  # Only a ProcessPoolExecutor has this attribute.
    if context and context.get_start_method() == "fork":
        remedy = "pass mp_context=multiprocessing.get_context('spawn')"
        return f"its processes are forked, and gRPC may hang in them; {remedy}"
    if isinstance(inventory, EndpointInventory) or not config.is_file():
        return "workers cannot load this inventory; get Nornir from load_workspace"
    return f"cannot be used with {argument('pause')}, since workers cannot ask" if run.options.pause else ""


def work(job: Job) -> WorkerAnswer:
    """Run the command of a job on its cluster. The executor calls this function in the worker's process.

    Raises:
        NornirEtcdError: the worker's version or workspace is unusable or differs from the controller's. Nothing was
            changed.
    """
    try:
        if job[0] != tool_and_version():  # The index is used because the other fields may differ in another version.
            raise InventoryError(f"expected {job[0]}, found {tool_and_version()}; install the same version")
        with use_option_names(job.option_names), users_code(dry_run=job.run.dry_run):
            nr, cluster, texts = _load_job(job)
    except NornirEtcdError as error:
        raise NornirEtcdError(f"worker on {os.uname().nodename}: {error}") from None
    events: list[Event] = []
    command = job.command._replace(checks=tuple(SUBJECTS[position] for position in job.checks))
    with use_option_names(job.option_names), users_code(dry_run=job.run.dry_run), interruptible() as interruption, nr:
        run = job.run._replace(
            options=job.run.options._replace(events=events.append),
            templates=texts,
            interrupted=interruption.stops_work,
        )
        report = run_command(command, nr, nr.inventory, cluster, run)
    # A pool that has lost a worker sends SIGTERM to the others, and waits for them forever. So it is only put off.
    if signal.SIGTERM in interruption.signals:
        timer = threading.Timer(TERMINATE_SECONDS, signal.raise_signal, [signal.SIGTERM])
        timer.daemon = True
        timer.start()
    return report.model_dump_json(), events, interruption.has_left_work


def _load_job(job: Job) -> tuple[Nornir, Cluster, dict[str, str]]:
    """Load the worker's workspace, and return Nornir, the job's cluster and the templates.

    Raises:
        InventoryError: the workspace cannot be read, or differs from the controller's.
    """
    path = os.environ.get(WORKSPACE_VARIABLE) or job.config
    remedy = "give it the same files"
    with _LOADING:  # Loading changes the working directory, which all threads share.
        nr = _workspace(path, job.token)
    inventory = nr.inventory
    if missing := [name for name in job.hosts if name not in inventory.hosts]:
        raise InventoryError(f"{path}: the worker's inventory lacks the host {missing[0]}; {remedy}")
    job_inventory = Inventory(
        Hosts({name: inventory.hosts[name] for name in job.hosts}), inventory.groups, inventory.defaults
    )
    cluster = clusters_in(job_inventory, job.run.options.overrides)[0][0]
    workspace = workspace_folder(inventory.defaults.data)
    texts = templates(workspace)
    if job.command.loads:  # The user's code may declare checks, which the digests cover.
        job.command.loads(workspace)
    if differing := [
        name for name, digest in _digests(cluster, job_inventory, texts).items() if job.digests[name] != digest
    ]:
        raise InventoryError(
            f"{path}: the worker does not have the same {' and '.join(differing)} as the controller; {remedy}"
        )
    members = {job_inventory.hosts[member.name]: member for member in job.command.hosts_in(cluster)}
    check_access(members, nr.config, ssh=job.run.options.ssh)
    return nr, cluster, texts


@lru_cache(maxsize=1)
def _workspace(path: str, _token: str) -> Nornir:
    return load_workspace(path)


def site_of(host: Host) -> str:
    """Return the variable `site` of a host. NetBox's inventory puts its whole record of the site there."""
    site = host.get("site")
    return str((site.get("slug") if isinstance(site, Mapping) else site) or "")


def _digests(cluster: Cluster, inventory: Inventory, texts: Mapping[str, str]) -> dict[str, str]:
    """Return hashes of a cluster's hosts, variables, templates and checks, without paths on the controller."""
    logins = (merged_options(inventory.hosts[member.name]) for member in cluster.hosts)
    # A template may use any other variable of a host: `host.rack`.
    words = sorted(set(re.findall(r"\w+", "\n".join(texts.values()))).difference(NAMES))
    host_data = [inventory.hosts[member.name].extended_data() for member in cluster.members]
    in_templates = [(word, data[word]) for data in host_data for word in words if word in data]
    settings = [member.settings.model_dump(exclude=set(CONTROLLER_PATHS)) for member in cluster.hosts]
    parts: dict[str, Any] = {
        "hosts": [(login.hostname, login.port) for login in logins],
        "variables": (settings, in_templates),
        "templates": texts,
        "checks": sorted(kind.code for kind in added_kinds()),
    }
    return {name: hashlib.sha256(repr(part).encode()).hexdigest() for name, part in parts.items()}
