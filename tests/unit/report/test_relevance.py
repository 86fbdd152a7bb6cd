"""A run shows the problems and the advice that belong to it, and counts the rest."""

import pytest

from nornir_etcd.model.refusal import Refusal
from nornir_etcd.report.model import Cause, ClusterReport, Finding, Outcome, Severity
from nornir_etcd.report.refusal import refusal_fields
from nornir_etcd.report.relevance import members_matter, relevance
from tests.mentions import Mentions
from tests.unit.report import samples
from tests.unit.report.terminal import printed

ADVICE = samples.finding("ca.shared", Severity.ADVICE, "example", "the CA is shared", "rotate it")
EXPIRING = samples.finding("cert.expiring", Severity.CRITICAL, "master-1", "the certificate ends soon", "renew it")
DOWN = samples.finding("host.unreachable", Severity.CRITICAL, "master-2", "is down", "start it")
UNHEALTHY = samples.finding("member.unhealthy", Severity.CRITICAL, "master-2", "does not answer").model_copy(
    update={"cause": Cause(code=DOWN.code, subject=DOWN.subject)}
)
SPLIT = samples.finding("cluster.split", Severity.CRITICAL, "example", "two clusters run", "stop one")


def cluster(outcome: Outcome, *findings: Finding, refusal: Refusal | None = None) -> ClusterReport:
    members = [samples.member(f"master-{number}", f"10.0.0.{number}") for number in (1, 2, 3)]
    refusals = refusal_fields([refusal] if refusal else [], "example")
    return ClusterReport(name="example", outcome=outcome, members=members, findings=list(findings), **refusals)


def shown_codes(result: ClusterReport, runbook: str) -> set[str]:
    shown = relevance(result, runbook)
    return {code for problem in (*shown.problems, *shown.advice) for code in problem.codes}


@pytest.mark.parametrize(
    ("refusal", "codes"),
    [
        (Refusal("quorum.lost", "master-1", "not restarted"), {DOWN.code}),
        (Refusal(EXPIRING.code, "master-1", EXPIRING.message), {EXPIRING.code}),
        (Refusal(UNHEALTHY.code, "master-2", UNHEALTHY.message), {DOWN.code}),
        (Refusal("version.bad", "example", "that release loses data"), set()),
    ],
)
def test_a_refused_run_shows_only_the_problems_that_explain_it(refusal: Refusal, codes: set[str]) -> None:
    result = cluster(Outcome.REFUSED, ADVICE, EXPIRING, DOWN, UNHEALTHY, refusal=refusal)
    assert shown_codes(result, "upgrade") == codes
    assert relevance(result, "upgrade").omitted == Mentions(f"{2 - len(codes)} other")
    output = printed(samples.report("upgrade", result))
    assert {finding.code for finding in (ADVICE, EXPIRING, DOWN) if finding.remedy in output} == codes


def test_a_refused_night_still_shows_what_its_verification_has_found() -> None:
    result = cluster(Outcome.REFUSED, ADVICE, EXPIRING, refusal=Refusal("backup.store", "example", "it is full"))
    assert shown_codes(result, "nightly") == {EXPIRING.code}


def test_no_refusal_hides_a_second_cluster() -> None:
    result = cluster(Outcome.REFUSED, SPLIT, refusal=Refusal("backup.store", "example", "it is full"))
    assert shown_codes(result, "backup create") == {SPLIT.code}


def test_a_failed_run_shows_all_problems() -> None:
    assert shown_codes(cluster(Outcome.FAILED, ADVICE, EXPIRING, DOWN), "upgrade") == {EXPIRING.code, DOWN.code}


@pytest.mark.parametrize("outcome", [Outcome.CHANGED, Outcome.UNCHANGED])
def test_a_change_only_counts_the_advice_that_verify_shows(outcome: Outcome) -> None:
    assert relevance(cluster(outcome, ADVICE), "deploy") == ([], [], Mentions("1", "nornir-etcd verify"))
    assert shown_codes(cluster(Outcome.CHECKED, ADVICE), "verify") == {ADVICE.code}


def test_a_run_that_leaves_the_members_alone_only_lists_them_if_one_is_not_well() -> None:
    result = cluster(Outcome.UNCHANGED)
    assert not members_matter(result)
    members = [*result.members[:2], result.members[2].model_copy(update={"healthy": False})]
    assert members_matter(result.model_copy(update={"members": members}))
