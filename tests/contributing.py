"""The examples of CONTRIBUTING.md."""

from __future__ import annotations

import re
import textwrap

from tests.unit.program import ROOT

TEXT = (ROOT / "CONTRIBUTING.md").read_text(encoding="utf-8")


def examples(title: str) -> list[str]:
    """Return the blocks of Python in a section."""
    section = TEXT.partition(f"\n## {title}\n")[2].partition("\n## ")[0]
    return [textwrap.dedent(block) for block in re.findall(r"```python\n(.*?) *```", section, re.DOTALL)]
