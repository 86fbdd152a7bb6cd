"""Lists where a user's script reads its options and where it works on clusters, in the order of a run.

Nothing is run. Every branch counts as taken, and calls are followed into the script's own functions and into the
modules beside it. A comment, an unused import or a function that nobody calls has no effect.
"""

import ast
import sys
from collections.abc import Iterable, Iterator
from typing import Literal, NamedTuple

from nornir_etcd.runbooks import catalogue
from nornir_etcd.runbooks.custom.files.names import MAIN, UNKNOWN, Function, Script, SourceFile

Kind = Literal["script", "parser", "argv", "command"]

_PARSERS = frozenset(
    {"absl.app.run", "cyclopts.App()", "docopt.docopt", "getopt.getopt", "getopt.gnu_getopt"}
    | {"typer.Typer()", "typer.run"}
)
_PARSER_METHODS = frozenset({"parse_args", "parse_intermixed_args"})
_PARSER_DECORATORS = frozenset({"click", "cloup", "rich_click"})
_LENIENT_METHODS = frozenset({"parse_known_args", "parse_known_intermixed_args"})
_LENIENT_PARSER = "fire.Fire"
"""Fire calls the function first, and complains about unknown options afterwards."""
_WITHOUT_PARSER = (sys.stdlib_module_names - {"os", "subprocess"}) | {"nornir", "nornir_etcd", UNKNOWN}
"""The packages that do not judge the options in a `sys.argv` that is passed to them."""


class ScriptCall(NamedTuple):
    """A place in a script that reads its options or works on clusters.

    Attributes:
        kind: `script` is the call of `nornir_etcd.cli.script`. `parser` is another parser that refuses unknown options.
            `argv` reads options, and may ignore unknown ones. `command` is a command, a runbook or a Nornir task.
        file: the file that has it.
        node: the expression.
    """

    kind: Kind
    file: SourceFile
    node: ast.expr


def calls_of(script: Script) -> list[ScriptCall]:
    """Return the places at which a script reads its options or works on clusters."""
    walk = _Walk(script)
    calls = list(walk.visit(script.main, script.main.tree))
    # A function that is only passed on, as in `retry(main)`, runs at an unknown time.
    while walk.mentioned and all(call.kind == "command" for call in calls):
        calls += walk.enter(*walk.mentioned.pop(0))
    return calls


def calls_on_import(script: Script) -> list[ScriptCall]:
    """Return the places at which importing a script would parse the command line or work on clusters."""
    return [call for call in _Walk(script).visit(script.main, script.main.tree) if call.kind != "argv"]


def own_name(origin: str) -> str:
    """Return `verify` for `nornir_etcd.verify` and `nornir_etcd.runbooks.verify`; empty for another package's name."""
    parts = origin.split(".")
    return parts[-1] if parts[0] == "nornir_etcd" and "()" not in origin.removesuffix("()") else ""


def is_runbook_decorator(file: SourceFile, decorator: ast.expr) -> bool:
    """Return whether a decorator is `@runbook`, with or without arguments."""
    return own_name(file.origin(decorator)).removesuffix("()") == "runbook"


