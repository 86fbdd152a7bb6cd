"""These helpers read the code examples of the manual, so that tests can run them."""

from __future__ import annotations

import re
from pathlib import Path

from tests.unit.program import ROOT

REBOOT_PAGE = (Path(__file__).parents[2] / "docs/how-to/reboot.md").read_text(encoding="utf-8")
PYTHON_PAGES = "\n".join(
    (ROOT / "docs" / "python" / name).read_text(encoding="utf-8")
    for name in ("scripts.md", "tasks.md", "extend.md", "notebooks.md")
)
EXAMPLES = dict(
    re.findall(r"^## ([^\n]+)\n(?:(?!^## ).)*?^```python\n(.*?)^```", PYTHON_PAGES, re.DOTALL | re.MULTILINE)
)


def reboot_example(heading: str, number: int = 0) -> str:
    return re.findall(r"(?s)```\w+\n(.*?)```", REBOOT_PAGE.partition(f"## {heading}\n")[2])[number]
