"""The files of all commands in one folder of the node exporter: no series has two writers, and alerts end."""

from __future__ import annotations

import re
import shutil
from datetime import timedelta
from itertools import permutations
from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_etcd.report.document import from_json
from nornir_etcd.report.model import BackupReport, ClusterReport, Outcome, Report
from nornir_etcd.report.prometheus import VERIFICATIONS, to_prometheus
from nornir_etcd.runbooks.catalogue import commands
from tests.unit.commands import command_of
from tests.unit.program import ROOT
from tests.unit.report import samples
from tests.unit.report.metrics import full, names, parsed
from tests.unit.report.metrics_folder import COMMANDS, OFFLINE, WRITERS, aborted, collected, file_of, written_by
from tests.unit.schedules import RULES, broken, fired

if TYPE_CHECKING:
    from pathlib import Path

RELEASE = ROOT / "tests" / "data" / "releases" / "aa3f642"


def series_in(path: Path) -> set[object]:
    return set(parsed(path.read_text(encoding="utf-8")))


def test_each_command_reports_under_its_own_name() -> None:
    names = [command_of(name).name for name in commands() if name != "usage"]
    assert sorted([*names, "usage"]) == sorted(COMMANDS)


@pytest.mark.costly
@pytest.mark.parametrize("first", WRITERS)
def test_no_series_has_two_writers(first: str, tmp_path: Path) -> None:
    """Whichever command comes first, after each run, and also when they run again."""
    series: dict[str, set[object]] = {}
    for writer in (first, *WRITERS, first):
        written_by(writer).save(file_of(writer, tmp_path))
        series[writer] = series_in(file_of(writer, tmp_path))
        assert series[writer]
        assert [other for other in series if other != writer and series[other] & series[writer]] == []


def test_usage_writes_only_what_it_has_counted() -> None:
    for writer in ("usage", OFFLINE):
        assert all(name.startswith("nornir_etcd_usage_") for name in names(parsed(to_prometheus(written_by(writer)))))


@pytest.mark.parametrize("command", [command for command in COMMANDS if command not in {"usage", "diagnose"}])
def test_other_commands_have_all_metrics_of_a_verification(command: str) -> None:
    verified, reported = (names(parsed(to_prometheus(written_by(writer)))) for writer in ("verify", command))
    assert reported == verified


@pytest.mark.costly
def test_the_series_continue_if_verify_and_nightly_take_turns_in_one_file(tmp_path: Path) -> None:
    written_by("maintain").save(tmp_path / "maintain.prom")
    written_by("verify", "other").save(tmp_path / "other.prom")
    for command in (*VERIFICATIONS, *VERIFICATIONS):
        samples.report(command, full()).save(tmp_path / "etcd.prom")
        series = parsed((tmp_path / "etcd.prom").read_text(encoding="utf-8"))
        own = {name for name, labels in series if dict(labels).get("runbook") == command}
        assert own == {"nornir_etcd_run_info"}


@pytest.mark.parametrize(("first", "second"), list(permutations(VERIFICATIONS)))
def test_with_two_files_the_first_verification_keeps_its_series(first: str, second: str, tmp_path: Path) -> None:
    for command in (first, second, first, second):
        written_by(command).save(file_of(command, tmp_path))
    assert file_of(first, tmp_path).read_text(encoding="utf-8") == to_prometheus(written_by(first))


def test_files_of_an_earlier_release_are_parted_by_the_next_run(tmp_path: Path) -> None:
    for name in ("workspace/etcd.prom", "nightly.prom"):
        shutil.copy(RELEASE / name, tmp_path)
    assert series_in(tmp_path / "etcd.prom") & series_in(tmp_path / "nightly.prom")
    written_by("nightly").save(tmp_path / "nightly.prom")
    assert not series_in(tmp_path / "etcd.prom") & series_in(tmp_path / "nightly.prom")


def test_nightly_writes_the_series_that_it_always_has(tmp_path: Path) -> None:
    from_json((RELEASE / "workspace" / "last-nightly.json").read_text(encoding="utf-8")).save(tmp_path / "etcd.prom")
    assert series_in(tmp_path / "etcd.prom") == series_in(RELEASE / "nightly.prom")


