"""Backups of a cluster on lab hosts, rehearsed with what only its hosts have."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from nornir import InitNornir

from nornir_etcd import clusters_in
from nornir_etcd.backups.folder import FolderStore
from nornir_etcd.connect.route import etcd_client
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.exceptions import BackupError
from nornir_etcd.rehearsal.etcd_programs import programs_for
from tests.contract import backups
from tests.lab.releases import each_release, version_setting
from tests.lab.workspace import PROGRAM, Workspace

if TYPE_CHECKING:
    from nornir_etcd.lab import Lab

pytestmark = pytest.mark.lab

LEFT = "ls /var/lib; ctr --namespace=k8s.io containers ls -q; pgrep -x etcd"
"""Prints what a rehearsal may leave on a host, and that the host's own etcd was not restarted."""


@each_release()
def test_a_backup_is_proven_on_the_controller_with_a_members_programs_and_on_a_host(
    fresh_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, release: str
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("PATH", os.defpath)
    same_minor = str(parse_version(release)._replace(patch=0))
    workspace = Workspace(fresh_lab, tmp_path)
    workspace.inventory(data=version_setting(release))
    workspace.deployed()
    nr = InitNornir(config_file=str(tmp_path / "config.yaml"), logging={"enabled": False})
    ((cluster,), _) = clusters_in(nr.inventory)
    host = nr.inventory.hosts["node-2"]
    try:
        client = etcd_client(host, nr.config, cluster.member("node-2"))
        client.put("/registry/secrets/shop/db", "k8s:enc:kms:v2:vault:ciphertext")
        secrets = "Secrets: 1 with KMS plugin vault"
        manifest = backups.manifest(client, image=cluster.member("node-2").settings.etcd_image)
        backups.stored(FolderStore(tmp_path / "backups"), manifest, backups.database(client))
        before = fresh_lab.run("node-3", LEFT).stdout
        for where in ((), ("--set", "etcd_rehearsal_host=node-3")):
            done = workspace.launch(str(PROGRAM), "backup", "check", "--rehearse", *where)
            assert done.wait(100) == 0, (tmp_path / "err").read_text()
            said = (tmp_path / "err").read_text() + (tmp_path / "out").read_text()
            data = "1 key at revision 2, with the same hash as when it was saved"
            assert re.search(rf"Z: proven: a test restore took \d+\.\d s and has {data}; {secrets}\n", said)
        assert fresh_lab.run("node-3", LEFT).stdout == before
        programs = programs_for(nr.filter(name="nobody"), same_minor)  # the copies are used again
        verified = workspace.verify().cluster
        note, counted = verified["notes"]
        assert counted == f"the last test restore counted {secrets}"
        assert [(row["provider"], row["count"]) for row in verified["backup"]["encryption"]] == [("kms", 1)]
        assert re.fullmatch(r"newest backup: saved .* ago; last test restore: .* ago, took [0-9.]+ m?s", note)
        reasons = "; ".join(f"node-{number} does not run it" for number in (1, 2, 3))
        with pytest.raises(BackupError, match=f"{reasons}; install"):
            programs_for(nr, "3.4.23")
    finally:
        nr.close_connections()

    with Path(programs.etcd[-1]).open("ab") as file:
        file.write(b"changed")
    with pytest.raises(BackupError, match="cannot be copied from a host: there are no hosts"):
        programs_for(nr.filter(name="nobody"), same_minor)
