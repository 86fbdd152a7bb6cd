"""The Nornir connection plugin `etcd_ssh`: an SSH session on netmiko that checks host keys and opens no shell.

Configure hosts as for nornir_netmiko (`connection_options.netmiko`). `connect` lists the differences.
"""

from __future__ import annotations

import getpass
import logging
import random
import socket
import threading
import time
from concurrent.futures import Future
from contextlib import suppress
from typing import TYPE_CHECKING, Any, cast

import paramiko
from netmiko.channel import SSHChannel
from netmiko.linux.linux_ssh import LinuxSSH
from nornir.core.configuration import Config
from nornir.core.inventory import ConnectionOptions, Host
from nornir.core.plugins.connections import ConnectionPlugin
from nornir_netmiko.connections import CONNECTION_NAME as NETMIKO
from nornir_netmiko.connections import Netmiko

from nornir_etcd.exceptions import AuthenticationFailed, HostRefused, HostUnreachable, InventoryError, RemoteError
from nornir_etcd.ssh.known_hosts import HostKeyCheck
from nornir_etcd.ssh.login_key import Client, load_login_key
from nornir_etcd.ssh.options import OPTIONS_NAME, Destination, host_key_check_of, merged_options, resolve_options
from nornir_etcd.ssh.result import host_in_errors
from nornir_etcd.ssh.transport import Proxy, Transport, open_socket

if TYPE_CHECKING:
    from nornir_etcd.ssh.sudo import Launcher


CONNECTION_NAME = "etcd_ssh"

_PAUSES = (0.5, 1.0, 2.0)  # seconds after a dropped connection
_CONNECTING: dict[int, Future[LeanLinux]] = {}
"""The calls of `connect` that are running, by the identity of their host. A run has copies of the caller's hosts."""

_ANSWER_SECONDS = 2.0  # a slower session is replaced by a new one

# Without a handler, paramiko's thread would print its tracebacks to stderr (logging.lastResort). The program's own
# handlers still get them.
logging.getLogger("paramiko").addHandler(logging.NullHandler())


class ConnectionDropped(HostUnreachable):
    """The host or a jump host closed the connection before the handshake, so no login was sent.

    sshd does this at random if many log in at once (MaxStartups in sshd_config(5)).
    """


