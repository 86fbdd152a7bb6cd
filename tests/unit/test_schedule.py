"""What runs a verification by itself, and what Prometheus makes of it: the files of schedule/."""

from __future__ import annotations

import re
import shlex
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from pathlib import Path
from typing import Any

import kubernetes_validate
import pytest
from cronsim import CronSim

from nornir_etcd.checks import KINDS
from nornir_etcd.report.prometheus import RUN_ABORTED, to_prometheus
from tests.unit.program import PROGRAM, ROOT, run
from tests.unit.report import samples
from tests.unit.schedules import (
    CRONJOB,
    CRONTAB,
    INSTALLED,
    RULES,
    SCHEDULE,
    WORKSPACE,
    broken,
    fired,
    loaded,
    options,
    tool,
    unit,
)
from tests.unit.tools import need

UNITS = SCHEDULE / "systemd"
SERVICE = UNITS / "nornir-etcd-verify.service"
RULE_TESTS = SCHEDULE / "rules" / "etcd.rules.test.yaml"
PAGES = (ROOT / "docs" / "how-to" / "schedule.md", ROOT / "docs" / "how-to" / "monitor.md")

COLLECTED = "/var/lib/prometheus/node-exporter"
OTHERS = {"--no-cache-dir", "--now", "--failed", "--from-file", "--collector"}
"""Options of the other programs that the page names."""
EXPOSURE = 20
"""Tenths of systemd's exposure level, of 100; below 50 it calls a service ok."""


# systemd


def here(unit_text: str) -> str:
    """A unit with programs that exist on this machine."""
    return unit_text.replace(f"{INSTALLED}-mail", "/bin/sh").replace(INSTALLED, PROGRAM)


def verified(folder: Path, *, service: str | None = None) -> tuple[int, str]:
    """What systemd says of the units, the program being where it is here."""
    analyze = need("systemd-analyze", "systemd")
    text = service or SERVICE.read_text(encoding="utf-8")
    (folder / SERVICE.name).write_text(here(text), encoding="utf-8")
    timer = SERVICE.with_suffix(".timer")
    (folder / timer.name).write_text(timer.read_text(encoding="utf-8"), encoding="utf-8")
    return tool(analyze, "verify", f"./{SERVICE.name}", f"./{timer.name}", cwd=folder)


def test_systemd_accepts_the_units(tmp_path: Path) -> None:
    assert verified(tmp_path) == (0, "")


def test_systemd_rejects_a_bad_unit(tmp_path: Path) -> None:
    _, said = verified(tmp_path, service=SERVICE.read_text(encoding="utf-8").replace("ProtectClock", "ProtectClok"))
    assert "ProtectClok" in said


def test_the_service_may_do_little_more_than_it_needs(tmp_path: Path) -> None:
    analyze = need("systemd-analyze", "systemd")
    code, said = tool(analyze, "security", "--offline=true", f"--threshold={EXPOSURE}", str(SERVICE), cwd=tmp_path)
    assert code == 0, said


def test_the_service_fails_if_nothing_could_be_checked_and_not_for_warnings() -> None:
    """Warnings end with 0. Whatever does not is no success: Python ends with 1 where the program cannot be loaded."""
    service = unit(SERVICE)["Service"]
    assert service["Type"] == "oneshot"
    assert "SuccessExitStatus" not in service
    assert "--exit-style" not in service["ExecStart"]


def test_the_service_has_write_access_to_its_output_folders() -> None:
    service = unit(SERVICE)["Service"]
    argv = shlex.split(service["ExecStart"])
    written = {
        str(Path(path).parent) for option, path in pairwise(argv) if option in {"--output", "--lock", "--only-changes"}
    }
    assert written == {".", COLLECTED}
    assert f"/var/lib/{service['StateDirectory']}" == service["WorkingDirectory"] == WORKSPACE
    assert service["ReadWritePaths"].removeprefix("-") == COLLECTED


def test_the_timer_starts_the_service() -> None:
    assert SERVICE.with_suffix(".timer").is_file()
    assert unit(SERVICE.with_suffix(".timer"))["Install"]["WantedBy"] == "timers.target"


def test_the_nightly_job_is_a_service_of_the_same_kind(tmp_path: Path) -> None:
    service, timer = (UNITS / f"nornir-etcd-nightly.{kind}" for kind in ("service", "timer"))
    text = service.read_text(encoding="utf-8")
    (tmp_path / service.name).write_text(here(text), encoding="utf-8")
    (tmp_path / timer.name).write_text(timer.read_text(encoding="utf-8"), encoding="utf-8")
    analyze = need("systemd-analyze", "systemd")
    assert tool(analyze, "verify", f"./{service.name}", f"./{timer.name}", cwd=tmp_path) == (0, "")
    code, said = tool(analyze, "security", "--offline=true", f"--threshold={EXPOSURE}", str(service), cwd=tmp_path)
    assert code == 0, said
    for key in ("User", "WorkingDirectory", "StateDirectory"):
        line = f"\n{key}={unit(SERVICE)['Service'][key]}\n"
        assert line in text


# cron


