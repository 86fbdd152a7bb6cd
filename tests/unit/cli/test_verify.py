"""verify as a user or a scheduler meets it: selection, outputs, exit styles, lock, quiet."""

from __future__ import annotations

import fcntl
import json
import sys
from typing import TYPE_CHECKING

import pytest

from nornir_etcd.checks import KINDS
from nornir_etcd.report.document import to_json
from nornir_etcd.report.model import ClusterReport, Outcome, Severity
from tests.mentions import Mentions
from tests.unit.program import PROGRAM, RUNBOOKS, Done, full_device, run
from tests.unit.report import samples
from tests.unit.report.tasks import patch

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_etcd.report.model import Report

CONFIG = """
inventory:
  plugin: SimpleInventory
  options: {host_file: hosts.yaml, group_file: groups.yaml}
logging: {log_file: nornir.log, loggers: [nornir, nornir_etcd]}
"""
HOST = "node-1: {hostname: 127.0.0.1, port: 1, username: root, password: x, groups: [etcd]}\n"
CLIENT = "client.unreachable"


@pytest.fixture
def workspace(tmp_path: Path) -> Path:
    """A workspace of one member on this machine, where no SSH and no etcd answers."""
    for name, content in {"config.yaml": CONFIG, "hosts.yaml": HOST, "groups.yaml": "etcd: {}\n"}.items():
        (tmp_path / name).write_text(content, encoding="utf-8")
    return tmp_path


def verify(workspace: Path, *words: str) -> Done:
    """Run verify in the workspace."""
    return run(PROGRAM, "verify", *words, cwd=workspace)


def found(workspace: Path) -> dict[str, str]:
    """Return severities by code, as the report has them."""
    report = json.loads((workspace / "report.json").read_text(encoding="utf-8"))
    return {one["code"]: one["severity"] for cluster in report["clusters"] for one in cluster["findings"]}


def faked(workspace: Path, report: Report, *words: str) -> Done:
    """Run a script whose verify finds what a sample has: the options, outputs and the end of a run are real."""
    (workspace / "sample.json").write_text(to_json(report), encoding="utf-8")
    (workspace / "fake.py").write_text(
        "from pathlib import Path\n"
        "from nornir_etcd.cli import script\n"
        "from nornir_etcd.report.document import from_json\n"
        "def main(nr, *, hosts=None, ssh=True):\n"
        "    return from_json(Path('sample.json').read_text(encoding='utf-8'))\n"
        "script(main)\n",
        encoding="utf-8",
    )
    return run(sys.executable, "fake.py", *words, cwd=workspace)


@pytest.mark.costly
def test_a_selection_limits_what_is_found(workspace: Path) -> None:
    done = verify(workspace, "--check", "*.unreachable", "--skip", "peer", "--output", "report.json")
    assert (done.code, done.err) == (1, "")
    assert found(workspace) == {"host.unreachable": "critical", CLIENT: "critical"}


@pytest.mark.costly
def test_what_is_less_is_hidden_and_what_is_unknown_never_is(workspace: Path) -> None:
    verify(workspace, "--min-severity", "critical", "--output", "report.json")
    assert set(found(workspace).values()) == {"critical", "unknown"}


@pytest.mark.costly
def test_without_ssh_no_finding_is_about_it_and_a_note_names_what_is_left_out(workspace: Path) -> None:
    done = verify(workspace, "--no-ssh", "--output", "report.json")
    assert done.code == 1
    left_out = {kind.code for kind in KINDS if "host" in kind.reads}
    assert not left_out & set(found(workspace))
    assert "host.unreachable" in left_out
    (note,) = [line for line in done.out.splitlines() if "not checked without access to the hosts" in line]
    assert "host.unreachable, " in note
    assert "not asked" in done.out
    assert "host not reached" not in done.out


@pytest.mark.costly
@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("--check", "cert.expirng"), Mentions("--check:", "'cert.expirng'", "cert.expiring")),
        (("--check", "preflight"), Mentions("--check:", "no check", "'preflight'")),
        (("--skip", "*"), Mentions("the selection matches no check; ")),
        (("--check", "host", "--no-ssh"), Mentions("no check", "without SSH", "host.")),
        (("--min-severity", "bad"), Mentions("--min-severity:", "warning", "critical", "'bad'")),
        (("--output", "report.pdf"), Mentions("--output:", ".json, .jsonl, .md, .html, .xml, .prom")),
        (("--output", "a.json", "--output", "no/b.md"), Mentions("--output:", "folder", "written")),
        (("--endpoints", "10.0.0.1"), Mentions("--endpoints: requires --cacert")),
        (("--key", "k.pem"), Mentions("--key: requires --endpoints")),
        (("--lock", "no/run.lock"), Mentions("--lock: cannot write ")),
    ],
)
def test_a_bad_option_is_reported_in_one_line_before_anything_is_looked_at(
    workspace: Path, words: tuple[str, ...], said: Mentions
) -> None:
    done = verify(workspace, *words)
    assert (done.code, done.out) == (2, "")
    (line,) = done.err.splitlines()
    assert line.startswith("error: ")
    assert line == said


