"""The report on a terminal and in a log."""

from __future__ import annotations

import re
import unicodedata
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.report.console import SPARE_MEMBER_COLUMNS, print_report
from nornir_etcd.report.document import to_json
from nornir_etcd.report.markdown import to_markdown
from nornir_etcd.report.model import Cause, ClusterReport, Finding, Outcome, Report, Severity
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, run, run_on_terminal
from tests.unit.report import samples
from tests.unit.report.terminal import drawn

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

SGR = re.compile(r"\x1b\[[\d;]*m")
EVERY = pytest.mark.parametrize("sample", samples.SAMPLES.values(), ids=samples.SAMPLES)


@pytest.fixture(autouse=True)
def _no_columns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("COLUMNS", raising=False)  # workers of pytest-xdist have it


def logged(report: Report, capsys: pytest.CaptureFixture[str], *, verbose: bool = False) -> str:
    """Return what a file gets."""
    print_report(report, verbose=verbose)
    return capsys.readouterr().out


@EVERY
@pytest.mark.parametrize("width", [40, 80, 120, 200])
def test_no_line_is_wider_than_the_terminal(sample: samples.Maker, width: int) -> None:
    assert all(len(line) <= width for line in drawn(sample(), width, verbose=True).splitlines())


@EVERY
def test_every_member_of_the_inventory_is_shown_with_details(sample: samples.Maker) -> None:
    text = drawn(sample(), 200, verbose=True)
    assert all(member.name in text for cluster in sample().clusters for member in cluster.members)


@EVERY
def test_a_log_has_no_escapes_no_frames_and_no_blanks_at_the_end(
    sample: samples.Maker, capsys: pytest.CaptureFixture[str]
) -> None:
    lines = logged(sample(), capsys, verbose=True).splitlines()
    assert not any("\x1b" in line or re.search("[─│╭╮╯╰]", line) for line in lines)
    assert all(line == line.rstrip() for line in lines)


def test_a_log_has_every_fact_in_one_line(capsys: pytest.CaptureFixture[str]) -> None:
    report = samples.findings_of_each_severity()
    lines = logged(report, capsys).splitlines()
    for finding in report.clusters[0].findings:
        if finding.severity is not Severity.OK:
            assert sum(finding.message in line for line in lines) == 1
            assert any(finding.remedy in line for line in lines)


def test_text_of_a_host_steers_no_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    for text in (
        SGR.sub("", drawn(samples.hostile(), verbose=True, colours=True)),
        logged(samples.hostile(), capsys, verbose=True),
    ):
        harmful = {char for char in text if unicodedata.category(char) in ("Cc", "Cf") and char not in "\n\t"}
        assert not harmful
        assert text.count("\\x1b[2J") >= 8
        assert "\\u202e" in text


def test_text_of_a_host_is_no_markup_and_sets_no_colour() -> None:
    text = drawn(samples.hostile(), 400)
    assert text.count("[bold red]not markup[/]") >= 8


def test_text_of_a_host_forges_no_line() -> None:
    forged = samples.member("master-1", "10.88.0.11", version="3.5.16\ncluster other: unchanged")
    report = samples.report("verify", ClusterReport(name="example", outcome=Outcome.CHECKED, members=[forged]))
    assert not any(line.startswith("cluster other") for line in drawn(report).splitlines())
    assert "3.5.16 cluster other" in drawn(report)


def test_findings_that_are_ok_are_counted_and_shown_only_on_request() -> None:
    brief = drawn(samples.second_deploy())
    full = drawn(samples.second_deploy(), verbose=True)
    assert "answers a linearizable read" not in brief
    assert "31 ok" in brief
    assert full.count("answers a linearizable read") == 1


def test_the_worst_findings_come_first() -> None:
    text = drawn(samples.findings_of_each_severity(), verbose=True)
    places = [text.index(f"{word} ") for word in ("CRITICAL", "UNKNOWN", "WARNING", "ok ")]
    assert places == sorted(places)


def test_the_same_message_of_several_checks_is_shown_once() -> None:
    dead = "node-5: no answer"
    codes = ("host.unreachable", "container.down", "member.data")
    findings = [samples.finding(code, Severity.UNKNOWN, "node-5", dead, "make it reachable") for code in codes]
    member = samples.blank("node-5", "10.88.0.15", dead)
    text = drawn(
        samples.report(
            "verify",
            ClusterReport(name="green", outcome=Outcome.CHECKED, members=[member], findings=findings),
        )
    )
    assert text.count(dead) == 1
    assert text.count("make it reachable") == 1
    assert all(code in text for code in codes)
    assert "3 unknown" in text


