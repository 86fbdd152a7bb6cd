"""A lab host really restarts when it is rebooted from inside."""

from pathlib import Path

import pytest
from nornir import InitNornir

from nornir_etcd.apply.hosts.reboot import reboot_host
from nornir_etcd.lab.inventory import write_inventory
from nornir_etcd.testing import lab_for_tests, require_own_pid_namespaces
from tests.lab.lifecycle import index_of, traces

pytestmark = pytest.mark.lab


@pytest.mark.parametrize("systemd", [True, False])
def test_a_host_comes_back_with_its_disk_and_an_empty_run(tmp_path: Path, *, systemd: bool) -> None:
    with lab_for_tests("-reboot", hosts=1, systemd=systemd) as lab:
        index = index_of(lab)
        nr = InitNornir(config_file=str(write_inventory(lab, tmp_path)))
        require_own_pid_namespaces(nr)
        lab.run("node-1", "touch /run/gone /etc/kept")
        result = nr.run(task=reboot_host, timeout=40)["node-1"]
        assert not result.failed, result.exception
        lab.run("node-1", "test -e /etc/kept && test ! -e /run/gone")
        assert "the reboot was refused" in str(nr.run(task=reboot_host, command="false")["node-1"].exception)
        late = nr.run(task=reboot_host, command="true", timeout=0, on_failed=True)
        assert "did not go down" in str(late["node-1"].exception)
    assert traces(lab.name, index) == []
