"""What is unfinished on a cluster, what each command does then, and when a restore can no longer be called off."""

from __future__ import annotations

from contextlib import ExitStack
from random import Random

import pytest

from nornir_etcd.model.state import cluster_state
from nornir_etcd.plan.data.exchange import in_present_modes
from nornir_etcd.plan.data.restore import data_to_restore
from nornir_etcd.plan.unfinished import unfinished_work
from nornir_etcd.report.problems import problems
from nornir_etcd.unknown import Unknown
from tests.mentions import Mentions
from tests.unit.builders import deployed
from tests.unit.checks.seen import explained, status
from tests.unit.plan.restores import BACKUP
from tests.unit.refused import Refused
from tests.unit.simulation import first_commands as first
from tests.unit.simulation.harness import NEW
from tests.unit.simulation.walk import COMMANDS, Walk

pytestmark = pytest.mark.costly

ABORT = "`nornir-etcd restore --abort`"


@pytest.fixture
def killed(tmp_path):
    """A function that returns a walk whose first command was killed after so many steps of an action."""
    with ExitStack() as stack:

        def kill(begin, action, count=1, mode="manifest"):
            walk = stack.enter_context(Walk(tmp_path, 3, mode, Random(1)))  # noqa: S311 - no secret
            assert walk.type(begin(walk), last=(action, count)) == "killed"
            return walk

        yield kill


def state_of(walk):
    return cluster_state(walk.cluster, walk.site.observe(walk.cluster.members))


@pytest.mark.parametrize(
    ("begin", "action", "command"),
    [
        (first.restore, "stop-apiserver", "restore"),
        (first.restore, "replace-data", "restore"),
        (first.restore, "start-restored-member", "restore"),
        (first.restore, "keep-former-data", "restore"),
        (first.restore_called_off, "return-data", "restore --abort"),
        (first.restore_called_off, "put-back", "restore --abort"),
        (first.recovery, "stop-member", "recover"),
        (first.recovery, "start-restored-member", "recover"),
        (first.recovery, "add-learner", "recover"),
        (first.move, "move-member", "deploy"),
        (first.rotation, "replace-manifest", "certs rotate-ca"),
        (first.named_upgrade, "upgrade-member", f"upgrade --to {NEW}"),
        (first.replacement, "place-files", "members apply"),
        (first.replacement, "add-learner", "members apply"),
        (first.replacement, "promote-member", "members apply"),
        (first.repair, "set-data-aside", "members apply"),
        (first.repair, "remove-member", "members apply"),
        (first.endpoints, "replace-etcd-servers", "apiservers"),
    ],
    ids=lambda value: getattr(value, "__name__", value),
)
def test_the_only_advice_is_the_command_that_continues_the_work(killed, begin, action, command):
    walk = killed(begin, action)
    remedy = walk.advice()
    assert remedy.split("`")[1].startswith(f"nornir-etcd {command}")
    assert sum(problem.counts for problem in problems(walk.verify())) <= 1


def test_a_command_that_keeps_the_modes_of_the_hosts_names_the_move_to_that_of_the_inventory(killed):
    walk = killed(first.move, "move-member", mode="systemd")
    unmoved = next(member for member in state_of(walk).members if member.is_moving)
    walk.site.hosts[unmoved.name].write(unmoved.paths.other.moving, "")
    as_found, _ = in_present_modes(state_of(walk))
    (work,) = unfinished_work(cluster_state(as_found, walk.site.observe(as_found.members)))
    assert (work.problem, work.back) == (Mentions("to a static Pod", unmoved.name), Mentions("to systemd"))


@pytest.mark.parametrize("words", sorted(set(COMMANDS) - {"restore", "restore --abort", "recover", "backup create"}))
def test_no_other_change_begins_during_a_restore_although_the_old_cluster_still_serves(killed, words):
    walk = killed(first.restore, "stop-apiserver")
    assert walk.type(words) == "refused"
    assert walk.refusals == (Refused("restore.interrupted", "example", "`nornir-etcd restore`", ABORT),)


@pytest.mark.parametrize("words", ["deploy", "certs rotate-ca"])
def test_a_command_that_restarts_members_names_the_unfinished_upgrade(killed, words):
    walk = killed(first.named_upgrade, "upgrade-member")
    assert walk.type(words) == "refused"
    assert walk.refusals == (Refused("cluster.unfinished", "example", f"--to {NEW}", "--to 3.5.16-0"),)


