"""The start of a runbook's command, before any host is contacted: checks the options, and loads Nornir."""

from collections.abc import Iterator, Mapping
from typing import Any

from nornir.core import Nornir
from nornir.core.inventory import Hosts, Inventory

from nornir_etcd.cli import prompts
from nornir_etcd.cli.endpoints import nornir_for
from nornir_etcd.cli.handlers.inventory import ask_ca_passphrase, ask_sudo_password
from nornir_etcd.cli.options import CommonOptions
from nornir_etcd.engine.nornir_config import init_nornir
from nornir_etcd.etcd.transport import is_plain
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.report.outputs import check_outputs
from nornir_etcd.settings import values as settings
from nornir_etcd.settings.problems import InvalidValue, short_repr

MAX_PROCESSES = 10000


def check_command_options(session: CommonOptions, values: Mapping[str, Any]) -> None:
    """Check the options before asking for passwords or connecting.

    Args:
        session: the options that all runbooks share.
        values: the values of the runbook's options, by argument name.

    Raises:
        InventoryError: some options are invalid. The error lists every problem.
    """
    if problems := [*_version_problems(values.get("to"), values), *_common_option_problems(session, values)]:
        raise InventoryError(*problems)
    if session.output:
        check_outputs(session.output)


def _version_problems(version: str | None, values: Mapping[str, Any]) -> Iterator[str]:
    if version is None:
        return

    try:
        settings.etcd_version(version)
    except InvalidValue as error:
        yield f"--to: {error.message_for(short_repr(version))}"
    if any(setting.partition("=")[0].strip() == "etcd_version" for setting in values.get("overrides") or ()):
        yield "--to: cannot be used with --set etcd_version"


def _common_option_problems(session: CommonOptions, values: Mapping[str, Any]) -> Iterator[str]:
    if values.get("pause") and not prompts.is_interactive():
        yield "--pause: there is no terminal to ask on"
    if (session.processes or 0) > MAX_PROCESSES:
        yield f"--processes: expected at most {MAX_PROCESSES}, found {session.processes}"
    if session.processes or session.dask:
        option = "--dask" if session.dask else "--processes"
        conflicts = {name: getattr(session, name) for name in ("endpoints", "ask_sudo_password", "ask_ca_passphrase")}
        conflicts |= {"pause": values.get("pause"), "processes": session.dask and session.processes}
        yield from (
            f"{option}: cannot be used with --{name.replace('_', '-')}" for name, value in conflicts.items() if value
        )
    files = {"--cacert": session.cacert, "--cert": session.cert, "--key": session.key}
    if not session.endpoints:
        yield from (f"{option}: requires --endpoints" for option, path in files.items() if path)
        return
    is_unverified = "etcd_client_tls=auto" in (values.get("overrides") or ())
    if not session.cacert and not is_unverified and not all(map(is_plain, session.endpoints)):
        yield "--endpoints: requires --cacert, the CA certificate of etcd; if etcd has no TLS, write http://ADDRESS"
    if (session.cert is None) != (session.key is None):
        yield "--endpoints: pass both --cert and --key, or neither"


def load_nornir(session: CommonOptions, *, needs_hosts: bool = True) -> Nornir:
    """Load Nornir from the workspace or from --endpoints, and ask for the passwords that the options request.

    If `needs_hosts` is False and there is no workspace, the inventory is empty.

    Raises:
        InventoryError: the configuration or the inventory cannot be read.
    """
    if not needs_hosts and session.config == CommonOptions().config and not session.config.exists():
        return Nornir(Inventory(Hosts()))
    if session.endpoints:
        return nornir_for(session.endpoints, cacert=session.cacert, cert=session.cert, key=session.key)

    nr = init_nornir(session.config, (lambda _: None) if session.is_quiet else prompts.warn)
    if session.ask_sudo_password:
        ask_sudo_password()
    if session.ask_ca_passphrase:
        ask_ca_passphrase()
    return nr
