"""The pages of docs/reference are those that the code generates."""

import pytest

from docs.generator import COMMAND, REFERENCE, ROOT, generated, markdown, page_modules

WRITTEN = {"values.md"}


@pytest.mark.parametrize("file_name", page_modules())
def test_a_committed_page_is_what_the_code_generates(file_name: str) -> None:
    path = REFERENCE / file_name
    committed = path.read_text(encoding="utf-8") if path.exists() else ""
    assert committed == generated(file_name), f"docs/reference/{file_name} is outdated: run `{COMMAND}`"
    assert str(ROOT) not in committed


def test_no_page_is_left_without_its_module() -> None:
    assert {path.name for path in REFERENCE.glob("*.md")} - WRITTEN == set(page_modules())


def test_a_cell_cannot_end_its_row_or_become_html() -> None:
    text = markdown.table(["a", "b"], [["x | <y> *z*\nnext", "`int | None` and `<KEY>*`"]])
    assert text.splitlines()[2] == r"| x \| &lt;y> \*z\* next | `int` \| `None` and `<KEY>*` |"


def test_a_row_with_too_few_cells_is_refused() -> None:
    with pytest.raises(ValueError, match="does not have the columns"):
        markdown.table(["a", "b"], [["x"]])
