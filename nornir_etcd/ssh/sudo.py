"""Determines how to run scripts as root on a host: directly, with sudo, or with sudo and a password.

For any user other than root, `PROBE_SCRIPT` first checks what sudo allows, and `read_probe` interprets its output.
"""

import re
import secrets
from dataclasses import dataclass, field

from nornir_etcd.exceptions import AuthenticationFailed, CommandFailed, CommandMissing, RemoteError
from nornir_etcd.ssh.result import last_lines

SUDO_ENV_SETTING = "etcd_sudo_password_env"
"""The inventory variable that names the controller's environment variable with the sudo password."""

_SHELL = """sh -c 'IFS= read -r boot; eval "$boot"'"""
# If sudo does not ask for the password, the password stays on stdin. So this shell discards all lines up to the token.
_SHELL_AFTER_LEAD = (
    """sh -c 'while IFS= read -r boot; do [ "$boot" = {token} ] && """
    """IFS= read -r boot && {{ eval "$boot"; exit; }}; done'"""
)

_PASSWORD_REMEDY = (
    f"set netmiko's secret in connection_options.netmiko.extras, "
    f"or {SUDO_ENV_SETTING} to the name of an environment variable, "
    "or pass --ask-sudo-password"
)


@dataclass(frozen=True)
class Launcher:
    """The command that starts a script on a host.

    Args:
        command: the whole command line for the login shell. It reads exactly one bootstrap line from stdin (POSIX
            `read`). That line reads the script, and the script reads the rest of stdin. So nothing is visible in argv,
            and the login shell (bash, dash, zsh, fish, tcsh) does not have to quote or expand anything.
        lead: the bytes to send on stdin before the bootstrap line; they may contain a password.
        by_sudo: whether sudo runs the script.
        seconds: the time that sudo needs to start a script.
    """

    command: str
    lead: bytes = field(default=b"", repr=False)
    by_sudo: bool = False
    seconds: float = 0.0


LOGIN_USER_LAUNCHER = Launcher(_SHELL)
"""The launcher that runs scripts as the login user, without sudo."""

PROBE_SCRIPT = """\
[ "$(id -u)" -ne 0 ] || { echo root; exit; }
command -v sudo >/dev/null || { echo missing; exit; }
why=$(sudo -n sh -c : 2>&1 </dev/null) && { echo free; exit; }
echo asked; printf '%s\\n' "$why"
"""
"""A script that prints whether the user can become root without a password, followed by sudo's own output."""

PASSWORD_PROBE_SCRIPT = f"""{PROBE_SCRIPT}
echo =tried=
why=$(sudo -k -S -p '' sh -c : 2>&1) && echo taken
printf '%s\\n' "$why"
"""
"""`PROBE_SCRIPT`, followed by an attempt with the password. stdin has one line, so a wrong password is tried once."""

_NEEDS_AUTHENTICATION = r"a password is required|interactive authentication is required"
_LOCKED = r"is your account locked|account is locked|[Aa]ccount .*expired|validation failure|locked due to"
# The patterns match sudo's messages in the C locale, and those of sudo-rs (src/common/error.rs, src/pam/error.rs). The
# first match counts, because the message about a locked account also ends with "a password is required".
_REFUSALS = (
    (r"must have a tty", "sudo requires a terminal", "set `Defaults:{user} !requiretty`"),
    (
        _LOCKED,
        "sudo reports that the account is locked or expired",
        "unlock or renew the account of {user} on the host",
    ),
    (
        r"not in the sudoers file|I'm afraid I can't do that",
        "the user {user} is not in sudoers",
        "allow {user} to run sh as root, in /etc/sudoers.d",
    ),
    (
        r"is not allowed to execute|may not run",
        "sudo does not allow the user {user} to run sh",
        "allow {user} to run sh as root, in /etc/sudoers.d",
    ),
    (
        r"incorrect (?:password|authentication) attempt|no password was provided|try again",
        "sudo refused the password of {user}",
        "correct the password (netmiko's secret, or its source); the host has counted one failed attempt",
    ),
    (
        _NEEDS_AUTHENTICATION,
        "sudo requires a password and none is set",
        f"{_PASSWORD_REMEDY}, or use NOPASSWD in sudoers",
    ),
)


