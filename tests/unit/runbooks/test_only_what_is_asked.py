"""A runbook changes only what its code asks for, and its report says what is left."""

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

import nornir_etcd
from nornir_etcd import deploy, runbook, tasks, upgrade, verify
from nornir_etcd.runbooks.custom.order import LOOP as LOOP_NAME
from nornir_etcd.runbooks.custom.order import ORDERS
from tests.mentions import Mentions
from tests.unit.releases import PROMISED
from tests.unit.runbooks.files import PLAN, insert, left_undone, replace_body, replace_turn
from tests.unit.simulation.harness import NEW, Harness, text_of

pytestmark = pytest.mark.costly

ALL = ["master-2", "master-3", "master-1"]


def incomplete_in_both_runs(command, harness, **arguments):
    """Return the first line of the real run, which a dry run must have predicted."""
    planned = left_undone(command(harness.nr, dry_run=True, **arguments))
    assert harness.log == []
    assert left_undone(command(harness.nr, **arguments)) == planned
    return planned


def test_return_before_the_loop_upgrades_no_member(harness):
    insert(harness, "upgrade", "return")
    line = incomplete_in_both_runs(upgrade, harness, to=NEW)
    assert line == Mentions("upgrade-member on master-2, master-3, master-1", "member.apply(upgrade_member)")
    assert {done.what for done in harness.log} == {"pull-image", "save-backup", "rehearse-upgrade"}
    assert set(harness.running.values()) == {"3.5.16"}


@pytest.mark.parametrize("before", [PLAN, "    # Sign the certificates"])
def test_return_before_any_task_reports_what_is_due_and_only_that(harness, before):
    insert(harness, "deploy", "return", before)
    assert deploy(harness.nr).exit_code == 0
    harness.set(etcd_snapshot_count=20000)
    assert incomplete_in_both_runs(deploy, harness) == Mentions("replace-manifest on master-2, master-3, master-1")
    assert harness.log == []


@pytest.mark.parametrize("host", ALL)
@pytest.mark.parametrize("afterwards", ["", "plan.apply()"])
def test_continue_leaves_that_member_alone(drifted, host, afterwards):
    replace_turn(drifted, "deploy", f"if member.name == {host!r}:\n    continue\nAPPLY")
    insert(drifted, "deploy", afterwards or "pass", "    # Add the hosts")
    others = [name for name in ALL if name != host]
    assert incomplete_in_both_runs(deploy, drifted) == Mentions(f"replace-manifest on {host}", without=others)
    assert drifted.hosts_of("replace-manifest") == others


def test_break_leaves_the_rest_unless_a_bare_apply_follows(drifted):
    replace_turn(drifted, "deploy", "APPLY\nbreak")
    assert incomplete_in_both_runs(deploy, drifted) == Mentions("on master-3, master-1", without=["master-2"])
    insert(drifted, "deploy", "plan.apply()", "    # Add the hosts")
    report = deploy(drifted.nr)
    assert (report.exit_code, drifted.hosts_of("replace-manifest")) == (0, ALL), text_of(report)


def test_a_check_only_checks(drifted):
    replace_body(drifted, "deploy", "plan.apply(check_cluster)")
    report = deploy(drifted.nr)
    assert left_undone(report) == Mentions("replace-manifest on")
    assert (drifted.log, "manifest.drift" in {finding.code for finding in report.causes}) == ([], True)


def test_the_leader_transfer_alone_restarts_nothing(drifted):
    replace_turn(drifted, "deploy", "member.apply(move_leader)")
    left_undone(deploy(drifted.nr))
    assert drifted.log == [("master-1", "move-leader")]


def test_a_named_task_brings_its_preparations_and_its_rollback(harness):
    replace_body(harness, "upgrade", "for member in plan.one_at_a_time():\n    member.apply(upgrade_member)")
    harness.reject("master-1", NEW)
    report = upgrade(harness.nr, to=NEW)
    assert report.clusters[0].outcome == "failed"
    assert list(dict.fromkeys(done.what for done in harness.log)) == [
        *("pull-image", "save-backup", "rehearse-upgrade", "upgrade-member"),
        *("rehearse-again", "move-leader", "roll-back-member"),
    ]


@pytest.mark.parametrize(
    "body", ["plan.apply(await_member)", "for member in plan.one_at_a_time():\n    member.apply()"]
)
def test_a_new_cluster_only_starts_if_that_is_named(tmp_path, body):
    with Harness(tmp_path, deployed=False) as harness:
        replace_body(harness, "deploy", body)
        assert incomplete_in_both_runs(deploy, harness) == Mentions("start-member on", "plan.apply(write_manifest)")
        assert (harness.log, harness.running) == ([], {})


def test_a_member_that_was_started_is_awaited_after_a_return(tmp_path):
    with Harness(tmp_path, deployed=False) as harness:
        insert(harness, "deploy", "return", "    plan.apply(await_member)")
        report = deploy(harness.nr)
        assert (report.exit_code, len(harness.voters)) == (0, 3), text_of(report)


