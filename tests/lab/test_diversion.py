"""While its clients are diverted, a member only keeps the controller's connection. That ends, whatever happens."""

from __future__ import annotations

import socket
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING

import pytest

from nornir_etcd import clusters_in
from nornir_etcd.apply.data.diversion import TABLE, divert_clients
from nornir_etcd.apply.task_host import member_state
from tests.faults.faults import wait_for
from tests.lab.workspace import ETCDCTL, Workspace

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Task

    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab


def is_open(connection: socket.socket) -> bool:
    try:
        return bool(connection.recv(1, socket.MSG_DONTWAIT))
    except BlockingIOError:
        return True
    except ConnectionError:
        return False


def is_free(port: int) -> bool:
    with socket.socket() as probe, suppress(OSError):
        probe.bind(("", port))
        return True
    return False


def test_clients_are_cut_and_refused_until_the_block_or_the_script_ends(fresh_lab: Lab, tmp_path: Path) -> None:
    lab = fresh_lab
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory()
    workspace.deployed()
    nr = workspace.nornir()
    (cluster,), _ = clusters_in(nr.inventory)
    sockets = ExitStack()
    own = list[socket.socket]()

    def connect(port: int = 2379, source_port: int = 0) -> socket.socket:
        target = (lab.node("node-1").address, port)
        connection = sockets.enter_context(socket.create_connection(target, 10, ("", source_port)))
        connection.settimeout(None)
        return connection

    def has_rules() -> bool:
        return TABLE in lab.run("node-1", "nft list tables").stdout

    def work(task: Task) -> None:
        member = member_state(task, cluster)
        client = connect()
        peer = connect(2380)
        # etcd's gateway is a client too. The connection that stays may have its port number, at another address.
        gateway = lab.run("node-1", f"ss -Htn state established sport = :2379 and dst {member.address}").stdout
        ports = [int(line.rpartition(":")[2]) for line in gateway.splitlines()]
        free = filter(is_free, ports)  # tests beside this one may use that number on the machine; then any will do
        with divert_clients(task, member, lambda: own.append(connect(source_port=next(free, 0)))) as problem:
            assert problem == ""
            wait_for(lambda: not is_open(client), "the client is cut")
            assert (is_open(own[0]), is_open(peer)) == (True, True)
            with pytest.raises(ConnectionRefusedError):
                connect()
            assert lab.run("node-1", f"{ETCDCTL} --command-timeout=1s get x", check=False).returncode, (
                "also on loopback"
            )
        assert not has_rules()
        lab.run("node-1", f"{ETCDCTL} get x")

        with divert_clients(task, member, connect):
            script = "$(ps -o ppid= -p $(pgrep -fx 'timeout 600 cat'))"
            wait_for(lambda: not lab.run("node-1", "pgrep -fx 'timeout 600 cat'", check=False).returncode, "it waits")
            lab.run("node-1", f"kill -KILL {script}")
            wait_for(lambda: not has_rules(), "its guard removes the rules")
        with divert_clients(task, member, connect):
            task.host.close_connections()
            wait_for(lambda: not has_rules(), "the rules end with the session")

        lab.run("node-1", "mount --bind /dev/null /usr/sbin/nft")
        try:
            with divert_clients(task, member, connect) as problem:
                assert (problem, is_open(connect())) == ("the host has no nft", True)
        finally:
            lab.run("node-1", "umount /usr/sbin/nft")

    with sockets, nr:
        result = nr.filter(name="node-1").run(task=work)["node-1"]
    assert not result.failed, result[0].result
