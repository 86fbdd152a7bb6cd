"""No argument of a command is lost, and every command has the inputs that its functions require."""

import inspect
import re
from collections.abc import Iterator
from functools import cache, partial
from importlib import import_module
from types import CodeType, FunctionType, ModuleType
from typing import Any

import pytest

from nornir_etcd.engine.options import Confirmations, FindingFilter, FleetOptions, RunOptions
from nornir_etcd.plan.data.disks import Recovery
from nornir_etcd.plan.desired import DesiredState, Renewal
from nornir_etcd.runbooks.catalogue import commands
from tests.unit.commands import command_of

NAMES = sorted(commands().keys() - {"usage"})
ADDED_DURING_THE_RUN = {"ChosenObjects", "ControllerFiles", "UnpackedData"}


def names_in(code: CodeType) -> set[str]:
    return set(code.co_names).union(*(names_in(inner) for inner in code.co_consts if isinstance(inner, CodeType)))


def references(value: object) -> Iterator[object]:
    """Yield what a value holds, or what a function or a class of the package may call."""
    if isinstance(value, tuple):
        yield from value
    elif isinstance(value, dict):
        yield from value.values()
    elif isinstance(value, partial):
        yield value.func
    elif isinstance(value, property):
        yield value.fget
    elif isinstance(value, type) and value.__module__.startswith("nornir_etcd.plan"):
        yield from vars(value).values()
    elif isinstance(value, FunctionType) and str(value.__module__).startswith("nornir_etcd"):
        names = names_in(value.__code__)
        for target in map(value.__globals__.get, names):
            yield from map(vars(target).get, names) if isinstance(target, ModuleType) else [target]


@cache
def required_by(function: FunctionType) -> list[str]:
    if "get" not in names_in(function.__code__):
        return []
    return re.findall(r"desired\.get\((?:\w+\.)?(\w+)\)", inspect.getsource(function))


def required_inputs(*roots: object) -> set[str]:
    """Return the types that are read without a default on any path, however rare."""
    reached: dict[int, object] = {}
    pending = list(roots)
    while pending:
        value = pending.pop()
        if id(value) not in reached:
            reached[id(value)] = value
            pending += references(value)
    return {kind for value in reached.values() if isinstance(value, FunctionType) for kind in required_by(value)}


@pytest.mark.parametrize(
    ("name", "arguments"),
    [*((name, {}) for name in NAMES), ("upgrade", {"rehearse_only": True}), ("undelete", {"objects": "shop"})],
)
def test_a_command_declares_the_inputs_that_it_requires(name: str, arguments: dict[str, Any]) -> None:
    command = command_of(name, **arguments)
    assert required_inputs(command) - ADDED_DURING_THE_RUN <= {type(value).__name__ for value in command.inputs}


def test_inputs_of_another_commands_planner_are_found() -> None:
    assert required_inputs(command_of("recover").plans) == {"Recovery", "Removal", "EndpointOptions"}


def test_a_missing_input_is_an_error_unless_it_is_optional() -> None:
    desired = DesiredState(None, {}, frozenset(), None)
    with pytest.raises(RuntimeError, match="Renewal"):
        desired.get(Renewal)
    assert desired.get(Renewal, default=Renewal(7)) == Renewal(7)
    assert desired.with_inputs(Renewal(3)).get(Renewal, default=Renewal(7)) == Renewal(3)


@pytest.mark.parametrize("name", NAMES)
def test_every_argument_of_a_command_is_used(name: str) -> None:
    """Arguments are matched by name, so a field with another name would silently keep its default."""
    build = getattr(import_module(f"nornir_etcd.runbooks.commands.{name}"), f"{name}_command")
    parameters = inspect.signature(build).parameters
    records = [RunOptions, Confirmations, FindingFilter, FleetOptions, *(one.annotation for one in parameters.values())]
    used = {"nr", "builtin", *parameters, *(field for record in records for field in getattr(record, "_fields", ()))}
    assert set(inspect.signature(commands()[name]).parameters) - used == set()


def test_an_argument_reaches_the_field_of_its_name_in_a_planners_input() -> None:
    command = command_of("recover", lost="a,b", write_again="no")
    assert (command.name, command.inputs[0]) == ("recover", Recovery(frozenset("ab"), write_again=False))
