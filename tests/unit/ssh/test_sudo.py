"""How scripts become root's: the command lines, what is read of a probe, and the errors for sudo's refusals."""

from __future__ import annotations

import subprocess

import pytest

from nornir_etcd.exceptions import AuthenticationFailed, CommandFailed, RemoteError
from nornir_etcd.ssh.sudo import LOGIN_USER_LAUNCHER, Launcher, explain_sudo_refusal, read_probe, sudo_launcher
from tests.mentions import Mentions

PASSWORD = "PASS-NOT-SHOWN"  # noqa: S105 - the point of the test
TOKEN = "0123456789abcdef"  # noqa: S105 - a mark in a stream


def test_a_password_is_neither_in_the_command_line_nor_in_the_repr() -> None:
    launcher = sudo_launcher(PASSWORD, TOKEN)
    assert PASSWORD not in launcher.command + repr(launcher)
    assert launcher.lead == f"{PASSWORD}\n{TOKEN}\n".encode()


def test_without_a_password_nothing_goes_before_the_script() -> None:
    assert sudo_launcher(None, TOKEN).lead == b""
    assert sudo_launcher(None, TOKEN).command == f"sudo -n {LOGIN_USER_LAUNCHER.command}"


@pytest.mark.parametrize("password", ["two\nlines", "two\rlines", "nul\0"])
def test_a_password_of_several_lines_is_refused_without_showing_it(password: str) -> None:
    with pytest.raises(ValueError, match="a single line") as caught:
        sudo_launcher(password, TOKEN)
    assert password not in str(caught.value)


def piped(stdin: bytes, shell: str = "sh") -> subprocess.CompletedProcess[bytes]:
    """What sudo's shell does with its stdin."""
    command = sudo_launcher(PASSWORD, TOKEN).command.removeprefix("sudo -k -S -p '' ")
    return subprocess.run(  # noqa: S603 - the shell under test
        [shell, "-c", command], input=stdin, capture_output=True, timeout=20, check=False
    )


@pytest.mark.parametrize("left", [b"", f"{PASSWORD}\n".encode(), b"echo never\n\n"])
def test_what_sudo_leaves_of_the_password_is_never_run(left: bytes) -> None:
    done = piped(left + f"{TOKEN}\ncat; exit 7\nrest\x00\xff".encode("latin-1"))
    assert (done.returncode, done.stdout, done.stderr) == (7, b"rest\x00\xff", b"")


def test_nothing_after_the_script_is_taken_for_another(tmp_path: object) -> None:
    done = piped(f"{TOKEN}\necho once\n{TOKEN}\necho twice {tmp_path}\n".encode())
    assert done.stdout == b"once\n"


@pytest.mark.parametrize("stdin", [b"", f"{PASSWORD}\n".encode(), f"{PASSWORD}\n{TOKEN}\n".encode()])
def test_a_stream_that_is_cut_runs_nothing(stdin: bytes) -> None:
    done = piped(stdin)
    assert done.stdout == done.stderr == b""


@pytest.mark.parametrize(
    ("answer", "found"), [(b"root\n", LOGIN_USER_LAUNCHER), (b"free\n", sudo_launcher(None, TOKEN))]
)
def test_a_launcher_without_a_password_is_found(answer: bytes, found: Launcher) -> None:
    assert read_probe("eve", answer, PASSWORD, None) == found


def test_a_password_that_sudo_has_taken_is_given_to_it() -> None:
    launcher = read_probe("eve", b"asked\nsudo: a password is required\n=tried=\ntaken\n\n", PASSWORD, None)
    assert isinstance(launcher, Launcher)
    assert launcher.lead.startswith(f"{PASSWORD}\n".encode())


@pytest.mark.parametrize(
    ("answer", "message"),
    [
        (b"asked\nsudo: a password is required\n", "sudo: a password is required"),
        (b"asked\nsudo: a password is required\n=tried=\nSorry, try again.\n", "Sorry, try again."),
        (b"asked\nsudo: sorry, tty\n=tried=\nother\n", "sudo: sorry, tty"),
        (b"", "nothing on stderr"),
    ],
)
def test_a_refusal_is_reported_with_the_relevant_part_of_the_message(answer: bytes, message: str) -> None:
    error = read_probe("eve", answer, PASSWORD, None)
    assert isinstance(error, RemoteError)
    assert error.found == message


@pytest.mark.parametrize(
    ("message", "thing"),
    [
        ("sudo: a password is required", Mentions("password", "none")),
        ("sudo: interactive authentication is required", Mentions("password", "none")),
        (
            "Sorry, try again.\n\nsudo: no password was provided\nsudo: 1 incorrect password attempt",
            "sudo refused the password of eve",
        ),
        ("sudo: Maximum 3 incorrect authentication attempts", "sudo refused the password of eve"),
        ("eve is not in the sudoers file.  This incident will be reported.", Mentions("eve", "not in sudoers")),
        ("sudo: I'm sorry eve. I'm afraid I can't do that", Mentions("eve", "not in sudoers")),
        (
            "Sorry, user eve is not allowed to execute '/bin/sh -c :' as root on node-1.",
            Mentions("not allow", "eve", "sh"),
        ),
        ("sudo: sorry, you must have a tty to run sudo", "sudo requires a terminal"),
        (
            "sudo: account validation failure, is your account locked?\nsudo: a password is required",
            Mentions("account", "locked", "expired"),
        ),
        (
            "sudo: Account or password is expired, reset your password and try again\nsudo: no password was provided",
            Mentions("account", "locked", "expired"),
        ),
        ("The account is locked due to 3 failed logins.", Mentions("account", "locked", "expired")),
    ],
)
def test_sudos_refusals_are_distinguished(message: str, thing: Mentions | str) -> None:
    error = explain_sudo_refusal("eve", message.encode())
    assert isinstance(error, AuthenticationFailed)
    assert error.thing == thing
    assert message.splitlines()[-1].split("  ")[0] in error.found.replace("  ", " ")
    assert error.remedy


def test_a_variable_that_is_not_set_is_named() -> None:
    error = explain_sudo_refusal("eve", b"sudo: a password is required", "SUDO_PASSWORD")
    assert str(error) == Mentions("SUDO_PASSWORD", "etcd_sudo_password_env", "not set")


def test_anything_else_is_reported_with_sudos_own_message() -> None:
    message = b"sudo: effective uid is not 0, is /usr/bin/sudo on a file system with the 'nosuid' option set"
    error = explain_sudo_refusal("eve", message)
    assert isinstance(error, CommandFailed)
    assert "nosuid" in error.found


def test_a_host_without_sudo_has_its_own_error() -> None:
    error = read_probe("eve", b"missing\n", None, None)
    assert str(error) == Mentions("sudo", "PATH", "eve")
