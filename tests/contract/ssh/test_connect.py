"""Sessions with a real sshd: what is shared, what is refused, and in which words."""

from __future__ import annotations

import contextlib
import logging
import os
import shutil
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest
from nornir.core import Nornir
from nornir.core.inventory import ConnectionOptions, Group, Hosts, Inventory, ParentGroups
from nornir.plugins.runners import SerialRunner

from nornir_etcd.ansible.proxy_command import from_proxy_jump
from nornir_etcd.engine.isolation import isolated_nornir
from nornir_etcd.exceptions import (
    AuthenticationFailed,
    HostKeyChanged,
    HostKeyUnknown,
    HostRefused,
    HostUnreachable,
)
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.session import _CONNECTING, BEGUN_LOGIN, CONNECTION_NAME, begin_login, connect
from tests.mentions import Mentions
from tests.ports import free_port

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from conftest import Server
    from nornir.core.configuration import Config
    from nornir.core.inventory import Host

MARK = f"{os.getpid()}-NOT-SHOWN"  # other tests, which run beside these, have words of their own in their arguments
SECRET = f"PASS-{MARK}"


def test_one_handshake_serves_many_commands_and_threads(sshd: Server, config: Config) -> None:
    host = sshd.host()
    results = []

    def work(number: int) -> None:
        results.append(run_script(host, config, f"sleep 0.1; echo {number}", deadline=20, purpose="a test").stdout)

    threads = [threading.Thread(target=work, args=(number,)) for number in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(timeout=30)
    for number in range(3):
        work(number)
    assert sorted(results) == sorted(b"%d\n" % number for number in [*range(8), *range(3)])
    assert sshd.handshakes == 1
    host.close_connections()


def test_threads_that_wait_for_a_login_share_its_error_and_a_later_call_tries_again(
    sshd: Server, config: Config
) -> None:
    authorized_keys = sshd.folder / "authorized_keys"
    authorized_keys.write_text("")
    ssh_config = sshd.folder / "ssh_config"
    ssh_config.write_text('Match exec "sleep 1"\n')  # so that all threads arrive during the first login
    host = sshd.host(ssh_config_file=str(ssh_config))
    with ThreadPoolExecutor(4) as pool:
        errors = {call.exception() for call in [pool.submit(connect, host, config) for _ in range(4)]}
    assert [type(error) for error in errors] == [AuthenticationFailed]
    assert sshd.final_log().count("authenticating user") == 1
    assert not _CONNECTING
    shutil.copy(sshd.folder / "user.pub", authorized_keys)
    assert connect(host, config).is_alive()
    assert not _CONNECTING
    host.close_connections()


def test_a_login_that_has_begun_is_the_only_one_of_a_run(sshd: Server, config: Config) -> None:
    host = sshd.host()
    begin_login(host, config)
    with isolated_nornir(Nornir(Inventory(Hosts({host.name: host})), config, runner=SerialRunner()), [host]) as limited:
        session = connect(limited.inventory.hosts[host.name], config)
        assert session.is_alive()
    assert connect(host, config) is session
    host.close_connections()
    assert not session.is_alive()
    assert (sshd.handshakes, host.connections) == (1, {})


def test_a_login_that_has_begun_and_fails_is_not_tried_again_by_connect(sshd: Server, config: Config) -> None:
    (sshd.folder / "authorized_keys").write_text("")
    host = sshd.host()
    begin_login(host, config)
    with pytest.raises(AuthenticationFailed, match=f"^{host.name}: authentication failed"):
        connect(host, config)
    assert sshd.final_log().count("authenticating user") == 1


def test_a_login_that_nobody_asks_for_ends_with_the_hosts_connections(sshd: Server, config: Config) -> None:
    host = sshd.host()
    begin_login(host, config)
    session = host.connections[BEGUN_LOGIN].session.result(60)
    host.close_connections()
    assert not session.is_alive()


def test_a_dead_session_is_opened_again(sshd: Server, config: Config) -> None:
    host = sshd.host()
    first = connect(host, config)
    assert connect(host, config) is first
    sshd.cut()
    wait_until(lambda: not first.is_alive())
    assert run_script(host, config, "echo up", deadline=10, purpose="a test").stdout == b"up\n"
    assert sshd.handshakes == 2
    host.close_connections()


def test_the_plugin_works_alone(sshd: Server, config: Config) -> None:
    host = sshd.host()
    host.connection_options[CONNECTION_NAME] = host.connection_options.pop("netmiko")
    session = host.get_connection(CONNECTION_NAME, config)
    assert session.is_alive()
    host.close_connections()
    assert not session.is_alive()


def test_a_hosts_key_file_does_not_drop_its_groups_other_options(sshd: Server, config: Config) -> None:
    host = sshd.host()
    extras = host.connection_options["netmiko"].extras or {}
    alternative = {"alt_key_file": extras.pop("alt_key_file")}
    host.groups = ParentGroups([Group("etcd", connection_options={"netmiko": ConnectionOptions(extras=alternative)})])
    connect(host, config)
    assert "alt_key_file" not in (host.connection_options["netmiko"].extras or {})
    host.close_connections()


def test_no_session_is_opened_without_a_key_check(sshd: Server, config: Config) -> None:
    (sshd.folder / "known_hosts").write_text("")
    fingerprint = sshd.fingerprint("host")
    with pytest.raises(HostKeyUnknown) as caught:
        connect(sshd.host(), config)
    assert str(caught.value) == Mentions("node-1:", "unknown host key", sshd.folder / "known_hosts")
    assert f"[127.0.0.1]:{sshd.port}, which offers ssh-ed25519 {fingerprint}" in str(caught.value)
    assert "`nornir-etcd hosts trust`" in caught.value.remedy
    assert sshd.handshakes == 0


def test_the_check_is_switched_off_only_explicitly(sshd: Server, config: Config) -> None:
    (sshd.folder / "known_hosts").write_text("")
    host = sshd.host(ssh_strict=False)
    connect(host, config)
    host.close_connections()


def test_a_changed_host_key_is_refused_with_both_fingerprints(sshd: Server, config: Config) -> None:
    other = (sshd.folder / "user.pub").read_text()
    (sshd.folder / "known_hosts").write_text(f"[127.0.0.1]:{sshd.port} {other}")
    with pytest.raises(HostKeyChanged) as caught:
        connect(sshd.host(), config)
    assert caught.value.expected == f"ssh-ed25519 {sshd.fingerprint('user')}"
    assert caught.value.found == f"ssh-ed25519 {sshd.fingerprint('host')}"
    assert str(caught.value).startswith("node-1: the host key has changed")


def test_a_damaged_line_in_known_hosts_is_named_if_the_host_is_unknown(sshd: Server, config: Config) -> None:
    known_hosts = sshd.folder / "known_hosts"
    line = known_hosts.read_text()
    known_hosts.write_text(f"host ssh-rsa A\n{line}")
    connect(sshd.host(), config)
    known_hosts.write_text(f"# ours\n{line.strip()[:60]}\n")
    with pytest.raises(HostKeyUnknown, match=r"line 2 .*damaged"):
        connect(sshd.host(), config)


def test_one_of_several_keys_in_known_hosts_is_enough(
    start_sshd: Callable[..., Server], tmp_path: Path, config: Config, run: Callable[..., str]
) -> None:
    """Also if it is of a type that sessions would not ask for first."""
    run("ssh-keygen", "-q", "-t", "rsa", "-N", "", "-f", tmp_path / "rsa")
    sshd = start_sshd(f"HostKey {tmp_path / 'rsa'}")
    name = f"[127.0.0.1]:{sshd.port}"
    (former, rsa) = [(tmp_path / one).read_text() for one in (f"{sshd.folder.name}/user.pub", "rsa.pub")]
    (sshd.folder / "known_hosts").write_text(f"{name} {rsa}")
    connect(sshd.host(), config)
    own = (sshd.folder / "host.pub").read_text()
    (sshd.folder / "known_hosts").write_text(f"{name} {former}[127.0.0.*]:* {own}")
    connect(sshd.host(), config)


def test_a_revoked_key_is_refused_and_a_certificate_authority_is_named(sshd: Server, config: Config) -> None:
    known_hosts = sshd.folder / "known_hosts"
    own = (sshd.folder / "host.pub").read_text()
    line = known_hosts.read_text()
    known_hosts.write_text(f"{line}@revoked * {own}")
    for strict in (True, False):
        with pytest.raises(HostKeyChanged, match=r"^node-1: .*revoked.*line 2 "):
            connect(sshd.host(ssh_strict=strict), config)
    known_hosts.write_text(f"@cert-authority [127.0.0.1]:* {own}")
    with pytest.raises(HostKeyUnknown, match=r"line 1 .*certificate authority"):
        connect(sshd.host(), config)
    known_hosts.write_text(f"{line}@cert-authority *.example.com {own}")
    connect(sshd.host(), config)


def test_a_host_key_for_port_22_is_enough_as_for_ssh(sshd: Server, config: Config, run: Callable[..., str]) -> None:
    known_hosts = sshd.folder / "known_hosts"
    known_hosts.write_text(f"127.0.0.1 {(sshd.folder / 'host.pub').read_text()}")
    options = ["-F", "none", "-o", f"UserKnownHostsFile={known_hosts}", "-o", "StrictHostKeyChecking=yes"]
    assert run("ssh", *options, "-i", sshd.folder / "user", "-p", str(sshd.port), "127.0.0.1", "echo in") == "in\n"
    connect(sshd.host(), config)
    known_hosts.write_text(f"127.0.0.1 {(sshd.folder / 'user.pub').read_text()}")
    with pytest.raises(HostKeyUnknown):
        connect(sshd.host(), config)


def test_unknown_keys_are_added_if_the_check_is_off(sshd: Server, config: Config) -> None:
    known_hosts = sshd.folder / "known_hosts"
    line = known_hosts.read_text()
    known_hosts.write_text("# ours\n")
    connect(sshd.host(ssh_strict=False), config)
    assert known_hosts.read_text().split()[:5] == ["#", "ours", *line.split()[:3]]


def test_a_key_that_is_not_authorized_is_refused(sshd: Server, config: Config) -> None:
    (sshd.folder / "authorized_keys").write_text("")
    with pytest.raises(AuthenticationFailed) as caught:
        connect(sshd.host(password=SECRET), config)
    text = str(caught.value)
    assert text.startswith("node-1: authentication failed for user ")
    assert sshd.fingerprint("user") in text
    assert "methods: publickey" in text
    assert SECRET not in text


@pytest.mark.parametrize(
    ("content", "found"),
    [
        (None, "no such file or directory"),
        ("nonsense", Mentions("no private key", "Ed25519")),
        ("encrypted", Mentions("encrypted", "no passphrase")),
    ],
)
def test_an_unusable_key_file_has_its_own_error(
    sshd: Server, config: Config, content: str | None, found: Mentions | str, run: Callable[..., str]
) -> None:
    key = sshd.folder / "other"
    if content == "encrypted":
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "secret", "-f", key)
    elif content is not None:
        key.write_text(content)
    with pytest.raises(AuthenticationFailed) as caught:
        connect(sshd.host(key_file=str(key), use_keys=True), config)
    assert caught.value.found == found
    assert (caught.value.host, caught.value.thing) == ("node-1", f"key file {key} cannot be used")


