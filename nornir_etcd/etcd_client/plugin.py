"""The Nornir connection plugin `etcd`.

`task.host.get_connection("etcd", task.nornir.config)` returns an `etcd3.MultiEndpointEtcd3Client`. Use its own methods,
its raw stubs, or the functions in `nornir_etcd.etcd_client.rpc`. The certificate files are those that `deploy` keeps,
unless the inventory names others:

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
from nornir_etcd.etcd_client.route import route_to
from nornir_etcd.model.cluster import Member
from nornir_etcd.settings import HostVariables, load_settings


class EtcdOfHost(Etcd):
    """The Nornir connection plugin `etcd`: a gRPC connection to the member on a host of the inventory."""

    def open(self, hostname: str | None, *_: object, extras: dict[str, Any] | None = None, **options: Any) -> None:
        """Connect with the host's variables. Arguments of `open_connection` that differ from them are used as they are.

        Args:
            hostname: see `Etcd.open`.
            extras: see `Etcd.open`. Without `cacert`, the files in `generate_certs_dir` are used.
            options: Nornir's other arguments, of which only `configuration` is used.

        Raises:
            InventoryError: a variable or an option is invalid.
            PkiError: the controller has no client certificate, or a file cannot be used.
            RemoteError: the host's SSH session is needed and cannot be opened.
        """
        # Certificates and tunnel depend on the host's variables and SSH session, but Nornir passes only its address.
        # They cannot be added to the connection options before: users call `host.get_connection("etcd", config)` in
        # their own programs, with any inventory, and nothing of ours runs first. So this reads the host from the
        # caller, which is `Host.open_connection`.
        caller = inspect.stack(context=0)[1].frame.f_locals.get("self")
        host = caller if isinstance(caller, Host) else None
        config = options.get("configuration")
        if host is None or config is None or extras != host.get_connection_parameters(CONNECTION_NAME).extras:
            super().open(hostname, extras=extras)
        else:
            plugin = route_to(host, config, member_of(host)).open_plugin()
            self.connection = plugin.connection
            self.relay = plugin.relay


def member_of(host: Host) -> Member:
    """Return the member on a host, from this host's variables alone: a filtered inventory does not have the others.

    Raises:
        InventoryError: with every problem of these variables.
    """
    host_variables = variables_of(host)
    if ":" in host.name:  # an endpoint without an inventory, which an inventory does not allow as a name
        host_variables = host_variables._replace(name="endpoint")
    (settings,) = load_settings([host_variables])[0].values()
    return Member(host.name, settings.etcd_address, settings)


def variables_of(host: Host) -> HostVariables:
    """Return a host's variables, nearest layer first, in Nornir's order."""
    groups = [(f"group {group.name}", group.data) for group in host.extended_groups()]
    layers = ((f"host {host.name}", host.data), *groups, ("defaults", host.defaults.data))
    return HostVariables(name=host.name, hostname=host.hostname, layers=layers)