@pytest.mark.costly
def test_a_bad_option_is_reported_in_nagios_style_to_nagios(workspace: Path) -> None:
    done = verify(workspace, "--min-severity", "a|b", "--exit-style=nagios")
    assert (done.code, done.out) == (
        3,
        Mentions("ETCD UNKNOWN - --min-severity:", "warning", "critical", "'a/b'", lines=1),
    )


@pytest.mark.costly
def test_an_unknown_option_is_unknown_to_nagios_too(workspace: Path) -> None:
    for words in (("--exit-style", "nagios", "--bogus"), ("--bogus", "--exit-style=nagios")):
        done = verify(workspace, *words)
        assert (done.code, done.out) == (3, Mentions("ETCD UNKNOWN -", "usage", "--help", lines=1))
        assert "No such option: --bogus" in done.err
    assert verify(workspace, "--bogus").code == 2


@pytest.mark.costly
def test_every_output_is_written_in_its_form(workspace: Path) -> None:
    names = [f"report{suffix}" for suffix in (".json", ".md", ".html", ".xml", ".prom")]
    done = verify(workspace, *(word for name in names for word in ("--output", name)))
    assert done.err == ""
    starts = ["{", "# nornir-etcd verify", "<!doctype html>", "<?xml ", "# HELP "]
    for name, start in zip(names, starts, strict=True):
        assert (workspace / name).read_text(encoding="utf-8").lower().startswith(start.lower()), name


@pytest.mark.costly
def test_an_output_that_fails_is_reported_and_the_others_are_written(workspace: Path) -> None:
    full = full_device(workspace)
    words = ("--output", str(full), "--output", "report.json")
    done = verify(workspace, *words)
    assert (done.code, done.err) == (2, Mentions("error: --output:", full, "No space left on device", lines=1))
    assert "health of 1 member unknown" in done.out
    assert found(workspace)
    (workspace / "report.json").unlink()
    nagios = verify(workspace, *words, "--exit-style", "nagios")
    assert nagios.code == 3
    assert nagios.out.splitlines()[0] == Mentions("ETCD UNKNOWN - --output:", full, "No space left on device")
    assert found(workspace)


@pytest.mark.costly
def test_a_host_that_refuses_all_connections_is_down(workspace: Path) -> None:
    done = verify(workspace, "--check", "host.unreachable")
    assert done.code == 1
    assert done.out.splitlines()[0] == Mentions(
        "example CRITICAL: node-1", "down", "starting", "SSH", "2379", "2380", "refuse"
    )


@pytest.mark.costly
def test_nagios_gets_its_code_and_its_line_first(workspace: Path) -> None:
    done = verify(workspace, "--check", CLIENT, "--exit-style", "nagios", "-v")
    first, *_ = done.out.splitlines()
    assert (done.code, done.err) == (2, "")
    assert first == Mentions("ETCD CRITICAL - example: node-1", "down", "starting")
    assert "|" not in first


@pytest.mark.costly
@pytest.mark.parametrize(
    ("sample", "default", "nagios"),
    [("second_deploy", 0, 0), ("findings_of_each_severity", 1, 2), ("failed_step", 3, 2), ("refused", 3, 3)],
)
def test_the_exit_code_of_a_run_follows_its_report(workspace: Path, sample: str, default: int, nagios: int) -> None:
    report = samples.SAMPLES[sample]()
    assert faked(workspace, report).code == default
    assert faked(workspace, report, "--exit-style", "nagios").code == nagios