@pytest.mark.parametrize("kind", ["ed25519", "ecdsa", "rsa", "rsa-pem", "passphrase"])
def test_every_kind_of_key_opens_a_session(sshd: Server, config: Config, kind: str, run: Callable[..., str]) -> None:
    key = sshd.folder / "other"
    form = ["-m", "PEM"] if kind == "rsa-pem" else []
    phrase = "open sesame" if kind == "passphrase" else ""
    kind = {"rsa-pem": "rsa", "passphrase": "ecdsa"}.get(kind, kind)
    run("ssh-keygen", "-q", "-t", kind, *form, "-N", phrase, "-f", key)
    shutil.copy(f"{key}.pub", sshd.folder / "authorized_keys")
    host = sshd.host(key_file=str(key), **({"passphrase": phrase} if phrase else {}))
    connect(host, config)
    host.close_connections()


def test_a_refused_port_has_its_own_error(sshd: Server, config: Config, unused_port: int) -> None:
    host = sshd.host()
    host.port = unused_port
    with pytest.raises(HostRefused, match=f"^node-1: .*127.0.0.1:{unused_port}: .*refused"):
        connect(host, config)


def test_a_name_that_does_not_resolve_has_its_own_error(sshd: Server, config: Config) -> None:
    host = sshd.host()
    host.hostname = "node-1.invalid"
    with pytest.raises(HostUnreachable, match=r"node-1\.invalid:\d+: the name does not resolve"):
        connect(host, config)


