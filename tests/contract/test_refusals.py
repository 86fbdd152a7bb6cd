"""A real etcd whose authentication refuses the controller: every command names that, and none calls it down."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest
from cryptography.x509.oid import NameOID

from tests.contract.etcd_cluster import EtcdCluster, Files, TestCa
from tests.contract.releases import RELEASES
from tests.contract.users import authenticate, etcdctl, one_member
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, Done, run

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.contract

SOUND = ("--check", "cluster", "--check", "member.unhealthy")


def as_client(cluster: EtcdCluster, files: Files, *words: str) -> Done:
    """Run a command with nothing but the endpoint and certificates."""
    options = ("--cacert", str(cluster.ca.path), "--cert", str(files.cert), "--key", str(files.key))
    return run(PROGRAM, *words, "--endpoints", cluster.nodes[0].client_url, *options, cwd=cluster.directory)


def advised(done: Done) -> list[str]:
    """Return the commands of etcdctl in the output, each once."""
    return list(dict.fromkeys(re.findall(r"`etcdctl ([^`]+)`", done.out + done.err)))


@pytest.mark.parametrize("release", RELEASES)
def test_a_missing_user_is_named_by_every_command_and_the_printed_commands_create_it(
    tmp_path: Path, release: str
) -> None:
    with one_member(tmp_path, release) as cluster:
        authenticate(cluster)
        files = cluster.ca.leaf("night watch")
        backup = ("backup", "create", "--set", f"etcd_backup_store={tmp_path}/store")
        remedy = ["user add 'night watch' --no-password", "user grant-role 'night watch' root"]
        for words, code in ((("verify", *SOUND), 4), ((*backup, "--dry-run"), 3), (("usage",), 3)):
            done = as_client(cluster, files, *words)
            assert (done.code, advised(done)) == (code, remedy), done.out + done.err
            assert not re.search("no quorum|with a quorum|recover", done.out), done.out
        etcdctl(cluster, *remedy)
        assert as_client(cluster, files, "verify", *SOUND).code == 0
        assert as_client(cluster, files, *backup).code == 0


@pytest.mark.parametrize("release", RELEASES)
def test_a_user_who_may_read_all_keys_only_lacks_the_role(tmp_path: Path, release: str) -> None:
    with one_member(tmp_path, release) as cluster:
        authenticate(cluster)
        etcdctl(cluster, "role add reads", "role grant-permission --prefix reads read ''")
        etcdctl(cluster, "user add reader --no-password", "user grant-role reader reads")
        done = as_client(cluster, cluster.ca.leaf("reader"), "verify", *SOUND)
    assert (done.code, advised(done)) == (4, ["user grant-role reader root"]), done.out


@pytest.mark.parametrize("release", RELEASES)
def test_a_certificate_without_a_name_gets_no_command_that_could_not_work(
    tmp_path: Path, release: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    with one_member(tmp_path, release) as cluster:
        authenticate(cluster)
        with monkeypatch.context() as patched:
            patched.setattr(NameOID, "COMMON_NAME", NameOID.ORGANIZATION_NAME)
            files = cluster.ca.leaf("nameless")
        done = as_client(cluster, files, "verify", *SOUND)
    assert (done.code, advised(done)) == (4, []), done.out
    assert Mentions("authentication", "client certificate", "no name") in done.out.splitlines()


@pytest.mark.parametrize("release", RELEASES)
def test_an_etcd_that_ignores_the_name_in_a_certificate_is_not_called_down(tmp_path: Path, release: str) -> None:
    cluster = one_member(tmp_path, release)
    cluster.nodes[0].arguments.remove("--client-cert-auth")
    with cluster:
        authenticate(cluster)
        done = as_client(cluster, cluster.client_files, "verify", *SOUND)
    assert (done.code, advised(done)) == (4, []), done.out
    assert "start etcd with --client-cert-auth" in done.out


def test_a_certificate_of_another_ca_is_the_reason_why_nothing_is_saved(tmp_path: Path) -> None:
    with EtcdCluster(tmp_path, 3) as cluster:
        cluster.wait_healthy()
        cluster.nodes[2].stop()
        files = cluster.client_files
        other = TestCa(tmp_path / "other")
        words = ["--cacert", str(other.path), "--cert", str(files.cert), "--key", str(files.key)]
        words += ["--endpoints", ",".join(node.client_url for node in cluster.nodes)]
        done = run(PROGRAM, "backup", "create", "--dry-run", *words, cwd=tmp_path)
    assert done.code == 3
    assert "the controller cannot ask the members" in done.out, done.out