@pytest.mark.costly
def test_quiet_prints_only_what_is_not_ok(workspace: Path) -> None:
    assert faked(workspace, samples.second_deploy(), "--quiet") == Done(0, "", "")
    loud = faked(workspace, samples.findings_of_each_severity(), "--quiet")
    assert loud.code == 1
    assert "master-3 raised the alarm NOSPACE" in loud.out
    assert "answers a linearizable read" not in loud.out
    due = samples.finding("cert.expiring", Severity.WARNING, "master-1", "expires on 2026-12-24 (4 days)", "run certs")
    cluster = ClusterReport(name="example", outcome=Outcome.CHECKED, members=[], findings=[due])
    warned = faked(workspace, samples.report("verify", cluster), "--quiet")
    assert (warned.code, warned.out.splitlines()[0]) == (0, "example WARNING: master-1: expires on 2026-12-24 (4 days)")
    nagios = faked(workspace, samples.second_deploy(), "--quiet", "--exit-style", "nagios")
    assert (nagios.code, nagios.out.count("\n")) == (0, 1), "the line is what Nagios shows"


@pytest.mark.costly
def test_a_lock_that_another_run_holds_ends_the_run_at_once(workspace: Path) -> None:
    with (workspace / "run.lock").open("w") as stream:
        fcntl.flock(stream, fcntl.LOCK_EX)
        done = verify(workspace, "--lock", "run.lock", "--output", "report.json", "--quiet")
        assert done == Done(4, "", "error: another run holds run.lock\n")
        nagios = verify(workspace, "--lock", "run.lock", "--exit-style", "nagios")
        assert (nagios.code, nagios.out) == (3, Mentions("ETCD UNKNOWN -", "another run", "run.lock", lines=1))
        assert not (workspace / "report.json").exists()
    assert verify(workspace, "--lock", "run.lock").code == 1


@pytest.mark.costly
def test_waivers_of_the_inventory_take_findings_out_of_the_exit_code_and_stay_visible(workspace: Path) -> None:
    (workspace / "groups.yaml").write_text(
        "etcd:\n  data:\n    etcd_waivers:\n"
        "      - {code: client.unreachable, subject: node-1, reason: moved on Monday, until: 2999-12-31}\n"
        "      - {code: cert, reason: former, until: 2020-01-01}\n"
        "      - {code: crt, reason: misspelt}\n",
        encoding="utf-8",
    )
    done = verify(workspace, "--check", CLIENT, "--check", "waiver", "--output", "report.json", "--output", "r.md")
    assert (done.code, done.err) == (0, "")
    assert found(workspace) == {CLIENT: "critical", "waiver.expired": "warning"}
    assert "waived until 2999-12-31: moved on Monday" in done.out
    assert Mentions("waiver", "cert", "ended", "2020-01-01", "former") in done.out.splitlines()
    assert Mentions("warning:", "example", "etcd_waivers", "'crt'", "cert") in done.out.splitlines()
    assert "waived until 2999-12-31: moved on Monday" in (workspace / "r.md").read_text(encoding="utf-8")


@pytest.mark.costly
def test_the_script_has_the_options_of_the_command(workspace: Path) -> None:
    command = run(PROGRAM, "verify", "--help", cwd=workspace).out.split()
    script = run(sys.executable, str(RUNBOOKS / "verify.py"), "--help", cwd=workspace).out.split()
    for option in (
        "--check",
        "--skip",
        "--min-severity",
        "--no-ssh",
        "--endpoints",
        "--lock",
        "--quiet",
        "--exit-style",
    ):
        assert option in command
        assert option in script


@pytest.mark.costly
def test_the_checks_are_listed_in_each_form(tmp_path: Path) -> None:
    table = run(PROGRAM, "checks", cwd=tmp_path)
    assert (table.code, table.err) == (0, "")
    assert {line.split()[0] for line in table.out.splitlines() if line} >= {kind.code for kind in KINDS}
    markdown = run(PROGRAM, "checks", "--format", "markdown", cwd=tmp_path).out.splitlines()
    assert [line.split(" | ")[0].strip("| ") for line in markdown[2:]] == [kind.code for kind in KINDS]
    listed = json.loads(run(PROGRAM, "checks", "--format", "json", cwd=tmp_path).out)
    assert [one["code"] for one in listed] == [kind.code for kind in KINDS]
    (space,) = [one for one in listed if one["code"] == "preflight.space"]
    assert space["settings"]["etcd_free_data_bytes"] == "536870912"
    assert "Invalid value for '--format'" in run(PROGRAM, "checks", "--format", "csv", cwd=tmp_path).err


@pytest.mark.costly
def test_an_advised_command_has_the_configuration_that_was_named(workspace: Path) -> None:
    (workspace / "config.yaml").rename(workspace / "my config.yaml")
    done = verify(workspace, "--config", "my config.yaml", "--check", "host.unreachable", "--output", "report.json")
    assert "run `nornir-etcd verify --config 'my config.yaml'` again" in done.out
    assert found(workspace) == {"host.unreachable": "critical"}


