"""The guard that every test calls before it reboots a host."""

from pathlib import Path

from nornir.core import Nornir

from nornir_etcd.tasks import shell


def require_own_pid_namespaces(nr: Nornir) -> None:
    """Prove over SSH that no host shares the test's PID namespace, or the machine's /run with its systemd and D-Bus."""
    command = "readlink /proc/self/ns/pid && stat -c %d /run"
    results = nr.run(task=shell, command=command, changes=False, on_failed=True)
    assert results.keys() == nr.inventory.hosts.keys()
    for result in results.values():
        assert not result.failed, result.exception
        namespace, device = result.result.split()
        assert namespace.startswith("pid:[")
        assert namespace != str(Path("/proc/self/ns/pid").readlink())
        assert int(device) != Path("/run").stat().st_dev
