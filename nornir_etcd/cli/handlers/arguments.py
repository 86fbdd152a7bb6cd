"""Converts the values of a command's options into the arguments of its runbook."""

from collections.abc import Callable, Mapping
from contextlib import ExitStack
from inspect import signature
from pathlib import Path
from typing import Any

from nornir.core import Nornir
from nornir.core.inventory import Host

from nornir_etcd.cli import last_run, prompts
from nornir_etcd.cli.options import CommonOptions, source_file, split_pairs
from nornir_etcd.cli.parameters import declared_options
from nornir_etcd.engine.groups import member_hosts
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.events import EventFile
from nornir_etcd.report.model import Report
from nornir_etcd.report.saved import read_report
from nornir_etcd.runbooks.arguments import read_arguments


def arguments_for(
    runbook: Callable[..., Any], nr: Nornir, session: CommonOptions, values: Mapping[str, Any]
) -> dict[str, Any]:
    """Convert the values of the options into the keyword arguments of a runbook.

    Args:
        runbook: the runbook, whose signature selects the arguments.
        nr: Nornir from `load_nornir`.
        session: the options that all runbooks share.
        values: the values of the runbook's options, by argument name.

    Raises:
        InventoryError: an option is malformed, or the file for --events cannot be written.
    """
    options = declared_options(runbook)
    unset = {name: option.default for name, option in options.items() if name in values and values[name] is None}
    # The run changes its working directory to the workspace.
    paths = {name: value.absolute() for name, value in values.items() if isinstance(value, Path)}
    can_ask = prompts.is_interactive()
    get = values.get
    parameters = signature(runbook).parameters
    arguments = {**values, **unset, **paths} | {
        "hosts": selected_hosts(nr, get("hosts") or [], session.filters),
        "overrides": dict(split_pairs("--set", get("overrides"))),
        "events": EventFile(path) if (path := get("events")) else None,
        "ask": _with_progress_paused(nr, prompts.confirm) if can_ask else None,
        "offer": _with_progress_paused(nr, prompts.offer) if can_ask else None,
        "confirm": get("confirm") or (_with_progress_paused(nr, prompts.ask_cluster_name) if can_ask else None),
        "pause": _with_progress_paused(nr, prompts.confirm) if get("pause") else None,
        "yes": bool(get("yes") or get("repair")),  # A command whose --yes is `repair` has no second option.
        "ssh": not (get("ssh") or session.endpoints),
    }
    if get("last"):
        arguments["last"] = _read_earlier_report(values["last"], session)
    elif session.only_changes and "last" in parameters:
        arguments["last"] = last_run.read_last_report(session.only_changes)
    if file := source_file(values):
        arguments["source"] = file.absolute()
    # A user's plain function has no wrapper that would parse the text.
    annotations = {name: option.annotation for name, option in options.items()}
    return read_arguments({name: arguments[name] for name in parameters if name in arguments}, annotations)


def _read_earlier_report(path: Path, session: CommonOptions) -> Report | None:
    """Read the report that --since names. Return None if the file is missing and this run's --output creates it."""
    if path in (session.output or ()) and not path.exists():
        return None
    try:
        return read_report(path, prompts.warn)
    except InventoryError as error:
        raise InventoryError(f"--since: {error}") from error


def _with_progress_paused[Answer](nr: Nornir, ask: Callable[[str], Answer]) -> Callable[[str], Answer]:
    """Wrap a function that asks on the terminal, so that the progress display is hidden during the question."""
    pauses = [processor.paused for processor in nr.processors if hasattr(processor, "paused")]

    def ask_alone(question: str) -> Answer:
        with ExitStack() as stack:
            for pause in pauses:
                stack.enter_context(pause())
            return ask(question)

    return ask_alone


def selected_hosts(nr: Nornir, names: list[str], filters: list[str] | None) -> list[str] | None:
    """Return the hosts that --hosts and --filter select, or None if neither option was given.

    Unknown names are kept, so that the runbook reports them.
    """
    if not names and not filters:
        return None
    rules = split_pairs("--filter", filters)
    hosts = nr.inventory.hosts
    members = member_hosts(nr.inventory)
    return [name for name in names or members if name not in hosts or _matches_filters(hosts[name], rules)]


def _matches_filters(host: Host, rules: list[tuple[str, str]]) -> bool:
    """Return whether a host has the value of every --filter, either as a variable's value or as an item of it.

    Case is ignored, because YAML's true becomes Python's True.
    """
    for key, expected in rules:
        value = host.get(key)
        if expected.lower() not in [str(part).lower() for part in (value if isinstance(value, list) else [value])]:
            return False
    return True
