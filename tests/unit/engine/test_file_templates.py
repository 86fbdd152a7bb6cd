"""The templates and the arguments of `put_file`. No test reaches a host."""

from __future__ import annotations

import logging
import pickle
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import pytest
from nornir import InitNornir
from nornir.core.exceptions import NornirExecutionError

from nornir_etcd import Run, load_workspace, runbook
from nornir_etcd.engine import scope
from nornir_etcd.engine.files.template import render_template
from nornir_etcd.tasks import put_file, shell
from tests.mentions import Mentions
from tests.unreachable_fleet import write_fleet

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core import Nornir

VARIABLES = {
    "namespace": "kube-system",
    "wal": "{{ etcd_data_dir }}/{{ etcd_name }}",
    "peers": "{{ groups.etcd | join(',') }}",
    "broken": "s3cret{{",
    "token": "s3cret",
}


@pytest.fixture
def nr(tmp_path: Path) -> Nornir:
    whole = load_workspace(write_fleet(tmp_path, ["", "", ""]))
    whole.inventory.groups["etcd"].data.update(VARIABLES)
    (tmp_path / "part.j2").write_text("\ufeff{{ etcd_name }}:{{ item }}\n", encoding="utf-8")
    return whole.filter(name="h0")


@pytest.mark.parametrize(
    ("source", "text"),
    [
        ("{{ etcd_data_dir }} {{ etcd_address }} {{ host.port }}", "/var/lib/etcd 127.9.0.1 1"),
        ("{{ wal }} {{ namespace }} {{ peers }}", "/var/lib/etcd/h0 kube-system h0,h1,h2"),
        ("{{ etcd_initial_cluster }}", "h0=https://127.9.0.1:2380"),
        ("{{ cluster.members | map(attribute='name') }}", "['h0']"),
        (
            "{{ hostvars.h2.wal }} {{ hostvars.h2.cluster.members[0].client_url }}",
            "/var/lib/etcd/h2 https://127.9.0.3:2379",
        ),
        ("{{ etcd_programs | default('unset') }}{{ none }}", "unset"),
        ("{{ token }} {{ template | twice }}", "{{ literal aa"),
        ("\ufeffa\r\nb\r\n\r\n", "a\nb\n\n"),
        ("{% if 'yes' | bool %}a{% endif %}\n", "a\n"),
        ("{% if 0 %}a{% endif %}\n", ""),
        ("{{ '3.5.16-0' is version('3.5.9', '>=') }} {{ '3.6' is version('3.5', 'lt') }}", "True False"),
        ("#jinja2: lstrip_blocks: True\n  {% if 1 %}\na\n  {% endif %}\n", "a\n"),
        ("#jinja2:trim_blocks:False\n{% if 1 %}\na{% endif %}", "\na"),
        ("{% for item in [1] %}{% include 'part.j2' %}{% endfor %}", "h0:1"),
        ("{{ 'a' | comment }} {{ 'a b' | quote }} {{ ['<'] | to_json }}", "#\n# a\n# 'a b' [\"<\"]"),
    ],
)
def test_a_template_is_rendered(nr: Nornir, tmp_path: Path, source: str, text: str) -> None:
    path = tmp_path / "a.j2"
    path.write_bytes(source.encode())
    arguments = {"token": "{{ literal", "template": "a"}
    filters = {"twice": lambda value: value * 2}
    assert nr.run(render_template, path=path, arguments=arguments, filters=filters, secret=False)["h0"].result == text


def render(nr: Nornir, path: Path, **options: Any) -> dict[str, str]:
    results = nr.run(render_template, path=path, arguments={}, filters={}, secret=False, **options)
    return {name: result.result for name, result in results.items()}


@pytest.mark.parametrize("is_valid", [True, False])
def test_a_plain_run_reads_the_inventory_once_for_all_hosts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, is_valid: bool
) -> None:
    monkeypatch.chdir(write_fleet(tmp_path, [""] * 6))
    plain = InitNornir(config_file="config.yaml")
    plain.inventory.hosts["h5"].data["etcd_timeout"] = 5 if is_valid else "never"
    calls: list[str] = []

    def count(name: str) -> None:
        function = getattr(scope, name)
        monkeypatch.setattr(scope, name, lambda *arguments: calls.append(name) or function(*arguments))

    count("whole_inventory")
    count("clusters_in")
    (tmp_path / "a.j2").write_text("{{ cluster.name }} {{ groups.etcd.pop() }} {{ hostvars.h0.etcd_name }}")
    texts = render(plain, tmp_path / "a.j2")
    assert calls == ["whole_inventory", "clusters_in"]
    for number in range(6):
        assert texts[f"h{number}"] == (f"c{number} h5 h0" if is_valid else Mentions("h5", "etcd_timeout"))


