"""The defaults that 0.4.0 changed hold in every kind of workspace: the one that needs a real API server."""

import time

import pytest

from nornir_etcd.plan.undelete.accident import SAME_COMMAND
from tests.kubernetes.shop import Shop
from tests.lab.test_changed_defaults import workspace_for
from tests.unit.workspaces import KINDS, covers

pytestmark = pytest.mark.lab


@covers("undelete brings back only")
@pytest.mark.parametrize("kind", KINDS)
def test_undelete_takes_the_last_command_without_its_role(small, tmp_path, kind):
    workspace = workspace_for(small.lab, kind, tmp_path, size=1)
    workspace.set(etcd_preset="kubeadm", etcd_version=small.release)
    workspace.hand_over()
    shop = Shop(small.lab, small.directory, kind)
    shop.begin()
    objects = [("ConfigMap", "earlier"), ("Role", "revoked"), ("ConfigMap", "last")]
    for resource, name in objects:
        shop.create(resource, name)
    shop.must("DELETE", shop.path(*objects[0]))
    time.sleep(2 * SAME_COMMAND.total_seconds())  # The time of a deletion is only known to within some seconds.
    for resource, name in objects[1:]:
        shop.must("DELETE", shop.path(resource, name))
    result = workspace.run("undelete", kind, confirm="example")
    assert [shop.ask("GET", shop.path(*name))[0] for name in objects] == [404, 404, 200], result.output
