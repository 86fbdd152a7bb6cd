"""What the page and a notebook's cell show first, and what they collapse."""

from __future__ import annotations

import re
from html.parser import HTMLParser

import pytest

from nornir_etcd.report.html import to_cell, to_html
from nornir_etcd.report.model import AuthorityReport, Report, Severity, Waiver
from tests.unit.report import pages, samples
from tests.unit.report.pages import ADVICE, EXPIRY, OUTAGE

pytestmark = pytest.mark.costly


def visible(markup: str) -> str:
    """Return the text that is not in the body of a collapsed `details` element."""
    texts: list[str] = []
    elements: list[str] = []

    class Reader(HTMLParser):
        def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
            if tag in ("details", "summary"):
                elements.append("open" if "open" in dict(attrs) else tag)

        def handle_endtag(self, tag: str) -> None:
            if tag in ("details", "summary"):
                elements.pop()

        def handle_data(self, data: str) -> None:
            if "details" not in (elements[:-2] if elements[-1:] == ["summary"] else elements):
                texts.append(data)

    Reader().feed(re.sub(r"(?s)<(style|script)>.*?</\1>", "", markup))
    return "".join(texts)


def before_findings(report: Report) -> str:
    page = to_html(report)
    return visible(page[: page.index('id="findings"')])


def altered(report: Report, runbook: str, **fields: object) -> Report:
    """Return the report of another runbook, with other fields in its cluster."""
    return samples.report(runbook, report.clusters[0].model_copy(update=fields))


@pytest.mark.parametrize("sample", [samples.healthy_deploy, samples.dry_run, samples.failed_step, pages.everything])
def test_the_page_has_the_steps_once_and_before_the_findings(sample: samples.Maker) -> None:
    report = sample()
    text = before_findings(report)
    assert all(step.action in text and step.error in text for step in report.plan)
    assert to_html(report).count('<table class="plan">') == 1


def test_the_page_has_every_refusal_before_the_findings() -> None:
    refusals = ["master-1: first reason", "master-2: second reason"]
    text = before_findings(altered(samples.refused(), "deploy", refusals=refusals))
    assert all(refusal in text for refusal in refusals)


def test_a_single_refusal_is_not_repeated_below_the_headline() -> None:
    assert 'id="work"' not in to_html(pages.refused_for_an_outage())


def test_a_warning_in_the_headline_does_not_hide_the_work() -> None:
    warning = samples.finding("member.slow", Severity.WARNING, "master-1", "is slow")
    assert "created 3 members" in before_findings(altered(samples.healthy_deploy(), "deploy", findings=[warning]))


@pytest.mark.parametrize("sample", [samples.deep_verify, samples.second_deploy])
def test_a_run_without_work_begins_with_its_findings(sample: samples.Maker) -> None:
    assert re.findall(r'<h2 id="(\w+)"', to_html(sample()))[0] == "findings"


def test_of_many_clusters_only_the_steps_of_one_with_a_problem_are_open() -> None:
    calm = [samples.healthy_deploy().clusters[0].model_copy(update={"name": f"edge-{number}"}) for number in range(5)]
    report = samples.report("deploy", *calm, pages.troubled())
    assert before_findings(report).count("timeline") == 1
    assert to_html(report).count('<table class="plan">') == 6


@pytest.mark.parametrize(("runbook", "is_shown"), [("certs status", True), ("verify", False)])
def test_certs_status_shows_its_certificates_and_the_ca(runbook: str, is_shown: bool) -> None:
    authority = AuthorityReport(kind="dedicated", phase="settled", signer="the signer", trusted=["the signer"])
    certificates = [samples.certificate("/certs/client.pem")]
    report = altered(samples.deep_verify(), runbook, certificates=certificates, authority=authority)
    for markup in (to_html(report), to_cell(report)):
        for fact in ("/certs/client.pem", "the signer"):
            assert markup.count(fact) == 1
            assert (fact in visible(markup)) is is_shown


def test_an_unfinished_rotation_of_the_ca_is_shown_by_every_command() -> None:
    authority = AuthorityReport(kind="dedicated", phase="trust-both", signer="old CA", trusted=["old CA", "next CA"])
    report = altered(samples.deep_verify(), "verify", authority=authority)
    assert "next CA" in visible(to_html(report))
    assert "next CA" in visible(to_cell(report))


@pytest.mark.parametrize(
    ("report", "expected"),
    [
        (altered(samples.deep_verify(), "verify", findings=[ADVICE]), [ADVICE]),
        (altered(samples.deep_verify(), "verify", findings=[ADVICE, EXPIRY]), [ADVICE, EXPIRY]),
        (altered(samples.deep_verify(), "verify", findings=[ADVICE, OUTAGE]), [OUTAGE]),
        (altered(samples.second_deploy(), "deploy", findings=[ADVICE]), []),
        (pages.refused_for_an_outage(), [OUTAGE]),
        (altered(pages.refused_for_an_outage(), "nightly"), [OUTAGE, EXPIRY]),
    ],
    ids=["verify", "verify with a warning", "verify with an outage", "second deploy", "refusal", "refused night"],
)
def test_terminal_cell_and_page_show_the_same_remedies(
    report: Report, expected: list[object], capsys: pytest.CaptureFixture[str]
) -> None:
    report.print()
    cell = to_cell(report)
    page = to_html(report)
    filtered_page = re.sub(r"(?s)<tr[^>]* data-secondary.*?</tr>", "", page)
    for text in (capsys.readouterr().out, visible(cell), filtered_page):
        assert [finding for finding in report.findings if finding.remedy in text] == expected
    assert all(finding.remedy in cell and finding.remedy in page for finding in report.findings)


def test_a_cell_counts_what_it_collapses() -> None:
    report = pages.refused_for_an_outage()
    for part in (report, report.clusters[0]):
        assert "1 other problem, 1 piece of advice" in visible(to_cell(part))


def test_the_cell_of_verify_shows_a_waiver() -> None:
    waived = EXPIRY.model_copy(update={"waiver": Waiver(reason="replaced next week")})
    assert "replaced next week" in visible(to_cell(altered(samples.deep_verify(), "verify", findings=[waived])))
