"""A run that ends without a report writes its failure to the files that it was asked for."""

from __future__ import annotations

import json
import sys
from typing import TYPE_CHECKING
from xml.etree import ElementTree as ET

import jsonschema
import pytest

from nornir_etcd.cli.lockfile import hold_lock_file
from nornir_etcd.report.document import from_json, report_schema
from tests.contract.etcd_cluster import loopback_addresses
from tests.mentions import Mentions
from tests.unit.cli.workspaces import CONFIG
from tests.unit.program import PROGRAM, Done, run
from tests.unit.report import samples
from tests.unit.report.metrics import names, parsed
from tests.unit.report.metrics_folder import COMMANDS, written_by
from tests.unit.schedules import fired

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.costly

SECRET = "correct-horse"  # noqa: S105 - no file may have it
HOST = f"node-1: {{hostname: {loopback_addresses(1)[0]}, port: 1, password: {SECRET}, groups: [etcd]}}\n"
FILES = [f"out.{suffix}" for suffix in ("json", "jsonl", "md", "html", "xml", "prom")]
OUTPUTS = [*(f"--output={name}" for name in FILES), "--events=events"]
JOB = ["verify", "--check=cluster.size", "--min-severity=critical", "--lock=lock", "--only-changes=last.json", *OUTPUTS]
NO_KEY = "etcd: {connection_options: {netmiko: {extras: {use_keys: true, key_file: lost.key}}}}"
FAULTS = {
    "no configuration": ({}, ["--config=lost.yaml"], "lost.yaml"),
    "broken configuration": ({"config.yaml": f"user_defined: {{token: {SECRET}"}, [], "config.yaml"),
    "broken inventory": ({"groups.yaml": f'etcd:\n  password: "{SECRET}\n'}, [], "groups.yaml"),
    "password as an alias": ({"groups.yaml": f"etcd:\n  password: *{SECRET}\n"}, [], "groups.yaml"),
    "password as a tag": ({"groups.yaml": f"etcd:\n  password: !{SECRET}\n"}, [], "groups.yaml"),
    "password twice": ({"groups.yaml": f"etcd:\n  password: {SECRET}\n  password: b\n"}, [], "groups.yaml"),
    "no key": ({"groups.yaml": NO_KEY}, [], "lost.key"),
    "no terminal": ({}, ["-K"], "terminal"),
    "unknown host": ({}, ["--hosts=nobody"], "nobody"),
    "unknown cluster": ({}, ["--filter=deploy_name=west"], "host"),
    "unknown setting": ({}, ["--set=etcd_versoin=1"], "versoin"),
    "unknown option": ({}, [f"--password={SECRET}"], "usage"),
    "invalid value": ({}, [f"--processes={SECRET}"], "usage"),
    "missing value": ({}, ["--hosts"], "usage"),
    "other output": ({}, ["--output=hosts.yaml"], "hosts.yaml"),
    "no folder for the lock": ({}, ["--lock=nowhere/lock"], "nowhere"),
}


@pytest.fixture
def workspace(tmp_path: Path) -> Path:
    """A workspace with the files of a successful run."""
    for name, text in {"config.yaml": CONFIG, "hosts.yaml": HOST, "groups.yaml": "etcd: {username: ops}"}.items():
        (tmp_path / name).write_text(text)
    for name in FILES:
        samples.second_deploy().model_copy(update={"runbook": "verify"}).save(tmp_path / name)
    return tmp_path


def texts_in(workspace: Path) -> dict[str, str]:
    paths = [workspace / name for name in (*FILES, "events", "last.json")]
    return {path.name: path.read_text() for path in paths if path.exists()}


