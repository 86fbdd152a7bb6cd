"""What counts when two plans are compared, and when a dry run has changes."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.apply.steps import step_report
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.step import Step
from nornir_etcd.report.changes import changes_in, differences
from nornir_etcd.report.markdown import to_markdown
from nornir_etcd.report.model import ClusterReport, Report
from nornir_etcd.report.reviewed_plan import read_plan, reviews_in
from nornir_etcd.report.summary import exit_code
from tests.mentions import Mentions
from tests.unit.builders import NOW, deployed, differ


def step(host, action, **fields):
    return step_report(Step(host, action, "a reason", **fields))


def report(*steps, outcome="planned", dry_run=True, runbook="deploy"):
    cluster = ClusterReport(name="c", outcome=outcome, members=[], plan=list(steps))
    return Report(tool="t", runbook=runbook, dry_run=dry_run, started_at=NOW, finished_at=NOW, clusters=[cluster])


RESTART = step("a", Action.REPLACE_MANIFEST, diff="@@ -1 +1 @@\n context\n-old\n+new\n")


def test_another_leader_is_no_difference():
    world = deployed()
    for node in world.nodes.values():
        differ(node)
    plans = []
    for leader in sorted(world.nodes):
        world.leads = leader
        plans.append([step_report(step) for step in world.plan().steps])
    assert len({tuple(step.id for step in plan) for plan in plans}) == 3
    (changes,) = {changes_in(plan) for plan in plans}
    assert len(changes) == 3


@given(st.lists(st.builds(step, st.sampled_from("ab"), st.sampled_from(Action), diff=st.text()), max_size=4), st.data())
def test_there_is_a_phrase_exactly_if_the_changes_differ(steps, data):
    others = data.draw(st.lists(st.sampled_from([*steps, RESTART]), max_size=4))
    reviewed, present = changes_in(steps), changes_in(others)
    assert bool(differences(reviewed, present)) == (reviewed != present)


@pytest.mark.parametrize(
    ("change", "told"),
    [
        ({"diff": "-old\n+newer\n"}, "has the line '+newer'"),
        ({"diff": "-old\n"}, "lacks the plan's line '+new'"),
        ({"diff": " other\n-old\n+new\n"}, "has changed since the plan"),
        ({"target": "image 2"}, "is for 'image 2'"),
    ],
)
def test_the_difference_is_named(change, told):
    present = changes_in([RESTART.model_copy(update=change)])
    assert differences(changes_in([RESTART]), present) == [Mentions("replace-manifest on a", told)]


@pytest.mark.parametrize(
    ("plan", "told"),
    [
        (report(RESTART, dry_run=False), "found a run of deploy"),
        (report(RESTART, runbook="upgrade"), "found a dry run of upgrade"),
        (report(outcome="refused"), "refused for c"),
        (report(RESTART), "it changes c, which is not selected"),
        ("missing.json", "missing.json"),
    ],
)
def test_what_is_no_plan_of_this_run_is_an_error(plan, told):
    with pytest.raises(InventoryError, match=told):
        reviews_in(read_plan(plan, "deploy"), ["other"])


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_saved_plan_has_the_changes_of_its_report(tmp_path, encoding):
    (tmp_path / "plan.json").write_text(report(RESTART).model_dump_json(indent=1), encoding, newline="\r\n")
    reviews = reviews_in(read_plan(tmp_path / "plan.json", "deploy"), ["c", "new"])
    assert {name: review.changes for name, review in reviews.items()} == {
        "c": changes_in([RESTART]),
        "new": set(),
    }


@pytest.mark.parametrize(
    ("run", "code"),
    [
        (report(outcome="unchanged"), 0),
        (report(step("a", Action.SAVE_BACKUP)), 0),
        (report(RESTART), 5),
        (report(RESTART, dry_run=False, outcome="changed"), 0),
        (report(outcome="refused"), 3),
    ],
)
def test_the_exit_style_tells_pending_changes_from_none(run, code):
    assert exit_code(run, "changes") == code
    assert exit_code(run) != 5


def test_the_markdown_of_a_dry_run_has_its_steps_and_diffs_and_no_state():
    text = to_markdown(report(step("a", Action.PULL_IMAGE), step("b", Action.PULL_IMAGE), RESTART))
    assert "| planned | pull-image | a, b | a reason |" in text
    assert "```diff\n@@ -1 +1 @@\n context\n-old\n+new\n```" in text
    assert "| member |" not in text