def test_what_follows_from_a_finding_is_counted_beneath_it_and_shown_on_request() -> None:
    down = samples.finding("host.unreachable", Severity.CRITICAL, "node-5", "is down: SSH does not answer", "start it")
    cause = Cause(code=down.code, subject=down.subject)
    margin = samples.finding("cluster.quorum", Severity.WARNING, "green", "2 of 3 members healthy", "repair them")
    unread = [samples.finding(code, Severity.UNKNOWN, "node-5", "not read") for code in ("host.clock", "member.data")]
    findings = [down, *(one.model_copy(update={"cause": cause}) for one in (margin, *unread))]
    cluster = ClusterReport(name="green", outcome=Outcome.CHECKED, members=[], findings=findings)
    brief, full = (drawn(samples.report("verify", cluster), verbose=verbose) for verbose in (False, True))
    assert brief.splitlines()[0] == Mentions("green CRITICAL: node-5", "down", "SSH", "2 of 3", lines=1)
    assert "2 checks need this host (-v)" in brief
    assert "host.clock" not in brief
    assert "node-5 host.clock: not read" in full
    assert "1 critical · 4.2 s" in brief


def test_an_advice_is_one_line_and_counts_for_nothing() -> None:
    advice = [
        samples.finding("version.floor", Severity.ADVICE, name, "runs 3.5.16", "upgrade") for name in samples.HOSTS
    ]
    members = samples.second_deploy().clusters[0].members
    report = samples.report(
        "verify", ClusterReport(name="green", outcome=Outcome.CHECKED, members=members, findings=advice)
    )
    lines = drawn(report).splitlines()
    assert lines[0] == Mentions("green OK:", "3 of 3", lines=1)
    assert [line.strip() for line in lines if "advice" in line] == ["advice: upgrade (check version.floor)"]
    assert report.exit_code == 0


def test_what_is_waived_comes_last_with_reason_and_day() -> None:
    lines = drawn(samples.deep_verify(), 400, verbose=True).splitlines()
    words = [line.strip().partition(" ")[0] for line in lines[1:]]
    assert [word for word in words if word.isupper()] == ["WARNING", "WAIVED", "WAIVED"]
    assert any("waived until 2026-12-31: frozen until the move" in line for line in lines)
    assert "2 waived" in lines[-1]


def test_the_connections_between_members_and_the_certificates_are_shown_on_request() -> None:
    brief = drawn(samples.deep_verify(), 400)
    full = drawn(samples.deep_verify(), 400, verbose=True)
    assert "peer port of" not in brief
    assert "served on" not in brief
    lines = [line.split() for line in full.splitlines()]
    assert ["peer", "port", "of", "master-1", "master-2", "master-3"] in lines
    assert ["master-2", "open", "-", "silent"] in lines
    (served,) = [line for line in lines if line[:2] == ["master-1", "client"]]
    assert served == [
        "master-1",
        "client",
        "CN=master-1",
        "-",
        "any",
        "CN=example",
        "CA",
        "1f",
        "2027-03-02",
        "100",
        "days",
        "-",
    ]


def test_a_status_of_certificates_shows_them_without_being_asked_twice() -> None:
    held = [samples.certificate("certs/example/client.pem", "admin", usages=["clientAuth"])]
    own = [
        samples.certificate("/pki/etcd.pem", "a", sans=["a", "10.0.0.1"], usages=["serverAuth"], served=[2379, 2380])
    ]
    members = [samples.member("a", "10.0.0.1", certificates=own)]
    cluster = ClusterReport(name="example", outcome=Outcome.CHECKED, members=members, certificates=held)
    lines = [" ".join(line.split()) for line in drawn(samples.report("certs status", cluster), 400).splitlines()]
    assert "controller certs/example/client.pem admin - clientAuth CN=example CA 1f 2027-03-02 100 days -" in lines
    assert "a /pki/etcd.pem a a, 10.0.0.1 serverAuth CN=example CA 1f 2027-03-02 100 days 2379, 2380" in lines


