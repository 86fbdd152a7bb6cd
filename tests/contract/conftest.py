"""The real cfssl."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.lab import LabError, debian
from nornir_etcd.testing import cannot_run

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture(scope="session")
def cfssl() -> Path:
    """Debian's cfssl out of the lab's cache; in CI its absence is a failure."""
    try:
        return debian.ready_build().cfssl
    except LabError as error:
        cannot_run(str(error))