class LeanLinux(LinuxSSH):
    """netmiko's Linux session. Its interactive shell is opened only when one of netmiko's own commands needs it.

    Scripts run on exec channels of `remote_conn_pre` (see `nornir_etcd.ssh.run`).

    Args:
        destination: the destination. netmiko must not read the ssh config, because it would look up a ProxyCommand's
            port in it.
        host_key_check: decides whether the session accepts a host key.
        options: netmiko's other arguments.
    """

    launcher: Launcher | RemoteError | None = None
    """How scripts run as root here, or why they cannot; None until the first script runs."""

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
        for pause in _PAUSES:
            with suppress(ConnectionDropped):
                self._connect()
                break
            time.sleep(pause * random.uniform(0.5, 1.5))  # noqa: S311 - so that the hosts do not all try at once
        else:
            self._connect()
        if self.keepalive and self.transport is not None:
            self.transport.set_keepalive(int(self.keepalive))

    def _connect(self) -> None:
        client = self.remote_conn_pre = self._build_ssh_client()
        try:
            client.connect(**self._connect_params_dict())
        except (paramiko.SSHException, OSError, EOFError) as cause:
            error = explain_session_error(cause, self, self._proxies[-1] if self._proxies else None)
            self.paramiko_cleanup()
            raise error from cause
        except BaseException:
            self.paramiko_cleanup()
            raise

    @property
    def transport(self) -> Transport | None:
        """The session's transport, if there is one."""
        return cast("Transport | None", self.remote_conn_pre and self.remote_conn_pre.get_transport())

    def read_channel(self) -> str:
        """Read from the shell. Opens it first if necessary."""
        self._open_shell()
        return super().read_channel()

    def write_channel(self, out_data: str) -> None:
        """Write to the shell. Opens it first if necessary."""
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
            shell.close()  # close only the shell: scripts may be running in the session
            self.remote_conn = None
            raise

    def paramiko_cleanup(self) -> None:
        """Close the transport, and end the proxies."""
        super().paramiko_cleanup()
        while self._proxies:
            self._proxies.pop().close()

    def is_alive(self) -> bool:
        """Return whether the transport is up, as far as the controller knows."""
        transport = self.transport
        return transport is not None and transport.is_active()

    def cleanup(self, command: str = "exit") -> None:
        """Do nothing: a shell ends with its channel."""

    def _key_check(self) -> bool:
        return True  # load_key reports problems with the file

    def _build_ssh_client(self) -> paramiko.SSHClient:
        client = Client()
        client.set_missing_host_key_policy(self.host_key_check)
        return client

    def _new_transport(self, sock: socket.socket, **options: Any) -> Transport:
        transport = Transport(sock, **options)
        known_kinds = self.host_key_check.kinds(self.destination.key_name)
        algorithms = transport.get_security_options()
        names = {"rsa-sha2-512": "ssh-rsa", "rsa-sha2-256": "ssh-rsa"}
        algorithms.key_types = sorted(algorithms.key_types, key=lambda name: names.get(name, name) not in known_kinds)
        # With other ciphers, paramiko compares the checksum of each packet byte by byte, in Python.
        algorithms.ciphers = sorted(algorithms.ciphers, key=lambda name: "-gcm@" not in name)
        return transport

    def _connect_params_dict(self) -> dict[str, Any]:
        """Return paramiko's arguments for one connection. netmiko's file transfer connects separately with them."""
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


def open_session(
    name: str, options: ConnectionOptions, configuration: Config | None, host_key_check: HostKeyCheck | None = None
) -> LeanLinux:
    """Return an open session with these options.

    Args:
        name: the host's name, for errors.
        options: the merged options.
        configuration: Nornir's configuration, which has the path of the ssh config.
        host_key_check: decides about host keys. By default, this depends on the options.

    Raises:
        InventoryError: an option is invalid.
        RemoteError: the subclass for the problem.
    """
    try:
        destination, extras = resolve_options(name, options, configuration.ssh.config_file if configuration else None)
        with host_in_errors(name):
            return LeanLinux(destination, host_key_check or host_key_check_of(extras), **extras)
    except (TypeError, ValueError, OSError) as cause:  # OSError: session_log cannot be written
        raise InventoryError(f"{options.hostname}: connection_options.{OPTIONS_NAME}: {cause}") from cause


class EtcdSsh(Netmiko):  # type: ignore[misc]  # nornir-netmiko ships no types
    """Nornir connection plugin. `connection` is a `LeanLinux`, and `connection.remote_conn_pre` is its SSHClient."""

    connection: LeanLinux

    def open(self, configuration: Config | None = None, **options: Any) -> None:
        """Open the session. Nornir passes the arguments by name.

        Args:
            configuration: Nornir's configuration, which has the path of the ssh config.
            options: `hostname`: the host for ssh: an address, a name, or a `Host` in the ssh config.
                `username`: defaults to the ssh config's, then to the local user.
                `password`: for authentication, and for the key file if there is no passphrase.
                `port`: defaults to the ssh config's, then to 22.
                `platform`: `linux` or None.
                `extras`: netmiko's arguments, as for nornir_netmiko.

        Raises:
            InventoryError: an option is invalid.
            RemoteError: the subclass for the problem.
        """
        connection_options = ConnectionOptions(**options)
        self.connection = open_session(str(connection_options.hostname), connection_options, configuration)


