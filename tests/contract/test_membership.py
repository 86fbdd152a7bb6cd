"""Runtime reconfiguration of real clusters: what is asked for twice is done once, what is not ripe is waited for."""

from __future__ import annotations

import signal
import threading
import time
from contextlib import closing
from typing import TYPE_CHECKING, Any

import pytest
from etcd3 import etcdrpc

from nornir_etcd import tasks
from nornir_etcd.apply.members.change import (
    add_learner,
    disarm_corrupt_alarm,
    promote_member,
    remove_member,
    update_peer_url,
)
from nornir_etcd.engine.scope import RunbookScope, in_runbook
from nornir_etcd.etcd.versions import Version, has_feature
from nornir_etcd.etcd_client import membership_rpc
from nornir_etcd.etcd_client.errors import UNHEALTHY
from nornir_etcd.etcd_client.rpc import alarms
from nornir_etcd.exceptions import EtcdError, EtcdRefused, EtcdTimeout, StepFailed
from tests.contract.etcd_cluster import suspend
from tests.contract.membership_world import (
    TIMEOUT,
    carried_out,
    cluster_of,
    ended,
    leader,
    listed,
    member_id,
)
from tests.contract.releases import OWN, RELEASES, version_of
from tests.mentions import Mentions
from tests.ports import free_port

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir.core.task import Result, Task

    from nornir_etcd.model.cluster import Cluster
    from tests.contract.etcd_cluster import EtcdCluster

pytestmark = pytest.mark.contract

ELSEWHERE = "https://192.0.2.77:2380"  # where nobody listens
KEEPS_LEARNERS = (Version(3, 5, 31), Version(3, 6, 12))  # etcd#21737, etcd#21736