@pytest.mark.parametrize("draw", [drawn, to_markdown])
def test_a_certificates_end_without_a_zone_is_in_utc(draw: Callable[[Report], str]) -> None:
    """JSON from other tools may have such times."""
    certificate = samples.certificate("client.pem")
    naive = certificate.model_copy(update={"not_after": certificate.not_after.replace(tzinfo=None)})
    cluster = ClusterReport(name="example", outcome=Outcome.CHECKED, members=[], certificates=[naive])
    assert "100 days" in draw(samples.report("certs status", cluster))


def test_hosts_that_the_run_did_not_try_to_reach_are_no_fault() -> None:
    member = samples.member("node-5", "10.88.0.15", ssh="not asked (--no-ssh)")
    text = drawn(samples.report("verify", ClusterReport(name="x", outcome=Outcome.CHECKED, members=[member])))
    assert "not asked" in text
    assert "✗" not in text
    assert "no SSH" not in text


def test_what_is_the_same_for_several_members_is_shown_once() -> None:
    rows = [line.split() for line in drawn(samples.second_deploy(), 200, verbose=True).splitlines()]
    assert ["member.version", "all", "members", "run", "3.5.16"] in rows
    some = [samples.finding("version.bad", Severity.WARNING, f"master-{n}", "runs 3.5.5", "upgrade") for n in (1, 3)]
    members = samples.second_deploy().clusters[0].members
    cluster = ClusterReport(name="example", outcome=Outcome.CHECKED, members=members, findings=some)
    lines = drawn(samples.report("verify", cluster)).splitlines()
    assert lines[0] == "example WARNING: master-1, master-3 run 3.5.5"
    assert sum("run 3.5.5" in line for line in lines) == 1


@pytest.mark.parametrize(
    ("message", "verb", "hosts", "sentence"),
    [
        ("lacks a label", "lack", ["master-1"], "master-1 lacks a label"),
        ("lacks a label", "lack", ["master-1", "master-3"], "master-1, master-3 lack a label"),
        ("reports are late", "", ["master-1", "master-3"], "master-1, master-3: reports are late"),
    ],
)
def test_a_finding_records_whether_its_message_begins_with_a_verb(
    message: str, verb: str, hosts: list[str], sentence: str
) -> None:
    findings = [
        Finding(code="acme.label", severity=Severity.WARNING, subject=host, message=message, plural_verb=verb)
        for host in hosts
    ]
    members = samples.second_deploy().clusters[0].members
    cluster = ClusterReport(name="example", outcome=Outcome.CHECKED, members=members, findings=findings)
    assert drawn(samples.report("verify", cluster)).splitlines()[0] == f"example WARNING: {sentence}"


def test_findings_that_differ_in_their_figures_alone_are_one_with_an_example() -> None:
    slow = [
        samples.finding("member.slow", Severity.WARNING, name, f"a read took {number}.2 ms", "look at its disk")
        for number, name in enumerate(samples.HOSTS, 700)
    ]
    slow = [finding.model_copy(update={"measure": "time of a read"}) for finding in slow]
    members = samples.second_deploy().clusters[0].members
    cluster = ClusterReport(name="example", outcome=Outcome.CHECKED, members=members, findings=slow)
    report = samples.report("verify", cluster)
    assert "example WARNING: master-1: a read took 700.2 ms (similar on all other members)" in drawn(report)
    assert "master-3: a read took 702.2 ms" in drawn(report, verbose=True)


def test_why_a_host_was_not_reached_is_reported_if_nothing_else_shows_it() -> None:
    member = samples.blank("node-5", "10.88.0.15", "node-5: connection refused; start sshd")
    text = drawn(
        samples.report("deploy", ClusterReport(name="green", outcome=Outcome.UNCHANGED, members=[member]), dry_run=True)
    )
    assert "node-5: connection refused; start sshd" in text
    assert "no SSH" in text


def test_a_second_deploy_reports_that_nothing_changed() -> None:
    text = drawn(samples.second_deploy())
    assert text.splitlines()[0] == Mentions("example UNCHANGED:", "no changes", "3 of 3")
    assert "3 of 3 members healthy, nothing changed" in text
    assert "exit code" not in text


def test_a_dry_run_shows_every_diff_and_every_reason() -> None:
    text = drawn(samples.dry_run())
    assert text.count("+    - --quota-backend-bytes=8589934592") == 1, "the same diff of three members is one"
    assert text.count("     - --name=master-1") == 1, "the indentation of a line is part of it"
    assert "all members: replace-manifest" in text
    assert "3 steps planned" in text
    assert "deploy (dry run)" in text


