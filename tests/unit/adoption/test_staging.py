"""The temporary folder in which `adopt` prepares a workspace."""

from pathlib import Path

import pytest

from nornir_etcd.adoption.adopt import _staging_folder, adopt
from nornir_etcd.exceptions import InventoryError


def test_an_adoption_that_ends_leaves_the_folder_of_another_one(tmp_path: Path) -> None:
    with _staging_folder(tmp_path / "one") as stage:
        with pytest.raises(InventoryError, match="no host"):
            adopt([], tmp_path / "other")
        assert list(tmp_path.iterdir()) == [stage]
    assert list(tmp_path.iterdir()) == []