def cron_entry() -> re.Match[str]:
    """The one entry of the crontab: schedule, user, command. Every other line is a comment or a variable."""
    lines = CRONTAB.read_text(encoding="utf-8").splitlines()
    rest = [line for line in lines if line and not re.match(r"#|[A-Z]+=", line)]
    assert len(rest) == 1
    found = re.fullmatch(r"((?:\S+ ){5})([a-z][-a-z0-9]*) (.+)", rest[0])
    assert found
    return found


def test_cron_runs_it_once_an_hour() -> None:
    start = datetime(2026, 11, 22, 13, 0, tzinfo=UTC)
    times = CronSim(cron_entry()[1].strip(), start)
    assert [next(times) - start for _ in range(3)] == [timedelta(minutes=17 + 60 * hour) for hour in range(3)]


def test_cron_takes_the_file_as_it_is(tmp_path: Path) -> None:
    """A file of cron.d with a dot in its name is passed over, and % is a line end (cron(8), crontab(5))."""
    assert re.fullmatch(r"[-_A-Za-z0-9]+", CRONTAB.name)
    assert CRONTAB.read_text(encoding="utf-8").endswith("\n")
    assert "%" not in cron_entry()[3]
    assert tool("/bin/sh", "-n", "-c", cron_entry()[3], cwd=tmp_path) == (0, "")


def test_cron_and_systemd_run_the_same_command() -> None:
    move, command = cron_entry()[3].split(" && ")
    assert move == f"cd {WORKSPACE}"
    assert shlex.split(command) == shlex.split(unit(SERVICE)["Service"]["ExecStart"])
    assert cron_entry()[2] == unit(SERVICE)["Service"]["User"]


# Kubernetes


