"""A security hole in the release is shown in every format, and other advice is at least counted."""

import re

import pytest

from nornir_etcd.report.fleet import shorten_report
from nornir_etcd.report.html import to_cell, to_html
from nornir_etcd.report.markdown import to_markdown
from nornir_etcd.report.model import Severity, Waiver
from nornir_etcd.report.news import news
from tests.unit.report import pages, samples
from tests.unit.report.test_first_sight import altered, visible

pytestmark = pytest.mark.costly

HOLE = samples.finding("version.floor", Severity.ADVICE, "master-1", "runs 3.5.16").model_copy(
    update={"remedy": "upgrade, which closes a security hole", "evidence": {"found": "3.5.16"}}
)
OTHER = HOLE.model_copy(update={"code": "backup.proven", "message": "is untested", "remedy": "test a backup"})
WARNING = samples.finding("ca.shared", Severity.WARNING, "master-1", "trusts the general CA")


def with_advice(report, *findings):
    return altered(report, report.runbook, findings=[HOLE, OTHER, *findings])


def fleet():
    cluster = with_advice(samples.deep_verify(), samples.finding("member.lag", Severity.OK, "master-1", "keeps up"))
    clusters = (cluster.clusters[0].model_copy(update={"name": f"edge-{number}"}) for number in range(25))
    return samples.report("verify", *map(shorten_report, clusters))


REPORTS = {
    "a warning": lambda: with_advice(samples.deep_verify(), WARNING),
    "an outage": lambda: with_advice(samples.deep_verify(), pages.OUTAGE),
    "a deploy": lambda: with_advice(samples.second_deploy()),
    "a deploy with a warning": lambda: with_advice(samples.second_deploy(), WARNING),
    "a failed step": lambda: with_advice(samples.failed_step()),
    "a refusal": lambda: with_advice(pages.refused_for_an_outage(), pages.OUTAGE),
    "a fleet": fleet,
}


@pytest.mark.parametrize("name", REPORTS)
def test_every_format_shows_the_hole_and_counts_the_rest(name, capsys):
    report = REPORTS[name]()
    report.print()
    page = re.sub(r"(?s)<tr[^>]* data-secondary.*?</tr>", "", to_html(report))
    mail = "\n".join(news(None, report))
    for text in (capsys.readouterr().out, visible(to_cell(report)), visible(page), to_markdown(report), mail):
        assert HOLE.remedy in text
        assert OTHER.remedy in text or re.search(r"(1 piece|25 pieces) of advice", text)


def test_a_hole_is_mailed_once_and_again_for_another_release():
    report = with_advice(samples.deep_verify())
    assert news(altered(report, "verify", findings=[OTHER]), report)
    assert not news(report, report)
    later = HOLE.model_copy(update={"evidence": {"found": "3.5.30"}})
    assert news(report, altered(report, "verify", findings=[later]))
    assert not news(None, altered(report, "verify", findings=[OTHER]))


def test_a_waived_hole_is_no_advice(capsys):
    report = altered(
        samples.second_deploy(), "deploy", findings=[HOLE.model_copy(update={"waiver": Waiver(reason="r")})]
    )
    report.print()
    assert HOLE.remedy not in capsys.readouterr().out
    assert not news(report.model_copy(update={"clusters": []}), report)
