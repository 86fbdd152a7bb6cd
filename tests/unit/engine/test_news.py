"""What the nightly job mails: changes, and failures that are new."""

from nornir_etcd.report.model import BackupReport, ClusterReport, Outcome, Report, StepReport, StepStatus
from nornir_etcd.report.news import news
from nornir_etcd.report.parts import TEST_RESTORE_STEP
from tests.unit.report import samples


def step(action: str, error: str = "") -> StepReport:
    status = StepStatus.FAILED if error else StepStatus.DONE
    return TEST_RESTORE_STEP.model_copy(
        update={"action": action, "host": "a", "reason": "why", "status": status, "error": error}
    )


def night(*steps: StepReport, refusals: tuple[str, ...] = ()) -> Report:
    outcome = Outcome.FAILED if refusals or any(step.error for step in steps) else Outcome.UNCHANGED
    fields = {"plan": list(steps), "refusals": list(refusals), "notes": ["a: paused\nfor 1 s"]}
    return samples.report("nightly", ClusterReport(name="example", outcome=outcome, members=[], **fields))


def test_a_backup_is_no_news_and_a_change_always_is() -> None:
    saved = night(step("save-backup"), step("prove-backup"))
    changed = night(step("save-backup"), step("defragment"))
    assert news(None, saved) == news(changed, saved) == []
    for before in (None, saved, changed):
        assert news(before, changed)[1:] == ["done in example:", "  a defragment: why", "  a: paused for 1 s"]


def test_each_failed_night_is_news_and_a_failure_of_another_job_only_once() -> None:
    first = night(step("prove-backup", "backup 1 differs"), refusals=("store: found 12.5 MiB",))
    same = night(step("prove-backup", "backup 2 differs"), refusals=("store: found 11.0 MiB",))
    assert news(first, same)[1:] == ["failed again:", "  backup 2 differs", "  store: found 11.0 MiB"]
    assert news(*(report.model_copy(update={"runbook": "maintain"}) for report in (first, same))) == []
    assert news(first, night(step("save-backup", "no answer")))[2:] == ["  new: no answer"]
    assert news(first, night(refusals=("no CA",)))[2:] == ["  new: no CA"]


def test_a_store_that_cannot_be_pruned_is_news_once() -> None:
    saved = night(step("save-backup"))
    backup = BackupReport(newest_at=saved.started_at, problems=["older backups were not removed"])
    unpruned = saved.model_copy(update={"clusters": [saved.clusters[0].model_copy(update={"backup": backup})]})
    assert news(saved, unpruned)[1:] == backup.problems
    assert news(unpruned, unpruned) == []
