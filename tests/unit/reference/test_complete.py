"""Whatever the code has is on its page, and what a generator says in its own words agrees with the code."""

import inspect
import re
from dataclasses import fields
from datetime import UTC, datetime, timedelta
from typing import get_args

import pytest
import yaml
from netmiko.base_connection import BaseConnection
from typer.main import get_command

from docs.generator import REFERENCE, ROOT, markdown, settings
from docs.generator.source import covering
from nornir_etcd.backups.retention import RetentionPolicy, expired_backups
from nornir_etcd.cli.main import app
from nornir_etcd.lab.cli import app as lab
from nornir_etcd.model import paths
from nornir_etcd.model.backup_manifest import Backup
from nornir_etcd.plan.actions import Action
from nornir_etcd.report.events import Boundary, Event
from nornir_etcd.settings import HostVariables, Settings, load_settings
from tests.unit.reference import offered
from tests.unit.reference.pages import page, rows, sections

PACKAGE = ROOT / "nornir_etcd"
GROUPS = {"members", "backup", "report", "hosts", "images", "lab"}
PROGRAM = get_command(app)
LAB = get_command(lab)
COMMANDS = {
    name.removeprefix("nornir-etcd "): options
    for program, name in ((PROGRAM, "nornir-etcd"), (LAB, "nornir-etcd lab"))
    for name, options in offered.commands(program, name)
    if name.removeprefix("nornir-etcd ") not in {"nornir-etcd", *GROUPS}
}


def source(*patterns: str) -> str:
    files = [path for pattern in patterns for path in PACKAGE.rglob(pattern)]
    return "\n".join(path.read_text(encoding="utf-8") for path in files if PACKAGE / "lab" not in path.parents)


@pytest.mark.parametrize("name", COMMANDS)
def test_a_command_has_exactly_the_options_of_its_help(name: str) -> None:
    command = LAB if name.startswith("lab ") else PROGRAM
    for word in name.removeprefix("lab ").split():
        command = command.commands[word]
    shown = {flag for option in command.params for flag in option.opts if flag.startswith("--")}
    own, _, shared = sections("commands")[name].partition("[Shared options]")
    listed = re.findall(r"^\| (?:`-\w`, )?`(--[\w-]+)", own, re.MULTILINE) + re.findall(r"`(--[\w-]+)`", shared)
    assert sorted(listed) == sorted(shown - {"--install-completion", "--show-completion"})
    described = page("commands").partition("## Shared options")[2].partition("## Options without a command")[0]
    assert all(f"`{flag}" in described for flag in re.findall(r"`(--[\w-]+)`", shared))


def test_options_with_the_same_help_keep_their_own_choices() -> None:
    assert "`markdown`" in sections("commands")["checks"]
    assert "One of `text`, `json`." in sections("commands")["report diff"]


def test_every_command_that_can_fail_has_its_exit_codes() -> None:
    missing = {
        name for name in COMMANDS if f"`{name}`" not in page("exit-codes") and name not in sections("exit-codes")
    }
    assert missing == {"checks", "report schema"}


def test_every_setting_has_a_type_and_a_meaning() -> None:
    listed = rows(page("settings"))
    for name in Settings.model_fields:
        kind, _, meaning = listed[name].split(" | ")
        assert kind, name
        assert meaning.endswith("."), name


def test_the_defaults_of_the_page_can_be_written_into_an_inventory() -> None:
    cells = {name: row.split(" | ")[1] for name, row in rows(page("settings")).items() if name in Settings.model_fields}
    data = {name: cell.split("`")[1] for name, cell in cells.items() if cell}
    assert len(data) > 60
    host = HostVariables("HOST", "192.0.2.11", (("page", data),))
    assert load_settings([host])[0]["HOST"] == settings.default_settings()


def test_nightly_backups_are_kept_as_the_page_says() -> None:
    first = datetime(2026, 1, 1, 4, tzinfo=UTC)
    nightly = [Backup("a", first + timedelta(days=days)) for days in range(100)]
    expired = expired_backups(nightly, [nightly[3]], RetentionPolicy.from_settings(settings.default_settings()))
    assert set(nightly[-settings.HOURLY :]).isdisjoint(expired)
    assert set(nightly[: -settings.HOURLY - 7]) - set(expired) == {nightly[3]}
    assert nightly[0] not in expired_backups(nightly[:3], [], RetentionPolicy(1, 0, 0, 4))