@pytest.mark.costly
def test_a_quiet_scheduled_job_does_not_report_a_missing_file_at_each_run(workspace: Path) -> None:
    config = (workspace / "config.yaml").read_text(encoding="utf-8")
    named = config.replace("group_file:", "defaults_file: missing.yaml, group_file:")
    assert named != config
    (workspace / "config.yaml").write_text(named, encoding="utf-8")
    assert "missing.yaml" in verify(workspace, "--check", "cluster.size").err
    assert verify(workspace, "--check", "cluster.size", "--quiet").err == ""


ONLY_CHANGES = ("--only-changes", "last.json", "--output", "etcd.prom")


@pytest.mark.costly
def test_only_changes_are_printed_while_exit_code_and_metrics_show_the_present(workspace: Path) -> None:
    good = samples.second_deploy()
    bad = samples.findings_of_each_severity()
    assert faked(workspace, good, *ONLY_CHANGES) == Done(0, "", "")
    first = faked(workspace, bad, *ONLY_CHANGES)
    assert (first.code, first.out.splitlines()[0]) == (1, bad.headline)
    assert "→ " in first.out.partition("\n\n")[2], "the report follows, with its remedies"
    (workspace / "etcd.prom").unlink()
    assert faked(workspace, bad, *ONLY_CHANGES) == Done(1, "", "")
    assert 'code="cluster.alarm"' in (workspace / "etcd.prom").read_text(encoding="utf-8")
    well = faked(workspace, good, *ONLY_CHANGES)
    assert (well.code, well.out.splitlines()[0]) == (0, good.headline)
    assert faked(workspace, good, *ONLY_CHANGES) == Done(0, "", "")


@pytest.mark.costly
def test_an_error_that_prevents_the_run_is_printed_once_and_so_is_its_end(workspace: Path) -> None:
    words = (*ONLY_CHANGES, "--check", "cluster.size", "--min-severity", "critical")
    assert verify(workspace, *words) == Done(0, "", "")
    (workspace / "hosts.yaml").write_text("- node-1\n", encoding="utf-8")
    assert verify(workspace, *words) == Done(2, "", Mentions("error: hosts.yaml:", "mapping", "list", lines=1))
    assert verify(workspace, *words) == Done(2, "", "")
    (workspace / "hosts.yaml").write_text("node-1\n", encoding="utf-8")
    assert verify(workspace, *words).err == Mentions("error: hosts.yaml:", "mapping", "text", lines=1)
    (workspace / "hosts.yaml").write_text(HOST, encoding="utf-8")
    assert Mentions("works again", "hosts.yaml:") in verify(workspace, *words).out.splitlines()
    assert verify(workspace, *words) == Done(0, "", "")


@pytest.mark.costly
@pytest.mark.parametrize("content", [b"", b"{", b"[]", b"\xff\x00", b'{"schema_version": "2"}'])
def test_without_a_readable_last_report_every_problem_is_new(workspace: Path, content: bytes) -> None:
    (workspace / "last.json").write_bytes(content)
    assert verify(workspace, *ONLY_CHANGES).out.startswith("CRITICAL example: no quorum: ")
    assert verify(workspace, *ONLY_CHANGES) == Done(1, "", "")


@pytest.mark.parametrize("path", ["last.txt", "nowhere/last.json", "/dev/stdout"])
def test_a_file_that_cannot_keep_the_report_is_refused_before_the_run(workspace: Path, path: str) -> None:
    done = verify(workspace, "--only-changes", path)
    assert (done.code, done.out) == (2, "")
    assert done.err.startswith("error: --only-changes: expected a file ")


def test_a_run_that_finds_the_lock_held_leaves_the_last_report(workspace: Path) -> None:
    with (workspace / "run.lock").open("w") as stream:
        fcntl.flock(stream, fcntl.LOCK_EX)
        assert verify(workspace, "--lock", "run.lock", *ONLY_CHANGES).code == 4
    assert not (workspace / "last.json").exists()


@pytest.mark.costly
@pytest.mark.parametrize(("outcome", "code"), [("checked", 0), ("changed", 0), ("planned", 0), ("failed", 3)])
def test_quiet_prints_tasks_unless_they_have_only_read(workspace: Path, outcome: str, code: int) -> None:
    done = faked(workspace, patch(outcome), "--quiet")
    assert (done.code, "2 upgraded" in done.out, done.out == "") == (code, outcome != "checked", outcome == "checked")
