"""Lists the types that the public signatures of a source tree name, each by the path from which programs import it.

`python -m tests.public_types TREE COMMIT` prints the list for a release, whose sources are in the folder TREE. Store it
as tests/data/releases/COMMIT/types.json. The sources are only parsed, so the tree needs none of its dependencies.
"""

from __future__ import annotations

import ast
import json
import sys
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

PACKAGE = "nornir_etcd"
RELEASES = Path(__file__).parent / "data" / "releases"
CALLED = ("__init__", "__call__", "__iter__", "__enter__")
"""Methods that programs use without naming them."""


class Definition(NamedTuple):
    """A class, a function or an assignment at the top of a module."""

    module: str
    name: str
    node: ast.stmt

    @property
    def path(self) -> str:
        return f"{self.module}.{self.name}"


@cache
def statements(tree: Path, module: str) -> dict[str, ast.stmt]:
    """Return the statement that binds each name of a module, also under `if TYPE_CHECKING`. Empty: no module."""
    base = tree.joinpath(*module.split("."))
    files = [path for path in (base.with_suffix(".py"), base / "__init__.py") if path.is_file()]
    body = ast.parse(files[0].read_text(encoding="utf-8")).body if files else []
    bound: dict[str, ast.stmt] = {}
    for node in [inner for outer in body for inner in (outer.body if isinstance(outer, ast.If) else [outer])]:
        if isinstance(node, ast.ClassDef | ast.FunctionDef):
            bound[node.name] = node
        elif isinstance(node, ast.ImportFrom) and str(node.module).startswith(PACKAGE):
            bound |= {alias.asname or alias.name: node for alias in node.names}
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            bound[ast.unparse(node.targets[0] if isinstance(node, ast.Assign) else node.target)] = node
    return bound


def definition(tree: Path, module: str, name: str) -> Definition | None:
    """Return where a name of a module is defined, such as `Login` or `session.Login`; None if not in this package."""
    first, _, rest = name.partition(".")
    node = statements(tree, module).get(first)
    if not isinstance(node, ast.ImportFrom):
        return Definition(module, first, node) if node else None
    imported = next(alias.name for alias in node.names if (alias.asname or alias.name) == first)
    if rest and statements(tree, f"{node.module}.{imported}"):
        return definition(tree, f"{node.module}.{imported}", rest)
    return None if node.module == module else definition(tree, str(node.module), imported)


def names_in(annotation: ast.expr | None) -> Iterator[str]:
    """Yield the names in an annotation, without the values of a `Literal` and the notes of an `Annotated`."""
    if isinstance(annotation, ast.Name | ast.Attribute):
        yield ast.unparse(annotation)
    elif isinstance(annotation, ast.Constant) and isinstance(annotation.value, str):
        yield from names_in(ast.parse(annotation.value, mode="eval").body)
    elif isinstance(annotation, ast.Call):  # an object, such as `check`, or the bound of a TypeVar
        yield from names_in(annotation.func)
        yield from (name for word in annotation.keywords if word.arg == "bound" for name in names_in(word.value))
    elif isinstance(annotation, ast.Subscript) and ast.unparse(annotation.value) == "Annotated":
        yield from names_in(annotation.slice.elts[0])  # type: ignore[attr-defined]  # it has a type and notes
    elif annotation and not ast.unparse(annotation).startswith("Literal["):
        parts = [part for part in ast.iter_child_nodes(annotation) if isinstance(part, ast.expr)]
        yield from (name for part in parts for name in names_in(part))


def annotations_of(node: ast.stmt) -> Iterator[ast.expr | None]:
    """Yield what a function takes and returns, what a class inherits and offers, or what an alias stands for."""
    if isinstance(node, ast.FunctionDef):
        yield from (argument.annotation for argument in ast.walk(node.args) if isinstance(argument, ast.arg))
        yield node.returns
    elif isinstance(node, ast.ClassDef):
        yield from node.bases
        for part in node.body:
            if isinstance(part, ast.FunctionDef) and (part.name in CALLED or not part.name.startswith("_")):
                yield from annotations_of(part)
            elif isinstance(part, ast.AnnAssign) and not ast.unparse(part.target).startswith("_"):
                yield part.annotation
    elif isinstance(node, ast.AnnAssign):
        yield node.value if ast.unparse(node.annotation) == "TypeAlias" else node.annotation
    elif isinstance(node, ast.Assign):
        yield node.value


