from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

from nornir_etcd.lab import Lab, LabError, network, processes, provision
from nornir_etcd.lab.cli import app
from nornir_etcd.lab.disk import HostDisk
from nornir_etcd.lab.host.cri_client import CONTAINERD_SOCKET, CRI_DOCKERD_SOCKET
from nornir_etcd.lab.machine import attempts
from tests.mentions import Mentions

ROOT = Path(__file__).parents[3]


@pytest.mark.parametrize("delay", ["", "7s", "7-", "-7", "7-17-27", "a"])
def test_a_delay_is_seconds_or_a_range(delay: str) -> None:
    with pytest.raises(LabError, match="expected seconds"):
        Lab("x", delay=delay)


@pytest.mark.parametrize("name", ["", "A", "a/b", "..", "-a", "a" * 31])
def test_a_name_can_do_no_harm_in_a_path(name: str) -> None:
    with pytest.raises(LabError, match="expected up to 30"):
        Lab(name)


@pytest.mark.parametrize("hosts", [0, -1, 201])
def test_the_number_of_hosts_has_bounds(hosts: int) -> None:
    with pytest.raises(LabError, match="expected 1 to 200"):
        Lab("x", hosts=hosts)


@pytest.mark.parametrize("docker", [-1, 4])
def test_docker_hosts_cannot_outnumber_the_hosts(docker: int) -> None:
    with pytest.raises(LabError, match="expected 0 to 3"):
        Lab("x", hosts=3, docker=docker)


def test_addresses_differ_from_host_to_host_and_lab_to_lab() -> None:
    pairs = [(index, host) for index in (0, 1, 99) for host in (1, 2, 11, 210)]
    assert len({network.ipv4_address(*pair) for pair in pairs}) == len(pairs)
    assert len({network.ipv6_address(*pair) for pair in pairs}) == len(pairs)
    assert network.ipv6_address(1, 11) == "fd77:6e65:1::b"


def test_interface_names_fit_the_kernel() -> None:
    assert len(network.veth_name(max(network.POOL), network.FIRST_NODE + network.MAX_HOSTS)) < 16


def test_a_path_of_a_host_maps_to_a_path_on_its_disk(tmp_path: Path) -> None:
    disk = HostDisk(tmp_path)
    assert disk.machine_path("/etc/hosts") == tmp_path / "upper/etc/hosts"
    assert disk.machine_path("/usr/local/bin/crictl") == tmp_path / "upper/usr/local/bin/crictl"
    with pytest.raises(ValueError, match="/usr/bin"):
        disk.machine_path("/usr/bin/x")


@pytest.mark.parametrize(("runtime", "socket"), [("containerd", CONTAINERD_SOCKET), ("docker", CRI_DOCKERD_SOCKET)])
def test_configuration_files_name_the_runtimes_socket(runtime: str, socket: str) -> None:
    files = provision.FILES / runtime
    assert f"runtime-endpoint: unix://{socket}\n" in (files / "etc/crictl.yaml").read_text()
    assert f"containerRuntimeEndpoint: unix://{socket}\n" in (files / "var/lib/kubelet/config.yaml").read_text()


def test_containerd_is_configured_with_the_registrys_pause_image() -> None:
    config = (provision.FILES / "containerd/etc/containerd/config.toml").read_text()
    assert f'sandbox_image = "{provision.PAUSE_IMAGE}"' in config


def test_cgroups_are_removed_in_every_hierarchy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(processes, "CGROUPS", tmp_path)
    (tmp_path / "cgroup.procs").touch()
    for hierarchy in ("cpu", "memory"):
        (tmp_path / hierarchy / processes.TOP_CGROUP / "x/node-1/pod/container").mkdir(parents=True)
        (tmp_path / hierarchy / processes.TOP_CGROUP / "x/node-2").mkdir()
    processes.remove_cgroups("x", "node-1")
    assert [path.name for path in tmp_path.glob(f"*/{processes.TOP_CGROUP}/x/*")] == ["node-2", "node-2"]
    processes.remove_cgroups("x")
    assert list(tmp_path.glob("*/*")) == []


def test_a_cgroup_that_is_in_use_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(processes, "CGROUPS", tmp_path)
    used = tmp_path / processes.TOP_CGROUP / "x/node-1"
    used.mkdir(parents=True)
    (used / "file").touch()
    with pytest.raises(LabError, match=f"cgroup {used}: not removed"):
        processes.remove_cgroups("x", "node-1", timeout=0.05)


def test_a_hosts_init_is_found_by_its_mark() -> None:
    name = f"unit-{os.getpid()}"
    command = ["unshare", "--user", "--map-root-user", "--pid", "--fork", "sleep", "30"]
    with subprocess.Popen(command, env=processes.marked_environment(name, "node-1")) as process:  # noqa: S603 - ourselves
        try:
            for _ in attempts(10):
                if process.poll() is not None:
                    pytest.skip("this machine lets its users make no namespaces")
                if found := processes.find_init(name, "node-1"):
                    break
            assert found not in {None, process.pid}
            assert processes.find_init(name, "node-2") is None
        finally:
            processes.kill_processes(name)
    assert list(processes.marked_processes(name)) == []


def test_a_lab_that_is_not_up_is_one_line_and_exit_code_2() -> None:
    done = CliRunner().invoke(app, ["ssh", "--name", "nosuch", "node-1"])
    assert done.exit_code == 2
    assert done.stderr == Mentions("nosuch:", "`nornir-etcd lab up --name nosuch`", lines=1)


def test_the_lab_reports_that_it_needs_root(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    done = CliRunner().invoke(app, ["up"])
    assert done.exit_code == 2
    assert "needs root" in done.stderr


@pytest.mark.costly
def test_the_lab_imports_nothing_of_the_program_but_its_yaml_writer() -> None:
    """Held against what is really imported, transitively: with the package's own __init__ left out of the way."""
    program = """
import sys, types
package = types.ModuleType("nornir_etcd"); package.__path__ = ["nornir_etcd"]; sys.modules["nornir_etcd"] = package
import nornir_etcd.lab.cli
import nornir_etcd.lab.host.kubelet, nornir_etcd.lab.host.crictl, nornir_etcd.lab.host.gateway
print(*(name for name in sys.modules if name.startswith(("nornir_etcd.", "nornir.", "netmiko", "paramiko", "etcd3"))))
"""
    done = subprocess.run(  # noqa: S603 - ourselves
        [sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, check=True, timeout=60
    )
    others = {name for name in done.stdout.split() if not name.startswith("nornir_etcd.lab")}
    assert others == {"nornir_etcd.util", "nornir_etcd.util.yaml_writer"}


def test_no_etcd_version_but_the_default_is_written_in_the_lab() -> None:
    found = {
        version
        for path in (ROOT / "nornir_etcd/lab").rglob("*.py")
        for version in re.findall(r"\b3\.[3-9]\.\d+\b", path.read_text(encoding="utf-8"))
    }
    assert found == {"3.5.16"}
