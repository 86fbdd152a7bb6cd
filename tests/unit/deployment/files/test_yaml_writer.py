"""The one writer of YAML. tests/contract/test_yaml_kubectl.py gives its output to go-yaml."""

import re
from collections.abc import Callable

import pytest
import yaml
from ruamel.yaml import YAML

from nornir_etcd.util import yaml_writer
from tests.unit.deployment.files.yaml_samples import sample
from tests.unit.program import ROOT

READABLE = """\
host: 10.0.0.1
"n": "08"
containers:
- command:
  - --url=https://a:1,https://b:1
  memory: 100Mi
  script: |
    if true; then

      echo "naïve: yes"
    fi
status: {}
"""


@pytest.mark.parametrize("write", [yaml_writer.document, yaml_writer.inline])
@pytest.mark.parametrize("read", [yaml.safe_load, YAML(typ="safe", pure=True).load], ids=["1.1", "1.2"])
def test_both_versions_read_what_was_written(write: Callable[[object], str], read: Callable[[str], object]) -> None:
    content = sample(1, 100)
    assert read(write(content)) == content


def test_ordinary_values_have_no_quotes_and_lines_stay_lines() -> None:
    assert yaml_writer.document(yaml.safe_load(READABLE)) == READABLE


def test_the_filter_of_templates_writes_what_deployed_members_have() -> None:
    values = ["/a", 1, True, 'é"\x85', ["a", 1], {"a": None}]
    expected = ['"/a"', '"1"', '"True"', r'"é\"\u0085"', '["a", 1]', '{"a": null}']
    assert [yaml_writer.quoted(value) for value in values] == expected


def test_no_other_module_writes_with_ruamel() -> None:
    """Ruff cannot ban a method."""
    sources = {path.name: path.read_text(encoding="utf-8") for path in (ROOT / "nornir_etcd").rglob("*.py")}
    call = r"(?<!json)\.(dump|serialize|emit)(_all)?\("
    assert [name for name, text in sources.items() if "ruamel" in text and re.search(call, text)] == ["yaml_writer.py"]