def pod() -> dict[str, Any]:
    """The Pod that the CronJob starts."""
    found: dict[str, Any] = loaded(CRONJOB)["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    return found


@pytest.mark.parametrize("version", ["1.25", kubernetes_validate.latest_version()])
def test_kubernetes_takes_the_cron_job(version: str) -> None:
    kubernetes_validate.validate(loaded(CRONJOB), version, strict=True)


@pytest.mark.parametrize("change", [{"concurrencyPolicy": 1}, {"schedul": "x"}, {"schedule": None}])
def test_kubernetes_would_not_have_taken_another(change: dict[str, Any]) -> None:
    document = loaded(CRONJOB)
    document["spec"] |= change
    with pytest.raises(kubernetes_validate.ValidationError):
        kubernetes_validate.validate(document, "1.25", strict=True)


def test_jobs_neither_overlap_nor_try_again() -> None:
    spec = loaded(CRONJOB)["spec"]
    assert spec["concurrencyPolicy"] == "Forbid"
    assert spec["jobTemplate"]["spec"]["backoffLimit"] == 0
    assert pod()["restartPolicy"] == "Never"
    assert next(CronSim(spec["schedule"], datetime(2026, 11, 22, 13, 0, tzinfo=UTC))).minute == 17


def test_the_pod_meets_the_restricted_profile() -> None:
    """See https://kubernetes.io/docs/concepts/security/pod-security-standards/#restricted."""
    (container,) = pod()["containers"]
    assert pod()["securityContext"]["runAsNonRoot"] is True
    assert pod()["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
    assert pod()["automountServiceAccountToken"] is False
    assert container["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }
    assert container["resources"]["requests"].keys() == {"cpu", "memory"}
    assert "memory" in container["resources"]["limits"]


def test_an_image_that_nobody_has_set_is_no_image() -> None:
    """Upper case is no name of a repository, so Kubernetes says InvalidImageName and fetches nothing."""
    (container,) = pod()["containers"]
    assert re.match(r"[A-Z]+/", container["image"])


def test_the_pod_reads_what_is_mounted() -> None:
    (container,) = pod()["containers"]
    mounts = {mount["mountPath"]: mount["name"] for mount in container["volumeMounts"]}
    named = dict(argument.removeprefix("--").split("=", 1) for argument in container["args"] if "=" in argument)
    assert {str(Path(named[option]).parent) for option in ("cacert", "cert", "key")} < mounts.keys()
    assert container["workingDir"] in mounts
    assert set(mounts.values()) == {volume["name"] for volume in pod()["volumes"]}
    (secret,) = (volume["secret"] for volume in pod()["volumes"] if "secret" in volume)
    assert secret["secretName"] in CRONJOB.read_text(encoding="utf-8").split("apiVersion")[0]


# the options that all of these use


@pytest.mark.costly
@pytest.mark.parametrize("source", ["service", "cron", "kubernetes"])
def test_every_option_is_one_of_verify(source: str, tmp_path: Path) -> None:
    used = {
        "service": unit(SERVICE)["Service"]["ExecStart"],
        "cron": cron_entry()[3],
        "kubernetes": " ".join(pod()["containers"][0]["args"]),
    }[source]
    assert len(options(used)) >= 3
    assert shlex.split(used.replace(INSTALLED, "").split("&&")[-1])[0] == "verify"
    assert options(used) <= options(run(PROGRAM, "verify", "--help", cwd=tmp_path).out)


@pytest.mark.costly
def test_the_runbooks_name_checks_and_commands_that_there_are(tmp_path: Path) -> None:
    said = " ".join(str(rule["annotations"]["runbook"]) for rule in rules())
    codes = {kind.code for kind in KINDS}
    for pattern in re.findall(r"--check ([a-z.]+)", said):
        assert any(code == pattern or code.startswith(f"{pattern}.") for code in codes), pattern
    for command in set(re.findall(r"nornir-etcd ([a-z]+)\b(?!-)", said)) - {"verify"}:
        assert run(PROGRAM, command, "--help", cwd=tmp_path).code == 0, command


# Prometheus


def rules() -> list[dict[str, Any]]:
    """Every rule of an alert."""
    return [rule for group in loaded(RULES)["groups"] for rule in group["rules"] if "record" not in rule]


def names_in(expression: str) -> set[str]:
    """The metrics of an expression."""
    return set(re.findall(r"\b(?:etcd|nornir_etcd|x509|grpc_server)_\w+|\bup\b", expression))


@pytest.mark.costly
def test_promtool_accepts_the_rules() -> None:
    promtool = need("promtool", "prometheus")
    code, said = tool(promtool, "check", "rules", RULES.name, cwd=RULES.parent)
    count = sum(len(group["rules"]) for group in loaded(RULES)["groups"])
    assert (code, f"SUCCESS: {count} rules found" in said) == (0, True), said


@pytest.mark.costly
def test_the_rules_pass_their_own_tests() -> None:
    promtool = need("promtool", "prometheus")
    code, said = tool(promtool, "test", "rules", RULE_TESTS.name, cwd=RULES.parent)
    assert code == 0, said


@pytest.mark.costly
def test_every_alert_is_tested_firing_and_silent() -> None:
    checked = [one for test in loaded(RULE_TESTS)["tests"] for one in test["alert_rule_test"]]
    fires = {(one["alertname"], alert["exp_labels"]["severity"]) for one in checked for alert in one["exp_alerts"]}
    silent = {one["alertname"] for one in checked if not one["exp_alerts"]}
    assert fires == {(rule["alert"], rule["labels"]["severity"]) for rule in rules()}
    assert silent == {rule["alert"] for rule in rules()}


def test_every_alert_names_the_problem_its_location_and_the_remedy() -> None:
    for rule in rules():
        assert rule["labels"]["severity"] in {"warning", "critical"}
        assert rule["annotations"].keys() == {"summary", "description", "runbook"}
        about_one = "absent(" not in rule["expr"]
        assert ("{{ $labels.cluster }}" in rule["annotations"]["description"]) is about_one, rule["alert"]


def test_the_rules_read_metrics_that_a_report_has() -> None:
    """But for etcd's own."""
    ours = {name for rule in rules() for name in names_in(rule["expr"]) if name.startswith(("nornir_etcd", "x509"))}
    written = set(re.findall(r"^(\w+)\{", to_prometheus(broken()), re.MULTILINE))
    assert ours <= written | {RUN_ABORTED}


def test_the_rules_name_codes_that_there_are() -> None:
    said = [text for rule in rules() for text in re.findall(r'(?<!\w)code!?=~?"([^"]+)"', rule["expr"])]
    named = {code.replace("[.]", ".") for text in said for code in text.split("|")}
    assert named
    assert named <= {kind.code for kind in KINDS}


@pytest.mark.costly
@pytest.mark.parametrize("runbook", ["verify", "nightly"])
def test_a_report_makes_every_alert_of_ours_fire(runbook: str, tmp_path: Path) -> None:
    (group,) = (group for group in loaded(RULES)["groups"] if group["name"] == "nornir-etcd")
    alerts = {rule["alert"] for rule in group["rules"] if "record" not in rule}
    alerts -= {"nornirEtcdNeverVerified", "nornirEtcdRunAborted", "nornirEtcdNightlyMissing"}
    alerts.remove("nornirEtcdNightlyFailed" if runbook == "verify" else "nornirEtcdVerificationFailed")
    code, said = fired(to_prometheus(broken().model_copy(update={"runbook": runbook})), alerts, tmp_path)
    assert code == 0, said


@pytest.mark.costly
def test_a_report_of_a_healthy_cluster_makes_none_fire_but_for_its_age(tmp_path: Path) -> None:
    began = datetime(1970, 1, 1, tzinfo=UTC)
    report = samples.second_deploy().model_copy(update={"runbook": "verify", "started_at": began, "finished_at": began})
    code, said = fired(to_prometheus(report), {"nornirEtcdNotVerified"}, tmp_path)
    assert code == 0, said


# the page


@pytest.mark.costly
def test_the_pages_name_files_that_there_are() -> None:
    text = "\n".join(page.read_text(encoding="utf-8") for page in PAGES)
    for path in sorted(path for path in SCHEDULE.rglob("*") if path.is_file()):
        assert str(path.relative_to(ROOT)) in text
    commands = (("verify",), ("init",), ("backup", "check"), ("restore",), ("nightly",))
    known = [options(run(PROGRAM, *words, "--help", cwd=ROOT).out) for words in commands]
    assert options(text) <= OTHERS.union(*known)
