"""The options that all runbooks have, and how the values of options become a runbook's arguments."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from inspect import signature
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Annotated, Any, NamedTuple, TypeVar

import typer

from nornir_etcd.cli import prompts
from nornir_etcd.cli.interrupt import UNCHANGED, on_interrupt
from nornir_etcd.etcd.transport import is_plain
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.events import EventFile
from nornir_etcd.report.exit_codes import ExitStyle
from nornir_etcd.runbooks.arguments import Option, names_backup
from nornir_etcd.util.lists import items_in

if TYPE_CHECKING:
    from nornir.core import Nornir
    from nornir.core.inventory import Host

    from nornir_etcd.model.cluster import Cluster
    from nornir_etcd.report.model import Report

ConfigOption = Annotated[Path, typer.Option(metavar="FILE", help="Path to the Nornir configuration file.")]
SettingsOption = Annotated[
    list[str] | None, typer.Option("--set", metavar="KEY=VALUE", help="Override an inventory variable. Repeatable.")
]
"""Options of commands that run no runbook."""
MOST_PROCESSES = 10000
_Answer = TypeVar("_Answer")


class CommonOptions(NamedTuple):
    """How to connect and what to print: the options that no runbook gets as an argument."""

    config: Annotated[Path, Option("Nornir configuration file. Paths in it are relative to its folder.", "FILE")] = (
        Path("config.yaml")
    )
    filters: Annotated[
        list[str] | None, Option("Select hosts by inventory value. Repeatable.", "KEY=VALUE", "--filter")
    ] = None
    endpoints: Annotated[str, Option("Check etcd at these addresses without an inventory or SSH.", "ADDRESS,...")] = ""
    cacert: Annotated[Path | None, Option("CA certificate of etcd. Requires --endpoints.", "FILE")] = None
    cert: Annotated[Path | None, Option("Client certificate. Requires --endpoints.", "FILE")] = None
    key: Annotated[Path | None, Option("Private key of the client certificate. Requires --endpoints.", "FILE")] = None
    output: Annotated[
        list[Path] | None,
        Option(
            "Write the report to a .json, .md, .html, .xml (JUnit) or .prom (Prometheus) file. A .jsonl file gets each "
            "cluster as it finishes. Repeatable.",
            "FILE",
        ),
    ] = None
    processes: Annotated[int | None, Option("Run the clusters in this many processes.", "N")] = None
    dask: Annotated[str, Option("Run the clusters on the workers of this Dask scheduler.", "ADDRESS")] = ""
    lock: Annotated[
        Path | None, Option("Lock this file during the run. Exit if another run holds the lock.", "FILE")
    ] = None
    ask_sudo_password: Annotated[bool, Option("Ask for the sudo password.", name="-K")] = False
    ask_ca_passphrase: Annotated[bool, Option("Ask for the passphrase of the CA private key.")] = False
    exit_style: Annotated[ExitStyle, Option("Exit codes. nagios: 0 ok, 1 warning, 2 critical, 3 unknown.")] = "default"
    quiet: Annotated[bool, Option("Print nothing unless there is a problem or a change.")] = False
    only_changes: Annotated[
        Path | None,
        Option(
            "Print only what has changed since the last run. FILE keeps the last report.",
            "FILE",
        ),
    ] = None
    verbose: Annotated[bool, Option("Show all findings, diffs and task results.", name="-v")] = False

    @property
    def is_quiet(self) -> bool:
        """Whether any output is a reason for a mail."""
        return self.quiet or self.only_changes is not None

    @property
    def draws(self) -> bool:
        """Whether task results may be printed. They may not if the first line must be the status line."""
        return self.exit_style == "default" and not self.is_quiet

    @contextmanager
    def with_progress(self, nr: "Nornir", then: str = UNCHANGED) -> "Iterator[Nornir]":
        """Yield Nornir with a progress display or, with -v, every task result.

        Args:
            nr: from `nornir`.
            then: what to print after Ctrl-C, with the tasks in progress.
        """
        from nornir_etcd.cli.progress import ProgressProcessor, ResultProcessor

        results = [ResultProcessor()] if self.verbose and self.draws else []
        with ProgressProcessor(drawn=not results) as progress:
            on_interrupt(then, progress.interrupted, finish=lambda: not prompts.ASKING.locked() and progress.finish())
            yield nr.with_processors([*nr.processors, *results, progress])

    def nornir(self, *, needs_hosts: bool = True) -> "Nornir":
        """Return Nornir as configured. Without `needs_hosts`, there may be no workspace.

        Raises:
            InventoryError: the configuration or the inventory cannot be read.
        """
        if not needs_hosts and self.config == CommonOptions().config and not self.config.exists():
            from nornir.core import Nornir
            from nornir.core.inventory import Hosts, Inventory

            return Nornir(Inventory(Hosts()))
        if self.endpoints:
            from nornir_etcd.cli.endpoints import nornir_for

            return nornir_for(items_in(self.endpoints), cacert=self.cacert, cert=self.cert, key=self.key)
        from nornir_etcd.engine.nornir_config import init_nornir

        nr = init_nornir(self.config, (lambda _: None) if self.is_quiet else prompts.warn)
        if self.ask_sudo_password:
            prompts.ask_sudo_password(nr)
        if self.ask_ca_passphrase:
            prompts.ask_ca_passphrase()
        return nr

    def workspace(self) -> Path:
        """Return the folder to which the paths in the inventory are relative."""
        if self.endpoints:
            return Path()
        from nornir_etcd.engine.nornir_config import workspace_of

        return workspace_of(self.config)


def check_command_options(session: CommonOptions, values: Mapping[str, Any]) -> None:
    """Check the options before asking for passwords or connecting.

    Args:
        session: the options of all runbooks.
        values: the values of the runbook's own options, by its arguments.

    Raises:
        InventoryError: with every problem.
    """
    if problems := [*_version_problems(values.get("to"), values), *_session_problems(session, values)]:
        raise InventoryError(*problems)
    if session.output:
        from nornir_etcd.report.outputs import check_outputs

        check_outputs(session.output)


def _version_problems(version: str | None, values: Mapping[str, Any]) -> Iterator[str]:
    if version is None:
        return
    from nornir_etcd.settings import values as settings
    from nornir_etcd.settings.problems import Unwanted, shortened

    try:
        settings.etcd_version(version)
    except Unwanted as error:
        yield f"--to: {error.against(shortened(version))}"
    if any(setting.partition("=")[0].strip() == "etcd_version" for setting in values.get("overrides") or ()):
        yield "--to: cannot be used with --set etcd_version"


def _session_problems(session: CommonOptions, values: Mapping[str, Any]) -> Iterator[str]:
    if values.get("pause") and not prompts.is_there():
        yield "--pause: there is no terminal to ask on"
    if (session.processes or 0) > MOST_PROCESSES:
        yield f"--processes: expected at most {MOST_PROCESSES}, found {session.processes}"
    if session.processes or session.dask:
        option = "--dask" if session.dask else "--processes"
        here = {name: getattr(session, name) for name in ("endpoints", "ask_sudo_password", "ask_ca_passphrase")}
        here |= {"pause": values.get("pause"), "processes": session.dask and session.processes}
        yield from (
            f"{option}: cannot be used with --{name.replace('_', '-')}" for name, value in here.items() if value
        )
    files = {"--cacert": session.cacert, "--cert": session.cert, "--key": session.key}
    if not session.endpoints:
        yield from (f"{option}: requires --endpoints" for option, path in files.items() if path)
        return
    is_unverified = "etcd_client_tls=auto" in (values.get("overrides") or ())
    if not session.cacert and not is_unverified and not all(map(is_plain, items_in(session.endpoints))):
        yield "--endpoints: requires --cacert, the CA certificate of etcd; if etcd has no TLS, write http://ADDRESS"
    if (session.cert is None) != (session.key is None):
        yield "--endpoints: pass both --cert and --key, or neither"


def arguments_for(
    runbook: Callable[..., Any], nr: "Nornir", session: CommonOptions, values: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the keyword arguments for a runbook.

    Args:
        runbook: the runbook.
        nr: from `Session.nornir`.
        session: the options of all runbooks.
        values: the values of the runbook's own options, by its arguments.

    Raises:
        InventoryError: an option is malformed, or the file for --events cannot be written.
    """
    from nornir_etcd.cli import last_run
    from nornir_etcd.runbooks.argument_values import read_arguments

    # Functions of users get days too, and they are not wrapped by `runbook`.
    values = {**values, **read_arguments({name: values[name] for name in ("within",) if name in values})}
    can_ask = prompts.is_there()
    get = values.get
    parameters = signature(runbook).parameters
    arguments = {**values, "options": SimpleNamespace(**session._asdict(), **values)} | {
        "hosts": _selected_hosts(nr, items_in(get("hosts") or ""), session.filters),
        "overrides": dict(split_pairs("--set", get("overrides"))),
        "events": EventFile(path) if (path := get("events")) else None,
        "lost": items_in(get("lost") or ""),
        "remove_joining": items_in(get("remove_joining") or ""),
        "ask": _asking(nr, prompts.confirm) if can_ask else None,
        "offer": _asking(nr, prompts.offer) if can_ask else None,
        "confirm": get("confirm") or (_asking(nr, prompts.name) if can_ask else None),
        "pause": _asking(nr, prompts.confirm) if get("pause") else None,
        "check": get("check") or (),
        "skip": get("skip") or (),
        "ssh": not (get("ssh") or session.endpoints),
    }
    if get("last"):
        arguments["last"] = _earlier_report(values["last"], session)
    elif session.only_changes and "last" in parameters:
        arguments["last"] = last_run.read(session.only_changes)
    if file := source_file(values):
        arguments["source"] = file.absolute()  # the run's working directory is the workspace
    if folder := get("to_folder"):
        arguments["to_folder"] = Path(folder).absolute()
    return {name: arguments[name] for name in parameters if name in arguments}