def test_a_server_that_never_answers_is_given_up_in_time(sshd: Server, config: Config, silent_port: int) -> None:
    host = sshd.host(banner_timeout=0.5)
    host.port = silent_port
    started = time.monotonic()
    with pytest.raises(HostUnreachable, match=r"node-1: no SSH session with .*banner"):
        connect(host, config)
    assert time.monotonic() - started < 5


def test_a_connection_that_is_never_accepted_is_given_up_in_time(sshd: Server, config: Config) -> None:
    with socket.socket() as full, contextlib.ExitStack() as fillers:
        full.bind(("127.0.0.1", 0))
        full.listen(0)
        for _ in range(4):
            filler = fillers.enter_context(socket.socket())
            filler.setblocking(False)
            filler.connect_ex(full.getsockname())
        host = sshd.host(conn_timeout=0.5)
        host.port = full.getsockname()[1]
        with pytest.raises(HostUnreachable, match=r"no answer within 0\.5 s"):
            connect(host, config)


def test_a_jump_host_of_the_ssh_config_is_used(sshd: Server, config: Config) -> None:
    ssh_config = sshd.folder / "ssh_config"
    jump = f"-i {sshd.folder}/user -p {sshd.port} -o UserKnownHostsFile={sshd.folder}/known_hosts"
    ssh_config.write_text(f"Host *\n  ProxyCommand ssh -F none {jump} -W 127.0.0.1:{sshd.port} 127.0.0.1\n")
    host = sshd.host(ssh_config_file=str(ssh_config))
    assert run_script(host, config, "echo through", deadline=10, purpose="a test").stdout == b"through\n"
    assert sshd.handshakes == 2
    host.close_connections()


