import pytest

from tests.unit.simulation.harness import Harness


@pytest.fixture
def harness(tmp_path):
    """Three healthy members, of which master-1 leads."""
    with Harness(tmp_path) as made:
        yield made


@pytest.fixture
def drifted(harness):
    """The same, with a setting that `deploy` restarts them for: master-2, master-3, and then master-1."""
    harness.set(etcd_snapshot_count=20000)
    return harness
