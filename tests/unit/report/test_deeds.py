"""A headline says what was done, and never more than that."""

from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from nornir_etcd.report.document import from_json
from nornir_etcd.report.markdown import to_markdown
from nornir_etcd.report.model import BackupReport, ClusterReport, MemberReport, Outcome, Severity, StepReport
from nornir_etcd.report.problems import headline, work_besides_problem
from nornir_etcd.report.summary import health
from tests.mentions import Mentions
from tests.unit.report import samples

RELEASES = Path(__file__).parents[2] / "data/releases"
HEALTHY = "3 of 3 members healthy"
NEWER = '-    image: "10.3.5.1:5000/etcd:3.5.16-0"\n+    image: "10.3.5.1:5000/etcd:3.5.30-0"\n'
OLDER = "-ExecStart=/opt/etcd/3.5.30-0/etcd\n+ExecStart=/opt/etcd/3.5.9-0/etcd\n"
BACKUP = BackupReport(newest_at=samples.STARTED, id="20261227T010203Z")
RESTORE = "fetch-backup; replace-data 123; start-restored-member 123; compare-data 123"


def plan(text: str, status: str = "done", diff: str = "") -> list[StepReport]:
    """Return steps from a text such as `issue-client; place-files 12`, in which digits are hosts."""
    parts = (part.partition(" ") for part in text.split("; "))
    return [
        samples.step(host and f"master-{host}", action, "any reason", status=status, diff=diff)
        for action, _, hosts in parts
        for host in hosts or [""]
    ]


def cluster(steps: list[StepReport], outcome: Outcome = Outcome.CHANGED, **fields: Any) -> ClusterReport:
    members = [samples.member(name, address) for name, address in samples.HOSTS.items()]
    return ClusterReport(**{"name": "example", "members": members, **fields}, outcome=outcome, plan=steps)


@pytest.mark.parametrize(
    ("steps", "done", "planned"),
    [
        ("issue-certificate 123; prepare-member 123; start-member 123", "created 3 members", "create 3 members"),
        ("issue-certificate 123; place-files 123", "renewed 3 certificates", "renew 3 certificates"),
        ("issue-client", "renewed 1 certificate", "renew 1 certificate"),
        ("save-backup 2; replace-manifest 23; move-leader 1", "restarted 2 members", "restart 2 members"),
        ("save-backup 2", "saved backup 20261227T010203Z", "save a backup"),
        ("defragment 2; defragment-offline 3", "defragmented 2 members", "defragment 2 members"),
        ("add-learner 3; promote-member 3; remove-member 4", "added 1 member, removed 1 member", "add 1 member, rem"),
        ("remove-member 3; add-learner 3; promote-member 3", "replaced 1 member", "replace 1 member"),
        ("place-files 3; add-learner 3; promote-member 3", "added 1 member", "add 1 member"),
        ("replace-etcd-servers 123", "updated 3 API servers", "update 3 API servers"),
        ("make-leader 2", "made master-2 the leader", "make master-2 the leader"),
        ("add-ca; replace-manifest 1", "added a new CA, restarted 1 member", "add a new CA, restart 1 member"),
        ("task 12; reboot 1", "ran 2 tasks, rebooted 1 host", "run 2 tasks, reboot 1 host"),
        (f"{RESTORE}; keep-former-data 123", "restored the cluster's data", "restore the cluster's data"),
        ("rebuild-data 2; start-restored-member 2", "rebuilt the cluster from the data of master-2", "rebuild the"),
        ("action-of-a-later-release 12", "ran 2 steps", "run 2 steps"),
    ],
)
def test_it_says_what_was_done_or_would_be(steps: str, done: str, planned: str) -> None:
    assert headline(cluster(plan(steps), backup=BACKUP)) == ("changed", f"{done}; {HEALTHY}")
    assert headline(cluster(plan(steps, "planned"), Outcome.PLANNED, backup=BACKUP))[1].startswith(f"would {planned}")


def test_it_names_the_new_release_and_the_restored_backup() -> None:
    assert headline(cluster(plan("upgrade-member 123", diff=NEWER)))[1].startswith("upgraded 3 members to 3.5.30;")
    assert headline(cluster(plan("upgrade-member 1", diff=OLDER)))[1].startswith("downgraded 1 member to 3.5.9;")
    restored = cluster(plan(f"{RESTORE}; keep-former-data 123"), restored_backup=BACKUP.id)
    assert headline(restored)[1] == f"restored backup {BACKUP.id}; {HEALTHY}"