def test_an_ipv6_host_behind_a_jump_host_is_reached(start_sshd: Callable[..., Server], config: Config) -> None:
    port = free_port()
    jump = start_sshd()
    sshd = start_sshd(f"ListenAddress [::1]:{port}")
    known_hosts = sshd.folder / "known_hosts"
    ssh_config = sshd.folder / "ssh_config"
    known_hosts.write_text(f"[::1]:{port} {(sshd.folder / 'host.pub').read_text()}")
    hop = f"Port {jump.port}\n  IdentityFile {jump.folder}/user\n  UserKnownHostsFile {jump.folder}/known_hosts"
    ssh_config.write_text(
        f"Host 127.0.0.1\n  {hop}\nHost ::1\n  ProxyCommand {from_proxy_jump('127.0.0.1')} -F {ssh_config}\n"
    )
    host = sshd.host(ssh_config_file=str(ssh_config))
    host.hostname = "::1"
    host.port = port
    connect(host, config)
    assert (jump.handshakes, sshd.handshakes) == (1, 1)
    host.close_connections()


def test_key_and_host_key_name_of_the_ssh_config_are_used(sshd: Server, config: Config) -> None:
    ssh_config = sshd.folder / "ssh_config"
    known_hosts = sshd.folder / "known_hosts"
    (sshd.folder / "nonsense").write_text("nonsense")
    ssh_config.write_text(
        f"Host member\n  HostName 127.0.0.1\n  HostKeyAlias member-1\n"
        f"  IdentityFile {sshd.folder}/nonsense\n  IdentityFile {sshd.folder}/user\n"
    )
    known_hosts.write_text(known_hosts.read_text().replace(f"[127.0.0.1]:{sshd.port}", "member-1"))
    host = sshd.host(ssh_config_file=str(ssh_config), key_file=None)
    host.connection_options["netmiko"].hostname = "member"
    assert run_script(host, config, "echo in", deadline=10, purpose="a test").stdout == b"in\n"
    host.close_connections()
    (sshd.folder / "authorized_keys").write_text("")
    with pytest.raises(AuthenticationFailed, match=rf"with key {sshd.folder}/nonsense or key {sshd.folder}/user; "):
        connect(host, config)


