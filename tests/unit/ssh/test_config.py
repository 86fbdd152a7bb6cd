"""Sessions connect where `ssh` itself connects, whatever its configuration holds."""

from __future__ import annotations

import shutil
import subprocess
from typing import TYPE_CHECKING

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.ssh import options as ssh_config
from nornir_etcd.ssh.options import Destination, look_up_destination
from nornir_etcd.ssh.transport import Proxy
from tests.effort import examples
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

SSH = shutil.which("ssh") or ""
pytestmark = pytest.mark.skipif(not SSH, reason="needs ssh (Debian: openssh-client)")

RECORDER = f"""#!/bin/sh
[ "$1" = -G ] && exec {SSH} "$@"
printf '%s\\n' "$@" >"${{0%/*}}/arguments"
"""
"""In place of ssh: it answers questions about the configuration and writes down what else it is called with."""
DIRECT = "ssh direct %h %p %r %k"

PATTERNS = ("m1", "m?", "* !m2", "10.0.0.*", "*.example.com,m1", "*.example.com", "M1 m2", "*")
HEADS = [f"Host {pattern}" for pattern in PATTERNS] + [
    *("Match all", "Match host m1", "Match host 10.0.0.1,!m1", "Match originalhost m1,m2", "Match !originalhost m?"),
    *("Match user bob", "Match host m* user alice", 'Match exec "test %n = m1"', 'Match host m* exec "test %p = 22"'),
    *("Match final host 10.0.0.*", "Match final user bob"),
]
LINES = (
    *("HostName 10.0.0.1", "HostName %h.example.com", "HostName=Upper.example.com", "HostName fe80::1%%eth0"),
    *("Port 22", "Port 2201", "User alice", "User bob", "HostKeyAlias Other"),
    *("ProxyCommand ssh proxy %h %p %r %n %k 100%%", "ProxyCommand none", "ProxyCommand ssh \"a  b\" '%h' $((%p + 1))"),
    *("ProxyCommand = ssh [%h]:%p # %r", "ProxyCommand true; ssh never"),
    *("ProxyJump gate", "ProxyJump a@gate:2222", "ProxyJump none", "ProxyJump ssh://b@gate"),
    *("ProxyJump one,a@10.0.0.9:22,b@[::1]:33", "ProxyJump 10.0.0.9"),
)
BLOCKS = st.lists(
    st.tuples(st.sampled_from(HEADS), st.lists(st.sampled_from(LINES), min_size=1, max_size=3)), max_size=4
).map(lambda blocks: "".join("\n  ".join([head, *lines]) + "\n" for head, lines in blocks))


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """A folder whose `ssh` is found first."""
    path = tmp_path_factory.mktemp("ssh")
    (path / "ssh").write_text(RECORDER)
    (path / "ssh").chmod(0o755)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", str(path), prepend=":")
        yield path


def recorded(folder: Path) -> str:
    """Return what `ssh` was called with last, and forget it."""
    path = folder / "arguments"
    text = path.read_text() if path.exists() else ""
    path.unlink(missing_ok=True)
    return text


def called_by_ssh(folder: Path, *arguments: str) -> str:
    """Return what ssh calls as its proxy command. It starts ProxyJump's under the name by which it was called."""
    subprocess.run(  # noqa: S603 - ssh
        [str(folder / "ssh"), "-T", *arguments],
        executable=SSH,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=20,
        check=False,
    )
    return recorded(folder)


def called_by_us(folder: Path, command: str) -> str:
    """Return what a session's proxy command calls."""
    proxy = Proxy(command)
    proxy.process.wait(20)
    proxy.close()
    return recorded(folder)


