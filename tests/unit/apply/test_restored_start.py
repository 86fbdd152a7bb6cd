"""The start of a restored member that another tool has set up can be repeated."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from nornir_etcd.apply.actions import restore
from tests.unit.builders import deployed


@pytest.mark.parametrize(
    ("is_pod", "is_put_back", "expects_new_container"), [(True, True, True), (True, False, False), (False, False, True)]
)
def test_a_new_container_is_only_expected_if_one_will_start(monkeypatch, is_pod, is_put_back, expects_new_container):
    world = deployed()
    observation = world.observe()
    member = Mock(deploy_mode=SimpleNamespace(is_run_by_kubelet=is_pod))
    monkeypatch.setattr(restore, "observe_host", lambda *_: SimpleNamespace(result=observation.hosts["master-1"]))
    monkeypatch.setattr(restore, "MemberState", SimpleNamespace(of=lambda *_: member))
    task = Mock(host=SimpleNamespace(name="master-1"))
    task.run.return_value = [SimpleNamespace(changed=is_put_back, diff="")]
    restore._start_restored_member(task, Mock(cluster=world.cluster, observation=observation))
    (wait,) = (call.kwargs for call in task.run.call_args_list if call.kwargs["task"] is restore.await_member)
    assert wait["restarted"] is expects_new_container
