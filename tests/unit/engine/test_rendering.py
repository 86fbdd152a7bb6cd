"""Runbooks render manifests and units with the task of nornir-jinja2. Hosts are in memory."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Any

import jinja2
import pytest
from nornir_jinja2.plugins.tasks import template_string

from nornir_etcd import deploy, verify
from nornir_etcd.apply.deployment import template
from nornir_etcd.engine import workers
from nornir_etcd.engine.inventory import clusters_in
from nornir_etcd.model.definition import TEMPLATE, UNIT_TEMPLATE
from nornir_etcd.tasks import write_manifest
from nornir_etcd.workspace import templates
from tests.mentions import Mentions
from tests.unit.builders import deployed
from tests.unit.engine.hosts import (
    _hosts,  # noqa: F401 - a fixture
    whole,
)

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Result, Task

NAMES = {"master-1", "master-2", "master-3"}
LABEL = "    tier: control-plane\n"


def own_template(workspace: Path, text: str) -> None:
    (workspace / "templates").mkdir()
    (workspace / "templates" / TEMPLATE).write_text(text, encoding="utf-8")


def with_rack() -> str:
    return templates()[TEMPLATE].replace(LABEL, LABEL + "    rack: {{ host.rack | quote }}\n")


@pytest.fixture
def rendered(monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, str]]:
    """The host and the template of each call of the real task."""
    assert template.template_string is template_string
    calls = []

    def recorded(task: Task, **arguments: Any) -> Result:
        calls.append((task.host.name, arguments["template"]))
        return template_string(task, **arguments)

    monkeypatch.setattr(template, "template_string", recorded)
    return calls


@pytest.mark.costly
@pytest.mark.parametrize(("mode", "name"), [("manifest", TEMPLATE), ("systemd", UNIT_TEMPLATE)])
def test_deploy_renders_every_member_with_the_task(rendered: list[tuple[str, str]], mode: str, name: str) -> None:
    deploy(whole(etcd_deploy_mode=mode), dry_run=True)
    assert set(rendered) == {(host, templates()[name]) for host in NAMES}


def test_verify_without_ssh_renders_nothing(rendered: list[tuple[str, str]], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("nornir_etcd.engine.all_clusters.check_access", lambda *_, **__: None)
    assert verify(whole(), ssh=False).findings
    assert rendered == []


@pytest.mark.costly
def test_the_task_alone_writes_what_a_plan_shows_and_templates_can_use_the_host(tmp_path: Path) -> None:
    own_template(tmp_path, with_rack())
    nr = whole(rack="r7")
    planned = {step.host: step.diff for step in deploy(nr, dry_run=True).plan if step.diff}
    assert planned.keys() == NAMES
    assert all('+    rack: "r7"\n' in diff for diff in planned.values())
    world = deployed()
    results = nr.run(task=write_manifest, cluster=world.cluster, observation=world.observe(), dry_run=True)
    assert {host: result.diff for host, result in results.items()} == planned


@pytest.mark.costly
def test_a_worker_compares_the_variables_that_a_template_takes_from_the_host() -> None:
    def digests(**data: Any) -> dict[str, str]:
        inventory = whole(**data).inventory
        return workers._digests(clusters_in(inventory)[0][0], inventory, {TEMPLATE: with_rack()})

    assert digests(rack="r7") != digests(rack="r8")
    assert digests(rack="r7", room="a") == digests(rack="r7", room="b")


def test_a_template_is_compiled_once_for_all_hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    text = f"{{# {tmp_path} #}}\n{templates()[TEMPLATE]}"
    own_template(tmp_path, text)
    sources = []
    compile_source = jinja2.Environment.compile

    def recorded(environment: jinja2.Environment, source: str) -> Any:
        sources.append(source)
        return compile_source(environment, source)

    monkeypatch.setattr(jinja2.Environment, "compile", recorded)
    deploy(whole(), dry_run=True)
    assert sources.count(text) == 1


def test_a_mistake_is_one_line_with_its_number_and_no_traceback_in_the_log(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    own_template(tmp_path, "kind: Pod\n{% if %}\n")
    with caplog.at_level(logging.DEBUG):
        (cluster,) = deploy(whole(), dry_run=True).clusters
    assert cluster.outcome == "failed"
    assert cluster.error == Mentions("master-1", f"{TEMPLATE} line 2", "Expected an expression")
    assert "\n" not in cluster.error
    assert "Traceback" not in caplog.text


def test_processors_do_not_see_the_rendering(rendered: list[tuple[str, str]]) -> None:
    tasks = []

    class Recorder:
        def __getattr__(self, name: str) -> Any:
            if not name.startswith(("task_", "subtask_")):
                raise AttributeError(name)
            return lambda task, *_: tasks.append(task.name)

    deploy(whole().with_processors([Recorder()]), dry_run=True)
    assert rendered
    assert tasks == []
