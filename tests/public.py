"""Lists what programs can use of this package. `python -m tests.public` prints the list for a release.

Store it as tests/data/releases/COMMIT/public.json. tests/unit/test_releases.py then holds every later version to it.
"""

from __future__ import annotations

import inspect
import json
import re
from importlib import import_module
from importlib.metadata import entry_points
from typing import TYPE_CHECKING, Any, get_args

import nbformat
from prometheus_client.parser import text_string_to_metric_families
from typer.main import get_command

import nornir_etcd
from nornir_etcd import exceptions, tasks
from nornir_etcd.cli.main import app
from nornir_etcd.engine.checks_list import GROUP as CHECKS_GROUP
from nornir_etcd.engine.checks_list import catalogue
from nornir_etcd.engine.command import Command
from nornir_etcd.lab.cli import app as lab
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.report import model, outputs
from nornir_etcd.report.events import Boundary, Event
from nornir_etcd.report.prometheus import to_prometheus
from nornir_etcd.report.usage import model as usage_model
from nornir_etcd.settings import Settings
from tests.signatures import arguments, attributes, fields, is_ours, methods, types_in_signature, types_of_attribute
from tests.unit.program import ROOT
from tests.unit.report import samples
from tests.unit.report.metrics import full
from tests.unit.report.usage import counted, objects, report_of

if TYPE_CHECKING:
    from collections.abc import Container, Iterator
    from pathlib import Path

IMPORT = r"^ *from (nornir_etcd[\w.]*) import ([\w, ]+)$"
NAMED = r"`(\w+)` in\s+`(nornir_etcd\.[\w.]+)`"


def commands(command: Any, name: str) -> Iterator[tuple[str, list[str]]]:
    """Yield each command with its options, also those that the help does not show."""
    yield name, sorted(option for one in command.params for option in (*one.opts, *one.secondary_opts))
    if hasattr(command, "commands"):
        context = command.make_context(name, [], resilient_parsing=True)
        for one in command.list_commands(context):
            yield from commands(command.get_command(context, one), f"{name} {one}")


def parameters(thing: Any) -> list[str]:
    """Return the names of a function's parameters, or of an object's attributes that this package defines."""
    if inspect.isfunction(thing):
        return sorted(inspect.signature(thing).parameters)
    return attributes(class_of(thing))


def class_of(thing: Any) -> type:
    """Return a class, or that of an object."""
    return thing if inspect.isclass(thing) else type(thing)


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


def offered() -> dict[str, Any]:
    """Return what is exported or documented, by its path. What a release has documented stays, if the page does not."""
    lists = [json.loads(path.read_text(encoding="utf-8")) for path in ROOT.glob("tests/data/releases/*/public.json")]
    earlier = [path for recorded in lists for path in recorded["documented"]["imports"]]
    exported = [f"{module.__name__}.{name}" for module in (nornir_etcd, tasks) for name in module.__all__]
    things = {path: value(path) for path in sorted({*exported, *documented(), *earlier})}
    return {path: thing for path, thing in things.items() if is_ours(thing)}


def calls() -> dict[str, list[str]]:
    """Return how each function, method and constructor that is offered can be called."""
    functions = {}
    for path, thing in offered().items():
        if inspect.isfunction(thing):
            functions[path] = thing
            continue
        functions |= {f"{path}.{name}": method for name, method in methods(class_of(thing)).items()}
        if inspect.isclass(thing) and is_ours(thing.__init__) and not fields(thing):
            functions[path] = thing.__init__
    return {path: arguments(function) for path, function in functions.items()}


def types(words: Container[str] | None) -> dict[str, list[str]]:
    """Return the attributes of the classes that are offered, and of those in the signatures of functions.

    Args:
        words: classes that are only reached through attributes are public as far as they are documented, so only these
            of their attributes are listed. None: all.
    """
    things = offered().values()
    # Release cbc0b46a lists `Command`, because its commands were annotated to return one.
    whole = {Cluster, Command, Member, *(class_of(thing) for thing in things if not inspect.isfunction(thing))}
    whole.update(kind for thing in things if inspect.isfunction(thing) for kind in types_in_signature(thing))
    reached = set(whole)
    waiting = list(whole)
    listed: dict[str, set[str]] = {}
    while waiting:
        kind = waiting.pop()
        names = [name for name in attributes(kind) if kind in whole or words is None or name in words]
        listed.setdefault(kind.__name__, set()).update(names)
        followed = [name for name in names if words is None or name in words]
        held = {other for name in followed for other in types_of_attribute(kind, name)} - reached
        reached |= held
        waiting += held
    return {name: sorted(listed[name]) for name in sorted(listed) if listed[name]}


def report_models() -> dict[str, list[str]]:
    """Return the attributes of everything that a report can contain."""
    modules = vars(model) | vars(usage_model)
    return {name: attributes(kind) for name, kind in modules.items() if fields(kind) and not name.startswith("_")}


def metrics() -> dict[str, list[str]]:
    """Return the labels of each metric."""
    usage = counted(objects("secrets/team/", 2, 10, revisions=2), live=True)
    text = to_prometheus(samples.report("verify", full())) + to_prometheus(report_of(usage))
    return {family.name: sorted(family.samples[0].labels) for family in text_string_to_metric_families(text)}


def public(words: Container[str] | None = None) -> dict[str, dict[str, list[str]]]:
    """Return everything that a program can use, by kind and name, with its parameters or fields.

    Args:
        words: see `types`.
    """
    errors = {name: one for name, one in vars(exceptions).items() if inspect.isclass(one)}
    plugins = {
        group: sorted(one.name for one in entry_points(group=group) if one.value.startswith("nornir_etcd."))
        for group in ("nornir.plugins.connections", "nornir.plugins.inventory")
    }
    return {
        "commands": dict(commands(get_command(app), "nornir-etcd"))
        | dict(commands(get_command(lab), "nornir-etcd lab")),
        "names": {name: parameters(getattr(nornir_etcd, name)) for name in nornir_etcd.__all__},
        "calls": calls(),
        "types": types(words),
        "tasks": {name: parameters(getattr(tasks, name)) for name in tasks.__all__},
        "errors": {name: sorted(base.__name__ for base in one.__mro__) for name, one in errors.items()},
        "variables": {"of an inventory": sorted(Settings.model_fields)},
        "events": {"fields": fields(Event), "kinds": list(get_args(Boundary))},
        "report": report_models(),
        "outputs": {"suffixes": sorted(outputs.RENDERERS)},
        "metrics": metrics(),
        "checks": {"codes": sorted(one.code for one in catalogue())},
        "plugins": plugins | {"groups for other packages": [CHECKS_GROUP, outputs.GROUP]},
        "documented": {"imports": documented()},
    }


def value(path: str) -> object:
    """Return what a program imports under this name."""
    module, _, name = path.rpartition(".")
    return getattr(import_module(module), name)


if __name__ == "__main__":
    reference = [(ROOT / f"docs/reference/{name}.md").read_text(encoding="utf-8") for name in ("python", "report")]
    code = " ".join(re.findall(r"`([^`\n]+)`", "\n".join(reference)))
    print(json.dumps(public(set(re.findall(r"\w+", code))), indent=1))  # noqa: T201 - its result
