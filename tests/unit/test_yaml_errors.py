"""A mistake in YAML is one line with its position and the parser's whole sentence, and without the file's values."""

import warnings
from collections.abc import Callable

import pytest

from nornir_etcd.deployment.files.config_file import config_flags
from nornir_etcd.deployment.files.pod import parse_pod
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.util import yaml_document, yaml_text
from tests.mentions import Mentions


def load(text: str) -> object:
    return yaml_document.load(text.encode(), "hosts.yaml")


@pytest.mark.parametrize(
    ("text", "facts"),
    [
        ("a: s3cret\nb\nc: 2", ["line 3, column 1", "while scanning a simple key", "line 2, column 1", "expected ':'"]),
        ("a: 1\n---\nb: s3cret", ["line 2, column 1", "expected a single document", "but found another document"]),
        ("a:\n  b: s3cret\n c: 2", ["line 3, column 2", "while parsing a block mapping", "expected <block end>"]),
        ("a: >\n \n    \n  s3cret\n", ["line 4, column 3", "more indented follow up line"]),
        ("a: s3cret\na: s3cret", ["line 2, column 1", 'duplicate key "a"']),
        ("a: *s3cret", ["line 1, column 4", "undefined alias", "in quotes"]),
        ("a: !s3cret", ["line 1, column 4", "tag", "in quotes"]),
        ("a: !s3cret!x y", ["line 1, column 4", "tag handle", "in quotes"]),
        ("a: !!int s3cret", ["line 1, column 4", "expected a number"]),
        ("a: !!timestamp s3cret", ["line 1, column 4", "timestamp"]),
    ],
)
def test_a_mistake_has_its_position_and_the_whole_sentence(text: str, facts: list[str]) -> None:
    with pytest.raises(InventoryError) as caught:
        load(text)
    assert str(caught.value) == Mentions("hosts.yaml", *facts, without=["s3cret", "None"], lines=1)


@pytest.mark.parametrize("parse", [load, config_flags, parse_pod, yaml_text.compose])
def test_every_reader_names_where_an_open_quote_begins(parse: Callable[[str], object]) -> None:
    with pytest.raises((InventoryError, ValueError)) as caught:
        parse('a: 1\nb: "s3cret\nc: 2\n')
    facts = ["line 4, column 1", "while scanning a quoted scalar", "line 2, column 4", "end of stream"]
    assert str(caught.value) == Mentions(*facts, without=["s3cret"], lines=1)


@pytest.mark.parametrize("parse", [load, config_flags, parse_pod, yaml_text.compose])
def test_every_reader_refuses_what_is_too_deep_for_the_stack(parse: Callable[[str], object]) -> None:
    with pytest.raises((InventoryError, ValueError), match="nested too deeply"):
        parse(f"kind: Pod\nspec:\n  a:\n  {'- ' * 600}b")


def test_an_anchor_that_is_used_again_prints_no_line_of_the_file() -> None:
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        assert load("a: &password one\nb: &password two") == {"a": "one", "b": "two"}
