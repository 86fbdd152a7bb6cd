"""The purpose of a script ends a sentence in its errors ("failed to ..."), so it must begin with a verb."""

from __future__ import annotations

import ast
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

import nornir_etcd
from nornir_etcd.ssh.result import CompletedScript, script_error
from tests.mentions import Mentions

if TYPE_CHECKING:
    from collections.abc import Iterator

PACKAGE = Path(nornir_etcd.__file__).parent
VERBS = (
    "access|ask|check|connect|copy|defragment|divert|find|finish|inspect|list|load|lock|look|move|pull|read|reboot|"
    "record|rehearse|remove|replay|restart|restore|run|start|stop|test-restore|try|upload|watch|write"
)


def purposes() -> Iterator[tuple[str, str]]:
    """Yield the beginning of each text that is passed or stored as `purpose`, with its file."""
    for path in sorted(PACKAGE.rglob("*.py")):
        source = path.read_text(encoding="utf-8")
        if "nornir_etcd.ssh" not in source or "purpose" not in source.lower():
            continue
        for node in ast.walk(ast.parse(source)):
            if isinstance(node, ast.keyword):
                name = node.arg or ""
            elif isinstance(node, ast.Assign):
                name = ast.unparse(node.targets[0])
            else:
                continue
            text = node.value.values[0] if isinstance(node.value, ast.JoinedStr) else node.value
            if name.strip("_").lower() == "purpose" and isinstance(text, ast.Constant):
                yield path.name, str(text.value)


@pytest.mark.costly
def test_every_purpose_begins_with_a_verb() -> None:
    texts = list(purposes())
    assert len(texts) > 40
    assert [(file, text) for file, text in texts if text.split()[0] not in VERBS.split("|")] == []


def test_a_failed_script_is_one_sentence() -> None:
    error = script_error(CompletedScript(5, b"", b"no runtime\n", 0.1), "node-1", "list the images")
    assert str(error) == Mentions("node-1:", "list the images", "status 5", "no runtime", lines=1)
