"""Which store a location names, and what happens if its library is missing."""

import sys
from pathlib import Path

import pytest

from nornir_etcd.backups.snapshot import file_status
from nornir_etcd.backups.store import backup_store
from nornir_etcd.exceptions import BackupError
from nornir_etcd.settings.defaults import Settings
from nornir_etcd.util.installation import install_command
from tests.mentions import Mentions


@pytest.mark.parametrize(
    ("scheme", "module", "package"), [("s3", "s3", "boto3"), ("az", "azure", "adlfs"), ("gs", "google", "gcsfs")]
)
def test_a_missing_extra_names_the_command_that_installs_it(
    monkeypatch: pytest.MonkeyPatch, scheme: str, module: str, package: str
) -> None:
    monkeypatch.setitem(sys.modules, f"nornir_etcd.backups.{module}", None)
    with pytest.raises(BackupError) as caught:
        backup_store(Settings.model_construct(etcd_backup_store=f"{scheme}://bucket"))
    assert str(caught.value) == Mentions(install_command(package), lines=1)


@pytest.mark.parametrize("url", ["s3://bucket/a", "az://etcd/a?sig=HIDDEN", "gs://bucket", "sftp://me:HIDDEN@nas/a"])
def test_a_url_in_place_of_a_snapshot_file_leads_to_the_setting(url: str) -> None:
    with pytest.raises(BackupError) as caught:
        file_status(Path(url).absolute())
    assert str(caught.value) == Mentions("etcd_backup_store", without="HIDDEN")