def source_file(values: Mapping[str, Any]) -> Path | None:
    """Return the file that --from names, if it names one."""
    return Path(source) if (source := values.get("source")) and not names_backup(source) else None


def _earlier_report(path: Path, session: CommonOptions) -> "Report | None":
    """Return the report that --since names. It may be missing if this run writes it, as the first of a series does."""
    from nornir_etcd.cli.saved_report import read_report

    if path in (session.output or ()) and not path.exists():
        return None
    try:
        return read_report(path, prompts.warn)
    except InventoryError as error:
        raise InventoryError(f"--since: {error}") from error


def _asking(nr: "Nornir", ask: Callable[[str], _Answer]) -> Callable[[str], _Answer]:
    """Return a function that asks on the terminal. The progress display pauses meanwhile."""
    pauses = [processor.paused for processor in nr.processors if hasattr(processor, "paused")]

    def ask_alone(question: str) -> _Answer:
        with ExitStack() as stack:
            for pause in pauses:
                stack.enter_context(pause())
            return ask(question)

    return ask_alone


def read_inventory(config: Path, settings: list[str] | None) -> "tuple[Nornir, tuple[Cluster, ...]]":
    """Return Nornir and its clusters, for a command with `ConfigOption` and `SettingsOption`.

    Raises:
        InventoryError: with every problem in the inventory.
    """
    from nornir_etcd.engine.inventory import clusters_in
    from nornir_etcd.engine.nornir_config import init_nornir

    nr = init_nornir(config, prompts.warn)
    return nr, clusters_in(nr.inventory, dict(split_pairs("--set", settings)))[0]


