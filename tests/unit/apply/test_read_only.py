"""Tasks that are called directly refuse to stop or start an etcd that is a plain process."""

from collections.abc import Callable

import pytest
from nornir.core import Nornir
from nornir.core.inventory import Defaults, Groups, Host, Hosts, Inventory
from nornir.core.task import Result
from nornir.plugins.runners import SerialRunner

from nornir_etcd.exceptions import StepFailed
from nornir_etcd.tasks import roll_back_member, upgrade_member, write_manifest
from tests.mentions import Mentions
from tests.ports import free_port
from tests.unit.builders import deployed, make_cluster


@pytest.mark.parametrize("dry_run", [True, False])
@pytest.mark.parametrize("task", [write_manifest, roll_back_member, upgrade_member])
def test_a_plain_process_is_refused_before_its_host_is_touched(task: Callable[..., Result], dry_run: bool) -> None:
    host = Host("master-1", hostname="127.0.0.1", port=free_port())
    nr = Nornir(Inventory(Hosts({host.name: host}), Groups(), Defaults()), runner=SerialRunner())
    cluster = make_cluster(1, etcd_deploy_mode="process", etcd_preset="kubeadm")
    results = nr.run(task, on_failed=True, cluster=cluster, observation=deployed(1).observe(), dry_run=dry_run)
    error = results[host.name].exception
    assert isinstance(error, StepFailed)
    assert str(error) == Mentions("master-1", "etcd_deploy_mode", "process")
