"""The check of the v2 store, by the real etcdutl on the data of a member that runs.

From 3.5.32 on, etcdutl reads the WAL as well. If Debian's newest 3.5 is older and reads the snapshot alone, it is
accepted for such a release. An archive of 3.5.32 or a later 3.5 is tested as it is.
"""

from __future__ import annotations

import ssl
import subprocess
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPSConnection
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.etcd.versions import WITHOUT_V2, Version
from nornir_etcd.observe import disks
from nornir_etcd.ssh.result import CompletedScript
from nornir_etcd.testing import need_root
from nornir_etcd.unknown import Unknown
from tests.contract.etcd_cluster import EtcdCluster, Node, loopback_addresses
from tests.contract.releases import ARCHIVES, newer_patch, programs, version_of

if TYPE_CHECKING:
    from nornir_etcd.unknown import Maybe

pytestmark = pytest.mark.contract

SNAPSHOT = 10
"""Writes after which the member saves a snapshot."""
CHECKING = [tag for tag in ARCHIVES if disks.V2_CHECK <= version_of(tag) < Version(*WITHOUT_V2, 0)]


def check(data: Path) -> Maybe[bool]:
    done = subprocess.run(["/bin/sh", "-c", disks.v2store_script(str(data))], capture_output=True, check=False)  # noqa: S603
    return disks.v2store_verdict(CompletedScript(done.returncode, done.stdout, done.stderr, 0))


@pytest.mark.parametrize("release", [pytest.param("", id=pytest.HIDDEN_PARAM), *CHECKING])
def test_custom_data_of_the_v2_api_are_found_and_the_running_member_keeps_its_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, release: str
) -> None:
    need_root()
    release = release or newer_patch()
    node = Node("m1", loopback_addresses(1)[0], tmp_path, binary=programs(release, tmp_path) / "etcd")
    with EtcdCluster(tmp_path, nodes=[node], flags=["--enable-v2", f"--snapshot-count={SNAPSHOT}"]) as one:
        one.wait_healthy()
        data = tmp_path / "m1/member"

        def fill() -> None:
            with closing(one.open(node)) as plugin:
                for number in range(3 * SNAPSHOT):
                    plugin.connection.put(f"key-{number}", "value")

        fill()
        defragmenting = data / "snap/db.tmp1"
        defragmenting.touch()
        if release not in CHECKING:
            assert isinstance(check(data), Unknown), "too old"
            monkeypatch.setattr(disks, "V2_CHECK", version_of(release))
        assert check(data) is True
        tls = ssl.create_default_context(cafile=str(one.ca.path))
        tls.verify_flags &= ~ssl.VERIFY_X509_STRICT  # etcd's clients need no key identifiers
        tls.load_cert_chain(one.client_files.cert, one.client_files.key)
        with closing(HTTPSConnection(node.address, node.client_port, timeout=5, context=tls)) as api:
            api.request("PUT", "/v2/keys/custom?value=1")
            assert api.getresponse().status == HTTPStatus.CREATED
        if release in CHECKING:
            assert check(data) is False, "it is only in the WAL yet"
        fill()
        assert check(data) is False
        assert defragmenting.exists()
        assert not list(Path("/run").glob("nornir-etcd-v2store.*"))
        assert isinstance(check(tmp_path / "else/where"), Unknown)
