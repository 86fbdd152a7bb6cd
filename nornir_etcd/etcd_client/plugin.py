"""The Nornir connection plugin `etcd`.

`task.host.get_connection("etcd", task.nornir.config)` returns an `etcd3.MultiEndpointEtcd3Client`. Use its own methods,
its raw stubs, or the functions in `nornir_etcd.etcd_client.rpc`. The certificate files are those that `deploy` keeps,
or else those on the member's host, unless the inventory names others:

    connection_options:
      etcd:
        extras: {cacert: ca.pem, cert: client.pem, key: client-key.pem}

If the host's variable `etcd_client_tls` is `none` or `auto`, no files are used.
"""

from __future__ import annotations

import inspect
from typing import Any

from nornir.core.inventory import Host

from nornir_etcd.etcd_client.connection import CONNECTION_NAME, Etcd
from nornir_etcd.etcd_client.route import borrow_if_needed, route_to
from nornir_etcd.model.cluster import Member
from nornir_etcd.settings import HostVariables, load_settings


class EtcdOfHost(Etcd):
    """The Nornir connection plugin `etcd`: a gRPC connection to the member on a host of the inventory."""

    def open(self, hostname: str | None, *_: object, extras: dict[str, Any] | None = None, **options: Any) -> None:
        """Connect as the host's variables say. Other `extras` passed to `open_connection` are used unchanged.

        Args:
            hostname: see `Etcd.open`.
            extras: see `Etcd.open`. Without `cacert`, the files in `generate_certs_dir` are used.
            options: Nornir's other arguments, of which only `configuration` is used.

        Raises:
            InventoryError: a variable or an option is invalid.
            PkiError: the controller has no client certificate, or a file cannot be used.
            RemoteError: the host's SSH session is needed and cannot be opened.
        """
        # The certificates and the tunnel depend on the host's variables and SSH session, but Nornir passes a plugin
        # only the host's address. We cannot add them to the connection options in advance: users call
        # `host.get_connection("etcd", config)` in their own programs, with any inventory, before any of our code runs.
        # So the host is taken from the stack frame of the caller, which is `Host.open_connection`.
        caller = inspect.stack(context=0)[1].frame.f_locals.get("self")
        host = caller if isinstance(caller, Host) else None
        config = options.get("configuration")
        if host is None or config is None or extras != host.get_connection_parameters(CONNECTION_NAME).extras:
            super().open(hostname, extras=extras)
        else:
            member = member_from_host(host)
            borrow_if_needed(host, config, member)
            plugin = route_to(host, config, member).open_plugin()
            self.connection = plugin.connection
            self.relay = plugin.relay


def member_from_host(host: Host) -> Member:
    """Build a host's `Member` from that host's variables alone, because a filtered inventory lacks other hosts.

    Raises:
        InventoryError: the variables are invalid; the error lists every problem.
    """
    host_variables = layered_variables(host)
    # An endpoint given without an inventory has a colon in its name, which the settings would reject.
    if ":" in host.name:
        host_variables = host_variables._replace(name="endpoint")
    (settings,) = load_settings([host_variables])[0].values()
    return Member(host.name, settings.etcd_address, settings)


def layered_variables(host: Host) -> HostVariables:
    """Return a host's variables as layers in Nornir's order of precedence: host, groups, defaults."""
    groups = [(f"group {group.name}", group.data) for group in host.extended_groups()]
    layers = ((f"host {host.name}", host.data), *groups, ("defaults", host.defaults.data))
    return HostVariables(name=host.name, hostname=host.hostname, layers=layers)
