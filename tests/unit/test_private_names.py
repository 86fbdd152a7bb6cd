"""A dependency whose private names the source uses has an upper bound in pyproject.toml.

A private name starts with an underscore. These tests find it in an import, in a subclass of a dependency's class, after
a dot, and as text in `getattr`, `hasattr` or `setattr`. They do not find a name that is only undocumented, or computed.
"""

import ast
import json
import sys
import tomllib
from collections.abc import Iterator
from importlib import import_module
from importlib.metadata import packages_distributions
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.unit.program import ROOT

OWNERS = {
    "_client": "distributed",
    "_consume_next_event": "grpc",
    "_exit": "os",
    "_futures": "distributed",
    "_max_workers": "concurrent",
    "_mp_context": "concurrent",
    "_send_user_message": "paramiko",
    "_state": "grpc",
    **dict.fromkeys(("_asdict", "_field_defaults", "_fields", "_replace"), "collections"),
}
"""The module that defines each private attribute of other objects than `self`. The source does not show their types."""
UNKNOWN = "unknown"
NO_DEPENDENCIES = {*sys.stdlib_module_names, "nornir_etcd"}


def is_private(name: str) -> bool:
    """Names such as `__doc__` and IPython's `_repr_html_` are protocols."""
    return name.startswith("_") and not name.endswith("_")


def is_own(node: ast.expr) -> bool:
    return ast.unparse(node) in {"self", "cls", "super()"}


def attribute_of(node: ast.AST) -> tuple[ast.expr, str] | None:
    """Return object and name if the node accesses a private attribute."""
    match node:
        case ast.Attribute(value=value, attr=name) if is_private(name):
            return value, name
        case ast.Call(
            func=ast.Name(id="getattr" | "hasattr" | "setattr"), args=[value, ast.Constant(value=str(name)), *_]
        ) if is_private(name):
            return value, name
    return None


def imports_in(nodes: list[ast.AST]) -> Iterator[tuple[str, str]]:
    """Yield the local and the full name of everything that is imported from a dependency."""
    for node in nodes:
        if isinstance(node, ast.Import | ast.ImportFrom):
            prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
            for alias in node.names:
                if (prefix + alias.name).partition(".")[0] not in NO_DEPENDENCIES:
                    yield alias.asname or alias.name, prefix + alias.name


def inherited_names(subclass: ast.ClassDef, imports: dict[str, str]) -> Iterator[tuple[str, str]]:
    """Yield module and name of the private names that a class overrides or uses in a dependency's class."""
    nodes = list(ast.walk(subclass))
    attributes = [node for node in nodes if isinstance(node, ast.Attribute) and is_own(node.value)]
    defined = {node.name for node in subclass.body if isinstance(node, ast.FunctionDef)}
    defined |= {node.attr for node in attributes if isinstance(node.ctx, ast.Store)}
    used = {node.attr for node in attributes}
    for base in subclass.bases:
        first, dot, rest = ast.unparse(base).partition("[")[0].partition(".")
        if first in imports:
            module, _, class_name = f"{imports[first]}{dot}{rest}".rpartition(".")
            parent = getattr(import_module(module), class_name)
            for name in filter(is_private, defined | used):
                if hasattr(parent, name) or name not in defined:
                    yield module, name


def private_names(source: str) -> set[tuple[str, str]]:
    """Return the top-level module and the name of each private name of a dependency."""
    nodes = list(ast.walk(ast.parse(source)))
    imports = dict(imports_in(nodes))
    names = {(full, part) for full in imports.values() for part in full.split(".") if is_private(part)}
    for node in nodes:
        if isinstance(node, ast.ClassDef):
            names.update(inherited_names(node, imports))
        elif (attribute := attribute_of(node)) and not is_own(attribute[0]):
            names.add((OWNERS.get(attribute[1], UNKNOWN), attribute[1]))
    return {(top, name) for module, name in names if (top := module.partition(".")[0]) not in NO_DEPENDENCIES}


def source_of(path: Path) -> str:
    text = path.read_text(encoding="utf-8")
    if path.suffix == ".py":
        return text
    return "\n".join("".join(cell["source"]) for cell in json.loads(text)["cells"] if cell["cell_type"] == "code")


def uses() -> list[tuple[str, str, str]]:
    """Return file, module and name of each private name in what is shipped."""
    patterns = ("nornir_etcd/**/*.py", "runbooks/*.py", "notebooks/*.ipynb", "hatch_build.py")
    paths = [path for pattern in patterns for path in ROOT.glob(pattern)]
    return sorted((str(path.relative_to(ROOT)), *use) for path in paths for use in private_names(source_of(path)))


def bounded_packages() -> set[str]:
    """Return the packages that have an upper bound in every list that names them."""
    pyproject = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    lists = (
        pyproject["build-system"]["requires"],
        pyproject["project"]["dependencies"],
        *pyproject["project"]["optional-dependencies"].values(),
        *pyproject["dependency-groups"].values(),
    )
    bounded = set()
    unbounded = set()
    for requirement in (Requirement(line) for lines in lists for line in lines):
        has_bound = any(clause.operator in {"<", "<=", "==", "~="} for clause in requirement.specifier)
        (bounded if has_bound else unbounded).add(canonicalize_name(requirement.name))
    return bounded - unbounded


@pytest.mark.costly
def test_dependency_with_private_names_in_use_has_an_upper_bound() -> None:
    bounded = bounded_packages()
    packages = packages_distributions()
    problems = []
    for path, module, name in uses():
        if module == UNKNOWN:
            problems.append(f"{path}: cannot tell whose name {name} is; add it to OWNERS, or use a public name")
        elif not bounded & set(map(canonicalize_name, packages[module])):
            problems.append(f"{path}: {name} is private in {module}; use a public name, or bound it in pyproject.toml")
    assert problems == []


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("from rich._loop import loop_last", {("rich", "_loop")}),
        ("from rich.console import _is_jupyter as is_jupyter", {("rich", "_is_jupyter")}),
        ("import grpc._channel", {("grpc", "_channel")}),
        ("import paramiko\nclass A(paramiko.Transport):\n def _log(self): ...", {("paramiko", "_log")}),
        ("from rich.table import Table\nclass A(Table):\n def f(self): self._expand", {("rich", "_expand")}),
        ("from rich.table import Table\nclass A(Table):\n def _own(self): self._own()", set()),
        ("executor._client", {("distributed", "_client")}),
        ("getattr(channel, '_hidden', None)", {(UNKNOWN, "_hidden")}),
        ("import _thread\nos._exit(row._replace().__doc__)", set()),
    ],
)
def test_private_names_are_found_in_each_form(source: str, expected: set[tuple[str, str]]) -> None:
    assert private_names(source) == expected