@pytest.mark.parametrize("is_first_run_aborted", [False, True])
def test_the_next_run_sees_a_changed_inventory(nr: Nornir, tmp_path: Path, *, is_first_run_aborted: bool) -> None:
    path = tmp_path / "a.j2"
    path.write_text("{{ cluster.name }} {{ groups.etcd | length }}" + "{{ missing }}" * is_first_run_aborted)
    with suppress(NornirExecutionError):
        render(nr, path, raise_on_error=True)
    path.write_text("{{ cluster.name }} {{ groups.etcd | length }}")
    nr.inventory.hosts["h0"].data["deploy_name"] = "second"
    assert render(nr, path) == {"h0": "second 3"}
    nr.inventory.hosts["h0"].data["deploy_name"] = "third"
    nr.processors.clear()
    assert render(nr, path) == {"h0": "third 3"}
    assert pickle.loads(pickle.dumps(nr.processors)) == nr.processors  # noqa: S301 - its own bytes


def test_any_task_of_a_runbook_renders_with_its_overrides(nr: Nornir, tmp_path: Path) -> None:
    (tmp_path / "a.j2").write_text("{{ wal }} {{ peers }} {{ namespace }}")

    @runbook(reads_only=True)
    def look(run: Run) -> None:
        run.read(task=render_template, path=tmp_path / "a.j2", arguments={}, filters={}, secret=False)

    report = look(nr, overrides={"etcd_data_dir": "/srv/etcd", "namespace": "other"})
    assert report.plan[0].output == "/srv/etcd/h0 h0,h1,h2 other"


@pytest.mark.parametrize(
    ("source", "facts"),
    [
        ("\n{{ etcd_datadir }}", ["a.j2 line 2", "etcd_datadir", "etcd_data_dir"]),
        ("#jinja2:trim_blocks:False\n{{ [absent] }}", ["a.j2 line 2", "absent"]),
        ("{{ absent | bool }}", ["a.j2 line 1", "absent"]),
        ("#jinja2:variable_start_string:'[%'\n", ["a.j2 line 1", "trim_blocks"]),
        ("{% include 'part.j2' %}", ["part.j2 line 1", "item"]),
        ("{% include 'absent.j2' %}", ["a.j2 line 1", "absent.j2"]),
        ("\n\n{% if %}", ["a.j2 line 3"]),
        ("{{ 1 | to_nice_yaml }}", ["to_nice_yaml", "filters"]),
        ("{{ {}[token] }}", ["a.j2 line 1", "secret=False"]),
        ("{{ broken | default('') }}", ["a.j2", "broken"]),
    ],
)
def test_an_error_has_its_place_and_no_value(nr: Nornir, tmp_path: Path, source: str, facts: list[str]) -> None:
    (tmp_path / "a.j2").write_text(source)
    (result,) = nr.run(put_file, path="/etc/a", template="a.j2")["h0"]
    assert (result.failed, result.result) == (True, Mentions(*facts, lines=1))
    assert "s3cret" not in result.result


@pytest.mark.parametrize(
    ("arguments", "fact"),
    [
        ({}, "one of text"),
        ({"text": "", "file": "a"}, "one of text"),
        ({"text": "", "variables": {"a": 1}}, "template"),
        ({"text": {"a": "s3cret"}}, "dict"),
        ({"text": "s3cret\ud800"}, "UTF-8"),
        ({"text": "", "path": "etc/a"}, "absolute"),
        ({"text": "", "path": "/etc/"}, "name"),
        ({"text": "", "owner": "etcd:etcd"}, "group"),
        ({"file": "part.j"}, "part.j2"),
        ({"file": "."}, "folder"),
        ({"template": "s3cret {{ a }}"}, "path"),
    ],
)
def test_an_invalid_argument_is_one_line(nr: Nornir, arguments: dict[str, Any], fact: str) -> None:
    (result,) = nr.run(put_file, **{"path": "/etc/a", **arguments})["h0"]
    assert (result.failed, result.changed, result.result) == (True, False, Mentions(fact, lines=1))
    assert "s3cret" not in result.result


@pytest.mark.parametrize("name", [None, "my step"])
def test_nornir_logs_no_content_and_no_command(nr: Nornir, caplog: pytest.LogCaptureFixture, name: str | None) -> None:
    caplog.set_level(logging.DEBUG, "nornir")
    nr.run(put_file, name=name, path="/etc/a", text="s3cret")
    nr.run(shell, name=name, command="echo s3cret", on_failed=True)
    assert (name or "put_file") in caplog.text
    assert "s3cret" not in caplog.text