def test_a_deploy_shows_diffs_and_every_reason_only_on_request() -> None:
    brief = drawn(samples.healthy_deploy(), 400)
    full = drawn(samples.healthy_deploy(), 400, verbose=True)
    assert "+kind: Pod" not in brief
    assert "a new certificate; and 5 more (-v)" in brief
    assert "+kind: Pod" in full
    assert "/var/lib/etcd/member is created for the first start" in full


def test_steps_that_are_the_same_on_all_members_are_one_row() -> None:
    lines = drawn(samples.healthy_deploy()).splitlines()
    assert sum("start-member" in line for line in lines) == 1
    assert any("start-member" in line and "all members" in line for line in lines)


def test_disruptive_steps_are_a_row_each_in_their_order() -> None:
    rows = [line for line in drawn(samples.dry_run()).splitlines() if line.startswith("  planned")]
    assert [row.split()[2] for row in rows] == ["master-2", "master-3", "master-1"]


def test_a_failed_step_is_shown_with_its_error_and_the_containers_log() -> None:
    report = samples.failed_step()
    text = drawn(report, 400)
    assert any("failed" in line and "master-3" in line for line in text.splitlines())
    assert text.count(report.clusters[0].plan[-1].error) == 1
    assert all(line in text for line in samples.LOG)
    assert "exit code 3" in text


def test_a_refusal_is_reported_with_its_remedy() -> None:
    assert samples.refused().clusters[0].refusals[0] in drawn(samples.refused(), 400)


def test_a_narrow_terminal_goes_without_columns_and_breaks_no_word_of_the_member_table() -> None:
    text = drawn(samples.healthy_deploy(), 80)
    assert not any(heading in text.splitlines()[2] for heading in SPARE_MEMBER_COLUMNS[:3])
    row = next(line for line in text.splitlines() if line.startswith("  master-1"))
    assert row.split() == ["master-1", "10.88.0.11", "healthy", "leader", "3.5.16", "364", "days", "changed"]


def test_long_names_and_addresses_stay_whole() -> None:
    for width in (80, 120, 200):
        assert "control-plane-1.rack-12.fra1.example.internal" in drawn(samples.long_addresses(), width)
    assert "2001:db8:85a3:8d3:1319:8a2e:370:7341" in drawn(samples.long_addresses(), 200)


def written(report: Report, folder: Path) -> str:
    """Return the path of the report as `--output` writes it."""
    path = folder / "report.json"
    path.write_text(to_json(report), encoding="utf-8")
    return str(path)


@pytest.mark.costly
def test_a_locale_without_arrows_gets_the_report_all_the_same(tmp_path: Path) -> None:
    path = written(samples.failed_step(), tmp_path)
    done = run(PROGRAM, "report", "show", path, cwd=tmp_path, env={"PYTHONIOENCODING": "ascii"})
    assert (done.code, done.err) == (0, "")
    assert "the container crashes again and again" in done.out


@pytest.mark.costly
def test_a_reader_that_goes_away_gets_no_traceback(tmp_path: Path) -> None:
    findings = samples.fine({f"host-{number}": "" for number in range(150)})
    cluster = ClusterReport(name="example", outcome=Outcome.CHECKED, members=[], findings=findings)
    path = written(samples.report("verify", cluster), tmp_path)
    done = run("/bin/sh", "-c", '"$0" report show -v "$1" | head -n 1', PROGRAM, path, cwd=tmp_path)
    assert (done.out, done.err) == (Mentions("example OK:", "0 of 0", lines=1), "")


@pytest.mark.costly
@pytest.mark.parametrize(
    ("environment", "coloured"), [({}, True), ({"TERM": "dumb"}, False), ({"NO_COLOR": "1"}, False)]
)
def test_a_terminal_gets_colours_unless_it_can_or_should_have_none(
    tmp_path: Path, environment: dict[str, str], coloured: bool
) -> None:
    path = written(samples.second_deploy(), tmp_path)
    code, text = run_on_terminal(PROGRAM, "report", "show", path, cwd=tmp_path, stream="stdout", env=environment)
    assert code == 0
    assert ("\x1b[32m" in text) is coloured
    assert "3 of 3 members healthy" in SGR.sub("", text)
