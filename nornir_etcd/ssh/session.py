"""The Nornir connection plugin `etcd_ssh`: an SSH session on netmiko that checks host keys and opens no shell.

Configure hosts as for nornir_netmiko (`connection_options.netmiko`). `connect` lists the differences.
"""

from __future__ import annotations

import threading
import weakref
from concurrent.futures import Future
from typing import Any, cast

import paramiko
from nornir.core.configuration import Config
from nornir.core.inventory import ConnectionOptions, Host
from nornir.core.plugins.connections import ConnectionPlugin
from nornir_netmiko.connections import CONNECTION_NAME as NETMIKO
from nornir_netmiko.connections import Netmiko

from nornir_etcd.exceptions import AuthenticationFailed, InventoryError, RemoteError
from nornir_etcd.ssh.known_hosts import HostKeyCheck
from nornir_etcd.ssh.netmiko_session import NetmikoSession
from nornir_etcd.ssh.options import OPTIONS_NAME, build_host_key_check, merged_options, resolve_options
from nornir_etcd.ssh.passwords import LOGIN_PASSWORD, withheld_remedy
from nornir_etcd.ssh.result import add_host_to_errors
from nornir_etcd.util.threads import in_this_context

__all__ = [
    "BEGUN_LOGIN",
    "CONNECTION_NAME",
    "EtcdSsh",
    "NetmikoSession",
    "begin_login",
    "connect",
    "keep_session",
    "open_session",
    "usable_session",
]

CONNECTION_NAME = "etcd_ssh"
BEGUN_LOGIN = "etcd_ssh_login"
"""The key in `host.connections` under which `begin_login` stores a login until `connect` takes it over."""

_CONNECTING: dict[int, Future[NetmikoSession]] = {}
"""The running calls of `connect`, keyed by `id(host)`, because a run works on copies of the caller's hosts."""

_ANSWER_SECONDS = 2.0  # A session that takes longer to open a channel is replaced.


def open_session(
    name: str, options: ConnectionOptions, configuration: Config | None, host_key_check: HostKeyCheck | None = None
) -> NetmikoSession:
    """Log in to a host with these options, and return the new SSH session.

    Args:
        name: the host's name, for errors.
        options: the merged options.
        configuration: Nornir's configuration, which has the path of the ssh config.
        host_key_check: the policy for host keys. By default, it is built from the options.

    Raises:
        InventoryError: an option is invalid.
        RemoteError: the connection or the login failed; the subclass shows why.
    """
    try:
        destination, extras = resolve_options(name, options, configuration.ssh.config_file if configuration else None)
        with add_host_to_errors(name):
            return NetmikoSession(destination, host_key_check or build_host_key_check(extras), **extras)
    except (TypeError, ValueError, OSError) as cause:  # OSError means that session_log cannot be written.
        raise InventoryError(f"{options.hostname}: connection_options.{OPTIONS_NAME}: {cause}") from cause


