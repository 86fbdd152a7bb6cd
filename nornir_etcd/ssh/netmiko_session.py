"""Opens a netmiko session that checks host keys and starts no shell, and explains why a login fails."""

from __future__ import annotations

import getpass
import logging
import random
import socket
import threading
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Any, cast

import paramiko
from netmiko.channel import SSHChannel
from netmiko.linux.linux_ssh import LinuxSSH

from nornir_etcd.exceptions import AuthenticationFailed, HostRefused, HostUnreachable, RemoteError
from nornir_etcd.ssh import penalties
from nornir_etcd.ssh.algorithms import mismatch_error
from nornir_etcd.ssh.known_hosts import HostKeyCheck
from nornir_etcd.ssh.login_key import KeyCachingClient, load_login_key
from nornir_etcd.ssh.options import Destination
from nornir_etcd.ssh.transport import Proxy, Transport, open_socket

if TYPE_CHECKING:
    from nornir_etcd.ssh.sudo import Launcher


_RETRY_PAUSES_SECONDS = (0.5, 1.0, 2.0)  # These are the pauses before each retry of a dropped connection.

# Without a handler, paramiko's thread would print its tracebacks to stderr (logging.lastResort). The program's own
# handlers still get them.
logging.getLogger("paramiko").addHandler(logging.NullHandler())


class ConnectionDropped(HostUnreachable):
    """The host or a jump host closed the connection before the handshake, so no login was attempted.

    sshd does this at random if many clients log in at once (MaxStartups in sshd_config(5)), and for a while after
    failed logins from the same address (PerSourcePenalties). The client cannot tell the two causes apart.
    """


class NetmikoSession(LinuxSSH):
    """netmiko's Linux session. Its interactive shell is opened only when one of netmiko's own commands needs it.

    Scripts run on exec channels of `remote_conn_pre` (see `nornir_etcd.ssh.run`).

    Args:
        destination: the resolved address, user, keys and proxy. netmiko must not read the ssh config itself,
            because it would look up a ProxyCommand's port there.
        host_key_check: decides whether the session accepts a host key.
        options: netmiko's other arguments.
    """

    launcher: Launcher | RemoteError | None = None
    """The launcher that runs scripts as root, or the error that prevents it; None before the first script."""

    def __init__(self, destination: Destination, host_key_check: HostKeyCheck, **options: Any) -> None:
        self.destination = destination
        self.host_key_check = host_key_check
        self._proxies: list[Proxy] = []
        self.launcher_lock = threading.Lock()
        user = destination.user or getpass.getuser()
        super().__init__(host=destination.hostname, port=destination.port, username=user, **options)

    def _open(self) -> None:
        self.channel = SSHChannel(None, self.encoding)
        if self.key_file and self.pkey is None:
            # Load the key here. paramiko would try each type of key in turn, and report only the last error.
            self.pkey = load_login_key(self.key_file, self.passphrase or self.password)
        for pause in _RETRY_PAUSES_SECONDS:
            with suppress(ConnectionDropped):
                self._connect()
                break
            time.sleep(pause * random.uniform(0.5, 1.5))  # noqa: S311 - so that the hosts do not all try at once
        else:
            self._connect()
        if self.keepalive and self.transport is not None:
            self.transport.set_keepalive(int(self.keepalive))

    def _connect(self) -> None:
        penalties.await_expiry(self._server_id, 0 if self.host_key_check.is_probe else penalties.ALLOWED_SECONDS)
        client = self.remote_conn_pre = self._build_ssh_client()
        try:
            client.connect(**self._connect_params_dict())
        except (paramiko.SSHException, OSError, EOFError) as cause:
            error = explain_session_error(cause, self, self._proxies[-1] if self._proxies else None)
            has_tried_login = isinstance(error, AuthenticationFailed)
            self._abandon(penalties.FAILED_LOGIN_SECONDS if has_tried_login else penalties.NO_LOGIN_SECONDS)
            raise error from cause
        except BaseException:
            self._abandon(penalties.NO_LOGIN_SECONDS)
            raise

    def _abandon(self, penalty_seconds: float) -> None:
        """Close a connection that has not logged in, and record the penalty that sshd gives the controller for it."""
        if transport := self.transport:
            penalties.record_penalty(self._server_id, transport.remote_version, penalty_seconds)
        self.paramiko_cleanup()

    @property
    def _server_id(self) -> tuple[str, int, str]:
        """The identity of the sshd. It includes the proxy, because hosts behind two jump hosts may share an address."""
        return self.host, self.port, self.destination.proxy_command

    @property
    def transport(self) -> Transport | None:
        """The session's transport, if there is one."""
        return cast("Transport | None", self.remote_conn_pre and self.remote_conn_pre.get_transport())

    def read_channel(self) -> str:
        """Read from the interactive shell, which is opened on first use."""
        self._open_shell()
        return super().read_channel()

    def write_channel(self, out_data: str) -> None:
        """Write to the interactive shell, which is opened on first use."""
        self._open_shell()
        super().write_channel(out_data)

    def _open_shell(self) -> None:
        if self.remote_conn is not None or self.remote_conn_pre is None:
            return
        shell = self.remote_conn = self.remote_conn_pre.invoke_shell(term="vt100", width=511, height=1000)
        shell.settimeout(self.blocking_timeout)
        self.channel = SSHChannel(shell, self.encoding)
        try:
            self.session_preparation()
        except BaseException:
            shell.close()  # Close only the shell, because scripts may be running in the session.
            self.remote_conn = None
            raise

    def paramiko_cleanup(self) -> None:
        """Close the transport, and end the ProxyCommand processes."""
        super().paramiko_cleanup()
        while self._proxies:
            self._proxies.pop().close()

    def is_alive(self) -> bool:
        """Return whether the transport is up, as far as the controller knows."""
        transport = self.transport
        return transport is not None and transport.is_active()

    def cleanup(self, command: str = "exit") -> None:
        """Skip netmiko's `exit` command, because a shell ends when its channel is closed."""

    def _key_check(self) -> bool:
        return True  # `load_login_key` reports problems with the key file.

    def _build_ssh_client(self) -> paramiko.SSHClient:
        client = KeyCachingClient()
        client.set_missing_host_key_policy(self.host_key_check)
        return client

    def _new_transport(self, sock: socket.socket, **options: Any) -> Transport:
        transport = Transport(sock, **options)
        known_kinds = self.host_key_check.known_key_types(self.destination.key_name)
        algorithms = transport.get_security_options()
        names = {"rsa-sha2-512": "ssh-rsa", "rsa-sha2-256": "ssh-rsa"}
        algorithms.key_types = sorted(algorithms.key_types, key=lambda name: names.get(name, name) not in known_kinds)
        # Prefer GCM: with other ciphers, paramiko compares each packet's checksum byte by byte, in Python.
        algorithms.ciphers = sorted(algorithms.ciphers, key=lambda name: "-gcm@" not in name)
        return transport

    def _connect_params_dict(self) -> dict[str, Any]:
        """Return the arguments for `SSHClient.connect`. netmiko's file transfer uses them for its own connection."""
        parameters: dict[str, Any] = super()._connect_params_dict()
        parameters["key_filename"] = None if self.pkey else self.destination.identity_files
        parameters["transport_factory"] = self._new_transport
        if command := self.destination.proxy_command:
            self._proxies.append(Proxy(command, command.replace(self.host, "")))
            parameters["sock"] = self._proxies[-1].socket
        elif self.sock is None:
            parameters["sock"] = open_socket(self.host, self.port, self.conn_timeout)
        if self.destination.key_alias:
            # paramiko looks up the host key by these two values, and omits port 22.
            parameters |= {"hostname": self.destination.key_alias, "port": 22}
        return parameters


