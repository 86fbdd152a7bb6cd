"""Reboots a host and waits until it is back. The task runs no safety checks, so it is not among the public tasks."""

import time
from contextlib import suppress
from typing import NamedTuple

from nornir.core.inventory import Host
from nornir.core.task import Result, Task

from nornir_etcd.exceptions import (
    CommandFailed,
    CommandTimeout,
    ConnectionLost,
    HostKeyChanged,
    RemoteError,
    StepFailed,
)
from nornir_etcd.ssh.result import last_lines
from nornir_etcd.ssh.run import run_script
from nornir_etcd.util.shell_scripts import load_scripts

REBOOT_COMMAND = (
    "export SYSTEMCTL_SKIP_AUTO_SOFT_REBOOT=1 SYSTEMCTL_SKIP_AUTO_KEXEC=1; "
    "if [ -d /run/systemd/system ]; then systemctl reboot; else reboot; fi"
)
"""The default command that reboots a host.

/run/systemd/system exists if systemd has booted the host (sd_booted(3)). Without the variables, systemd keeps the
running kernel if /run/nextroot is prepared, or starts a kernel that kexec may have loaded before the update
(systemctl(1)).
"""

_BOOTED_STATES = ("running", "degraded", "none")
"""The states of `systemctl is-system-running` after a boot. degraded: a unit has failed. none: there is no systemd."""
_SCRIPT_SECONDS = 30.0
_PAUSE_SECONDS = 1.0


class _Boot(NamedTuple):
    """The ID of a host's current boot, and the state that systemd reports."""

    id: str
    state: str


def reboot_host(task: Task, *, timeout: float = 600, command: str = REBOOT_COMMAND) -> Result:
    """Reboot the host, and wait until a new login shows a new boot ID and systemd has finished starting.

    All connections of the host are closed. They open again when they are next used. A dry run does nothing.

    Args:
        task: Nornir's task.
        timeout: seconds from the command until the host must be back.
        command: the command that requests the reboot, run by /bin/sh as root.

    Raises:
        CommandFailed: the host refused the reboot.
        StepFailed: the host did not go down, did not come back, or did not finish starting.
        RemoteError: the host could not be read before the reboot, or has another host key afterwards.
    """
    if task.is_dry_run():
        return Result(task.host, result="", changed=True)
    before = _read_boot(task)
    started = time.monotonic()
    try:
        _request_reboot(task, command, before)
    finally:
        _close_connections(task.host)
    while True:
        latest = _try_login(task)
        if isinstance(latest, _Boot) and latest.id != before.id and latest.state in _BOOTED_STATES:
            break
        _close_connections(task.host)
        if time.monotonic() - started > timeout:
            raise _timeout_error(task.host.name, before, latest, timeout)
        time.sleep(_PAUSE_SECONDS)
    note = "; a unit has failed, see `systemctl --failed`" if latest.state == "degraded" else ""
    return Result(task.host, result=f"back after {time.monotonic() - started:.0f} s{note}", changed=True)


def _read_boot(task: Task) -> _Boot:
    script = load_scripts("apply/hosts/boot.sh")
    completed = run_script(task.host, task.nornir.config, script, deadline=_SCRIPT_SECONDS, purpose="read the boot ID")
    boot_id, _, state = completed.stdout.decode(errors="replace").strip().partition(" ")
    return _Boot(boot_id, state)


def _try_login(task: Task) -> _Boot | RemoteError:
    """Log in and return the boot ID, or else the error. A booting host may also refuse logins (pam_nologin(8))."""
    try:
        return _read_boot(task)
    except HostKeyChanged:
        raise
    except RemoteError as error:
        return error


def _request_reboot(task: Task, command: str, before: _Boot) -> None:
    """Run the reboot command. The shutdown may kill it, so a failure only counts if the host stays up."""
    try:
        completed = run_script(
            task.host, task.nornir.config, command, deadline=_SCRIPT_SECONDS, purpose="reboot the host", check=False
        )
    except ConnectionLost, CommandTimeout:
        return
    was_killed = not 0 <= completed.exit_status <= 128  # noqa: PLR2004 - a shell reports a signal as 128 and its number
    if completed.exit_status == 0 or was_killed:
        return
    latest = _try_login(task)
    if isinstance(latest, _Boot) and latest.id == before.id and latest.state != "stopping":
        raise CommandFailed(
            "the reboot was refused",
            host=task.host.name,
            found=f"exit code {completed.exit_status}: {last_lines(completed.stderr) or 'nothing on stderr'}",
            remedy="check what prevents it on the host, for example with `systemd-inhibit --list`",
        )


def _close_connections(host: Host) -> None:
    """Close the host's connections, newest first: etcd's uses the tunnel, and the tunnel uses the SSH session."""
    for name in reversed(list(host.connections)):
        # A user's plugin may raise anything once its peer is gone. Nornir forgets a connection before it closes it.
        with suppress(Exception):
            host.close_connection(name)


def _timeout_error(host: str, before: _Boot, latest: _Boot | RemoteError, timeout: float) -> StepFailed:
    """Return the error for a host that is not back in time, from the last attempt to log in."""
    if isinstance(latest, RemoteError):
        return StepFailed(
            f"the host did not come back within {timeout:g} s after the reboot",
            host=host,
            found=": ".join(filter(None, (latest.thing, latest.found))),
            remedy="look at its console",
        )
    if latest.id == before.id:
        return StepFailed(
            f"the host did not go down for the reboot within {timeout:g} s",
            host=host,
            found="it is still shutting down" if latest.state == "stopping" else "it has the same boot ID",
            remedy="it may still reboot; check `systemctl list-jobs` on it before you stop another member",
        )
    return StepFailed(
        f"the host has rebooted, but has not finished starting within {timeout:g} s",
        host=host,
        found=f"systemd's state is {latest.state}",
        remedy="check `systemctl list-jobs` on it",
    )
