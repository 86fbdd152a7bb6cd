"""Finds what the code and the manual offer to programs, to compare it with the reference."""

from __future__ import annotations

import ast
import inspect
import re
from itertools import chain
from typing import TYPE_CHECKING, Any

import nbformat
from prometheus_client.parser import text_string_to_metric_families

from nornir_etcd.report.prometheus import to_prometheus
from tests.unit.program import ROOT
from tests.unit.report import samples
from tests.unit.report.metrics import full
from tests.unit.report.usage import counted, objects, report_of

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

IMPORT = r"^ *from (nornir_etcd[\w.]*) import ([\w, ]+)$"
NAMED = r"`(\w+)` in\s+`(nornir_etcd\.[\w.]+)`"


def commands(command: Any, name: str) -> Iterator[tuple[str, list[str]]]:
    """Yield each command with its options."""
    yield name, sorted(option for one in command.params for option in (*one.opts, *one.secondary_opts))
    if hasattr(command, "commands"):
        context = command.make_context(name, [], resilient_parsing=True)
        for one in command.list_commands(context):
            yield from commands(command.get_command(context, one), f"{name} {one}")


def pages() -> str:
    """Return the text of the documentation."""
    paths = (ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md")))
    return "\n".join(path.read_text(encoding="utf-8") for path in paths)


def sources(folder: Path) -> Iterator[str]:
    """Yield the text of each script in a workspace, and of the cells of each notebook."""
    yield from (path.read_text(encoding="utf-8") for path in folder.glob("runbooks/*.py"))
    for path in folder.glob("notebooks/*.ipynb"):
        notebook = nbformat.read(path, as_version=4)  # type: ignore[no-untyped-call] # nbformat's own
        yield "\n".join(cell.source for cell in notebook.cells if cell.cell_type == "code")


def documented() -> list[str]:
    """Return what the pages import or name with its module, and what the files of `init` import."""
    text = "\n".join((pages(), *sources(ROOT)))
    imports = re.findall(IMPORT, text, re.MULTILINE)
    imports += [(module, name) for name, module in re.findall(NAMED, text)]
    return sorted({f"{module}.{name.strip()}" for module, names in imports for name in names.split(",")})


def metrics() -> dict[str, list[str]]:
    """Return the labels of each metric."""
    usage = counted(objects("secrets/team/", 2, 10, revisions=2), live=True)
    text = to_prometheus(samples.report("verify", full())) + to_prometheus(report_of(usage))
    return {family.name: sorted(family.samples[0].labels) for family in text_string_to_metric_families(text)}


def is_ours(thing: Any) -> bool:
    """Return whether this package defines a function or class."""
    return str(getattr(thing, "__module__", "")).startswith("nornir_etcd")


def fields(kind: Any) -> list[str]:
    """Return the fields of a model or dataclass."""
    return list(getattr(kind, "model_fields", getattr(kind, "__dataclass_fields__", ())))


def attributes(kind: type) -> list[str]:
    """Return the public attributes that this package gives a class and its objects."""
    bases = [base for base in kind.__mro__ if is_ours(base)]
    names = chain(fields(kind), *map(vars, bases), *map(_set_by_init, bases))
    return sorted({name for name in names if not name.startswith(("_", "model_"))})


def _set_by_init(kind: type) -> list[str]:
    if "__init__" not in vars(kind) or fields(kind):
        return []
    nodes = ast.walk(ast.parse(inspect.getsource(kind)))
    stored = [node for node in nodes if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store)]
    return [node.attr for node in stored if ast.unparse(node.value) == "self"]
