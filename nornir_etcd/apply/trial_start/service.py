"""Builds the part of a trial start's script that runs a service's etcd as a transient systemd unit."""

import posixpath
import re
from collections.abc import Iterator

from nornir_etcd.apply.trial_start.alone import is_log_file
from nornir_etcd.deployment.files import unit
from nornir_etcd.deployment.files.invocation import Invocation
from nornir_etcd.deployment.runtimes.systemd import RELEASES_FOLDER
from nornir_etcd.model.definition import image_of
from nornir_etcd.observe.scripts.start import REQUIRED_UNITS
from nornir_etcd.plan.start.next_start import NextStart
from nornir_etcd.plan.start.service import PRECONDITIONS, REQUIREMENTS, SANDBOX_SETTINGS, memory_limit, settings
from nornir_etcd.settings.addresses import image_tag
from nornir_etcd.util.shell_scripts import PLACING, load_scripts, shell_call

SCRATCH = "/dev/shm"  # noqa: S108 - the unit gets a file system of its own there
"""The mount point of the trial's private tmpfs. This folder exists on every host, so it need not be created."""
WAL_BYTES = 2 * 64_000_000
"""Size of etcd's two WAL files (SegmentSizeBytes in server/storage/wal/wal.go), which a trial keeps in memory."""
SPARE_SECONDS = 10
_MANAGED_FOLDERS = {"StateDirectory": "/var/lib", "LogsDirectory": "/var/log", "RuntimeDirectory": "/run"}
"""The unit settings with which systemd provides writable folders, and the parent of those folders.

A trial must not inherit these settings, because they make systemd change owners and remove folders.
"""
_UNSUPPORTED_SETTINGS = r"DynamicUser|Root(?:Directory|Image)|BindPaths|(?:Load|Set|Import)Credential\w*"


def service_script(start: NextStart, trial: Invocation, name: str, folder: str) -> str:
    """Return the variables and functions that trial.sh needs for a service.

    Raises:
        ValueError: a trial cannot reproduce the unit's environment; the message has one line.
    """
    member = start.member
    # This call raises ValueError if one of the settings cannot be read.
    unit.settings(start.definition, f"{SANDBOX_SETTINGS}|{PRECONDITIONS}")
    for setting in settings(start, _UNSUPPORTED_SETTINGS):
        if setting.words[0] not in {"no", "false"}:
            raise ValueError(f"the unit has {setting.name}=")
    if re.match("[-@:]*[+!]", unit.written_command(start.definition)[0].value):
        raise ValueError("the unit runs etcd with full privileges")
    seconds = member.settings.etcd_health_timeout + SPARE_SECONDS
    run_unit = load_scripts("apply/trial_start/run_unit.sh", folder=folder, name=name, seconds=seconds)
    variables = [variable for variable in trial.variables if re.match(r"[A-Za-z_]\w*=", variable, re.ASCII)]
    launcher = load_scripts(
        "apply/trial_start/launcher.sh",
        database=member.paths.database,
        scratch=SCRATCH,
        config=trial.config,
        program=trial.words[0],
        exports="\n".join(shell_call("export", variable) for variable in variables),
    )
    return load_scripts(
        *PLACING,
        "deployment/modes/systemd.sh",
        REQUIRED_UNITS,
        "apply/trial_start/service.sh",
        work="trial",
        unit=member.deploy_mode.unit,
        releases=RELEASES_FOLDER,
        folder=folder,
        name=name,
        settings="\n".join(_settings(start)),
        preconditions="\n".join(_preconditions(start)),
        isolation="\n".join(_isolation(start)),
        probe="\n".join([load_scripts("apply/trial_start/probe.sh"), *_probes(start), "echo probed"]),
        launcher="\n".join([launcher, shell_call("launch_alone", *trial.words[1:])]),
        required=" ".join(word for setting in settings(start, REQUIREMENTS) for word in setting.words),
        release=image_tag(image_of(start.planned)) if start.planned else "",
        binary="" if isinstance(start.parsed_invocation, ValueError) else start.binary,  # A wrapper runs it itself.
        scratch=SCRATCH,
        run_unit=run_unit,
        start=run_unit,
    )


def _settings(start: NextStart) -> Iterator[str]:
    yield from map(str, settings(start, SANDBOX_SETTINGS))
    if isinstance(start.parsed_invocation, ValueError):  # A wrapper script may change the user and the directory.
        user, _, group = start.last.rows.first("ids").partition(":")
        yield from (f"User={user}", f"Group={group}", f"WorkingDirectory={start.last.invocation.directory}")


def _preconditions(start: NextStart) -> Iterator[str]:
    # For a new member, they may be about files that are written with its unit.
    yield from map(str, settings(start, PRECONDITIONS) if start.last.pid else ())
    for setting in settings(start, "|".join(_MANAGED_FOLDERS)):
        yield from (f"ReadWritePaths=-{_MANAGED_FOLDERS[setting.name]}/{word}" for word in setting.words)


def _isolation(start: NextStart) -> Iterator[str]:
    yield from ("PrivateNetwork=yes", "ProtectSystem=strict", f"TemporaryFileSystem={SCRATCH}:mode=1777")
    yield from ("OOMScoreAdjust=1000", "LimitCORE=0", "KillSignal=SIGKILL")
    for path in filter(None, (start.member.paths.guard, start.flags.get("wal-dir"))):
        yield f'InaccessiblePaths="-{path}"'
    if limit := memory_limit(start.definition):
        yield f"MemoryMax={limit + WAL_BYTES}"


def _probes(start: NextStart) -> Iterator[str]:
    """Yield the calls of probe.sh for the data, the logs and the configuration file."""
    paths = start.member.paths
    wal = start.flags.get("wal-dir") or f"{paths.guard}/wal"
    for path in (paths.data, paths.guard, posixpath.dirname(paths.database), paths.database, wal):
        if start.last.stamps.get(path):
            yield shell_call("writable_if_owned" if start.planned else "writable", path)
    if start.last.pid and (config := start.flags.get("config-file")):
        yield shell_call("readable", config)
    for output in start.flags.get("log-outputs", "").split(","):
        if is_log_file(output) and not settings(start, "LogsDirectory"):
            yield shell_call("creatable", posixpath.join(".", output))