def connect(host: Host, config: Config) -> LeanLinux:
    """Return the host's SSH session. Opens a new one if there is none, or if the last one has died.

    It also becomes the host's connection `netmiko`, unless there already is one, so that nornir-netmiko's tasks use it.

    There are three differences from a session that nornir-netmiko opens. The extras of host, groups and defaults are
    merged key by key (Nornir uses only the first layer's, so a host's `key_file` would drop a group's `ssh_strict`).
    Host keys are checked unless `ssh_strict` is false. A shell is opened only when a task needs it.

    Threads that call this during a login share its session or its error, so that a wrong password is tried only once.
    A later call tries again.

    Args:
        host: a host of the inventory. ssh gets `connection_options.netmiko.hostname`, otherwise the host's `hostname`,
            otherwise its name.
        config: Nornir's configuration.

    Returns:
        The open session; `remote_conn_pre` is its paramiko SSHClient.

    Raises:
        InventoryError: an option is invalid.
        RemoteError: the subclass for the problem.
    """
    own_call: Future[LeanLinux] = Future()
    running_call = _CONNECTING.setdefault(id(host), own_call)
    if running_call is not own_call:
        return running_call.result()
    try:
        session = _live_session(host, config)
    except BaseException as error:
        del _CONNECTING[id(host)]  # first, so that a thread that has got the error can try again
        own_call.set_exception(error)
        raise
    del _CONNECTING[id(host)]
    own_call.set_result(session)
    return session


def _live_session(host: Host, config: Config) -> LeanLinux:
    plugin = host.connections.get(CONNECTION_NAME)
    if plugin is not None and plugin.connection.is_alive():
        return cast("LeanLinux", plugin.connection)
    if plugin is not None:
        host.close_connection(CONNECTION_NAME)
    opened = EtcdSsh()
    opened.connection = open_session(host.name, merged_options(host), config)
    host.connections[CONNECTION_NAME] = cast("Any", opened)
    if host.connections.get(NETMIKO) in {None, plugin}:
        host.connections[NETMIKO] = cast("Any", opened)
    return opened.connection


def usable_session(host: Host) -> ConnectionPlugin | None:
    """Return the host's SSH session, if it has one that still answers and that sudo has not refused.

    A session looks alive until it is used, also if its host was switched off or has restarted since.
    """
    plugin = host.connections.get(CONNECTION_NAME)
    if plugin is None or not plugin.connection.is_alive() or isinstance(plugin.connection.launcher, RemoteError):
        return None
    try:
        plugin.connection.transport.open_session(timeout=_ANSWER_SECONDS).close()
    except (paramiko.SSHException, OSError, EOFError):
        return None
    return plugin


def explain_session_error(cause: Exception, session: LeanLinux, proxy: Proxy | None) -> RemoteError:
    """Return the error that explains `cause`."""
    transport = session.transport
    output = proxy.errors() if proxy else ""
    if isinstance(cause, paramiko.AuthenticationException) or (transport and transport.initial_kex_done):
        error: RemoteError = _explain_authentication(cause, session)
    elif (
        transport
        and session.sock is None  # a caller's own socket cannot be opened again
        and not transport.remote_version
        and isinstance(cause.__context__ or cause, EOFError | ConnectionError)  # not a time-out
        and (proxy is None or proxy.may_run_again(output))
    ):
        error = ConnectionDropped(
            f"no SSH session with {session.host}:{session.port}",
            found="the connection was closed at once",
            remedy="check whether sshd allows this address, and its MaxStartups",
        )
    else:
        error = _explain_connection(cause, session, output)
    error.found += f" (proxy: {output})" if output else ""
    return error


def _explain_connection(cause: Exception, session: LeanLinux, output: str) -> RemoteError:
    problem = f"no SSH session with {session.host}:{session.port}"
    if isinstance(cause, ConnectionRefusedError) or "connect failed: Connection refused" in output:
        remedy = "check that sshd runs there and that the port is right"
        return HostRefused(problem, found="connection refused", remedy=remedy)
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


def _explain_authentication(cause: Exception, session: LeanLinux) -> AuthenticationFailed:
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