@pytest.mark.parametrize("restarts", [False, True])
def test_the_edited_deploy_of_the_last_release_names_the_line_for_a_join(harness, restarts):
    text = (PROMISED / "workspace/runbooks/deploy.py").read_text()
    harness.write("runbooks/deploy.py", f"{text}# Ours.\n")
    harness.set(**{"etcd_snapshot_count": 20000} if restarts else {})
    harness.add_host()
    for dry_run in (True, False):
        line = left_undone(deploy(harness.nr, dry_run=dry_run))
        assert line == Mentions("add-learner on master-4", "plan.apply(join_member)")
    assert (len(harness.voters), harness.hosts_of("replace-manifest")) == (3, ALL if restarts else [])


def test_the_shipped_deploy_finishes_a_join_then_restarts_and_then_adds_the_next_host(harness):
    harness.add_host()
    harness.add_host()
    harness.on("start-learner", lambda _: nornir_etcd.interrupt())
    with pytest.raises(nornir_etcd.RunInterrupted):
        deploy(harness.nr)
    harness.on("start-learner", None)
    harness.set(etcd_snapshot_count=20000)
    harness.edit("runbooks/deploy.py", "import nornir_etcd\n", "import nornir_etcd  # Ours.\n")
    harness.log.clear()
    report = deploy(harness.nr)
    assert (report.exit_code, len(harness.voters)) == (0, 5), text_of(report)
    changes = [done.what for done in harness.log if done.what in {"promote-member", "replace-manifest", "add-learner"}]
    assert changes == ["promote-member", *["replace-manifest"] * 4, "add-learner", "promote-member"]


@pytest.mark.parametrize("name", ["certs", "deploy", "upgrade", "verify", "maintain", "members"])
def test_the_edited_files_of_the_last_release_still_do_their_usual_work(drifted, name):
    text = (PROMISED / f"workspace/runbooks/{name}.py").read_text()
    drifted.write(f"runbooks/{name}.py", f"{text}# Ours.\n")
    words = {
        "certs": ("certs", "renew", "--force"),
        "upgrade": ("upgrade", "--to", NEW),
        "members": ("members", "apply"),
    }
    result = drifted.cli(*words.get(name, [name]))
    assert (result.code, f"runbooks/{name}.py" in result.stdout) == (0, True), result.output


def test_verify_is_not_green_without_a_check_unless_that_is_skipped(harness):
    harness.edit("runbooks/verify.py", "    plan.apply(check_certificates)\n", "")
    report = verify(harness.nr)
    assert left_undone(report) == Mentions("check_certificates", "plan.apply(check_certificates)")
    assert not [finding for finding in report.findings if finding.code.startswith("cert.")]
    assert verify(harness.nr, check="member").exit_code == 0
    insert(harness, "verify", "return", PLAN)
    assert left_undone(verify(harness.nr)) == Mentions("all of verify")


def test_a_wrong_order_is_refused_where_it_stands_and_a_dry_run_shows_it(drifted):
    drifted.edit("runbooks/deploy.py", "    plan.apply(promote_member)\n", "    plan.apply(task=create_ca)\n")
    for dry_run in (True, False):
        (cluster,) = deploy(drifted.nr, dry_run=dry_run).clusters
        assert cluster.refusals == [Mentions("deploy.py line ", "create_ca comes after await_member", lines=1)]
    assert drifted.log == []


def test_a_plan_that_a_later_one_carries_out_is_not_left_undone(drifted):
    @runbook
    def twice(run):
        if run.plan(deploy).steps:
            run.command(deploy)

    @runbook(reads_only=True)
    def look(run):
        assert run.plan(deploy).steps

    assert look(drifted.nr).exit_code == 0
    assert (twice(drifted.nr).exit_code, drifted.hosts_of("replace-manifest")) == (0, ALL)


def test_leaving_an_own_loop_or_declining_a_pause_is_no_completed_run(harness):
    @runbook
    def first_only(run):
        for _ in run.one_at_a_time():
            break

    assert left_undone(first_only(harness.nr)) == Mentions("turns of master-1, master-3")
    report = upgrade(harness.nr, to=NEW, pause=lambda _: False)
    assert left_undone(report) == Mentions("upgrade-member on master-3, master-1", "not confirmed")


@settings(max_examples=12, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(st.sets(st.sampled_from(ORDERS["deploy"].names)), st.sets(st.sampled_from(ALL)))
def test_whatever_is_named_only_that_disturbs_and_only_a_whole_run_succeeds(tmp_path_factory, names, skipped):
    order = ORDERS["deploy"]

    @runbook(options_of=deploy)
    def some(run):
        plan = run.plan(deploy)
        for name in filter(names.__contains__, (*order.first, LOOP_NAME, *order.last, *order.checks)):
            if name != LOOP_NAME:
                plan.apply(getattr(tasks, name))
                continue
            for member in plan.one_at_a_time():
                for task in () if member.name in skipped else filter(names.__contains__, order.turn):
                    member.apply(getattr(tasks, task))

    with Harness(tmp_path_factory.mktemp("some")) as harness:
        harness.set(etcd_snapshot_count=20000)
        harness.add_host()
        planned = some(harness.nr, dry_run=True)
        report = some(harness.nr)
    restarted = [host for host in ALL if {LOOP_NAME, "replace_manifest"} <= names and host not in skipped]
    is_whole = restarted == ALL and "join_member" in names
    assert harness.hosts_of("replace-manifest") == restarted
    assert harness.hosts_of("add-learner") == (["master-4"] if is_whole else [])
    assert [planned.exit_code, report.exit_code] == [0 if is_whole else 3] * 2, text_of(report)
