"""Asks a host for the sums of its member's log."""

import time

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.deployment.files.pod import to_host_path
from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.deployment.runtimes.systemd import Systemd
from nornir_etcd.model.activity.log import LARGE_READ_BYTES, LARGE_READ_KEYS, LogDigest
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.observe.activity.log.answer import parse_digest
from nornir_etcd.ssh.run import run_script
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown
from nornir_etcd.util.shell_scripts import load_scripts

MIN_LOG_SECONDS = 10
"""The time that a host may spend on the log of a short period."""
MAX_LOG_SECONDS = 60
"""The time that a host may spend on the log of ten minutes or more."""
MAX_DOCKER_LINES = 50_000
"""The lines that are read of a container whose log only the Docker daemon can read."""
BLOCK_BYTES = 1024 * 1024

_FOLDER = "observe/activity/log"
_PROGRAM = tuple(f"{_FOLDER}/{name}.awk" for name in ("lines", "times", "messages", "requests", "sums"))
_STREAMS = ("default", "stderr", "stdout", "/dev/stderr", "/dev/stdout", "systemd/journal", "/dev/null")


def read_log_digest(
    host: Host, config: Config, member: MemberState, *, since: float, part_seconds: int
) -> Maybe[LogDigest]:
    """Sum up a member's log until now, in one round trip. All times are by the controller's clock.

    Args:
        host: the member's host.
        config: Nornir's configuration.
        member: the member, observed with its host details.
        since: the start of the period, in seconds since the epoch.
        part_seconds: the length of the period's parts, counted from `since`.
    """
    if member.host.error is not None:
        return member.host.error
    clock = member.host_details.offset
    if isinstance(clock, Unknown):
        return Unknown(f"{member.name}: etcd's log was not read, because the host's clock is unknown: {clock.reason}")
    # If the clocks may be equal, the middle of the range would only add the delay of the connection.
    offset = (clock.low + clock.high) / 2 if clock.least else 0.0
    limit = int(min(max((time.time() - since) / 10, MIN_LOG_SECONDS), MAX_LOG_SECONDS))
    script = f"{digest_functions(since + offset, part_seconds, limit)}\n{_member_script(member)}"
    deadline = limit + member.settings.etcd_host_timeout
    done = read_or_unknown(lambda: run_script(host, config, script, deadline=deadline, purpose="read etcd's log"))
    if isinstance(done, Unknown):
        return done
    digest = parse_digest(done.stdout, since, offset)
    hidden = _hidden_entries(member)
    if isinstance(digest, Unknown):
        return Unknown("; ".join([f"{member.name}: etcd's log cannot be read: {digest.reason}", *hidden]))
    return digest._replace(unread=(*digest.unread, *hidden))


def digest_functions(since: float, part_seconds: int, limit_seconds: int) -> str:
    """Return the shell functions of sources.sh, for a period that begins at `since` by the host's clock."""
    return load_scripts(
        f"{_FOLDER}/sources.sh",
        program=load_scripts(*_PROGRAM),
        since=f"{since:.6f}",
        part_seconds=part_seconds,
        limit_seconds=limit_seconds,
        block_bytes=BLOCK_BYTES,
        docker_lines=MAX_DOCKER_LINES,
        large_bytes=LARGE_READ_BYTES,
        large_keys=LARGE_READ_KEYS,
    )


def _member_script(member: MemberState) -> str:
    """Return the script that finds the log. It looks for the process again, which may have restarted meanwhile."""
    runtime = member.deploy_mode.runtime
    container = member.host.container
    output = _log_output(member)
    functions = load_scripts(
        *IDENTITY,
        f"{_FOLDER}/locate.sh",
        output=output,
        host_file=to_host_path(member.mounts, output) if output.startswith("/") else "",
        unit=runtime.unit if isinstance(runtime, Systemd) else "",
        container=container.id if container and container.pod else "",
        runtime=runtime.name,
        logger=_running_flag(member, "logger"),
    )
    return f'{functions}\netcd=$({member.paths.find_member})\nuse_zone_of "$etcd"\ndigest member_log "$etcd"'


def _running_flag(member: MemberState, name: str) -> str:
    flags = member.running_flags
    return member.flag(name) if isinstance(flags, Unknown) else flags.get(name, "")


def _log_output(member: MemberState) -> str:
    """Return the best of etcd's log outputs. That is a file, which is quick to read and has no rate limit."""
    outputs = _running_flag(member, "log-outputs") or _running_flag(member, "log-output") or "default"
    return min(outputs.split(","), key=lambda output: _STREAMS.index(output) if output in _STREAMS else -1)


def _hidden_entries(member: MemberState) -> tuple[str, ...]:
    """Return what etcd does not log because of its flags."""
    hidden = []
    level = _running_flag(member, "log-level").lower()
    if level in {"warn", "warning"}:
        hidden.append(f"elections, starts and maintenance in the log: --log-level={level} hides them")
    elif level in {"error", "dpanic", "panic", "fatal"}:
        hidden.append(f"all events in the log: --log-level={level} hides them")
    if any(name in _running_flag(member, "log-package-levels") for name in ("NOTICE", "WARNING", "ERROR", "CRITICAL")):
        hidden.append("some events in the log: --log-package-levels hides them")
    return tuple(hidden)
