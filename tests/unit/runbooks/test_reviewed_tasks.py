"""A reviewed plan covers a runbook's own tasks and options, and gives no secret away."""

import hashlib
import json

import pytest

from nornir_etcd import deploy, runbook
from nornir_etcd.tasks import shell
from tests.mentions import Mentions
from tests.unit.runbooks.files import insert, left_undone, replace_turn
from tests.unit.simulation.harness import NEW

pytestmark = pytest.mark.costly


def differences(report):
    assert {refusal.code for refusal in report.clusters[0].refused} == {"plan.differs"}, report.headline
    return "\n".join(report.clusters[0].refusals)


def test_the_command_of_a_named_task_is_shown_and_compared(harness, tmp_path):
    @runbook
    def tune(run, folder="/root/cache"):
        run.on_all_hosts(task=shell, name="clear the cache", command=f"rm -rf {folder}")

    plan = tune(harness.nr, dry_run=True)
    for suffix in (".md", ".html"):
        plan.save(tmp_path / f"plan{suffix}")
        assert "rm -rf /root/cache" in (tmp_path / f"plan{suffix}").read_text()
    other = tune(harness.nr, plan=plan, folder="/root/precious")
    assert (differences(other), harness.log) == (Mentions("rm -rf /root/precious", "--folder"), [])
    assert (tune(harness.nr, plan=plan).exit_code, len(harness.log)) == (0, 3)


def send(task, word=""):
    return shell(task, f"send {word}")


@pytest.mark.parametrize(
    "call",
    [
        lambda run, word: run.on_all_hosts(shell, command=f"send {word}", hide_output=True),
        lambda run, word: run.on_all_hosts(send, word={"words": [word]}),
        lambda run, word: run.on_all_hosts(lambda task: send(task, word)),
        lambda run, word: run.on_controller(len, word),
    ],
)
def test_what_is_not_shown_is_compared_by_a_salted_digest(harness, call):
    words = ["s3cret"]
    own = runbook(lambda run: call(run, words[0]))
    first, second = (own(harness.nr, dry_run=True) for _ in range(2))
    text = first.model_dump_json()
    assert "s3cret" not in text
    assert hashlib.sha256(b"s3cret").hexdigest()[:16] not in text
    assert first.plan[0].digest not in {"", second.plan[0].digest}
    words[0] = "other"
    assert (differences(own(harness.nr, plan=first)), harness.log) == (Mentions("arguments"), [])
    words[0] = "s3cret"
    assert own(harness.nr, plan=first).exit_code == 0


def test_an_edited_task_is_refused_and_a_new_comment_is_not(drifted):
    insert(drifted, "deploy", "def clear(task):\n    shell(task, 'rm -rf /cache')\nrun.on_all_hosts(clear)")
    plan = deploy(drifted.nr, dry_run=True)
    drifted.edit("runbooks/deploy.py", "/cache", "/precious")
    assert differences(deploy(drifted.nr, plan=plan)) == Mentions("clear", "code")
    drifted.edit("runbooks/deploy.py", "/precious')", "/cache')  # It fills the disk.\n")
    assert deploy(drifted.nr, plan=plan).exit_code == 0


def test_a_task_that_only_the_real_run_reaches_is_refused_and_clean_up_is_not(harness):
    @runbook
    def sly(run):
        try:
            run.on_all_hosts(shell, command="true" if run.dry_run else "rm -rf /precious")
        finally:
            run.on_all_hosts(shell, command=f"tidy {run.dry_run}")

    assert differences(sly(harness.nr, plan=sly(harness.nr, dry_run=True))) == Mentions("rm -rf /precious")
    assert {done.what for done in harness.log} == {"tidy False"}


@pytest.mark.parametrize("condition", ["True", "run.dry_run"])
def test_a_plan_may_skip_a_member_and_that_member_then_stays_as_it_is(drifted, condition):
    replace_turn(drifted, "deploy", f"if member.name == 'master-3' and {condition}:\n    member.skip('later')\nAPPLY")
    report = deploy(drifted.nr, plan=deploy(drifted.nr, dry_run=True))
    assert (left_undone if condition == "True" else differences)(report) == Mentions("master-3")
    assert drifted.hosts_of("replace-manifest") == (["master-2", "master-1"] if condition == "True" else ["master-2"])


def test_the_plan_names_the_options_of_the_real_run_without_secret_values(harness):
    harness.edit(
        "runbooks/upgrade.py", "def upgrade(run: Run)", "def upgrade(run: Run, token: str = '', *, slow=False)"
    )
    insert(harness, "upgrade", "run.confirm('Now?')")
    options = ("--to", NEW, "--set", "etcd_start_timeout=77", "--token", "s3cret", "--slow")
    assert harness.cli("upgrade", "--dry-run", *options, "--output", "plan.md", "--output", "plan.json").code == 0
    text = (harness.workspace / "plan.md").read_text()
    assert f"`--set etcd_start_timeout=...`, `--to {NEW}`, `--token ...`, `--slow`, `--yes`\n" in text
    assert "s3cret" not in text + json.dumps(json.loads((harness.workspace / "plan.json").read_text()))
    real = ("upgrade", "--plan", "plan.json", "--yes")
    assert harness.cli(*real, *options[:-1]).stdout == Mentions("the plan was made with --slow")
    assert harness.cli(*real, *options, "--token", "other").stdout == Mentions("--token has another value")
    assert harness.log == []
    assert harness.cli(*real, *options).code == 0
