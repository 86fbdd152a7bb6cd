"""Lab fixtures: one lab a test run, its hosts wiped before each test that asks for them fresh."""

from __future__ import annotations

import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.configuration import Config
from nornir.core.inventory import ConnectionOptions, Host
from nornir.core.plugins.connections import ConnectionPluginRegister

from nornir_etcd.lab import Lab, LabError, provision
from nornir_etcd.ssh.session import CONNECTION_NAME, EtcdSsh
from tests.contract.releases import need_debian
from tests.lab.processor import share_processor
from tests.lab.users import NODES, PASSWORD, SHELLS, USER, Users
from tests.lab.workspace import Workspace
from tests.needs import archive_folder, cannot_run

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

PREFIX = "test-"


def need_root() -> None:
    """End a test that cannot create a lab."""
    if os.geteuid() != 0:
        cannot_run("test hosts need root, for their namespaces, mounts and interfaces")
    if subprocess.run(["unshare", "--mount", "--net", "true"], capture_output=True, check=False).returncode:  # noqa: S607 - util-linux
        cannot_run("test hosts need namespaces, which root may not create here; a container must be privileged")


@contextmanager
def lab_of(suffix: str = "", **hosts: Any) -> Iterator[Lab]:
    """Create a lab, and remove it at the end. `hosts` are the arguments of `Lab`."""
    made = Lab(f"{PREFIX}{os.getpid()}{suffix}", until_exit=True, etcd_archives=archive_folder(), **hosts)
    need_root()
    need_debian()
    try:
        provision.check_programs(docker=made.docker > 0, systemd=made.systemd)
    except LabError as error:
        cannot_run(str(error))
    try:
        made.up()
        share_processor()
        yield made
    finally:
        made.down()


@pytest.fixture(scope="session")
def lab() -> Iterator[Lab]:
    """A lab of three hosts for the whole run."""
    with lab_of() as made:
        yield made


@pytest.fixture
def fresh_lab(lab: Lab) -> Lab:
    """The lab with every host switched on, wiped, and its kubelet quick."""
    return fresh(lab)


def fresh(lab: Lab) -> Lab:
    """Switch every host on, wipe it and make its kubelet quick."""
    names = [node.name for node in lab.nodes]
    for name in ("registry", *names):
        if not lab.is_running(name):
            lab.start(name)
    with ThreadPoolExecutor() as pool:
        list(pool.map(partial(_wipe, lab), names))
    lab.set_delay("0.2")
    share_processor()  # another lab may have ended
    return lab


def _wipe(lab: Lab, name: str) -> None:
    """Wipe a host, even if a test that has failed has left its kubelet paused. Otherwise all later tests would fail."""
    lab.run(name, "pkill -CONT -x kubelet", check=False)
    lab.wipe(name)


@pytest.fixture(scope="module")
def wide_lab() -> Iterator[Lab]:
    """A lab of five hosts."""
    with lab_of("-wide", hosts=5) as made:
        yield made


@pytest.fixture
def wiped_wide_lab(wide_lab: Lab) -> Lab:
    """Those five with every host switched on and empty, and its kubelet quick."""
    return fresh(wide_lab)


@pytest.fixture(scope="module")
def hosts_with_systemd() -> Iterator[Lab]:
    """A lab of three hosts with a real systemd."""
    with lab_of("-units", systemd=True) as made:
        yield made


@pytest.fixture
def systemd_lab(hosts_with_systemd: Lab) -> Lab:
    """Those three, switched on and empty."""
    return fresh(hosts_with_systemd)


@pytest.fixture
def by_sudo(users: Users) -> Iterator[tuple[Host, Config]]:
    """The first host as a user whose sudo wants a password sees it, with a pty of sudo's own (Debian's default)."""
    users.add("node-1", sudo="ALL")
    users.lab.run("node-1", f"echo 'Defaults:{USER} use_pty' >>/etc/sudoers.d/lab")
    extras = {"key_file": str(users.key), "alt_key_file": str(users.lab.known_hosts), "secret": PASSWORD}
    ConnectionPluginRegister.register(CONNECTION_NAME, EtcdSsh)
    options = {"netmiko": ConnectionOptions(extras=extras)}
    host = Host("node-1", hostname=users.lab.nodes[0].address, username=USER, connection_options=options)
    yield host, Config()
    host.close_connections()


@pytest.fixture
def users(fresh_lab: Lab, tmp_path: Path) -> Iterator[Users]:
    if missing := [name for name in ("sudo", *SHELLS.values()) if shutil.which(name) is None]:
        pytest.skip(f"not installed: {', '.join(missing)}; .ci/packages lab installs them")
    made = Users(Workspace(fresh_lab, tmp_path))
    for node in NODES:
        made.remove(node)
    yield made
    for node in NODES:
        made.remove(node)
