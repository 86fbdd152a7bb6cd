"""Logs in to the hosts of a small inventory while the command line loads its remaining modules.

A login mostly waits for the network, and imports only need the CPU. Doing both at once saves 5 % of a `verify` on
hosts that are 50 ms away. This only works while this module imports nothing beyond what the inventory has already
loaded. `ssh.session.connect` later takes over each session, or raises its error.
"""

from collections.abc import Mapping
from contextlib import suppress

from nornir.core import Nornir

from nornir_etcd.engine.inventory import clusters_in
from nornir_etcd.engine.mistakes import check_access
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.ssh.session import begin_login

MAX_HOSTS = 9
"""Maximum inventory size for early logins. With more hosts, reading the settings twice costs more than is saved."""


def begin_logins(nr: Nornir, overrides: Mapping[str, str]) -> None:
    """Start background logins to all members' hosts, unless there are more hosts than `MAX_HOSTS` or Nornir's threads.

    Configuration errors are ignored, because the run reports them later.
    """
    if len(nr.inventory.hosts) > min(MAX_HOSTS, getattr(nr.runner, "num_workers", 1)):
        return
    with suppress(NornirEtcdError):
        clusters, _ = clusters_in(nr.inventory, overrides)
        members = {nr.inventory.hosts[member.name]: member for cluster in clusters for member in cluster.members}
        check_access(members, nr.config)
        for host in members:
            begin_login(host, nr.config)