class _Walk:
    """A walk through a script that enters each function and module once.

    Attributes:
        mentioned: the functions that the code so far names, whether it calls them or not.
    """

    def __init__(self, script: Script) -> None:
        self.mentioned: list[tuple[SourceFile, ast.AST]] = []
        self._script = script
        self._entered: set[ast.AST] = {script.main.tree}

    def enter(self, file: SourceFile, code: ast.AST) -> Iterator[ScriptCall]:
        """Yield the calls in a module, a function or the constructor of a class, unless it was entered before."""
        if code in self._entered:
            return
        self._entered.add(code)
        if isinstance(code, ast.ClassDef):
            for constructor in (method for method in file.methods["__init__"] if method in code.body):
                yield from self.enter(file, constructor)
        else:
            yield from self._visit_all(file, ast.iter_child_nodes(code))

    def visit(self, file: SourceFile, node: ast.AST) -> Iterator[ScriptCall]:
        """Yield the calls that running a statement or an expression makes."""
        match node:
            case ast.FunctionDef() | ast.AsyncFunctionDef():
                yield from self._visit_all(file, (*node.decorator_list, node.args))
            case ast.Lambda():
                self.mentioned.append((file, node))
            case ast.Import() | ast.ImportFrom():
                for imported in file.imported_files(node):
                    yield from self.enter(imported, imported.tree)
            case ast.If(ast.Compare(ast.Name("__name__"), [ast.Eq()])) if file.name != MAIN:
                yield from self._visit_all(file, node.orelse)
            case ast.Subscript(value, ast.Constant(0)) if file.origin(value) == "sys.argv":
                pass  # This is the name of the file.
            case ast.Name() | ast.Attribute() if file.origin(node) == "sys.argv":
                yield ScriptCall("argv", file, node)
            case _:
                yield from self._visit_all(file, ast.iter_child_nodes(node))
                if isinstance(node, ast.Call):
                    yield from self._call(file, node)
                elif isinstance(node, ast.Name | ast.Attribute):
                    self.mentioned += filter(None, [self._script.definition(file.origin(node))])

    def _visit_all(self, file: SourceFile, nodes: Iterable[ast.AST]) -> Iterator[ScriptCall]:
        for node in nodes:
            yield from self.visit(file, node)

    def _call(self, file: SourceFile, call: ast.Call) -> Iterator[ScriptCall]:
        origin = file.origin(call.func)
        if defined := self._script.definition(origin):
            kind = _kind_by_decorator(*defined)
            yield from [ScriptCall(kind, file, call)] if kind else self.enter(*defined)
        elif kind := _kind_by_name(origin, call) or self._kind_by_arguments(file, origin, call):
            yield ScriptCall(kind, file, call)
        elif isinstance(call.func, ast.Attribute) and self._may_be_own_object(origin):
            for other in list(filter(None, self._script.files.values())):
                for method in other.methods[call.func.attr]:
                    yield from self.enter(other, method)

    def _may_be_own_object(self, origin: str) -> bool:
        package = origin.partition(".")[0]
        return package.startswith(UNKNOWN) or self._script.file(package) is not None

    def _kind_by_arguments(self, file: SourceFile, origin: str, call: ast.Call) -> Kind | None:
        """Take code that cannot be read for a parser, if the script passes `sys.argv` or a slice of it to that code."""
        if (
            origin.partition(".")[0] in _WITHOUT_PARSER
            or origin.startswith("os.path.")
            or self._may_be_own_object(origin)
        ):
            return None
        parts = [part for argument in (*call.args, *call.keywords) for part in ast.walk(argument)]
        indexed = {
            part.value for part in parts if isinstance(part, ast.Subscript) and not isinstance(part.slice, ast.Slice)
        }
        whole = (part for part in parts if isinstance(part, ast.expr) and part not in indexed)
        return "parser" if any(file.origin(part) == "sys.argv" for part in whole) else None


def _kind_by_decorator(file: SourceFile, definition: Function | ast.ClassDef) -> Kind | None:
    for decorator in definition.decorator_list:
        if is_runbook_decorator(file, decorator):
            return "command"
        if file.origin(decorator).partition(".")[0] in _PARSER_DECORATORS:
            return "parser"
    return None


def _kind_by_name(origin: str, call: ast.Call) -> Kind | None:
    name = own_name(origin)
    method = origin.rpartition(".")[2]
    if name == "script":
        return "script"
    if name in {*catalogue.commands(), "adopt", "safe_to_stop"} or method == "get_connection":
        return "command"
    if method == "run" and (origin.startswith("nornir") or any(keyword.arg == "task" for keyword in call.keywords)):
        return "command"
    if call.args and isinstance(call.args[0], ast.List):  # As in `parse_args([])`, which ignores the command line.
        return None
    if origin in _PARSERS or method in _PARSER_METHODS:
        return "parser"
    return "argv" if origin == _LENIENT_PARSER or method in _LENIENT_METHODS else None
