"""Whatever is wrong with a user's template is one line that names it."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.model.definition import TEMPLATE
from nornir_etcd.workspace import templates
from tests.unit.builders import make_cluster
from tests.unit.rendered import render

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize(
    ("template", "cause"),
    [
        ("{{ 1 / 0 }}", "division by zero"),
        ("{{ 1 + 'a' }}", "unsupported operand"),
        ("{{" + "(" * 2000 + "1" + ")" * 2000 + "}}", "nested too deeply"),
        ("{% if 1 %}" * 110 + "{% endif %}" * 110, "nested too deeply"),
        ("{% macro again() %}{{ again() }}{% endmacro %}{{ again() }}", "nested too deeply"),
    ],
    ids=["zero", "types", "brackets", "blocks", "macro"],
)
def test_a_template_that_fails_is_named(template: str, cause: str) -> None:
    cluster = make_cluster(1)
    with pytest.raises(InventoryError, match=f"master-1: template {TEMPLATE}: .*{cause}"):
        render(cluster.members[0], cluster, template=template, trusted=None)


def test_a_broken_link_does_not_select_the_shipped_template(tmp_path: Path) -> None:
    (tmp_path / "templates").mkdir()
    (tmp_path / "templates" / TEMPLATE).symlink_to("moved")
    with pytest.raises(InventoryError, match=f"{TEMPLATE}: no such file"):
        templates(tmp_path)
