"""The connection `etcd` and the tasks that only read, on a real etcd whose certificates lie as `deploy` keeps them."""

from __future__ import annotations

import pickle
import shutil
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups
from nornir.core.plugins.connections import ConnectionPluginRegister
from nornir.core.state import GlobalState
from nornir.plugins.runners import SerialRunner
from nornir_utils.plugins.functions import print_result

from nornir_etcd.cli.endpoints import nornir_for
from nornir_etcd.exceptions import PkiError
from nornir_etcd.tasks import etcd_alarms, etcd_get, etcd_health, etcd_members, etcd_status
from tests.contract.etcd_cluster import EtcdCluster

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.contract

FILES = ("cacert", "cert", "key")


@pytest.fixture(scope="module")
def workspace(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdCluster]:
    """One member, and beside it the controller's folder."""
    folder = tmp_path_factory.mktemp("workspace")
    with EtcdCluster(folder, 1) as cluster:
        certs = folder / "certs"
        certs.mkdir(mode=0o700)
        shutil.copy(cluster.ca.path, certs / "ca.pem")
        shutil.copy(cluster.client_files.cert, certs / "client.pem")
        shutil.copy(cluster.client_files.key, certs / "client-key.pem")
        cluster.wait_healthy()
        yield cluster


def nornir(cluster: EtcdCluster, **data: Any) -> Nornir:
    """Return Nornir with the member as a user has it: a host with an address, and the folder of the certificates."""
    ConnectionPluginRegister.auto_register()
    (node,) = cluster.nodes
    variables = {"generate_certs_dir": str(cluster.directory / "certs"), "etcd_timeout": 20, **data}
    group = Group("etcd", data=variables)
    host = Host(node.name, hostname=node.address, groups=ParentGroups([group]), defaults=Defaults())
    inventory = Inventory(Hosts({node.name: host}), Groups({"etcd": group}), Defaults())
    return Nornir(inventory, Config(), GlobalState(), runner=SerialRunner())


@pytest.fixture
def nr(workspace: EtcdCluster) -> Iterator[Nornir]:
    """Nornir with that member."""
    found = nornir(workspace)
    yield found
    found.close_connections()


def read(nr: Nornir, task: Any, **said: Any) -> Any:
    """Run a task, and return what it has read of the only host, after a journey to another process."""
    done = nr.run(task=task, **said)["m1"]
    assert not done.failed, done[0].result
    assert pickle.loads(pickle.dumps(done[0].result)) == done[0].result  # noqa: S301 - our own
    return done[0].result


def test_the_connection_finds_the_certificates_that_deploy_keeps(nr: Nornir) -> None:
    client = nr.inventory.hosts["m1"].get_connection("etcd", nr.config)
    client.put("greeting", "hello")
    assert client.get("greeting")[0] == b"hello"


def test_a_member_reports_its_status_members_alarms_and_health(nr: Nornir, workspace: EtcdCluster) -> None:
    status = read(nr, etcd_status)
    assert (status["role"], status["errors"], status["leader"]) == ("leader", [], status["member_id"])
    (member,) = read(nr, etcd_members)
    assert (member["name"], member["member_id"]) == ("m1", status["member_id"])
    assert member["client_urls"] == [workspace.nodes[0].client_url]
    assert read(nr, etcd_alarms) == []
    assert read(nr, etcd_health)["healthy"] is True


def test_endpoints_without_an_inventory_are_read_too(workspace: EtcdCluster) -> None:
    files = {name: Path(path) for name, path in workspace.extras(workspace.nodes[0]).items() if name in FILES}
    nr = nornir_for([workspace.nodes[0].address], **files)
    (result,) = nr.run(task=etcd_health).values()
    nr.close_connections()
    assert result[0].result["healthy"] is True


def test_results_survive_a_journey_to_another_process(nr: Nornir) -> None:
    done = nr.run(task=etcd_status)
    nr.close_connections()
    assert pickle.loads(pickle.dumps(done))["m1"].result == done["m1"].result  # noqa: S301 - our own


def test_keys_are_read_and_no_value_is_printed(nr: Nornir, capsys: pytest.CaptureFixture[str]) -> None:
    client = nr.inventory.hosts["m1"].get_connection("etcd", nr.config)
    for name in ("a/1", "a/2", "a0", "b"):
        client.put(name, "hunter2")
    (found,) = read(nr, etcd_get, key="a/1")
    assert (found.key, found.value, found.text) == ("a/1", b"hunter2", "hunter2")
    assert repr(found).startswith("<KeyValue 'a/1': 7 bytes, version 1, revision ")
    assert [one.key for one in read(nr, etcd_get, key="a/", prefix=True)] == ["a/1", "a/2"]
    assert [one.key for one in read(nr, etcd_get, key="a", prefix=True, limit=1)] == ["a/1"]
    assert {"a0", "b"} <= {one.key for one in read(nr, etcd_get, key="", prefix=True, keys_only=True)}
    assert read(nr, etcd_get, key="nothing") == []
    client.put("c/1", "z")
    client.put("c/2", "y")
    client.put("c/3", "x", lease=client.lease(60))
    for limit in (0, 1, 2):  # the values have the opposite order, by which the leases are asked for
        whole = [pair._replace(value=b"") for pair in read(nr, etcd_get, key="c/", prefix=True, limit=limit)]
        assert read(nr, etcd_get, key="c/", prefix=True, limit=limit, keys_only=True) == whole
    print_result(nr.run(task=etcd_get, key="a/", prefix=True))
    printed = capsys.readouterr().out
    assert "<KeyValue 'a/2': 7 bytes" in printed
    assert "hunter2" not in printed


def test_an_error_is_one_line(workspace: EtcdCluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    nr = nornir(workspace, generate_certs_dir=str(tmp_path))
    done = nr.run(task=etcd_status)
    assert isinstance(done["m1"].exception, PkiError)
    assert done["m1"].result == str(done["m1"].exception)
    assert "no CA and client certificate" in done["m1"].result
    print_result(done)
    assert "Traceback" not in capsys.readouterr().out
