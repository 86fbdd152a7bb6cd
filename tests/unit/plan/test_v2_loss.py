"""When a restore or recovery needs consent for the keys of the v2 API."""

import pytest

from nornir_etcd.model.backup_manifest import V2_KEYS
from nornir_etcd.plan.data.v2_loss import v2_losses
from nornir_etcd.unknown import Unknown
from tests.unit.plan.restores import MANIFEST

DOWN = Unknown("no member answers")
COMPLETE = MANIFEST.model_copy(update={"lacks": ()})
INCOMPLETE = MANIFEST.model_copy(update={"lacks": (V2_KEYS,)})


@pytest.mark.parametrize(
    ("has_keys", "manifest", "is_lost"),
    [
        (False, None, False),
        (False, MANIFEST, False),
        (False, INCOMPLETE, True),
        (True, COMPLETE, True),
        (DOWN, COMPLETE, False),
        (DOWN, MANIFEST, True),  # An earlier release has saved it, and did not look for such keys.
        (DOWN, None, True),
    ],
)
def test_the_cluster_or_the_backup_shows_the_loss(has_keys, manifest, is_lost):
    assert bool(v2_losses(has_keys, manifest)) == is_lost