def sudo_launcher(password: str | None, token: str) -> Launcher:
    """Return the command that runs scripts with sudo.

    Args:
        password: the sudo password; None if sudo needs none.
        token: random letters and digits, which mark the end of the password on stdin.

    Raises:
        ValueError: the password contains a line break.
    """
    if password is None:
        return Launcher(f"sudo -n {_SHELL}", by_sudo=True)
    if not set(password).isdisjoint("\r\n\0"):
        raise ValueError("it must be a single line")
    # -k ignores cached credentials, with which sudo would not always read the password from stdin.
    command = f"sudo -k -S -p '' {_SHELL_AFTER_LEAD.format(token=token)}"
    return Launcher(command, f"{password}\n{token}\n".encode(), by_sudo=True)


def read_probe(
    user: str, answer: bytes, password: str | None, variable: str | None, withheld: str = ""
) -> Launcher | RemoteError:
    """Parse the sudo probe's output; return the launcher that runs scripts as root, or the error that prevents it.

    Args:
        user: the user that logged in.
        answer: the probe's output.
        password: the password that the probe tried; None or empty if there was none.
        variable: the environment variable for the password, if one is configured.
        withheld: the remedy if the inventory has a password that this host is not given.

    Raises:
        ValueError: the password contains a line break.
    """
    first_line, _, sudo_output = answer.partition(b"\n")
    without_password, separator, with_password = sudo_output.partition(b"=tried=\n")
    if first_line == b"root":
        return LOGIN_USER_LAUNCHER
    if first_line == b"missing":
        return CommandMissing(
            "sudo is not on the host, or not in the PATH of a non-interactive shell",
            found=f"the user {user} needs it to become root",
            remedy="install sudo, or log in as root",
        )
    if first_line == b"free" or with_password.startswith(b"taken\n"):
        return sudo_launcher(None if first_line == b"free" else password, secrets.token_hex(16))
    if separator and re.search(_NEEDS_AUTHENTICATION, without_password.decode(errors="replace")):
        return explain_sudo_refusal(user, with_password)  # The password was tried, so that attempt shows the reason.
    return explain_sudo_refusal(user, without_password, None if password else variable, withheld)


def explain_sudo_refusal(user: str, sudo_output: bytes, unset: str | None = None, withheld: str = "") -> RemoteError:
    """Return the error for a message from sudo.

    Args:
        user: the user that logged in.
        sudo_output: the message.
        unset: the environment variable that should have the password but is not set.
        withheld: the remedy if the inventory has a password that this host is not given.
    """
    text = sudo_output.decode(errors="replace")
    if unset and re.search(_NEEDS_AUTHENTICATION, text):
        return AuthenticationFailed(
            f"sudo requires a password, but the environment variable {unset} ({SUDO_ENV_SETTING}) is empty or not set",
            remedy="export it before the run",
        )
    if withheld and re.search(_NEEDS_AUTHENTICATION, text) and not re.search(_LOCKED, text):
        return AuthenticationFailed(
            "sudo requires a password, and the host has none",
            remedy=f"{withheld}; otherwise set {SUDO_ENV_SETTING}, or pass --ask-sudo-password",
        )
    last_output = last_lines(sudo_output) or "nothing on stderr"
    for pattern, problem, remedy in _REFUSALS:
        if re.search(pattern, text):
            return AuthenticationFailed(problem.format(user=user), found=last_output, remedy=remedy.format(user=user))
    return CommandFailed(f"sudo failed for the user {user}", found=last_output, remedy="try `sudo -n id` on the host")