def test_a_backup_does_not_wait_for_a_restore(killed):
    assert killed(first.restore, "stop-apiserver").type("backup create") == "done"


@pytest.mark.parametrize(("begin", "command"), [(first.restore, "restore"), (first.recovery, "recover")])
def test_a_backup_without_a_quorum_names_the_work_that_has_stopped_the_members(killed, begin, command):
    walk = killed(begin, "replace-data")
    assert walk.type("backup create") == "refused"
    assert walk.refusals == (Refused("quorum.none", "example", f"`nornir-etcd {command}`"),)


@pytest.mark.parametrize("mode", first.MODES)
def test_a_restore_is_called_off_until_its_members_start(killed, mode):
    walk = killed(first.restore, "replace-data", 3, mode)
    assert walk.advice() == Mentions(ABORT)
    assert walk.type("restore --abort") == "done"
    walk.assert_whole()
    assert not walk.site.serving()[0].discarded
    assert walk.type("restore --abort") == "done", "there is nothing more to call off"


def test_one_started_member_is_enough_to_leave_only_the_way_forward(killed):
    """It has no quorum yet, but a reboot or a colleague may start another one at any moment."""
    walk = killed(first.restore, "start-restored-member")
    assert walk.advice() == Mentions("`nornir-etcd restore`", without=[ABORT])
    assert walk.type("restore --abort") == "refused"
    assert walk.refusals == (Refused("restore.irreversible", "example", "`nornir-etcd restore`"),)


def test_writes_leave_only_the_way_forward_even_if_somebody_has_stopped_the_restored_members(killed):
    walk = killed(first.restore, "start-restored-member", 3)
    for host in walk.site.hosts.values():
        host.remove(host.paths.definition)
    walk.site.pass_time()
    assert walk.type("restore --abort") == "refused"
    assert walk.type("restore") == "done"
    assert not walk.is_confirmed, "nothing more is discarded"
    walk.assert_whole()


def test_a_log_that_cannot_be_read_may_have_writes(killed):
    walk = killed(first.restore, "replace-data", 3)
    observation = walk.site.observe(walk.cluster.members)
    observation.new_writes["master-1"] = Unknown("no answer")
    (found,) = unfinished_work(cluster_state(walk.cluster, observation))
    assert not found.back


def test_a_restore_of_other_data_is_called_off_to_the_writes_of_the_first_one(killed):
    walk = killed(first.restore, "start-restored-member", 3)
    (restored,) = walk.site.serving()
    walk.save_backup("master-1")
    walk.site.pass_time()
    assert walk.type("restore --backup newest", last=("replace-data", 3)) == "killed"
    assert walk.type("restore --abort") == "done"
    assert walk.site.serving() == [restored]
    walk.assert_whole()


def test_the_restore_of_a_file_is_continued_and_not_replaced_by_the_newest_backup(killed):
    state = state_of(killed(first.restore, "replace-data"))
    (token,) = state.members[0].data.restored or state.members[0].data.replaced
    newest = BACKUP._replace(sha256="other")
    assert data_to_restore(state, newest, is_named=False, chosen="2").token == token
    assert data_to_restore(state, newest, is_named=True, chosen="2").token != token


def test_a_member_that_loses_restored_data_is_repaired_and_the_others_keep_their_writes(killed):
    walk = killed(first.restore, "start-restored-member", 3)
    host = walk.site.hosts["master-3"]
    host.process = host.data = None
    walk.follow(goes_back=True)
    walk.assert_whole()
    assert len(walk.site.rafts) == 1


def test_a_fault_that_has_nothing_to_do_with_the_work_is_still_a_problem_of_its_own():
    world = deployed()
    world[1].version = "3.5.30"
    world[3].up = False
    status(world, "master-2", db_size=2**31 - 1, db_size_in_use=2**31 - 1)
    roots = {(one.code, one.subject) for one in explained(world) if one.remedy and not one.cause}
    assert {("cluster.unfinished", "example"), ("container.down", "master-3"), ("member.db.size", "master-2")} <= roots
    assert ("member.version", "master-1") not in roots