def test_a_jump_host_that_dies_ends_the_session(sshd: Server, config: Config) -> None:
    ssh_config = sshd.folder / "ssh_config"
    python = f"import socket,sys,os,threading as t;s=socket.create_connection(('127.0.0.1',{sshd.port}))"
    relay = sshd.folder / "relay.py"
    relay.write_text(
        f"{python}\n"
        "t.Thread(target=lambda: [os.write(1, d) for d in iter(lambda: s.recv(65536), b'')], daemon=True).start()\n"
        "for d in iter(lambda: os.read(0, 65536), b''): s.sendall(d)\n"
    )
    ssh_config.write_text(f"Host *\n  ProxyCommand {sys.executable} {relay}\n")
    host = sshd.host(ssh_config_file=str(ssh_config))
    session = connect(host, config)
    session._proxies[0].process.kill()
    wait_until(lambda: not session.is_alive())
    assert run_script(host, config, "echo again", deadline=10, purpose="a test").stdout == b"again\n"
    host.close_connections()


def test_the_output_of_a_failed_proxy_is_in_the_error(sshd: Server, config: Config) -> None:
    ssh_config = sshd.folder / "ssh_config"
    ssh_config.write_text("Host *\n  ProxyCommand sh -c 'echo no way through >&2'\n")
    with pytest.raises(HostUnreachable, match=r"\(proxy: no way through\)"):
        connect(sshd.host(ssh_config_file=str(ssh_config)), config)


def test_a_failed_session_prints_nothing_and_leaves_no_thread(
    sshd: Server, config: Config, capfd: pytest.CaptureFixture[str], silent_port: int
) -> None:
    (sshd.folder / "authorized_keys").write_text("")
    with pytest.raises(AuthenticationFailed):
        connect(sshd.host(), config)
    silent = sshd.host(banner_timeout=0.3)
    silent.port = silent_port
    with pytest.raises(HostUnreachable):
        connect(silent, config)
    wait_until(lambda: threading.active_count() == 1)
    assert capfd.readouterr() == ("", "")


def test_no_secret_is_logged(sshd: Server, config: Config, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG)
    host: Host = sshd.host(password=SECRET, secret=f"SUDO-{SECRET}")
    done = run_script(
        host,
        config,
        f"# SCRIPT-{MARK}\ncat; cat /proc/*/cmdline 2>/dev/null; true",
        payload=f"PAY-{MARK}".encode(),
        deadline=10,
        purpose="a test",
    )
    host.close_connections()
    assert len(caplog.records) > 10
    for secret in (SECRET, f"SCRIPT-{MARK}", f"PAY-{MARK}"):
        assert secret not in caplog.text + repr(done)
    assert done.stdout.startswith(f"PAY-{MARK}".encode())
    assert done.stdout.count(MARK.encode()) == 1  # nothing of it in any process's arguments


def wait_until(condition: Callable[[], bool]) -> None:
    for _ in range(250):
        if condition():
            return
        time.sleep(0.02)
    pytest.fail("did not come true in 5 s")
