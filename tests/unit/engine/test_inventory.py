"""The CA that a cluster of the inventory is trusted by."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.inventory import ConnectionOptions, Defaults, Group, Groups, Host, Hosts, ParentGroups

from nornir_etcd.engine.inventory import WholeInventory, clusters_in
from nornir_etcd.pki.authority import make_authority

if TYPE_CHECKING:
    from pathlib import Path

ONE, TWO = (make_authority(name, now=datetime.now(UTC)).pem for name in ("one", "two"))


def trusted(folder: Path, extras: dict[str, Any] | None = None) -> bytes | None:
    """Return the CA of a cluster of one, whose certificates are kept in a folder."""
    options = {"etcd": ConnectionOptions(extras=extras)} if extras is not None else {}
    group = Group("etcd", data={"generate_certs_dir": str(folder)}, connection_options=options)
    host = Host("m1", hostname="192.0.2.11", groups=ParentGroups([group]), defaults=Defaults())
    (cluster,), _ = clusters_in(WholeInventory(Hosts({"m1": host}), Groups({"etcd": group}), Defaults()))
    assert cluster.declared
    assert cluster.managed
    return cluster.ca


@pytest.mark.parametrize("name", ["ca.pem", "ca.crt"])
def test_it_is_that_of_the_controllers_folder(tmp_path: Path, name: str) -> None:
    assert trusted(tmp_path) is None
    (tmp_path / name).write_bytes(ONE)
    assert trusted(tmp_path) == ONE


def test_it_is_that_of_the_connection_if_one_is_named(tmp_path: Path) -> None:
    (tmp_path / "ca.pem").write_bytes(ONE)
    (tmp_path / "named.pem").write_bytes(TWO)
    assert trusted(tmp_path, {"cacert": str(tmp_path / "named.pem")}) == TWO
    assert trusted(tmp_path, {"port": 2379}) == ONE


@pytest.mark.parametrize("named", ["nowhere.pem", "", 3])
def test_its_faults_are_left_to_the_connection_to_report(tmp_path: Path, named: object) -> None:
    (tmp_path / "ca.pem").write_bytes(ONE)
    found = str(tmp_path / named) if named == "nowhere.pem" else named
    assert trusted(tmp_path, {"cacert": found}) is None