def split_pairs(option: str, texts: list[str] | None) -> list[tuple[str, str]]:
    """Split each KEY=VALUE. All malformed ones are reported together."""
    pairs = [text.partition("=") for text in texts or ()]
    if malformed := ["".join(pair) for pair in pairs if not pair[0].strip() or not pair[1]]:
        raise InventoryError(*(f"{option}: expected KEY=VALUE, found '{text}'" for text in malformed))
    return [(key.strip(), value) for key, _, value in pairs]


def _selected_hosts(nr: "Nornir", names: list[str], filters: list[str] | None) -> list[str] | None:
    """Return the selected hosts. Unknown names are kept so that the runbook reports them."""
    if not names and not filters:
        return None
    rules = split_pairs("--filter", filters)
    hosts = nr.inventory.hosts
    members = [name for name, host in hosts.items() if host.has_parent_group("etcd")]
    return [name for name in names or members if name not in hosts or _matches(hosts[name], rules)]


def _matches(host: "Host", rules: list[tuple[str, str]]) -> bool:
    """Whether the host has all these values, alone or in a list. Ignores case: YAML's true becomes Python's True."""
    for key, expected in rules:
        value = host.get(key)
        if expected.lower() not in [str(part).lower() for part in (value if isinstance(value, list) else [value])]:
            return False
    return True
