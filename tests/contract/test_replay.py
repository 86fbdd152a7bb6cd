"""The script of `recover` lets a real etcd apply its WAL."""

import os
import shlex
import signal
import subprocess
from pathlib import Path

import pytest

from nornir_etcd.apply.temporary_etcd.supervise import supervision_script
from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.util.shell_scripts import load_scripts, shell_call
from tests.contract.clients import client_of, put
from tests.contract.etcd_cluster import EtcdCluster, etcd_binary
from tests.faults.faults import wait_for

pytestmark = pytest.mark.contract


def replay_script(node, copy, seconds):
    url = f"http://{node.address}"
    flags = [f"--data-dir={copy}", "--quota-backend-bytes=1048576", f"--listen-peer-urls={url}:2380"]
    flags += [f"--listen-client-urls={url}:2379", f"--advertise-client-urls={url}:2379"]
    call = shell_call("replay", shlex.join(["exec", str(etcd_binary()), *flags]), str(seconds), "60")
    functions = load_scripts("ssh/failing.sh", *IDENTITY, "apply/data/recovery.sh", work="replay", member="", copy=copy)
    supervision = supervision_script(str(copy), 'kill -KILL "$child"', afterwards="")
    return f"{functions}\n{supervision}\n{call}"


def test_a_busy_etcd_finishes_its_replay_even_above_its_quota(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path, 2) as cluster:
        node = cluster.nodes[0]
        copy = tmp_path / node.name
        database = copy / "member/snap/db"
        cluster.wait_healthy()
        node.stop()
        empty = database.read_bytes()
        node.start()
        with client_of(cluster) as client:
            for number in range(150):
                put(client, b"key-%d-end" % number, bytes(10**6))
            put(client, b"this write records that the others are committed")
        node.stop(signal.SIGKILL)
    database.write_bytes(empty)
    subprocess.run(["/bin/sh", "-c", replay_script(node, copy, 0)], check=True, timeout=90)  # noqa: S603 - our script
    has_last_key = b"key-149-end" in database.read_bytes()
    assert has_last_key


def test_the_etcd_of_a_killed_script_ends_and_the_copy_stays(tmp_path):
    with EtcdCluster(tmp_path, 2) as cluster:
        cluster.wait_healthy()
        node = cluster.nodes[0]
    copy = tmp_path / node.name
    log = copy / "log"
    with subprocess.Popen(["/bin/sh", "-c", replay_script(node, copy, 60)], start_new_session=True) as script:  # noqa: S603 - our script
        try:
            wait_for(lambda: log.exists() and "now serving" in log.read_text(), "etcd serves")
        finally:
            os.killpg(script.pid, signal.SIGKILL)
    # etcd locks its database for as long as it runs.
    subprocess.run(["/usr/bin/flock", "--wait", "30", copy / "member/snap/db", "true"], check=True)  # noqa: S603 - our path
    assert (copy / "member/snap/db").stat().st_size
