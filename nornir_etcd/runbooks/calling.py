"""The code that all command functions share: choosing the runbook, and calling the engine."""

from collections.abc import Callable, Collection, Mapping
from functools import wraps
from typing import TYPE_CHECKING, Any

from nornir_etcd.engine.options import RunOptions
from nornir_etcd.engine.restraint import begin_command
from nornir_etcd.runbooks.arguments import read_arguments
from nornir_etcd.runbooks.describing import describe
from nornir_etcd.runbooks.signatures import given_options, with_arguments

# These load Nornir, or are only needed for a call. `--help` must be quick.
lazy from nornir_etcd.engine.all_clusters import run_clusters
lazy from nornir_etcd.runbooks.custom.decorator import in_place_of
lazy from nornir_etcd.runbooks.custom.files.workspace_file import (
    find_runbook_file,
    load_runbook,
    packaged_file,
    workspace_of,
)
lazy from nornir_etcd.runbooks.custom.sequence import RunbookCall, run_runbook

if TYPE_CHECKING:
    from nornir_etcd.report.model import Report


def builtin_command[**Arguments](
    name: str, *, extra_options: Collection[str] = (), files: Mapping[str, str] = {}
) -> Callable[[Callable[Arguments, "Report"]], Callable[Arguments, "Report"]]:
    """Return the decorator that declares a function as a command of this package.

    Args:
        name: the command's words on the command line and in reports, such as "certs renew".
        extra_options: fields of `cli.options.CommonOptions` that it gets besides those that its arguments imply.
        files: the files in runbooks/ that the command runs, the preferred one first. Each has the name of the command
            that its `options_of` must name.
    """

    def declare(function: Callable[Arguments, Report]) -> Callable[Arguments, Report]:
        vars(function).update(command_name=name, extra_options=extra_options, runbook_files=files)
        command = with_arguments(function)
        return _with_users_file(command) if files else command

    return declare


def _with_users_file[**Arguments](builtin: Callable[Arguments, "Report"]) -> Callable[Arguments, "Report"]:
    """Wrap a command so that it runs the workspace's file if the user has changed it. That file may add arguments."""

    @wraps(builtin)
    def command(*nornir: Any, **arguments: Any) -> Any:
        is_declined = read_arguments({"builtin": arguments.get("builtin")}, builtin.__annotations__)["builtin"]
        workspace = None if is_declined else workspace_of(nornir[0] if nornir else arguments.get("nr"))
        file = workspace and find_runbook_file(workspace, command)
        if not (workspace and file):
            return builtin(*nornir, **arguments)
        begin_command()  # A file that calls a command during its import must not be imported again for that.
        return in_place_of(command, load_runbook(file, workspace), file)(*nornir, **arguments)

    command.__annotations__ = builtin.__annotations__
    return command


def run(function: Callable[..., "Report"], arguments: Mapping[str, Any]) -> "Report":
    """Run a built-in command, through the package's file if it has one. `arguments` has all those of its function."""
    nr = arguments["nr"]
    shared = {name: value for name, value in arguments.items() if name != "nr"}
    shared["given"] = given_options(function, nr, arguments) if "plan" in arguments else ()
    if file := packaged_file(function):
        call = RunbookCall(file, {}, shared, reads_only="dry_run" not in arguments, options_of=function)
        return run_runbook(call, vars(function)["command_name"], nr)
    return run_clusters(describe(function, arguments), nr, RunOptions().with_arguments(shared))
