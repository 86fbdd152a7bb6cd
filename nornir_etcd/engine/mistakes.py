"""Finds mistakes on the controller, so that they are not reported as problems of the hosts."""

from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Any

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.etcd_client.connection import CONNECTION_NAME, load_pem_file
from nornir_etcd.exceptions import HostKeyUnknown, InventoryError, NornirEtcdError, RemoteError
from nornir_etcd.model.cluster import Member
from nornir_etcd.ssh.files import session_file_checks
from nornir_etcd.ssh.options import merged_options, option_problems


def check_access(hosts: Mapping[Host, Member | None], config: Config, *, ssh: bool = True) -> None:
    """Check the connection options of all hosts, and the files that they name, before the first connection.

    Args:
        hosts: the member of each host to which the run connects, or None for a host whose etcd is not contacted.
        config: Nornir's configuration.
        ssh: whether the run connects over SSH.

    Raises:
        InventoryError: one line for each problem, with the hosts that have it.
    """
    hosts_by_problem: dict[str, list[str]] = {}
    checks: dict[tuple[Any, ...], list[str]] = {}  # Each check runs once for all hosts that need it.
    for host, member in hosts.items():
        for problem in option_problems(merged_options(host)) if ssh else ():
            hosts_by_problem.setdefault(problem, []).append(host.name)
        for check in [*_client_file_checks(host, member), *(session_file_checks(host, config) if ssh else ())]:
            checks.setdefault(check, []).append(host.name)
    for (check, *arguments), names in checks.items():
        if problem := check(*arguments):
            hosts_by_problem.setdefault(problem, []).extend(names)
    if hosts_by_problem:
        raise InventoryError(
            *(f"{_hosts_text(dict.fromkeys(names), hosts)}: {problem}" for problem, names in hosts_by_problem.items())
        )


def common_refusal(refused: Mapping[str, RemoteError], hosts: Collection[object]) -> str:
    """Return one message if all hosts deny the operator access for the same reason, or else an empty string.

    Args:
        refused: the error of each host that has denied access.
        hosts: the hosts of the run.
    """
    errors = list(refused.values())
    if len(errors) < len(hosts) or len({_reason(error) for error in errors}) != 1:
        return ""
    names = _hosts_text(refused, hosts)
    error = errors[0]
    if isinstance(error, HostKeyUnknown):
        return f"{names}: unknown host keys; compare them and add them to known_hosts with `nornir-etcd hosts trust`"
    return str(
        NornirEtcdError(error.thing, host=names, expected=error.expected, found=error.found, remedy=error.remedy)
    )


def _reason(error: RemoteError) -> tuple[str, ...]:
    return (error.thing,) if isinstance(error, HostKeyUnknown) else (error.thing, error.expected)


def _hosts_text(names: Collection[str], hosts: Collection[object]) -> str:
    """Return host names as text, such as "a, b and c", or "all hosts" if they are all hosts of the run."""
    if len(names) == len(hosts) > 1:
        return "all hosts"
    *first, last = names
    return f"{', '.join(first)} and {last}" if first else last


def _client_file_checks(host: Host, member: Member | None) -> Iterator[tuple[Any, ...]]:
    """Yield a check, as a function and its argument, for each TLS file that the inventory names for etcd."""
    if member is None:
        return
    extras = host.get_connection_parameters(CONNECTION_NAME).extras or {}
    # `deploy` creates the files in this folder, possibly in this run.
    created = Path(member.settings.generate_certs_dir).expanduser().absolute()
    for name in ("cacert", "cert", "key") if "cacert" in extras else ():
        if extras.get(name) and created not in Path(str(extras[name])).expanduser().absolute().parents:
            yield _client_file_problem, str(extras[name])


def _client_file_problem(path: str) -> str:
    try:
        load_pem_file("", path, bytes)
    except NornirEtcdError as error:
        return str(error)
    return ""