def assert_failed(workspace: Path, cause: str) -> None:
    texts = texts_in(workspace)
    assert [name for name, text in texts.items() if SECRET in text] == []
    for document in (json.loads(texts["out.json"]), json.loads(texts["out.jsonl"].splitlines()[-1])):
        jsonschema.Draft202012Validator(report_schema()).validate(document)
        (cluster,) = document["clusters"]
        assert (document["exit_code"], cluster["outcome"]) == (3, "failed")
        assert cause in cluster["error"]
    assert all(cause in texts[name] for name in ("out.md", "out.html", "out.xml"))
    assert ET.fromstring(texts["out.xml"]).get("failures") == "1"  # noqa: S314 - our own
    assert 'nornir_etcd_run_success{cluster="example"} 0.0' in texts["out.prom"].splitlines()
    event = json.loads(texts["events"].splitlines()[-1])
    assert (event["event"], event["status"]) == ("run-finished", "2")


@pytest.mark.parametrize("fault", FAULTS)
def test_each_output_has_the_failure(workspace: Path, fault: str) -> None:
    files, words, cause = FAULTS[fault]
    for name, text in files.items():
        (workspace / name).write_text(text)
    done = run(PROGRAM, *JOB, *words, cwd=workspace)
    assert (done.code, done.out) == (2, "")
    assert_failed(workspace, cause)
    assert (workspace / "hosts.yaml").read_text() == HOST


@pytest.mark.parametrize("command", COMMANDS)
def test_each_command_fails_under_its_own_name(tmp_path: Path, command: str) -> None:
    for name, words in {"missing": [], "mistyped": ["--mistyped"]}.items():
        done = run(PROGRAM, *command.split(), *words, f"--output={name}.json", "--output", f"{name}.prom", cwd=tmp_path)
        report = from_json((tmp_path / f"{name}.json").read_text())
        assert (done.code, report.runbook, report.exit_code) == (2, command, 3)
        assert "nornir_etcd_run_aborted" in names(parsed((tmp_path / f"{name}.prom").read_text()))


def test_a_users_runbook_writes_its_failure_in_a_users_format_too(workspace: Path) -> None:
    (workspace / "job.py").write_text(
        "from nornir_etcd import output, runbook\nfrom nornir_etcd.cli import script\n"
        "output('.txt')(lambda report: f'{report.runbook} {report.dry_run} {report.exit_code}')\n"
        "@runbook\ndef my_job(run): ...\nscript(my_job)\n"
    )
    done = run(sys.executable, "job.py", "--hosts=nobody", "--dry-run", "--output=out.txt", *OUTPUTS, cwd=workspace)
    assert (done.code, (workspace / "out.txt").read_text()) == (2, "my_job True 3")
    assert_failed(workspace, "nobody")


def test_an_exception_is_saved_without_its_text_and_after_the_clusters_that_have_finished(workspace: Path) -> None:
    (workspace / "job.py").write_text(
        "from nornir_etcd import verify\nfrom nornir_etcd.cli import script\n"
        f"def main(nr, results=None):\n    verify(nr, results=results)\n    int('{SECRET}')\nscript(main)\n"
    )
    assert run(sys.executable, "job.py", *OUTPUTS, cwd=workspace).code == 2
    assert_failed(workspace, "ValueError")
    report = from_json((workspace / "out.jsonl").read_text())
    assert [cluster.name for cluster in report.clusters] == ["example", "(workspace)"]


def test_a_runbook_that_cannot_be_loaded_writes_its_failure_and_another_script_does_not(workspace: Path) -> None:
    before = texts_in(workspace)
    for text in ("import lost_module\n", "import lost_module\n@runbook\ndef job(run): ...\n"):
        (workspace / "job.py").write_text(text)
        assert run(PROGRAM, "run", "job.py", *OUTPUTS, cwd=workspace).code == 2
        assert texts_in(workspace) == before
    (workspace / "job.py").write_text("import lost_module\nscript(verify)\n")
    assert run(PROGRAM, "run", "job.py", *OUTPUTS, cwd=workspace).code == 2
    assert_failed(workspace, "ModuleNotFoundError")


