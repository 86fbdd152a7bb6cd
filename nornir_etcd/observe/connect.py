"""Where the names of `nornir_etcd.connect` were. Installed entry points may still name this module."""

from nornir_etcd.connect.plugin import EtcdOfHost, variables_of
from nornir_etcd.connect.route import (
    Route,
    ask_again,
    connection_extras,
    disconnect,
    etcd_client,
    reroute,
    separate_client,
)
from nornir_etcd.unknown import maybe

__all__ = [
    "EtcdOfHost",
    "Route",
    "ask_again",
    "connection_extras",
    "disconnect",
    "etcd_client",
    "maybe",
    "reroute",
    "separate_client",
    "variables_of",
]
