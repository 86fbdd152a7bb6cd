"""A pytest plugin for testing your runbooks on real hosts: the fixture `etcd_cluster` is a deployed cluster.

    def test_patch(etcd_cluster):
        assert not patch(etcd_cluster.nr).failed

The hosts are a lab on this machine, which needs root. pytest loads this module in every project of the environment, so
it imports the lab and Nornir only when a fixture is used.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn

import pytest

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.lab import Lab

PREFIX = "test-"
"""The beginning of the names of the tests' labs."""
SHARED_FOLDERS = ("runbooks", "templates", "files")
"""The folders of the user's workspace that the cluster's workspace links to, besides its Python modules."""


class LabCluster(NamedTuple):
    """A healthy cluster on three test hosts: node-1, node-2 and node-3.

    Attributes:
        nr: Nornir with the cluster's inventory. Pass it to your runbook.
        workspace: the cluster's temporary workspace, for `nornir-etcd --config`.
        lab: the hosts. `lab.run(host, command)` runs a command as root and returns a `CompletedProcess`.
            `lab.kill(host)` switches a host off, and `lab.start(host)` switches it on.
    """

    nr: Nornir
    workspace: Path
    lab: Lab


def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Let tests and runbooks import the modules in a workspace's runbooks/ and in its root, as a command does."""
    root = _users_workspace(early_config)
    if (root / "runbooks").is_dir():
        sys.path += [str(root / "runbooks"), str(root)]  # They come last, so that they hide no installed package.


def _users_workspace(config: pytest.Config) -> Path:
    """Return the folder with the runbooks under test. pytest's root directory may be that of a larger repository."""
    started_in = config.invocation_params.dir
    return started_in if (started_in / "runbooks").is_dir() else config.rootpath


def _link_users_files(root: Path, workspace: Path) -> None:
    """Link what runbooks use, so that `nornir-etcd --config` finds it too. The user's inventory and keys stay out."""
    for path in root.iterdir():
        is_module = path.suffix == ".py" or (path / "__init__.py").is_file()
        if (is_module or path.name in SHARED_FOLDERS) and not (workspace / path.name).exists():
            (workspace / path.name).symlink_to(path)


@pytest.fixture(scope="module")
def etcd_lab() -> Iterator[Lab]:
    """Three hosts with systemd, which can be rebooted. The tests of a file share them."""
    with lab_for_tests("-units", systemd=True) as lab:
        yield lab


@pytest.fixture
def etcd_settings() -> dict[str, Any]:
    """The variables of the group etcd. Override this fixture, or parametrize a test with its name."""
    return {}


@pytest.fixture
def etcd_cluster(
    etcd_lab: Lab, etcd_settings: dict[str, Any], tmp_path: Path, pytestconfig: pytest.Config
) -> Iterator[LabCluster]:
    """A cluster that `deploy` has created on empty hosts, for this test alone."""
    from nornir_etcd import deploy, load_workspace
    from nornir_etcd.lab.inventory import write_inventory
    from nornir_etcd.lab.reset import wipe_hosts

    workspace = tmp_path / "workspace"
    write_inventory(wipe_hosts(etcd_lab), workspace, groups={"etcd": {"data": etcd_settings}})
    _link_users_files(_users_workspace(pytestconfig), workspace)
    nr = load_workspace(workspace)
    try:
        require_own_pid_namespaces(nr)
        report = deploy(nr, builtin=True)
        if report.failed:
            pytest.fail(f"the test cluster could not be deployed: {report.headline}", pytrace=False)
        yield LabCluster(nr, workspace, etcd_lab)
    finally:
        nr.close_connections(on_failed=True)


def cannot_run(reason: str) -> NoReturn:
    """Skip a test. In CI fail it, so that nobody takes a skipped suite for a passed one."""
    if os.environ.get("CI") == "true":
        pytest.fail(reason)
    pytest.skip(reason)


def need_root() -> None:
    """End a test that cannot create a lab."""
    if os.geteuid() != 0:
        cannot_run("test hosts need root, for their namespaces, mounts and interfaces")
    if subprocess.run(["unshare", "--mount", "--net", "true"], capture_output=True, check=False).returncode:  # noqa: S607 - util-linux
        cannot_run("test hosts need namespaces, which root may not create here; a container must be privileged")


@contextmanager
def lab_for_tests(suffix: str = "", kind: type[Lab] | None = None, **hosts: Any) -> Iterator[Lab]:
    """Create a lab, and remove it at the end, even if pytest is killed. `hosts` are the arguments of its class."""
    from nornir_etcd.lab import Lab, LabError, archives, debian, provision
    from nornir_etcd.lab.processes import share_processor

    folder = os.environ.get(archives.FOLDER_VARIABLE)
    releases = Path(folder).absolute() if folder else None
    lab = (kind or Lab)(f"{PREFIX}{os.getpid()}{suffix}", until_exit=True, etcd_archives=releases, **hosts)
    need_root()
    try:
        provision.check_programs(docker=lab.docker > 0, systemd=lab.systemd)
        debian.ready_build()
    except LabError as error:
        cannot_run(str(error))
    try:
        lab.up()
        share_processor()
        yield lab
    finally:
        lab.down()


def require_own_pid_namespaces(nr: Nornir) -> None:
    """Prove over SSH that no host shares the test's PID namespace or /run, so that no reboot reaches this machine."""
    from nornir_etcd.tasks import shell

    command = "readlink /proc/self/ns/pid && stat -c %d /run"
    machine = (str(Path("/proc/self/ns/pid").readlink()), str(Path("/run").stat().st_dev))
    results = nr.run(task=shell, command=command, changes=False, on_failed=True)
    for name in nr.inventory.hosts:
        result = results[name]
        if result.failed:
            pytest.fail(str(result.exception), pytrace=False)
        namespace, device = result.result.split()
        if not namespace.startswith("pid:[") or namespace == machine[0] or device == machine[1]:
            pytest.fail(f"{name} shares its processes or /run with this machine, so it must not be rebooted")