@pytest.mark.parametrize(
    ("line", "cause"),
    [("def (", "SyntaxError"), (f"int('{SECRET}')", "ValueError"), ("verify(None)", "InventoryError")],
)
def test_a_scheduled_file_that_fails_before_script_saves_the_failure(workspace: Path, line: str, cause: str) -> None:
    (workspace / "job.py").write_text(f"from nornir_etcd import cli, verify\n{line}\ncli.script(verify)\n")
    assert run(PROGRAM, "run", "job.py", *JOB[1:], cwd=workspace).code
    assert_failed(workspace, cause)
    assert from_json((workspace / "last.json").read_text()).runbook == "job"


def test_an_error_after_the_report_does_not_replace_it(workspace: Path) -> None:
    (workspace / "job.py").write_text(
        "import os\nfrom nornir_etcd import verify\nfrom nornir_etcd.cli import script\n"
        "def main(nr, ssh=True):\n    os.mkdir('last.json')\n    return verify(nr)\nscript(main)\n"
    )
    assert run(sys.executable, "job.py", "--only-changes=last.json", *OUTPUTS, cwd=workspace).code == 2
    assert [member.name for member in from_json((workspace / "out.json").read_text()).members] == ["node-1"]


@pytest.mark.parametrize(("word", "code"), [("--config=lost.yaml", 4), ("--cacert=ca.pem", 2), ("--mistyped", 2)])
def test_the_files_of_the_run_that_holds_the_lock_stay(workspace: Path, word: str, code: int) -> None:
    before = texts_in(workspace)
    with hold_lock_file(workspace / "lock"):
        assert run(PROGRAM, *JOB, word, cwd=workspace).code == code
    assert texts_in(workspace) == before


def test_a_lock_file_that_cannot_be_opened_may_have_a_holder(workspace: Path) -> None:
    before = texts_in(workspace)
    (workspace / "lock").mkdir()
    assert run(PROGRAM, *JOB, cwd=workspace).code == 2
    assert texts_in(workspace) == before


def test_a_known_failure_is_silent_but_alerts_until_the_next_good_run(workspace: Path) -> None:
    failing = (PROGRAM, *JOB, "--config=lost.yaml")
    assert run(*failing, cwd=workspace) == Done(2, "", Mentions("lost.yaml", lines=1))
    (workspace / "out.json").unlink()
    assert run(*failing, cwd=workspace) == Done(2, "", "")
    assert_failed(workspace, "lost.yaml")
    nagios = run(*failing, "--exit-style=nagios", cwd=workspace)
    assert (nagios.code, nagios.out) == (3, Mentions("ETCD UNKNOWN", "lost.yaml", lines=1))
    alerts = {"nornirEtcdRunAborted", "nornirEtcdVerificationFailed"}
    code, output = fired((workspace / "out.prom").read_text(), alerts, workspace)
    assert code == 0, output

    assert run(PROGRAM, *JOB, cwd=workspace).code == 0
    assert [name for name, text in texts_in(workspace).items() if "lost.yaml" in text] == []
    code, output = fired((workspace / "out.prom").read_text(), set(), workspace)
    assert code == 0, output


def test_the_saved_failure_is_shown_and_is_worse_than_any_report(workspace: Path) -> None:
    samples.findings_of_each_severity().save(workspace / "before.json")
    run(PROGRAM, *JOB, "--config=lost.yaml", cwd=workspace)
    shown = run(PROGRAM, "report", "show", "out.json", cwd=workspace)
    assert shown.out.splitlines()[0] == Mentions("FAILED", "lost.yaml")
    compared = run(PROGRAM, "report", "diff", "before.json", "out.json", "--format=json", cwd=workspace)
    assert (compared.code, [row["direction"] for row in json.loads(compared.out)["differences"]]) == (1, ["worse"])


def test_a_saved_failure_does_not_stop_a_job_that_compares_with_its_own_output(workspace: Path) -> None:
    written_by("usage").save(workspace / "out.json")
    job = (PROGRAM, "usage", "--since=out.json", "--output=out.json")
    assert run(*job, "--config=lost.yaml", cwd=workspace).code == 2
    assert run(*job, cwd=workspace).code == 3, "it gets as far as the host, which is down"