def test_the_comment_on_the_public_registry_gives_its_image() -> None:
    text = (ROOT / "inventory/groups.yaml").read_text(encoding="utf-8")
    data = yaml.safe_load(text)["etcd"]["data"] | yaml.safe_load("\n".join(re.findall(r"#   (registry.*)", text)))
    (loaded,) = load_settings([HostVariables("a", "192.0.2.11", (("group", data),))])[0].values()
    assert loaded.etcd_image == f"registry.k8s.io/etcd:{data['etcd_version']}"


def test_every_environment_variable_that_is_read_is_listed() -> None:
    read = set(re.findall(r'(?:os\.environ\.(?:get|setdefault)|_folder)\("([A-Z_]+)"', source("*.py")))
    assert len(read) > 5
    assert read - set(rows(sections("settings")["Environment variables"])) == {"PYTHONWARNINGS"}  # set for workers


def test_the_ssh_options_are_netmikos() -> None:
    assert set(rows(sections("settings")["SSH connection"])) <= set(inspect.signature(BaseConnection).parameters)


def test_every_event_and_field_is_listed() -> None:
    texts = sections("events")
    assert list(rows(texts["Kinds of events"])) == list(get_args(Boundary))
    assert list(rows(texts["Fields"])) == [field.name for field in fields(Event)]


def test_every_action_has_its_proof_and_undo() -> None:
    texts = sections("steps")
    assert [action for action in Action if not re.search(r"- Proof: \S.*- Undo: \S", texts[action], re.DOTALL)] == []


def test_every_metric_is_listed_with_its_labels() -> None:
    listed = {name: re.findall(r"\w+", row.partition(" | ")[0]) for name, row in rows(page("metrics")).items()}
    written = {name: [label for label in labels if label != "cluster"] for name, labels in offered.metrics().items()}
    assert {name: listed.get(name) for name in written} == written
    named = set(re.findall(r'"((?:nornir_etcd|x509)_\w+)"', source("prometheus.py"))) - {"nornir_etcd_usage"}
    assert named <= set(listed)


def test_every_alert_is_listed_once_for_each_rule() -> None:
    rules = re.findall(r"- alert: (\w+)", (ROOT / "schedule/rules/etcd.rules.yaml").read_text(encoding="utf-8"))
    assert re.findall(r"^\| `(\w+)`", page("alerts"), re.MULTILINE) == rules


def test_every_path_of_a_layout_is_listed() -> None:
    layout = paths.layout(settings.default_settings())
    values = {name: getattr(layout, name) for name in dir(layout) if not name.startswith("_")}
    named = {name: path for name, path in values.items() if isinstance(path, str) and path.startswith("/")}
    unlisted = {name for name, path in named.items() if path not in rows(page("host-files"))}
    assert unlisted == {"ca_dir", "kube_base_dir", "manifests", "staging", "database"}


def test_the_names_that_scripts_create_are_listed() -> None:
    text = source("*.sh", "upload.py", "host_lock.py", "host_scripts.py", "recovery.py")
    names = set(
        re.findall(
            r"/(?:run|var/lib|dev/shm)/nornir-etcd[\w-]*|\.nornir-etcd-\w*|/\.?(?:restoring|replay|rehearsal)-", text
        )
    )
    assert len(names) >= 8
    assert {name for name in names if name not in page("host-files")} == set()


def test_links_within_the_reference_lead_to_headings() -> None:
    anchors = {path.stem: [markdown.anchor(text) for text in sections(path.stem)] for path in REFERENCE.glob("*.md")}
    for name in anchors:
        for target, anchor in re.findall(r"\]\((?:([\w-]+)\.md)?#([^)]+)\)", page(name)):
            assert anchors[target or name].count(anchor) == 1, f"{name}.md links to {target}#{anchor}"


def test_a_name_without_a_text_stops_the_generator() -> None:
    with pytest.raises(ValueError, match="differ in gone, new"):
        covering(["kept", "new"], {"kept": "a", "gone": "b"})
