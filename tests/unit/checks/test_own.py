"""Checks and output forms of users and of other packages."""

from __future__ import annotations

import json
import sys
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import Check, Checks, MemberState
from nornir_etcd.model.state import cluster_state
from nornir_etcd.report.model import Finding, Severity
from tests.mentions import Mentions
from tests.unit.builders import NOW, deployed
from tests.unit.program import PROGRAM, run

if TYPE_CHECKING:
    from pathlib import Path

PACKAGE = """
from nornir_etcd import Check, Finding, MemberState, Report, check

@check.member("acme.name", "endpoint", "critical")
def _name(asked: Check, member: MemberState) -> Finding:
    '''Does the member have a good name?'''
    return asked.critical(f"{member.name} is no name", "rename it")

@check.cluster("acme.broken", "endpoint", "warning")
def _broken(asked: Check) -> Finding:
    '''Does this check work?'''
    raise ValueError("two\\nlines")

def to_csv(report: Report) -> str:
    return "".join(f"{one.code},{one.severity}\\n" for one in report.findings)
"""
ENTRY_POINTS = "[nornir_etcd.checks]\nacme = acme\n[nornir_etcd.outputs]\ncsv = acme:to_csv\n"
CONFIG = """
inventory:
  plugin: SimpleInventory
  options: {host_file: hosts.yaml, group_file: groups.yaml}
logging: {log_file: nornir.log, loggers: [nornir, nornir_etcd]}
"""


@pytest.fixture
def workspace(tmp_path: Path) -> Path:
    """A workspace of one dead member, and an installed package with checks and a format."""
    host = "node-1: {hostname: 127.0.0.1, port: 1, username: root, password: x, groups: [etcd]}\n"
    info = "site/acme-1.0.dist-info"
    files = {
        "config.yaml": CONFIG,
        "hosts.yaml": host,
        "groups.yaml": "etcd: {data: {etcd_waivers: [{code: acme.broken, reason: known}]}}\n",
        "site/acme.py": PACKAGE,
        f"{info}/METADATA": "Metadata-Version: 2.1\nName: acme\nVersion: 1.0\n",
        f"{info}/entry_points.txt": ENTRY_POINTS,
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text, encoding="utf-8")
    return tmp_path


@pytest.mark.costly
def test_a_check_of_another_package_is_in_every_form_the_exit_code_and_the_list(workspace: Path) -> None:
    env = {"PYTHONPATH": str(workspace / "site")}
    forms = [f"report{suffix}" for suffix in (".csv", ".json", ".html", ".md", ".xml", ".prom")]
    words = [word for name in forms for word in ("--output", name)]
    done = run(PROGRAM, "verify", "--check", "acme", *words, cwd=workspace, env=env)
    assert (done.code, done.err) == (1, "")
    assert "node-1 is no name" in done.out
    assert (workspace / "report.csv").read_text(encoding="utf-8") == "acme.name,critical\nacme.broken,unknown\n"
    assert all("acme.name" in (workspace / name).read_text(encoding="utf-8") for name in forms)
    _, broken = json.loads((workspace / "report.json").read_text(encoding="utf-8"))["clusters"][0]["findings"]
    assert broken["message"] == Mentions("ValueError: two lines", lines=1)
    assert broken["waiver"]["reason"] == "known"
    assert run(PROGRAM, "verify", "--check", "acme", "--skip", "acme.name", cwd=workspace, env=env).code == 0, "waived"
    listed = json.loads(run(PROGRAM, "checks", "--format", "json", cwd=workspace, env=env).out)
    assert [one["asks"] for one in listed if one["code"] == "acme.name"] == ["Does the member have a good name?"]


@pytest.mark.costly
def test_a_package_that_cannot_be_loaded_is_named_in_one_line(workspace: Path) -> None:
    (workspace / "site/acme.py").write_text("import no_such_module\n", encoding="utf-8")
    env = {"PYTHONPATH": str(workspace / "site")}
    done = run(PROGRAM, "verify", cwd=workspace, env=env)
    reason = "ModuleNotFoundError: No module named 'no_such_module'"
    assert (done.code, done.err) == (2, Mentions("error:", "checks", "acme", reason, "uninstall", lines=1))
    form = run(PROGRAM, "verify", "--output", "x.csv", cwd=workspace, env=env)
    assert (form.code, form.err) == (2, Mentions("error: --output", "x.csv", "acme:to_csv", reason, lines=1))
    other = run(PROGRAM, "verify", "--output", "x.pdf", cwd=workspace, env=env)
    assert other.err == Mentions(".json, .jsonl, .md, .html, .xml, .prom, .csv", "x.pdf")


@pytest.mark.costly
def test_a_check_with_a_built_in_code_runs_too(workspace: Path) -> None:
    (workspace / "site/acme.py").write_text(PACKAGE.replace("acme.name", "member.unhealthy"), encoding="utf-8")
    words = ("verify", "--check", "member.unhealthy", "--output", "report.json")
    done = run(PROGRAM, *words, cwd=workspace, env={"PYTHONPATH": str(workspace / "site")})
    assert (done.code, done.err) == (1, "")
    (cluster,) = json.loads((workspace / "report.json").read_text(encoding="utf-8"))["clusters"]
    assert [finding["code"] for finding in cluster["findings"]].count("member.unhealthy") == 2


@pytest.mark.costly
def test_a_script_declares_checks_and_forms_of_its_own(workspace: Path) -> None:
    script = "from nornir_etcd import output, verify\nfrom nornir_etcd.cli import script\n"
    script += f"{PACKAGE}\noutput('.txt')(to_csv)\nscript(verify)\n"
    (workspace / "own.py").write_text(script, encoding="utf-8")
    done = run(sys.executable, "own.py", "--check", "acme.name", "--output", "report.txt", cwd=workspace)
    assert (done.code, done.err) == (1, "")
    assert (workspace / "report.txt").read_text(encoding="utf-8") == "acme.name,critical\n"


def evidence() -> ClusterFacts:
    """What is known of a healthy cluster."""
    world = deployed()
    return ClusterFacts(cluster_state(world.cluster, world.observe()), {}, NOW)


def test_a_check_that_is_declared_again_replaces_the_former() -> None:
    check = Checks()
    for answer in ("first", "second"):

        @check.member("acme.again", "host", "warning")
        def _again(asked: Check, _: MemberState, answer: str = answer) -> Finding:
            return asked.ok(answer)

    assert [kind.code for kind in check.kinds] == ["acme.again"]
    assert {finding.message for finding in check(evidence())} == {"second"}


def test_a_check_that_fails_is_unknown_and_the_others_still_run() -> None:
    check = Checks()

    @check.cluster("acme.broken", "host", "warning")
    def _broken(asked: Check) -> Finding:
        raise KeyError(asked.code)

    @check.cluster("acme.sound", "host", "warning")
    def _sound(asked: Check) -> Finding:
        return asked.ok("sound")

    broken, sound = check(evidence())
    assert (broken.severity, broken.message) == (
        Severity.UNKNOWN,
        Mentions("KeyError: 'acme.broken'"),
    )
    assert sound.severity is Severity.OK
