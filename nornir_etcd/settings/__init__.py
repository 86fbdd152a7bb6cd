"""Converts inventory variables to Settings: defaults, Jinja in a sandbox, validation."""

from nornir_etcd.settings.defaults import Settings
from nornir_etcd.settings.layers import HostVariables
from nornir_etcd.settings.load import load_settings

__all__ = ["HostVariables", "Settings", "load_settings"]