def test_a_host_with_several_certificates_is_not_counted_as_one_certificate() -> None:
    files = [samples.certificate(name).model_copy(update={"serial": name}) for name in ("/server.crt", "/peer.crt")]
    members = [samples.member("master-1", "10.88.0.11", certificates=files)]
    renewed = cluster(plan("issue-certificate 1; place-files 1"), members=members)
    assert headline(renewed)[1].startswith("renewed certificates on 1 host;")


def test_without_work_it_says_when_a_renewal_is_due() -> None:
    due = datetime(2027, 11, 26, 12, tzinfo=UTC)
    assert headline(cluster([], Outcome.UNCHANGED, renewal_due_at=due))[1].startswith(
        "nothing is due before 2027-11-26"
    )
    assert headline(cluster([], Outcome.UNCHANGED))[1] == f"no changes; {HEALTHY}"
    assert headline(cluster([], Outcome.CHECKED))[1] == HEALTHY


@pytest.mark.parametrize(
    ("done", "failed", "skipped", "claim"),
    [
        ("upgrade-member 2", "upgrade-member 3", "upgrade-member 1", Mentions("upgraded 1", "3.5.30")),
        ("issue-certificate 123; place-files 1", "place-files 2", "place-files 3", "This run renewed 1 certificate."),
        ("add-learner 3; remove-member 3", "start-learner 3", "promote-member 3", ""),
        (f"{RESTORE}; put-back 123", "start-apiserver 1", "keep-former-data 123", ""),
        ("rebuild-data 1; replace-data 1; put-back 1", "start-restored-member 1", "keep-former-data 1", ""),
        ("retire-member 2", "retire-member 1", "retire-member 3", ""),
    ],
)
def test_after_a_failure_the_error_comes_first_and_only_finished_work_counts(
    done: str, failed: str, skipped: str, claim: Mentions | str
) -> None:
    steps = [*plan(done, diff=NEWER), *plan(failed, "failed", NEWER), *plan(skipped, "skipped", NEWER)]
    stopped = cluster(steps, Outcome.FAILED, error="it did not start", restored_backup=BACKUP.id)
    assert headline(stopped) == ("failed", "it did not start")
    assert work_besides_problem(stopped) == claim


def test_a_warning_comes_first_and_the_work_after_it() -> None:
    slow = samples.finding("member.slow", Severity.WARNING, "master-1", "is slow")
    text = to_markdown(samples.report("maintain", cluster(plan("defragment 12"), findings=[slow])))
    assert "## example WARNING: master-1 is slow\n\n- This run defragmented 2 members.\n" in text


def test_the_work_of_several_clusters_is_added_up() -> None:
    clusters = [cluster(plan("save-backup 1"), name=name, backup=BACKUP) for name in "ab"]
    assert samples.report("backup", *clusters).headline == Mentions("CHANGED a, b:", "2 backups", "6 of 6", lines=1)


@pytest.mark.parametrize(
    ("name", "done"),
    [
        ("45a4f7b/workspace/deploy.json", "created 3 members"),
        ("aa3f642/workspace/maintain.json", "defragmented 3 members"),
        ("aa3f642/workspace/last-nightly.json", "saved backup 20261226T145948Z, test-restored it"),
    ],
)
def test_reports_of_earlier_releases_get_such_a_headline(name: str, done: str) -> None:
    assert from_json((RELEASES / name).read_text(encoding="utf-8")).headline.endswith(f": {done}; {HEALTHY}")


@pytest.mark.parametrize(
    ("states", "text"),
    [
        ("nnn", "3 members not deployed"),
        ("hhhnn", "3 of 3 members healthy, 2 not deployed"),
        ("???", "health of 3 members unknown"),
        ("u??", "1 of 3 members unhealthy, 2 unknown"),
        ("uuu", "0 of 3 members healthy"),
    ],
)
def test_only_members_that_exist_and_are_known_are_called_unhealthy(states: str, text: str) -> None:
    healthy = {"h": True, "u": False, "n": False, "?": None}
    members = [MemberReport(name="m", address="", ssh="ok", healthy=healthy[s], deployed=s != "n") for s in states]
    assert health(members) == text


def test_health_is_unknown_if_no_host_and_no_member_answers() -> None:
    silent = MemberReport(name="m", address="", ssh="no route to host", healthy=False)
    assert health([silent] * 3) == "health of 3 members unknown"
    assert health([silent, silent, samples.member("master-1", "10.88.0.11")]) == "1 of 3 members healthy"