@pytest.mark.costly
@examples(40)
@given(
    own=BLOCKS,
    included=BLOCKS,
    more=BLOCKS,
    host=st.sampled_from(["m1", "m2", "10.0.0.1", "a.example.com"]),
    port=st.sampled_from([None, 22, 2202]),
    user=st.sampled_from([None, "bob"]),
)
@example("Host 10.0.0.*\n  Port 2200\n  User cfg\n  ProxyCommand ssh %h:%p %r\n", "", "", "10.0.0.1", 2201, "bob")
@example("Host m1\n  ProxyJump one,a@10.0.0.9:22,b@[::1]:33\n", "", "", "m1", 2201, "bob")
def test_a_session_connects_as_ssh_does(  # noqa: PLR0913, PLR0917 - what hypothesis varies
    folder: Path, own: str, included: str, more: str, host: str, port: int | None, user: str | None
) -> None:
    (folder / "included").write_text(included)
    (folder / "config").write_text(f"{own}Host *\n  Include {folder}/included\n{more}")
    arguments = ["-F", str(folder / "config")]
    arguments += ["-p", str(port)] if port else []
    arguments += ["-l", user] if user else []
    found = look_up_destination(host, port, user, str(folder / "config"))
    end = f"direct\n{found.hostname}\n{found.port}\n{found.user}\n{found.key_alias or host}\n"
    assert called_by_ssh(folder, *arguments, "-o", f"ProxyCommand={DIRECT}", host) == end
    printed = subprocess.run([SSH, "-G", *arguments, host], check=True, capture_output=True, text=True).stdout  # noqa: S603
    assert bool(found.proxy_command) == ("\nproxycommand " in printed or "\nproxyjump " in printed)
    if found.proxy_command:
        assert called_by_us(folder, found.proxy_command) == called_by_ssh(folder, *arguments, host)


def test_the_keys_that_the_configuration_names_are_taken_and_no_others(folder: Path) -> None:
    for name in ("m1-2201-bob", "a b", "100%"):
        (folder / name).touch()
    names = ("%n-%p-%r", '"a b"', "100%%", "missing")
    lines = [f"  IdentityFile {name}" for name in (f'"{folder}/{name.strip(chr(34))}"' for name in names)]
    (folder / "config").write_text("\n".join(["Host m1", *lines]))
    found = look_up_destination("m1", 2201, "bob", str(folder / "config"))
    assert found.identity_files == tuple(f"{folder}/{name}" for name in ("m1-2201-bob", "a b", "100%"))
    assert look_up_destination("m2", None, None, str(folder / "config")).identity_files == ()


def test_a_changed_configuration_is_noticed(tmp_path: Path) -> None:
    config = tmp_path / "config"
    config.write_text(f"Include {tmp_path}/*.conf\nPort 1\n")
    assert look_up_destination("m1", None, None, str(config)).port == 1
    for port in (2, 3):
        (tmp_path / "new.conf").write_text(f"Port {port}\n")
        assert look_up_destination("m1", None, None, str(config)).port == port


def test_without_a_configuration_ssh_is_not_asked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(ssh_config, "DEFAULT_SSH_CONFIG", str(tmp_path / "default"))
    (tmp_path / "empty").touch()
    for config in (None, "", str(tmp_path / "empty"), "/dev/null", str(tmp_path / "default")):
        assert look_up_destination("m1", None, None, config) == Destination("m1")
        assert look_up_destination("m1", 2201, "bob", config) == Destination("m1", 2201, "bob")


def test_ssh_reads_its_own_files_if_the_default_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    own = tmp_path / "config"
    system = tmp_path / "ssh_config"
    monkeypatch.setattr(ssh_config, "DEFAULT_SSH_CONFIG", str(own))
    monkeypatch.setattr(ssh_config, "SYSTEM_CONFIG", system)
    monkeypatch.setattr(ssh_config, "_default_config", lambda: own)
    assert ssh_config._config_options(str(own)) is None
    system.write_text("Host *\n")
    assert ssh_config._config_options(str(own)) == []
    monkeypatch.setenv("PATH", str(tmp_path))
    assert ssh_config._config_options(str(own)) is None, "nothing of one's own to miss ssh for"
    own.write_text("Host *\n")
    assert ssh_config._config_options(str(own)) == []


def test_a_configuration_that_cannot_be_read_is_one_line(
    folder: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config = folder / "config"
    for text, found in (
        ("Prot 22\n", Mentions(f"m1: {config}:", "line 1: Bad configuration option: prot")),
        ("ProxyCommand nc %x\n", Mentions(f"m1: {config}:", "%% %h %k %n %p %r", "found %x", "'nc %x'")),
    ):
        config.write_text(text)
        with pytest.raises(InventoryError) as caught:
            look_up_destination("m1", None, None, str(config))
        assert str(caught.value) == found
        assert len(str(caught.value).splitlines()) == 1
    with pytest.raises(InventoryError, match=r"Can't open user config file .*/missing: No such file or directory$"):
        look_up_destination("m1", None, None, str(folder / "missing"))
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(InventoryError, match=r"^m1: .*/config: .*install OpenSSH"):
        look_up_destination("m1", None, None, str(config))