def explain_session_error(cause: Exception, session: NetmikoSession, proxy: Proxy | None) -> RemoteError:
    """Return the RemoteError, with a remedy, for an exception that was raised while connecting or logging in."""
    transport = session.transport
    output = proxy.read_stderr() if proxy else ""
    if isinstance(cause, paramiko.AuthenticationException) or (transport and transport.initial_kex_done):
        error: RemoteError = _explain_authentication(cause, session)
    elif (
        transport
        and session.sock is None  # A socket that the caller supplied cannot be reopened for a retry.
        and not transport.remote_version
        and isinstance(cause.__context__ or cause, EOFError | ConnectionError)  # This excludes time-outs.
        and (proxy is None or proxy.may_run_again(output))
    ):
        error = ConnectionDropped(
            f"no SSH session with {session.host}:{session.port}",
            found="the connection was closed at once",
            remedy="check whether sshd allows this address, its MaxStartups, and its PerSourcePenalties, which lock an "
            "address out for up to 10 minutes after failed logins; sshd's log has the reason",
        )
    else:
        error = _explain_connection(cause, session, output)
    if output:
        error.found += f" (proxy: {output})"
    return error


def _explain_connection(cause: Exception, session: NetmikoSession, output: str) -> RemoteError:
    problem = f"no SSH session with {session.host}:{session.port}"
    if isinstance(cause, ConnectionRefusedError) or "connect failed: Connection refused" in output:
        remedy = "check that sshd runs there and that the port is right"
        return HostRefused(problem, found="connection refused", remedy=remedy)
    if (transport := session.transport) and transport.offered:
        has_disabled = any((transport.disabled_algorithms or {}).values())
        if error := mismatch_error(problem, transport.own_algorithms, transport.offered, has_disabled=has_disabled):
            return error
    remedy = "check address, port, routes and firewalls"
    if isinstance(cause, socket.gaierror):
        remedy = "correct hostname in the inventory, or check DNS on this machine"
        reason = f"the name does not resolve ({cause.strerror})"
    elif isinstance(cause, TimeoutError):
        reason = f"no answer within {session.conn_timeout:g} s"
    elif isinstance(cause, OSError):
        reason = (cause.strerror or str(cause)).lower()
    else:
        reason = str(cause) or "the connection was closed"
    return HostUnreachable(problem, found=reason, remedy=remedy)


def _explain_authentication(cause: Exception, session: NetmikoSession) -> AuthenticationFailed:
    if session.pkey:
        tried = [f"key {session.key_file or 'given'} ({session.pkey.fingerprint})"]
    else:
        tried = [f"key {path}" for path in session.destination.identity_files]
    has_password = session.password is not None
    methods = {
        "the agent's keys": session.allow_agent,
        "the keys in ~/.ssh": session.use_keys,
        "a password": has_password,
    }
    tried += [method for method, is_tried in methods.items() if is_tried]
    accepted = ", ".join(getattr(cause, "allowed_types", ()))
    attempt = f" with {' or '.join(tried)}" if tried else ": no key or password is set"
    return AuthenticationFailed(
        f"authentication failed for user {session.username}{attempt}",
        found=f"the host accepts only these methods: {accepted}" if accepted else "",
        remedy="authorize the key on the host, or correct username, key_file or password in the inventory",
    )
