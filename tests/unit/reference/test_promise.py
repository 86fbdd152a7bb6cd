"""Whatever the reference of 0.4.0 lists still exists, or has its upgrade step in the changelog.

test_pages.py shows that the reference lists what the code has. `python -m tests.unit.reference.test_promise` prints the
list in the form in which it is stored.
"""

import json
import re
from collections import defaultdict

from docs.generator import REFERENCE, ROOT
from tests.unit.reference.pages import sections
from tests.unit.releases import PROMISED

WITHOUT_NAMES = {"exit-codes", "limits", "releases", "values"}
BY_HEADING = {"commands", "python", "report", "tasks"}
"""On these pages, a name belongs to the command, function or class in its heading."""
WHOLE_ROWS = {"What is public", "Your own runbooks", "MemberState"}


def names_in(heading, text):
    """Yield the names of a section: in tables, in signatures, among the shared options, and with a module."""
    for first_cell, rest in re.findall(r"^\| (.*?) \| (.*)\n(?!\| ---)", f"{text}\n", re.MULTILINE):
        yield from re.findall(r"`([^`( ]+)[^`]*`", first_cell + rest if heading in WHOLE_ROWS else first_cell)
    for signature in re.findall(rf"```python\n{re.escape(heading)}\((.*?)```", text, re.DOTALL):
        yield from re.findall(r"(?:^|,\s+)(\w+)", signature.partition("->")[0])
    yield from re.findall(r"`(--[\w-]+)`", text.partition("[Shared options]")[2])
    yield from re.findall(r"── (\w+)", text)
    yield from re.findall(r"`(nornir_etcd\.[\w.]+)`", text)


def listed():
    """Return the names in today's reference, by page and heading."""
    names = defaultdict(set)
    for page in {path.stem for path in REFERENCE.glob("*.md")} - WITHOUT_NAMES:
        for heading, text in sections(page).items():
            if heading[0].islower():
                names[page].add(heading)
            names[f"{page}: {heading}" if page in BY_HEADING else page].update(names_in(heading, text))
    return {place: sorted(names[place]) for place in sorted(names) if names[place]}


def test_what_the_reference_listed_exists_or_has_its_upgrade_step():
    promised = json.loads((PROMISED / "reference.json").read_text(encoding="utf-8"))
    today = listed()
    later_releases, heading, _ = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8").partition("\n## 0.4.0")
    assert heading
    gone = [(place, name) for place, names in promised.items() for name in names if name not in today.get(place, ())]
    assert [(place, name) for place, name in gone if f"`{name}`" not in later_releases] == []


if __name__ == "__main__":
    rows = (f" {json.dumps(place)}: {json.dumps(names)}" for place, names in listed().items())
    print("{", ",\n".join(rows), "}", sep="\n")  # noqa: T201 - its result
