"""Reads from the source of a running runbook what its calls alone cannot show.

Python does not tell a function that its caller is in a `finally` block, unless an exception is under way. But Ctrl-C
may come while none is. And the order of a plan's tasks must be known before the first of them changes a host.

If the source is not available, as with `python -c`, clean-up is recognised by the exception alone, and a wrong order is
refused when the runbook reaches it.
"""

import ast
import linecache
import sys
from collections.abc import Iterator
from functools import lru_cache
from inspect import currentframe
from itertools import takewhile
from traceback import walk_stack
from types import FrameType
from typing import NamedTuple

LOOP = "one_at_a_time"
"""What stands for the beginning of the loop over the members, among the tasks that a runbook names."""
_CALLER_OF_RUNBOOKS = f"{__package__}.sequence"


class Named(NamedTuple):
    """A call of `apply` or `one_at_a_time` in a user's code.

    Attributes:
        task: the argument of `apply`, or `LOOP`.
        is_in_turn: whether it is a member's `apply`, and not the plan's.
        place: the file and the line.
    """

    task: object
    is_in_turn: bool
    place: str


def users_frames() -> list[FrameType]:
    """Return the frames from the caller of this package up to the runbook's function."""
    frames = (frame for frame, _ in walk_stack(currentframe()))
    inner = takewhile(lambda frame: frame.f_globals.get("__name__") != _CALLER_OF_RUNBOOKS, frames)
    return [frame for frame in inner if frame.f_globals.get("__package__") != __package__]


def callers_place() -> str:
    """Return the file and the line of the user's code that has called this package; empty if there is none."""
    return next((_place(frame, frame.f_lineno) for frame in users_frames()), "")


def _place(frame: FrameType, line: int) -> str:
    return f"{frame.f_code.co_filename.rpartition('/')[2]} line {line}"


def is_clean_up(ending: type[BaseException]) -> bool:
    """Return whether the caller is in a `finally` block, leaves a `with` block, or handles the exception `ending`."""
    error = sys.exc_info()[1]
    return isinstance(error, ending) or any(map(_cleans_up, users_frames()))


def _cleans_up(frame: FrameType) -> bool:
    blocks = (node.finalbody for node in _nodes(frame) if isinstance(node, ast.Try) and node.finalbody)
    is_in_finally = any(block[0].lineno <= frame.f_lineno <= (block[-1].end_lineno or 0) for block in blocks)
    return is_in_finally or frame.f_code.co_name == "__exit__"


def _nodes(frame: FrameType) -> list[ast.AST]:
    """Return the nodes of the function that a frame runs; none if its source is not available."""
    code = frame.f_code
    return _function_nodes("".join(linecache.getlines(code.co_filename, frame.f_globals)), code.co_firstlineno)


@lru_cache(maxsize=64)
def _function_nodes(source: str, first_line: int) -> list[ast.AST]:
    try:
        functions = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.FunctionDef)]
    except SyntaxError, ValueError:  # The file has been edited since its import.
        return []
    matching = (node for node in functions if _first_line(node) == first_line)
    return [node for function in matching for node in ast.walk(function)]


def _first_line(function: ast.FunctionDef) -> int:
    return function.decorator_list[0].lineno if function.decorator_list else function.lineno


def calls_ahead() -> Iterator[Named]:
    """Yield what the caller's `plan = run.plan(...)` is followed by, as far as no condition can change its order."""
    for frame in users_frames()[:1]:
        for block in (getattr(node, "body", None) for node in _nodes(frame)):
            for index, statement in enumerate(block if isinstance(block, list) else ()):
                match statement:
                    case ast.Assign([ast.Name(plan)], ast.Call(ast.Attribute(_, "plan")) as call):
                        if call.lineno <= frame.f_lineno <= (call.end_lineno or 0):
                            yield from _calls_in(block[index + 1 :], frame, plan, "")  # type: ignore[index]  # a list


def _calls_in(block: list[ast.stmt], frame: FrameType, plan: str, member: str) -> Iterator[Named]:
    for statement in block:
        place = _place(frame, statement.lineno)
        match statement:
            case ast.Expr(ast.Call(ast.Attribute(ast.Name(name), "apply"), [argument])) if name in {plan, member}:
                if task := _global_value(argument, frame):
                    yield Named(task, name == member, place)
            case ast.For(ast.Name(target), ast.Call(ast.Attribute(ast.Name(name), "one_at_a_time"))) if name == plan:
                yield Named(LOOP, is_in_turn=False, place=place)
                yield from _calls_in(statement.body, frame, plan, target)
            case ast.With(body=body) | ast.Try(body=body):
                yield from _calls_in(body, frame, plan, member)
            case _ if any(_assigns(node, plan) for node in ast.walk(statement)):
                return


def _assigns(node: ast.AST, name: str) -> bool:
    return isinstance(node, ast.Name) and node.id == name and isinstance(node.ctx, ast.Store)


def _global_value(node: ast.expr, frame: FrameType) -> object:
    """Return what `pull_image` or `tasks.pull_image` refers to; None if only a run could show it."""
    match node:
        case ast.Name(name) if name not in (*frame.f_code.co_varnames, *frame.f_code.co_cellvars):
            return frame.f_globals.get(name)
        case ast.Attribute(module, name):
            return getattr(_global_value(module, frame), "__dict__", {}).get(name)
    return None
