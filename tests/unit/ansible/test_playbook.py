"""What a playbook sets for the members."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from ruamel.yaml import YAML

from nornir_etcd.ansible.playbook import read_playbook
from nornir_etcd.exceptions import InventoryError

if TYPE_CHECKING:
    from nornir_etcd.ansible.playbook import Play


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The folder of the playbook."""
    monkeypatch.chdir(tmp_path)
    return tmp_path


def play_of(text: str) -> Play:
    """What a playbook comes to."""
    Path("p.yml").write_text(text, encoding="utf-8")
    return read_playbook(Path("p.yml"), Path())


def variables(play: Play) -> dict[str, Any]:
    """The variables that a playbook passes to Ansible."""
    found: dict[str, Any] = {}
    for option in play.options:
        if option.startswith("@"):
            found |= YAML(typ="safe").load(Path(option[1:]))
    return found


def test_keys_beside_a_role_are_variables_and_go_before_its_vars() -> None:
    role = "{role: etcd, tags: [a], when: x, etcd_version: 3.5.16-0, deploy_name: prod, vars: {deploy_name: no, b: 1}}"
    play = play_of(f"- {{hosts: etcd, roles: [{role}]}}")
    assert variables(play) == {"etcd_version": "3.5.16-0", "deploy_name": "prod", "b": 1}


@pytest.mark.parametrize(
    ("first", "second", "reason"),
    [
        (
            "vars: {etcd_version: 3.5.15-0}",
            "vars: {etcd_version: 3.5.16-0}",
            "etcd_version: expected one value in all ",
        ),
        ("vars: {etcd_version: 3.5.15-0}", "vars_files: v.yml", "etcd_version: .*plays"),
        ("remote_user: a", "remote_user: b", "remote_user: .*etcd.*a, b"),
    ],
)
def test_plays_that_disagree_are_refused(first: str, second: str, reason: str) -> None:
    Path("v.yml").write_text("etcd_version: 3.5.16-0\n", encoding="utf-8")
    plays = [f"- {{hosts: etcd, roles: [etcd], {one}}}\n" for one in (first, second)]
    with pytest.raises(InventoryError, match=f"^p.yml: {reason}"):
        play_of("".join(plays))
    assert play_of(plays[1] * 2).group == "etcd"


def test_what_is_not_read_is_listed(folder: Path) -> None:
    (folder / "roles" / "etcd" / "defaults").mkdir(parents=True)
    (folder / "vars").mkdir()
    (folder / "vars" / "v.yml").write_text("a: 1\n", encoding="utf-8")
    files = "vars_files: ['{{ env }}.yml', [a, b], v.yml]"
    play = play_of(f"- {{hosts: etcd, roles: [etcd], {files}, environment: {{A: b}}, vars_prompt: [{{name: x}}]}}\n")
    assert [note.partition(" is not read")[0] for note in play.notes] == [
        "p.yml: vars_prompt: it",
        "p.yml: environment: it",
        "roles/etcd/defaults: it",
        "p.yml: vars_files: '{{ env }}.yml'",
        "p.yml: vars_files: ['a', 'b']",
    ]
    assert variables(play) == {"a": 1}