def test_what_cannot_be_read_in_the_folder_does_not_matter(tmp_path: Path) -> None:
    (tmp_path / "binary.prom").write_bytes(b"\xff\0")
    (tmp_path / "cut.prom").write_text('nornir_etcd_run_info{cluster="exa', encoding="utf-8")
    (tmp_path / "folder.prom").mkdir()
    (tmp_path / "link.prom").symlink_to("nowhere")
    written_by("verify").save(tmp_path / "etcd.prom")
    assert (tmp_path / "etcd.prom").read_text(encoding="utf-8") == to_prometheus(written_by("verify"))


def test_the_alert_rules_know_the_commands_that_verify() -> None:
    selected = set(re.findall(r'runbook=~"(.*?)"', RULES.read_text(encoding="utf-8")))
    assert selected == {"|".join(("", *VERIFICATIONS))}


def repaired(command: str) -> Report:
    """A report on the cluster of `broken`, three hours later, when all is well."""
    now = broken().finished_at + timedelta(hours=3)
    backup = BackupReport(newest_at=now, proven_at=now)
    members = [samples.member("a", "10.0.0.1")]
    cluster = ClusterReport(name="blue", outcome=Outcome.CHECKED, members=members, backup=backup)
    return samples.report(command, cluster).model_copy(update={"started_at": now, "finished_at": now})


@pytest.mark.costly
@pytest.mark.parametrize("verification", VERIFICATIONS)
def test_only_a_failed_night_outlasts_the_next_verification(verification: str, tmp_path: Path) -> None:
    for command in COMMANDS:
        broken().model_copy(update={"runbook": command}).save(file_of(command, tmp_path))
    repaired(verification).save(file_of(verification, tmp_path))
    alerts = {"nornirEtcdNightlyFailed"} if verification == "verify" else set()
    code, output = fired(collected(tmp_path), alerts, tmp_path)
    assert code == 0, output


@pytest.mark.costly
def test_other_commands_neither_end_an_alert_of_a_verification_nor_count_as_one(tmp_path: Path) -> None:
    broken().save(tmp_path / "etcd.prom")
    for command in set(COMMANDS) - set(VERIFICATIONS):
        repaired(command).save(file_of(command, tmp_path))
    alerts = set(re.findall(r"alert: (nornirEtcd\w+)", RULES.read_text(encoding="utf-8")))
    silent = {"nornirEtcdNeverVerified", "nornirEtcdBackupOld", "nornirEtcdBackupNotProven", "nornirEtcdRunAborted"}
    silent |= {"nornirEtcdNightlyFailed", "nornirEtcdNightlyMissing"}
    code, output = fired(collected(tmp_path), alerts - silent, tmp_path)
    assert code == 0, output


@pytest.mark.costly
def test_an_aborted_run_keeps_the_alerts_that_depend_on_time(tmp_path: Path) -> None:
    for report in (broken(), aborted("verify"), aborted("nightly")):
        report.save(tmp_path / "etcd.prom")
    by_time = ("NotVerified", "BackupOld", "BackupNotProven", "CertificateExpiring", "CaExpiring")
    alerts = {f"nornirEtcd{name}" for name in ("RunAborted", "VerificationFailed", "NightlyFailed", *by_time)}
    code, output = fired(collected(tmp_path), alerts, tmp_path)
    assert code == 0, output


@pytest.mark.costly
@pytest.mark.parametrize("command", ["nightly", "backup create", "usage"])
def test_a_verification_in_another_file_does_not_end_the_alert_of_an_aborted_job(command: str, tmp_path: Path) -> None:
    broken().model_copy(update={"runbook": command}).save(tmp_path / "job.prom")
    aborted(command).save(tmp_path / "job.prom")
    repaired("verify").save(tmp_path / "etcd.prom")
    alerts = {"nornirEtcdRunAborted"} | ({"nornirEtcdNightlyFailed"} if command == "nightly" else set())
    code, output = fired(collected(tmp_path), alerts, tmp_path)
    assert code == 0, output


@pytest.mark.costly
@given(end=st.integers(0, 1000), rest=st.binary(max_size=20))
def test_an_aborted_run_replaces_a_damaged_file(
    tmp_path_factory: pytest.TempPathFactory, end: int, rest: bytes
) -> None:
    path = tmp_path_factory.mktemp("metrics") / "etcd.prom"
    path.write_bytes(to_prometheus(repaired("verify")).encode()[:end] + rest)
    aborted("verify").save(path)
    assert "nornir_etcd_run_aborted" in names(parsed(path.read_text(encoding="utf-8")))
