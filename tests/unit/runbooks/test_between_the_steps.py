"""Questions, stops, skips, functions on the controller, and tasks that must pass before the next member changes."""

import pytest

import nornir_etcd
from nornir_etcd import deploy, runbook, upgrade
from nornir_etcd.tasks import shell
from tests.mentions import Mentions
from tests.unit.runbooks.files import insert, left_undone, replace_turn
from tests.unit.simulation.harness import NEW, Harness, text_of
from tests.unit.simulation.stand_ins import Killed

pytestmark = pytest.mark.costly

SMOKE = "APPLY\nmember.read(task=shell, command='smoke')"


def codes(report):
    return [refusal.code for refusal in report.clusters[0].refused]


def test_a_question_is_asked_answered_in_advance_or_refused(drifted):
    insert(drifted, "deploy", "run.confirm('Restart?')")
    questions = []
    planned = deploy(drifted.nr, dry_run=True, ask=questions.append)
    assert (planned.exit_code, planned.clusters[0].confirmations, questions) == (0, ["--yes"], [])
    assert codes(deploy(drifted.nr)) == ["confirm.runbook"]
    assert left_undone(deploy(drifted.nr, ask=questions.append)) == Mentions("replace-manifest", "Restart?")
    assert (questions, drifted.log) == (["example: Restart?"], [])
    assert drifted.cli("deploy").stdout == Mentions("Restart?", "--yes")
    assert drifted.cli("deploy", "--yes").code == 0
    assert len(drifted.hosts_of("replace-manifest")) == 3


def test_the_yes_of_a_command_or_of_the_function_answers_too(harness):
    insert(harness, "certs", "run.confirm('Install?')", "    # Install on")
    assert [harness.cli("certs", "renew", *words).code for words in ([], ["--yes"])] == [3, 0]

    @runbook
    def own(run, *, yes=False):
        run.confirm(f"Sure? {yes}")

    assert [own(harness.nr, yes=yes).exit_code for yes in (False, True)] == [3, 0]


def test_stop_shows_its_reason_and_what_is_left_and_clean_up_runs(drifted):
    replace_turn(
        drifted,
        "deploy",
        """
        try:
            APPLY
            run.stop("change\\nfreeze")
        finally:
            member.run(task=shell, command="tidy", harmless=True)
        """,
    )
    assert left_undone(deploy(drifted.nr)) == Mentions("on master-3, master-1", "change freeze", lines=1)
    assert drifted.log == [("master-2", "replace-manifest"), ("master-2", "tidy")]


def test_a_skipped_member_is_left_alone_even_without_continue(drifted):
    skip = (
        "if member.name == 'master-3':\n    member.skip('its disk is replaced')\nmember.run(shell, command='drain')\n"
    )
    replace_turn(drifted, "deploy", skip + SMOKE)
    assert left_undone(deploy(drifted.nr)) == Mentions("replace-manifest on master-3", "its disk is replaced")
    assert {done.host for done in drifted.log} == {"master-1", "master-2"}


def test_a_function_on_the_controller_is_only_listed_in_a_dry_run_and_keeps_its_secrets(harness):
    calls = []

    def silence(alert, *, token):
        calls.append((alert, token))
        return "s3cret-id"

    @runbook
    def quiet(run, alert="etcd"):
        silenced = run.on_controller(silence, alert, token="s3cret")  # noqa: S106 - test data
        try:
            run.on_controller({"etcd": 1}.__getitem__, alert, name="look up")
            run.on_all_hosts(shell, command="work")
        finally:
            run.on_controller(calls.append, silenced)

    planned = quiet(harness.nr, dry_run=True)
    assert (calls, planned.plan[0].id, planned.plan[0].status) == ([], "controller/silence", "planned")
    report = quiet(harness.nr)
    assert (report.exit_code, calls) == (0, [("etcd", "s3cret"), "s3cret-id"])
    assert "s3cret" not in planned.model_dump_json() + report.model_dump_json()
    harness.log.clear()
    failed = quiet(harness.nr, alert="other")
    assert (failed.headline, len(calls), harness.log) == (Mentions("controller", "look up", "KeyError"), 4, [])