class EtcdSsh(Netmiko):  # type: ignore[misc]  # nornir-netmiko ships no types
    """The Nornir connection plugin `etcd_ssh`. `connection.remote_conn_pre` is the session's paramiko SSHClient."""

    connection: NetmikoSession
    login_options: dict[str, Any] | None = None
    """The host's options when a run left this session open; None for a session that the caller has opened."""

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
            RemoteError: the connection or the login failed; the subclass shows why.
        """
        connection_options = ConnectionOptions(**options)
        self.connection = open_session(str(connection_options.hostname), connection_options, configuration)


def connect(host: Host, config: Config) -> NetmikoSession:
    """Return the host's SSH session. Log in if there is none, or if the last session has died.

    It also becomes the host's connection `netmiko`, unless there already is one, so that nornir-netmiko's tasks use it.

    There are three differences from a session that nornir-netmiko opens. The extras of host, groups and defaults are
    merged key by key, except for passwords (Nornir uses only the first layer's, so a host's `key_file` would drop a
    group's `ssh_strict`). Host keys are checked unless `ssh_strict` is false. A shell is opened only when a task needs
    it.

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
        RemoteError: the connection or the login failed; the subclass shows why.
    """
    this_call: Future[NetmikoSession] = Future()
    running_call = _CONNECTING.setdefault(id(host), this_call)
    if running_call is not this_call:
        return running_call.result()
    try:
        session = _reuse_or_open_session(host, config)
    except BaseException as error:
        del _CONNECTING[id(host)]  # Remove the entry first, so that a thread that gets the error can try again.
        this_call.set_exception(error)
        raise
    del _CONNECTING[id(host)]
    this_call.set_result(session)
    return session


class _BackgroundLogin:
    """An SSH login in the background. It runs in a daemon thread, so that it cannot keep the program from exiting."""

    def __init__(self, host: Host, config: Config) -> None:
        self.session: Future[NetmikoSession] = Future()
        threading.Thread(target=in_this_context(self._log_in), args=(host, config), daemon=True, name="login").start()

    def _log_in(self, host: Host, config: Config) -> None:
        try:
            self.session.set_result(open_session(host.name, merged_options(host), config))
        except Exception as error:  # noqa: BLE001 - `connect` raises it
            self.session.set_exception(error)

    def close(self) -> None:
        """Disconnect as soon as the login has finished. Nornir calls this if `connect` never took the session over."""
        self.session.add_done_callback(self._disconnect)

    @staticmethod
    def _disconnect(attempt: Future[NetmikoSession]) -> None:
        if attempt.exception() is None:
            attempt.result().disconnect()


def begin_login(host: Host, config: Config) -> None:
    """Start to log in to a host in the background. The next `connect` returns that session, or raises its error."""
    host.connections[BEGUN_LOGIN] = cast("Any", _BackgroundLogin(host, config))


def _reuse_or_open_session(host: Host, config: Config) -> NetmikoSession:
    plugin = host.connections.get(CONNECTION_NAME)
    if plugin is not None and plugin.connection.is_alive():
        return cast("NetmikoSession", plugin.connection)
    if plugin is not None:
        host.close_connection(CONNECTION_NAME)
    opened = EtcdSsh()
    begun = cast("_BackgroundLogin | None", host.connections.pop(BEGUN_LOGIN, None))
    try:
        opened.connection = begun.session.result() if begun else open_session(host.name, merged_options(host), config)
    except AuthenticationFailed as error:
        if withheld := withheld_remedy(host, config, LOGIN_PASSWORD):
            error.remedy = f"{withheld}; otherwise {error.remedy}"
        raise
    host.connections[CONNECTION_NAME] = cast("Any", opened)
    if host.connections.get(NETMIKO) in {None, plugin}:
        host.connections[NETMIKO] = cast("Any", opened)
    return opened.connection


def keep_session(host: Host, plugin: EtcdSsh) -> None:
    """Give a host a session that a run has opened, in place of the one that it has.

    The session ends at the latest when the host is no longer used, so that a program which loads its inventory again
    for each run does not collect sessions.
    """
    plugin.login_options = merged_options(host).dict()
    weakref.finalize(plugin, plugin.connection.disconnect)
    former = host.connections.get(CONNECTION_NAME)
    for name in [name for name, other in host.connections.items() if other is former]:
        host.close_connection(name)
    host.connections[CONNECTION_NAME] = cast("Any", plugin)


def usable_session(host: Host) -> ConnectionPlugin | None:
    """Return the host's SSH connection plugin if it still answers and fits the host, and sudo has not failed.

    A channel is opened as a test, because an idle session looks alive even if its host was switched off or restarted.
    """
    plugin = host.connections.get(CONNECTION_NAME)
    if plugin is None or not plugin.connection.is_alive() or isinstance(plugin.connection.launcher, RemoteError):
        return None
    if getattr(plugin, "login_options", None) not in (None, merged_options(host).dict()):
        return None  # The host may be another machine by now.
    try:
        plugin.connection.transport.open_session(timeout=_ANSWER_SECONDS).close()
    except paramiko.SSHException, OSError, EOFError:
        return None
    return plugin
