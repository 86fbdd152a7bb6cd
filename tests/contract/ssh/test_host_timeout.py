"""A host that is too busy to be read in time."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir.core import Nornir
from nornir.core.inventory import Hosts, Inventory
from nornir.plugins.runners import SerialRunner

from nornir_etcd.observe.host import observe_host
from nornir_etcd.ssh.session import connect
from nornir_etcd.ssh.sudo import LOGIN_USER_LAUNCHER
from tests.mentions import Mentions
from tests.unit.builders import make_cluster

if TYPE_CHECKING:
    from collections.abc import Callable

    from conftest import Server


def test_the_setting_limits_the_reading_and_is_its_remedy(start_sshd: Callable[..., Server]) -> None:
    host = start_sshd("ForceCommand sleep 5").host("master-1")
    with Nornir(Inventory(Hosts({host.name: host})), runner=SerialRunner()) as nr:
        connect(host, nr.config).launcher = LOGIN_USER_LAUNCHER  # the test needs no root
        observation = nr.run(observe_host, cluster=make_cluster(1, etcd_host_timeout=1))[host.name].result
    assert observation.error.reason == Mentions("timed out", "1 s", "inspect the host")
    assert observation.unreadable.remedy.endswith("or raise etcd_host_timeout")