@pytest.fixture(params=RELEASES)
def release(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def one(release: str, tmp_path: Path) -> Iterator[EtcdCluster]:
    """One member of a release, healthy."""
    with cluster_of(tmp_path, release, 1) as cluster:
        cluster.wait_healthy()
        yield cluster


@pytest.fixture
def three(release: str, tmp_path: Path) -> Iterator[EtcdCluster]:
    """Three members of a release, healthy."""
    with cluster_of(tmp_path, release, 3) as cluster:
        cluster.wait_healthy()
        yield cluster


@pytest.fixture
def single(tmp_path: Path) -> Iterator[EtcdCluster]:
    """One member, healthy."""
    with cluster_of(tmp_path, OWN, 1) as cluster:
        cluster.wait_healthy()
        yield cluster


def test_a_users_task_changes_a_learner_but_only_the_voter_whose_turn_it_is(tmp_path: Path) -> None:
    with cluster_of(tmp_path, OWN, 2) as two:
        two.wait_healthy()
        via, other = two.nodes
        before = listed(two, via)
        unused = f"https://127.0.0.1:{free_port()}"

        def in_turn(
            task: Task, cluster: Cluster, public_task: Callable[..., Result], turn_of: str, **arguments: Any
        ) -> Result:
            with in_runbook(RunbookScope(task.nornir.inventory, cluster, {}, turn_of)):
                return public_task(task, cluster, **arguments)

        def change(public_task: Callable[..., Result], turn_of: str = "", **arguments: Any) -> Result:
            return carried_out(two, via, in_turn, public_task=public_task, turn_of=turn_of, **arguments)

        for turn_of, node in (("", via), ("", other), (via.name, other)):
            voter = before[node.peer_url].id
            with pytest.raises(StepFailed, match="members apply"):
                change(tasks.remove_member, turn_of, member_id=voter)
            with pytest.raises(StepFailed, match="members apply"):
                change(tasks.update_peer_url, turn_of, member_id=voter, peer_url=unused)
        learner = change(tasks.add_learner, peer_url=two.joining().peer_url).result
        assert change(tasks.remove_member, member_id=learner).changed
        assert listed(two, via) == before
        urls = f"{via.peer_url},{unused}"
        assert change(tasks.update_peer_url, via.name, member_id=before[via.peer_url].id, peer_url=urls).changed


def test_a_learner_is_added_once_promoted_when_it_is_in_sync_and_removed(one: EtcdCluster) -> None:
    via = one.nodes[0]
    node = one.joining()
    added = carried_out(one, via, add_learner, peer_url=node.peer_url)
    assert (added.changed, added.diff) == (True, f"+ learner {node.peer_url}\n")
    again = carried_out(one, via, add_learner, peer_url=node.peer_url)
    assert (again.changed, again.diff, again.result) == (False, "", added.result)
    entry = listed(one, via)[node.peer_url]
    assert (entry.id, entry.is_learner, entry.started) == (added.result, True, False)

    with pytest.raises(StepFailed) as caught:
        carried_out(one, via, promote_member, member_id=added.result, within=2)
    assert str(caught.value) == (
        Mentions(
            "m1:",
            f"promote learner {added.result:x}",
            "2 s",
            "FAILED_PRECONDITION",
            "in sync with leader",
            "peer port",
            lines=1,
        )
    )
    assert listed(one, via)[node.peer_url].is_learner

    starting = threading.Timer(2, one.join, [node])
    starting.start()
    promoted = carried_out(one, via, promote_member, member_id=added.result)
    starting.join()
    assert promoted.changed
    assert not listed(one, via)[node.peer_url].is_learner
    one.wait_healthy()
    assert not carried_out(one, via, promote_member, member_id=added.result).changed
    assert not carried_out(one, node, promote_member, member_id=added.result).changed

    assert carried_out(one, via, remove_member, member_id=added.result).changed
    assert ended(node)
    assert not carried_out(one, via, remove_member, member_id=added.result).changed
    assert list(listed(one, via)) == [via.peer_url]


def test_a_second_learner_is_refused_with_its_remedy(one: EtcdCluster) -> None:
    via = one.nodes[0]
    node = one.joining()
    carried_out(one, via, add_learner, peer_url=node.peer_url)
    with pytest.raises(EtcdRefused) as caught:
        carried_out(one, via, add_learner, peer_url=ELSEWHERE)
    assert str(caught.value) == (
        Mentions(
            f"{via.address}:2379",
            f"member add {ELSEWHERE}",
            "FAILED_PRECONDITION",
            "too many learner members",
            "promote",
            lines=1,
        )
    )


def test_the_leader_is_removed_through_another_and_so_is_the_next_one(three: EtcdCluster) -> None:
    """Not through itself: a leader that leaves may end before it answers ("server stopped", 3.5.30)."""
    first = leader(three)
    via = next(node for node in three.nodes if node is not first)
    number = member_id(three, first)
    assert carried_out(three, via, remove_member, member_id=number).changed
    assert ended(first)
    three.nodes.remove(first)
    three.wait_healthy()
    assert not carried_out(three, via, remove_member, member_id=number).changed

    second = leader(three)
    last = next(node for node in three.nodes if node is not second)
    assert carried_out(three, last, remove_member, member_id=member_id(three, second)).changed
    assert ended(second)
    three.nodes.remove(second)
    three.wait_healthy()
    assert list(listed(three, last)) == [last.peer_url]


def test_a_peer_url_is_changed_once_and_taken_from_nobody(three: EtcdCluster) -> None:
    via, node, other = three.nodes
    number = member_id(three, node)
    assert carried_out(three, via, update_peer_url, member_id=number, peer_url=ELSEWHERE).changed
    assert listed(three, via)[ELSEWHERE].id == number
    assert not carried_out(three, via, update_peer_url, member_id=number, peer_url=ELSEWHERE).changed
    with pytest.raises(StepFailed, match=r"taken.*member m3 .*member m2 "):
        carried_out(three, via, update_peer_url, member_id=number, peer_url=other.peer_url)
    with pytest.raises(StepFailed, match=r"taken.*member m3"):
        carried_out(three, via, add_learner, peer_url=other.peer_url)
    assert carried_out(three, via, update_peer_url, member_id=number, peer_url=node.peer_url).changed
    three.wait_healthy()


def test_a_learner_keeps_its_peer_url_since_etcd_would_list_it_as_a_voter(one: EtcdCluster, release: str) -> None:
    via = one.nodes[0]
    another = "https://192.0.2.78:2380"
    added = carried_out(one, via, add_learner, peer_url=ELSEWHERE)
    with pytest.raises(StepFailed, match=r"a learner.*promote.*https"):
        carried_out(one, via, update_peer_url, member_id=added.result, peer_url=another)
    assert not carried_out(one, via, update_peer_url, member_id=added.result, peer_url=ELSEWHERE).changed
    assert listed(one, via)[ELSEWHERE].is_learner
    with closing(one.open(via)) as plugin:
        membership_rpc.member_update(plugin.connection, member_id=added.result, peer_url=another, timeout=TIMEOUT)
    assert listed(one, via)[another].is_learner == has_feature(version_of(release), KEEPS_LEARNERS)


def test_a_member_without_a_quorum_returns_no_list_that_may_be_stale(three: EtcdCluster) -> None:
    alone, *others = three.nodes
    with closing(three.open(alone)) as plugin:
        assert len(membership_rpc.read_current_members(plugin.connection, timeout=TIMEOUT).members) == 3
        suspend_all(others)
        with pytest.raises(EtcdTimeout):
            membership_rpc.read_current_members(plugin.connection, timeout=1)
        with pytest.raises(EtcdTimeout):
            carried_out(three, alone, remove_member, member_id=7, within=1)  # in no list, and yet not "unchanged"


@pytest.mark.long
def test_what_etcd_calls_unhealthy_after_a_start_is_waited_for_and_a_dead_voter_is_removed_first(
    three: EtcdCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    via = leader(three)
    dead, _ = (node for node in three.nodes if node is not via)

    def start_again() -> None:
        dead.stop()
        dead.start()

    failures = before_the_first(monkeypatch, "member_add", start_again)
    added = carried_out(three, via, add_learner, peer_url=ELSEWHERE)
    assert isinstance(failures[0], EtcdRefused)
    assert UNHEALTHY in str(failures[0])
    assert carried_out(three, via, remove_member, member_id=added.result).changed

    number = member_id(three, dead)
    dead.stop(signal.SIGKILL)
    three.wait_healthy([node for node in three.nodes if node is not dead])
    found = f" 3 s.*UNAVAILABLE {UNHEALTHY}.*connected"
    with pytest.raises(StepFailed, match=found):
        carried_out(three, via, add_learner, peer_url=ELSEWHERE, within=3)
    assert carried_out(three, via, remove_member, member_id=number).changed
    assert carried_out(three, via, add_learner, peer_url=ELSEWHERE).changed


@pytest.mark.long
def test_a_learner_is_promoted_though_the_leader_dies_while_it_is_asked(
    three: EtcdCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = three.joining()
    lost = leader(three)
    via = next(one for one in three.nodes if one is not lost)
    added = carried_out(three, via, add_learner, peer_url=node.peer_url)
    three.join(node)
    # Seconds: less than an election, which etcd itself waits for.
    failures = before_the_first(monkeypatch, "member_promote", lambda: lost.stop(signal.SIGKILL), timeout=0.3)
    assert carried_out(three, via, promote_member, member_id=added.result).changed
    assert failures, "the first one should not have got through"
    assert not listed(three, via)[node.peer_url].is_learner


def test_a_change_that_no_quorum_took_in_time_is_looked_for_and_made_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # An election takes longer than the members stand still, so that the leader keeps what it was asked for.
    with cluster_of(tmp_path, OWN, 3, "--heartbeat-interval=100", "--election-timeout=4000") as cluster:
        cluster.wait_healthy()
        via = leader(cluster)
        added = carried_out(cluster, via, add_learner, peer_url=ELSEWHERE)  # waits until etcd lets members be added
        carried_out(cluster, via, remove_member, member_id=added.result)
        others = [node for node in cluster.nodes if node is not via]

        def go_on() -> None:
            for node in others:
                node.process.send_signal(signal.SIGCONT)

        failures = before_the_first(monkeypatch, "member_add", lambda: suspend_all(others), timeout=1, then=go_on)
        again = carried_out(cluster, via, add_learner, peer_url=ELSEWHERE)
        assert isinstance(failures[0], EtcdTimeout)
        live = listed(cluster, via)
        assert (again.changed, again.result, len(live)) == (True, live[ELSEWHERE].id, 4)
        assert again.result != added.result


def before_the_first(
    monkeypatch: pytest.MonkeyPatch,
    name: str,
    fault: Callable[[], None],
    *,
    timeout: float = TIMEOUT,
    then: Callable[[], None] = lambda: None,
) -> list[EtcdError]:
    """Make a fault after the list was read and before the first call is made; return the errors of all calls.

    That call has so many seconds; `then` mends the fault where it is to last no longer.
    """
    faults = [fault]
    failures = list[EtcdError]()
    real: Callable[..., Any] = getattr(membership_rpc, name)

    def called(*args: Any, **arguments: Any) -> Any:
        if first := bool(faults):
            arguments["timeout"] = timeout
            faults.pop()()
        try:
            return real(*args, **arguments)
        except EtcdError as error:
            failures.append(error)
            raise
        finally:
            if first:
                then()

    monkeypatch.setattr(membership_rpc, name, called)
    return failures


def suspend_all(nodes: list[Any]) -> None:
    for node in nodes:
        suspend(node.process)


def answer_lost(monkeypatch: pytest.MonkeyPatch, name: str) -> list[str]:
    """Let every answer by which etcd makes a change get lost, and return the list of those answers.

    A fake: etcd does what it is asked, and the error is made here. What an expired deadline leaves behind is chance.
    """
    calls: list[str] = []
    real: Callable[..., Any] = getattr(membership_rpc, name)

    def lost(*args: Any, **arguments: Any) -> Any:
        real(*args, **arguments)
        calls.append(name)
        raise EtcdTimeout("etcd", found="none", remedy="look at it")

    monkeypatch.setattr(membership_rpc, name, lost)
    return calls


def test_a_lost_answer_makes_nothing_twice(single: EtcdCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    via = single.nodes[0]
    node = single.joining()
    calls = answer_lost(monkeypatch, "member_add")
    added = carried_out(single, via, add_learner, peer_url=node.peer_url)
    assert (added.changed, added.result, calls) == (True, listed(single, via)[node.peer_url].id, ["member_add"])

    single.join(node)
    calls = answer_lost(monkeypatch, "member_promote")
    assert carried_out(single, via, promote_member, member_id=added.result).changed
    assert calls == ["member_promote"]
    single.wait_healthy()
    assert not listed(single, via)[node.peer_url].is_learner

    calls = answer_lost(monkeypatch, "member_remove")
    assert carried_out(single, via, remove_member, member_id=added.result).changed
    assert calls == ["member_remove"]
    assert list(listed(single, via)) == [via.peer_url]

    calls = answer_lost(monkeypatch, "member_update")
    number = member_id(single, via)
    assert carried_out(single, via, update_peer_url, member_id=number, peer_url=ELSEWHERE).changed
    assert (list(listed(single, via)), calls) == ([ELSEWHERE], ["member_update"])


def test_an_outcome_that_stays_unknown_is_reported_as_unknown(
    single: EtcdCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    via = single.nodes[0]
    added = carried_out(single, via, add_learner, peer_url=ELSEWHERE)
    before_the_first(monkeypatch, "member_remove", lambda: via.stop(signal.SIGKILL))
    with pytest.raises(StepFailed) as caught:
        carried_out(single, via, remove_member, member_id=added.result, within=2)
    assert str(caught.value) == Mentions(
        "m1:", f"remove member {added.result:x}", "2 s", "unknown", "connection refused", "again", lines=1
    )
    monkeypatch.undo()
    via.start()
    single.wait_healthy()
    assert carried_out(single, via, remove_member, member_id=added.result).changed


def test_a_dry_run_changes_nothing_and_shows_what_would_change(single: EtcdCluster) -> None:
    via = single.nodes[0]
    added = carried_out(single, via, add_learner, peer_url=ELSEWHERE)
    before = listed(single, via)
    own = member_id(single, via)
    for task, arguments, changed in (
        (add_learner, {"peer_url": ELSEWHERE}, False),
        (add_learner, {"peer_url": "https://192.0.2.78:2380"}, True),
        (promote_member, {"member_id": added.result}, True),
        (promote_member, {"member_id": own}, False),
        (remove_member, {"member_id": added.result}, True),
        (remove_member, {"member_id": 7}, False),
        (update_peer_url, {"member_id": own, "peer_url": "https://192.0.2.78:2380"}, True),
        (update_peer_url, {"member_id": own, "peer_url": via.peer_url}, False),
        (disarm_corrupt_alarm, {"member_id": 7}, False),
    ):
        done = carried_out(single, via, task, dry_run=True, **arguments)
        assert (done.changed, bool(done.diff)) == (changed, changed)
    assert listed(single, via) == before


def test_what_the_list_does_not_have_is_neither_promoted_nor_updated(single: EtcdCluster) -> None:
    for task, more in ((promote_member, {}), (update_peer_url, {"peer_url": ELSEWHERE})):
        with pytest.raises(StepFailed, match=r"m1: member 7 .*member list.* m1"):
            carried_out(single, single.nodes[0], task, member_id=7, **more)


def test_the_only_member_stays(one: EtcdCluster) -> None:
    via = one.nodes[0]
    with pytest.raises(EtcdRefused, match=r"not enough started members.*never started"):
        carried_out(one, via, remove_member, member_id=member_id(one, via))


def test_a_learner_is_not_the_one_to_be_asked(single: EtcdCluster) -> None:
    node = single.joining()
    added = carried_out(single, single.nodes[0], add_learner, peer_url=node.peer_url)
    single.join(node)
    for _ in range(100):
        if listed(single, single.nodes[0])[node.peer_url].started:
            break
        time.sleep(0.1)
    with pytest.raises(EtcdRefused, match=r"rpc not supported for learner.*votes"):
        carried_out(single, node, promote_member, member_id=added.result)


def test_a_member_that_is_down_is_reported_at_once(single: EtcdCluster) -> None:
    single.nodes[0].stop()
    start = time.monotonic()
    with pytest.raises(EtcdError, match="connection refused; check that etcd runs"):
        carried_out(single, single.nodes[0], add_learner, peer_url=ELSEWHERE)
    assert time.monotonic() - start < 5


def test_the_corruption_alarm_of_a_removed_member_is_disarmed_and_no_other(
    one: EtcdCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    via = one.nodes[0]
    own = member_id(one, via)
    gone = 0xDEAD
    with closing(one.open(via)) as plugin:
        for number in (own, gone):
            activate = etcdrpc.AlarmRequest(action=etcdrpc.AlarmRequest.ACTIVATE, memberID=number, alarm=2)
            plugin.connection.maintenancestub.Alarm(activate, timeout=TIMEOUT)
        with pytest.raises(
            StepFailed,
            match=r"CORRUPT.* m1 .*not disarmed.*member list",
        ):
            carried_out(one, via, disarm_corrupt_alarm, member_id=own)
        calls = answer_lost(monkeypatch, "disarm_alarm")
        assert carried_out(one, via, disarm_corrupt_alarm, member_id=gone).changed
        assert not carried_out(one, via, disarm_corrupt_alarm, member_id=gone).changed
        assert calls == ["disarm_alarm"]
        assert [alarm.member_id for alarm in alarms(plugin.connection, timeout=TIMEOUT)] == [own]
