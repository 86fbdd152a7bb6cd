"""Lab fixtures: one lab a test run, its hosts wiped before each test that asks for them fresh."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

import pytest
from nornir.core.configuration import Config
from nornir.core.inventory import ConnectionOptions, Host
from nornir.core.plugins.connections import ConnectionPluginRegister

from nornir_etcd.lab import Lab
from nornir_etcd.lab.reset import wipe_hosts
from nornir_etcd.ssh.session import CONNECTION_NAME, EtcdSsh
from nornir_etcd.testing import lab_for_tests
from tests.lab.users import NODES, PASSWORD, SHELLS, USER, Users
from tests.lab.workspace import Workspace

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@pytest.fixture(scope="session")
def lab() -> Iterator[Lab]:
    """A lab of three hosts for the whole run."""
    with lab_for_tests() as made:
        yield made


@pytest.fixture
def fresh_lab(lab: Lab) -> Lab:
    """The lab with every host switched on, wiped, and its kubelet quick."""
    return wipe_hosts(lab)


@pytest.fixture(scope="module")
def wide_lab() -> Iterator[Lab]:
    """A lab of five hosts."""
    with lab_for_tests("-wide", hosts=5) as made:
        yield made


@pytest.fixture
def wiped_wide_lab(wide_lab: Lab) -> Lab:
    """Those five with every host switched on and empty, and its kubelet quick."""
    return wipe_hosts(wide_lab)


@pytest.fixture
def systemd_lab(etcd_lab: Lab) -> Lab:
    """Three hosts with a real systemd, switched on and empty."""
    return wipe_hosts(etcd_lab)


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
