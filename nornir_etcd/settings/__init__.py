"""Converts the inventory's variables to validated `Settings` for each host.

A variable may be set with --set, on a host, in a group or in the defaults, and may refer to other variables with Jinja,
as in Ansible. This package picks the value with the highest precedence, renders it in a sandbox, and validates it.
`load_settings` either returns valid, normalised settings for every host, or raises one error that lists the problems of
all hosts.

>>> from nornir_etcd.settings import HostVariables, load_settings
>>> group = ("group etcd", {"kube_base_dir": "/srv/k8s", "etcd_timeout": "1m"})
>>> settings, warnings = load_settings([HostVariables("etcd-1", "10.0.0.1", (group,))])
>>> settings["etcd-1"].ca_dir, settings["etcd-1"].etcd_timeout
('/srv/k8s/pki', 60)

Begin with `defaults`, which declares every variable, and then `load`. `values` validates single values, and `rules`
their combinations.
"""

from nornir_etcd.settings.defaults import Settings
from nornir_etcd.settings.layers import HostVariables
from nornir_etcd.settings.load import load_settings

__all__ = ["HostVariables", "Settings", "load_settings"]
