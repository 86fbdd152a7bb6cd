"""Finds what the names in a user's script refer to, from its syntax tree and those of the modules beside it."""

import ast
import builtins
import sys
from collections import defaultdict
from contextlib import suppress
from pathlib import Path

Function = ast.FunctionDef | ast.AsyncFunctionDef
MAIN = "__main__"
UNKNOWN = "?"
"""The origin of a value that only a run could show, such as a function's parameter."""


class SourceFile:
    """A file of a script. Scopes are ignored: a name means the same in the whole file.

    Attributes:
        name: the module's name.
        tree: its syntax tree.
        path: its file.
        definitions: its functions and classes by name, without methods.
        methods: the methods of its classes by name.
    """

    def __init__(self, script: Script, name: str, tree: ast.Module, path: Path) -> None:
        self.name = name
        self.tree = tree
        self.path = path
        self.definitions: dict[str, Function | ast.ClassDef] = {}
        self.methods: dict[str, list[Function]] = defaultdict(list)
        self._script = script
        self._imports: dict[str, str] = {}
        self._star_imports: list[str] = []
        self._values: dict[str, ast.expr] = {}
        self._variables: set[str] = set()
        for parent in ast.walk(tree):
            for node in ast.iter_child_nodes(parent):
                self._note_binding(node, parent)

    def _note_binding(self, node: ast.AST, parent: ast.AST) -> None:
        match node:
            case ast.FunctionDef() | ast.AsyncFunctionDef() if isinstance(parent, ast.ClassDef):
                self.methods[node.name].append(node)
            case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
                self.definitions.setdefault(node.name, node)
            case ast.Import():
                for alias in node.names:
                    package = alias.name.partition(".")[0]
                    self._imports[alias.asname or package] = alias.name if alias.asname else package
            case ast.ImportFrom(names=[ast.alias(name="*")]):
                self._star_imports.append(self._module_of(node))
            case ast.ImportFrom():
                self._imports |= {
                    alias.asname or alias.name: f"{self._module_of(node)}.{alias.name}" for alias in node.names
                }
            case ast.Assign(targets=[ast.Name(name)], value=value) | ast.AnnAssign(ast.Name(name), _, value) if value:
                self._values.setdefault(name, value)
            case ast.arg(name) | ast.Name(name, ast.Store()):
                self._variables.add(name)

    def _module_of(self, node: ast.ImportFrom) -> str:
        parts = self.name.split(".") + (["__init__"] if self.path.stem == "__init__" else [])
        package = parts[: -node.level] if node.level else []
        return ".".join(filter(None, (*package, node.module)))

    def imported_files(self, node: ast.Import | ast.ImportFrom) -> list[SourceFile]:
        """Return the modules beside the script that an import statement loads."""
        names = [alias.name for alias in node.names]
        if isinstance(node, ast.ImportFrom):
            module = self._module_of(node)
            names = [module, *(f"{module}.{name}" for name in names)]
        return list(filter(None, map(self._script.file, names)))

    def imports(self, module: str) -> bool:
        """Return whether the file imports a module, or something from it."""
        return any(name.startswith(module) for name in (*self._imports.values(), *self._star_imports))

    def origin(self, node: ast.expr, followed: frozenset[str] = frozenset()) -> str:
        """Return the full name of what an expression refers to, such as `nornir_etcd.deploy` or `typer.Typer()`.

        Args:
            node: the expression.
            followed: the names that have led here. A name may be defined by itself, as in `nr = nr.filter()`.
        """
        match node:
            case ast.Name(name):
                return self._origin_of_name(name, followed)
            case ast.Attribute(value, name):
                return self._origin_of_attribute(self.origin(value, followed), name, followed)
            case ast.Call(function, arguments):
                called = self.origin(function, followed)
                is_partial = called == "functools.partial" and arguments
                return self.origin(arguments[0], followed) if is_partial else f"{called}()"
        return UNKNOWN

    def _origin_of_attribute(self, owner: str, name: str, followed: frozenset[str]) -> str:
        module = self._script.file(owner)
        if module is None or self._script.file(f"{owner}.{name}"):
            return f"{owner}.{name}"
        return module.origin(ast.Name(name), followed)

    def _origin_of_name(self, name: str, followed: frozenset[str]) -> str:
        full_name = f"{self.name}.{name}"
        if name in self.definitions:
            return full_name
        if full_name in followed:
            return UNKNOWN
        followed |= {full_name}
        if name in self._imports:
            module, _, attribute = self._imports[name].rpartition(".")
            return self._origin_of_attribute(module, attribute, followed) if module else attribute
        if name in self._values:
            return self.origin(self._values[name], followed)
        if name in self._variables or hasattr(builtins, name):
            return UNKNOWN
        origins = [self._origin_of_attribute(module, name, followed) for module in self._star_imports]
        return min(
            origins, key=lambda origin: origin in {UNKNOWN, f"nornir_etcd.{name}"}, default=f"nornir_etcd.{name}"
        )


class Script:
    """A script, and the modules beside it, which are read when they are needed. Nothing is imported.

    With a `name`, the script is read as it would be imported, and not as it would be run.

    Attributes:
        main: the script's own file.
        files: the files that have been looked for, by the name of their module. A missing one is None.
    """

    def __init__(self, tree: ast.Module, path: Path, name: str = MAIN) -> None:
        self._folder = path.resolve().parent
        self.main = SourceFile(self, name, tree, path)
        self.files: dict[str, SourceFile | None] = {name: self.main}

    def file(self, module: str) -> SourceFile | None:
        """Return the file of a module; None if it is not beside the script, or cannot be read."""
        if module not in self.files:
            self.files[module] = self._read(module)
        return self.files[module]

    def helpers(self) -> list[SourceFile]:
        """Return the modules beside the script that it imports anywhere, directly or through each other."""
        found = [self.main]
        for file in found:
            imports = (node for node in ast.walk(file.tree) if isinstance(node, ast.Import | ast.ImportFrom))
            imported = dict.fromkeys(other for node in imports for other in file.imported_files(node))
            found += [other for other in imported if other not in found]
        return found[1:]

    def definition(self, origin: str) -> tuple[SourceFile, Function | ast.ClassDef] | None:
        """Return the function or class of this full name with its file; None if the script does not define it."""
        module, _, name = origin.rpartition(".")
        file = self.file(module)
        return (file, file.definitions[name]) if file and name in file.definitions else None

    def _read(self, module: str) -> SourceFile | None:
        parts = module.split(".")
        loaded = sys.modules.get(parts[0])
        is_foreign = loaded and not Path(getattr(loaded, "__file__", None) or "/").is_relative_to(self._folder)
        if is_foreign or not all(part.isidentifier() for part in parts):
            return None
        stem = self._folder.joinpath(*parts)
        for path in (stem / "__init__.py", stem.with_suffix(".py")):
            with suppress(OSError, SyntaxError, ValueError):
                return SourceFile(self, module, ast.parse(path.read_bytes()), path)
        return None
