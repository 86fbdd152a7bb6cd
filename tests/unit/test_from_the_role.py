"""The page for those who come from the Ansible role names what there is."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from typer.main import get_command

from nornir_etcd.cli.main import app
from nornir_etcd.model.paths import layout
from nornir_etcd.settings import Settings
from tests.unit.builders import make_cluster

PAGE = Path(__file__).parents[2] / "docs" / "how-to" / "from-the-role.md"
ROLE = {
    *("etcd_deploy_mode", "etcd_data_dir", "etcd_version", "kube_base_dir", "ca_dir", "registry", "registry_project"),
    *("etcd_image", "container_runtime", "etcd_initial_cluster", "deploy_name", "generate_certs_dir"),
    *("cfssl_version", "cfssl_dir"),
}
"""Every variable of the role."""


def words() -> list[str]:
    return re.findall(r"`([^`\n]+)`", PAGE.read_text(encoding="utf-8"))


def test_every_variable_of_the_role_is_there_and_one_of_ours() -> None:
    assert set(words()) >= ROLE
    assert set(Settings.model_fields) >= ROLE


@pytest.mark.costly
def test_every_command_of_ours_is_one() -> None:
    named = {word.split()[1] for word in words() if word.startswith("nornir-etcd ")}
    assert named
    assert named <= {*get_command(app).list_commands(None)}  # type: ignore[attr-defined]  # of a group


def test_the_files_that_are_kept_are_named() -> None:
    paths = layout(make_cluster().members[0].settings)
    assert paths.roles_manifest.replace(paths.kube_base_dir, "{{ kube_base_dir }}") in words()
