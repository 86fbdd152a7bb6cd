"""The earlier module of the connection plugin. Programs and installed entry points may name it."""

from nornir_etcd.connect.plugin import EtcdOfHost

__all__ = ["EtcdOfHost"]