@pytest.mark.parametrize("host", ["master-2", "master-1"])
def test_a_failed_smoke_test_is_repeated_first_and_holds_the_others_back(harness, host):
    replace_turn(harness, "upgrade", SMOKE)
    insert(harness, "upgrade", "if not plan.steps:\n    return", "    # Prepare while")
    harness.fail("smoke", host)
    assert upgrade(harness.nr, to=NEW).exit_code == 3
    upgraded = harness.hosts_of("upgrade-member")
    assert upgraded[-1] == host
    for dry_run in (True, False):
        assert upgrade(harness.nr, to=NEW, dry_run=dry_run).headline == Mentions(host, "smoke")
    assert harness.hosts_of("upgrade-member") == upgraded
    harness.on("smoke", None)
    harness.log.clear()
    report = upgrade(harness.nr, to=NEW)
    assert (report.exit_code, harness.hosts_of("smoke")[0]) == (0, host), text_of(report)
    assert set(harness.running.values()) == {"3.5.30"}
    harness.log.clear()
    assert (upgrade(harness.nr, to=NEW).exit_code, harness.log) == (0, [])


def test_other_hosts_are_refused_until_the_user_skips_the_tasks(drifted):
    replace_turn(drifted, "deploy", "APPLY\nassert member.name != 'master-2'")
    assert deploy(drifted.nr).exit_code == 3
    refused = drifted.cli("deploy", "--hosts", "master-3")
    assert (refused.code, refused.stdout) == (3, Mentions("master-2", "--skip-unfinished"))
    assert drifted.hosts_of("replace-manifest") == ["master-2"]
    assert drifted.cli("deploy", "--skip-unfinished").code == 0
    assert drifted.cli("deploy").code == 0


def test_a_run_that_is_killed_before_the_smoke_test_repeats_it(drifted):
    def kill(_host):
        raise Killed

    replace_turn(drifted, "deploy", SMOKE)
    drifted.on("smoke", kill)
    with pytest.raises(Killed):
        deploy(drifted.nr)
    drifted.revive()
    drifted.on("smoke", None)
    drifted.log.clear()
    assert deploy(drifted.nr).exit_code == 0
    assert drifted.log[0] == ("master-2", "smoke")


def test_a_member_that_was_rolled_back_holds_nobody_back(harness):
    replace_turn(harness, "upgrade", SMOKE)
    harness.reject("master-2", NEW)
    assert upgrade(harness.nr, to=NEW).exit_code == 3
    assert upgrade(harness.nr, to=NEW, hosts="master-3").exit_code == 0


def test_is_done_does_not_hide_a_failed_task(harness):
    @runbook
    def patch(run):
        for member in run.one_at_a_time(is_done=lambda member: member.name in Harness.current.hosts_of("install")):
            member.run(shell, command="install")
            member.read(shell, command="smoke")

    harness.fail("smoke", "master-3")
    assert [patch(harness.nr).exit_code for _ in range(2)] == [3, 3]
    assert codes(patch(harness.nr, hosts="master-1")) == ["turn.not_passed"]
    assert "master-1" not in harness.hosts_of("install")
    harness.on("smoke", None)
    assert patch(harness.nr).exit_code == 0
    assert harness.hosts_of("smoke")[-2:] == ["master-3", "master-1"]
    assert not patch(harness.nr).changed


def test_nightly_reports_a_question_that_nobody_can_answer(harness):
    harness.edit("runbooks/maintain.py", "    for member", "    run.confirm('Now?')\n    for member")
    assert codes(nornir_etcd.nightly(harness.nr, without="prove")) == ["confirm.runbook"]


def test_a_dry_run_reads_with_an_own_task_and_skips_what_that_task_calls_a_change(harness):
    harness.on("cat /etc/freeze", lambda _host: (0, "until Monday"))

    def freeze(task):
        shell(task, "touch /etc/seen", changes=True)
        return shell(task, "cat /etc/freeze")

    report = runbook(lambda run: run.stop(run.read(freeze)["master-1"].result))(harness.nr, dry_run=True)
    assert report.headline == Mentions("until Monday")
    assert {done.what for done in harness.log} == {"cat /etc/freeze"}
