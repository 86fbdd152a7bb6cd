"""Finds mistakes on the controller, so that they are not reported as problems of the hosts."""

from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Any

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.etcd_client.connection import CONNECTION_NAME, load_pem_file
from nornir_etcd.exceptions import HostKeyUnknown, InventoryError, NornirEtcdError, RemoteError
from nornir_etcd.model.cluster import Member
from nornir_etcd.ssh.files import session_files
from nornir_etcd.ssh.options import merged_options, option_problems


def check_access(hosts: Mapping[Host, Member | None], config: Config, *, ssh: bool = True) -> None:
    """Check the connection options of all hosts, and the files that they name, before the first connection.

    Args:
        hosts: the hosts to which the run connects, with their members; None if it does not connect to etcd.
        config: Nornir's configuration.
        ssh: whether it connects over SSH.

    Raises:
        InventoryError: one line for each problem, with the hosts that have it.
    """
    owners: dict[str, list[str]] = {}
    checks: dict[tuple[Any, ...], list[str]] = {}  # each runs once, for all its hosts
    for host, member in hosts.items():
        for problem in option_problems(merged_options(host)) if ssh else ():
            owners.setdefault(problem, []).append(host.name)
        for check in [*_client_files(host, member), *(session_files(host, config) if ssh else ())]:
            checks.setdefault(check, []).append(host.name)
    for (check, *arguments), names in checks.items():
        if problem := check(*arguments):
            owners.setdefault(problem, []).extend(names)
    if owners:
        raise InventoryError(
            *(f"{_listed(dict.fromkeys(names), hosts)}: {problem}" for problem, names in owners.items())
        )


def common_refusal(refused: Mapping[str, RemoteError], hosts: Collection[object]) -> str:
    """Return why all hosts refuse the operator; empty if only some do, or each for another reason.

    Args:
        refused: the errors by host.
        hosts: the hosts of the run.
    """
    errors = list(refused.values())
    if len(errors) < len(hosts) or len({_reason(error) for error in errors}) != 1:
        return ""
    names = _listed(refused, hosts)
    error = errors[0]
    if isinstance(error, HostKeyUnknown):
        return f"{names}: unknown host keys; compare them and add them to known_hosts with `nornir-etcd hosts trust`"
    return str(
        NornirEtcdError(error.thing, host=names, expected=error.expected, found=error.found, remedy=error.remedy)
    )


def _reason(error: RemoteError) -> tuple[str, ...]:
    return (error.thing,) if isinstance(error, HostKeyUnknown) else (error.thing, error.expected)


def _listed(names: Collection[str], hosts: Collection[object]) -> str:
    """Return the names of some of the run's hosts as text."""
    if len(names) == len(hosts) > 1:
        return "all hosts"
    *first, last = names
    return f"{', '.join(first)} and {last}" if first else last


def _client_files(host: Host, member: Member | None) -> Iterator[tuple[Any, ...]]:
    """Yield checks of the certificate files for etcd in the inventory."""
    if member is None:
        return
    extras = host.get_connection_parameters(CONNECTION_NAME).extras or {}
    created = Path(member.settings.generate_certs_dir).expanduser().absolute()  # by `deploy`, maybe in this very run
    for name in ("cacert", "cert", "key") if "cacert" in extras else ():
        if extras.get(name) and created not in Path(str(extras[name])).expanduser().absolute().parents:
            yield _client_file_problem, str(extras[name])


def _client_file_problem(path: str) -> str:
    try:
        load_pem_file("", path, bytes)
    except NornirEtcdError as error:
        return str(error)
    return ""
