"""The files of a host that a backup has, read over a real sshd."""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.apply.data.host_files import PrivateFile, read_files_of_hosts
from nornir_etcd.model.cluster import load_clusters
from nornir_etcd.settings import HostVariables
from tests.mentions import Mentions

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.configuration import Config

    from nornir_etcd.model.cluster import Cluster
    from tests.contract.ssh.conftest import Server

pytestmark = [pytest.mark.contract, pytest.mark.skipif(os.geteuid() != 0, reason="scripts run as root")]

APISERVER = """
apiVersion: v1
kind: Pod
metadata: {{name: kube-apiserver, namespace: kube-system}}
spec:
  containers:
  - name: kube-apiserver
    command: [kube-apiserver, --encryption-provider-config=/enc/config.yaml]
    volumeMounts: [{{name: enc, mountPath: /enc}}]
  volumes: [{{name: enc, hostPath: {{path: {folder}}}}}]
"""


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    """A cluster of one whose files are below a folder of the test."""
    data = {"kube_base_dir": str(tmp_path / "kubernetes"), "etcd_data_dir": str(tmp_path / "data")}
    (found,), _ = load_clusters([HostVariables("node-1", "192.0.2.11", (("group etcd", data),))])
    for name in ("manifests", "pki/etcd", "enc"):
        (tmp_path / "kubernetes" / name).mkdir(parents=True)
    return found


def read(sshd: Server, config: Config, cluster: Cluster) -> tuple[dict[str, PrivateFile], list[str]]:
    host = sshd.host()
    try:
        files, notes, _ = read_files_of_hosts({host.name: host}, config, cluster)
    finally:
        host.close_connections()
    return {one.name: one for one in files}, notes


def test_all_that_a_new_machine_needs_is_read_as_it_is(
    sshd: Server, config: Config, cluster: Cluster, tmp_path: Path
) -> None:
    folder = tmp_path / "kubernetes"
    key = bytes(range(256)) + b"\nfile 600 /no/such\n"  # any bytes, also those that look like the answer's own
    expected = {
        "manifests/etcd.yaml": b"kind: Pod\n",
        "manifests/kube-apiserver.yaml": APISERVER.format(folder=folder / "enc").encode(),
        "enc/config.yaml": b"secret\n",
        "pki/ca.crt": b"certificate",
        "pki/ca.key": key,
        "pki/sa.key": b"",
        "pki/etcd/ca.pem": b"etcd's\n",
    }
    for name, content in expected.items():
        (folder / name).write_bytes(content)
        (folder / name).chmod(0o640 if name == "pki/ca.crt" else 0o600)
    (folder / "pki/apiserver.key").write_bytes(b"a leaf, which a new machine gets anew")
    files, notes = read(sshd, config, cluster)
    assert {name: one.content for name, one in files.items()} == {
        f"hosts/node-1{folder}/{name}": content for name, content in expected.items()
    }
    assert files[f"hosts/node-1{folder}/pki/ca.crt"].mode == 0o640
    assert notes == []
    assert "secret" not in repr(files)


def test_a_missing_file_and_an_unreadable_one_are_reported(
    sshd: Server, config: Config, cluster: Cluster, tmp_path: Path
) -> None:
    folder = tmp_path / "kubernetes"
    assert read(sshd, config, cluster) == ({}, [])
    (folder / "manifests/kube-apiserver.yaml").write_text(APISERVER.format(folder=folder / "enc"), encoding="utf-8")
    files, notes = read(sshd, config, cluster)
    assert len(files) == 1
    assert notes == [Mentions("node-1:", "encryption keys", f"{folder}/enc/config.yaml", "not exist")]
    (folder / "pki/ca.key").mkdir()
    host = sshd.host()
    found = read_files_of_hosts({host.name: host}, config, cluster)
    host.close_connections()
    assert found == ([], [Mentions("node-1:", "pki/ca.key: is not a file")], True)


def test_a_host_that_does_not_answer_is_reported(sshd: Server, config: Config, cluster: Cluster) -> None:
    host = sshd.host()
    host.port = 1
    files, notes, _ = read_files_of_hosts({host.name: host}, config, cluster)
    assert files == []
    assert len(notes) == 1
    assert notes[0] == Mentions("node-1:", "files", "not in the backup")
    assert read_files_of_hosts({}, config, cluster) == (
        [],
        [Mentions("node-1:", "files", "not read")],
        False,
    )


def test_a_host_adds_no_file_in_the_name_of_another_one(
    sshd: Server, config: Config, cluster: Cluster, tmp_path: Path
) -> None:
    """The second line of the folder's name would put the file into hosts/node-10."""
    folder = tmp_path / "enc\nfile 600 0"
    folder.mkdir()
    (folder / "config.yaml").write_text("forged")
    manifest = tmp_path / "kubernetes/manifests/kube-apiserver.yaml"
    manifest.write_text(APISERVER.format(folder=json.dumps(str(folder))))
    files, (note,) = read(sshd, config, cluster)
    assert list(files) == [f"hosts/node-1{manifest}"]
    assert note == Mentions("node-1:", "lacks", "encryption keys")
