"""A retirement that is killed at any step is continued, and its last backup has every acknowledged write."""

import pytest

import nornir_etcd
from tests.unit.simulation.harness import Harness, Killed, text_of

pytestmark = pytest.mark.costly


def retire(harness):
    return nornir_etcd.members_apply(harness.nr, confirm="example", overrides={"etcd_member": "absent"})


@pytest.mark.parametrize(("size", "mode"), [(1, "manifest"), (3, "systemd"), (5, "manifest")])
@pytest.mark.parametrize(
    ("action", "number"), [("stop-member", 2), ("save-last-backup", 1), ("retire-member", 1), ("retire-member", 2)]
)
def test_a_killed_retirement_loses_no_write(tmp_path, size, mode, action, number):
    with Harness(tmp_path, size, etcd_deploy_mode=mode) as harness:

        def kill(_host):
            if len(harness.hosts_of(action)) == min(number, size):
                raise Killed

        harness.on(action, kill)
        with pytest.raises(Killed):
            retire(harness)
        harness.on(action, None)
        harness.revive()
        report = retire(harness)
        assert (report.exit_code, report.clusters[0].is_retired) == (0, True), text_of(report)
        assert harness.site.backups[max(harness.site.backups)] >= set(harness.site.acknowledged)


def test_a_failed_backup_leaves_the_cluster_as_it_was(tmp_path):
    with Harness(tmp_path) as harness:
        harness.fail("save-last-backup")
        assert retire(harness).failed
        assert not harness.hosts_of("retire-member")
        assert nornir_etcd.verify(harness.nr).exit_code == 0