def named_by(tree: Path, source: Definition) -> list[Definition]:
    """Return the types of this package that a definition names itself."""
    names = [name for annotation in annotations_of(source.node) for name in names_in(annotation)]
    definitions = filter(None, (definition(tree, source.module, name) for name in names))
    return [named for named in definitions if not isinstance(named.node, ast.FunctionDef)]


def is_type(source: Definition) -> bool:
    """Return whether it is a class or an alias with a public name. Nobody imports a TypeVar to call a function."""
    is_variable = isinstance(source.node, ast.Assign) and ast.unparse(source.node.value).startswith("TypeVar(")
    is_named_so = source.name[0].isupper() and not source.name.isupper()
    is_importable = source.node.col_offset == 0  # an indented one stands under `if TYPE_CHECKING`
    return is_named_so and is_importable and not is_variable and not isinstance(source.node, ast.FunctionDef)


def offered(tree: Path, documented: Iterable[str]) -> list[Definition]:
    """Return what a tree exports or documents, and its errors."""
    paths = [*documented, *(f"{PACKAGE}.exceptions.{name}" for name in statements(tree, f"{PACKAGE}.exceptions"))]
    for module in (PACKAGE, f"{PACKAGE}.tasks"):
        exported: ast.Assign = statements(tree, module)["__all__"]  # type: ignore[assignment]  # it has no annotation
        paths += [f"{module}.{name}" for name in ast.literal_eval(exported.value)]
    return list(filter(None, (definition(tree, *path.rsplit(".", 1)) for path in paths)))


def parameters(tree: Path, source: Definition) -> list[str]:
    """Return the arguments that create an object of a class, in their order. Inherited fields come first."""
    if not isinstance(source.node, ast.ClassDef):
        return []
    for part in source.node.body:
        if isinstance(part, ast.FunctionDef) and part.name == "__init__":
            return [argument.arg for argument in (*part.args.args[1:], *part.args.kwonlyargs)]
    bases = filter(None, (definition(tree, source.module, ast.unparse(base)) for base in source.node.bases))
    inherited = [name for base in bases for name in parameters(tree, base)]
    own = [ast.unparse(part.target) for part in source.node.body if isinstance(part, ast.AnnAssign)]
    return list(dict.fromkeys([*inherited, *own]))


def public_types(tree: Path, documented: Iterable[str]) -> dict[str, list[str]]:
    """Return the path of each type that a program can meet, through any number of fields and methods.

    Each has the arguments that create it, if a function that is offered takes such an object as an argument.
    """
    waiting = offered(tree, documented)
    functions = [source for source in waiting if isinstance(source.node, ast.FunctionDef)]
    passed = {named.path for function in functions for named in _taken_by(tree, function)}
    reached = {source.path: source for source in waiting}
    while waiting:
        new = {named.path: named for named in named_by(tree, waiting.pop()) if named.path not in reached}
        reached |= new
        waiting += new.values()
    types = sorted(path for path, source in reached.items() if is_type(source))
    return {path: parameters(tree, reached[path]) if path in passed else [] for path in types}


def _taken_by(tree: Path, function: Definition) -> list[Definition]:
    without_result = ast.FunctionDef(**vars(function.node) | {"returns": None})
    return named_by(tree, function._replace(node=without_result))


if __name__ == "__main__":
    recorded = json.loads((RELEASES / sys.argv[2] / "public.json").read_text(encoding="utf-8"))
    print(json.dumps(public_types(Path(sys.argv[1]), recorded["documented"]["imports"]), indent=1))  # noqa: T201 - its result
