"""The work of `nornir-etcd hosts trust`."""

import logging
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import typer
from nornir.core import Nornir
from nornir.core.inventory import Host

from nornir_etcd.cli.interrupt import ignore_interrupts, keep_prompt_interruptible
from nornir_etcd.cli.prompts import exit_on_error, print_errors, print_line, warn
from nornir_etcd.engine.groups import require_members
from nornir_etcd.engine.inventory import clusters_in
from nornir_etcd.engine.nornir_config import init_nornir
from nornir_etcd.exceptions import HostKeyChanged, InventoryError, NornirEtcdError
from nornir_etcd.report.exit_codes import REFUSED, UNREACHED, USAGE
from nornir_etcd.report.figures import plural
from nornir_etcd.ssh.host_keys import fetch_keys
from nornir_etcd.ssh.known_hosts import (
    HostKey,
    KeyStatus,
    add_host_keys,
    compare_host_keys,
    read_known_hosts,
)
from nornir_etcd.ssh.options import merged_options
from nornir_etcd.util.lists import split_items
from nornir_etcd.util.threads import ThreadPool

logger = logging.getLogger(__name__)
KNOWN_HOSTS = Path("known_hosts")
MAX_PARALLEL_HOSTS = 20


def trust_hosts(config: Path, hosts: list[str] | None, *, yes: bool) -> None:
    """Show the SSH keys of the hosts, add the new keys to known_hosts if the user confirms, and exit."""
    with exit_on_error():
        raise SystemExit(_trust(config, split_items(*hosts or ()), confirmed=yes))


def _trust(config: Path, names: Sequence[str], *, confirmed: bool) -> int:

    nr = init_nornir(config, warn)
    with suppress(InventoryError):  # A mistake in the variables does not matter here.
        clusters_in(nr.inventory)  # Loading the clusters makes Git ignore the secrets of an older workspace.
    hosts = _selected_hosts(nr, names)
    key_files = {name: (merged_options(host).extras or {}).get("alt_key_file") for name, host in hosts.items()}
    files = {name: Path(str(path or config.parent / KNOWN_HOSTS)).expanduser() for name, path in key_files.items()}
    known_hosts = {path: read_known_hosts(path) for path in set(files.values())}

    def fetch_and_compare(host: Host) -> dict[HostKey, KeyStatus]:
        path = files[host.name]
        offered = fetch_keys(host, nr.config)
        return compare_host_keys(host.name, offered, known_hosts[path], path)

    new_keys: dict[Path, list[HostKey]] = {}
    code = 0
    _print_row("HOST", "TYPE", "FINGERPRINT", "KNOWN_HOSTS")
    for name, outcome in run_in_parallel(fetch_and_compare, hosts):
        if isinstance(outcome, NornirEtcdError):
            code = max(code, print_errors(REFUSED if isinstance(outcome, HostKeyChanged) else UNREACHED, str(outcome)))
            continue
        for key, status in outcome.items():
            _print_row(name, key.kind, key.fingerprint, f"{status} ({key.name})")
            if status == "new":
                new_keys.setdefault(files[name], []).append(key)
    if not new_keys:
        return code
    if refusal := _confirm_new_keys(new_keys, confirmed=confirmed):
        return refusal
    with ignore_interrupts():
        for path, keys in new_keys.items():
            add_host_keys(path, keys)
            print_line(f"{path}: {plural(len(keys), 'key')} added")
    if missing := [name for name, path in key_files.items() if not path]:
        print_line(
            f"{', '.join(missing)}: SSH connections do not use {KNOWN_HOSTS} yet: put `alt_host_keys: true` and "
            f"`alt_key_file: {KNOWN_HOSTS}` into connection_options.netmiko.extras of the inventory"
        )
    return code


def _selected_hosts(nr: Nornir, names: Sequence[str]) -> dict[str, Host]:
    """Return the named hosts, or all members if there are no names."""
    every_host = nr.inventory.hosts
    if unknown := [name for name in names if name not in every_host]:
        raise InventoryError(*(f"--hosts: {name} is not in the inventory" for name in unknown))
    chosen = names or require_members(nr.inventory)
    return {name: every_host[name] for name in dict.fromkeys(chosen)}


def run_in_parallel[T, R](work: Callable[[T], R], hosts: Mapping[str, T]) -> Iterator[tuple[str, R | NornirEtcdError]]:
    """Call `work` for all hosts in parallel, and yield each host's name with its result or its error."""

    def outcome(name: str) -> R | NornirEtcdError:
        try:
            return work(hosts[name])
        except NornirEtcdError as error:
            return error
        except Exception as error:  # A bug must not hide the results of the other hosts.
            logger.exception("host %s", name)
            return NornirEtcdError(f"{name}: internal error: {type(error).__name__}; see the log")

    pool = ThreadPool(MAX_PARALLEL_HOSTS)  # A `with` block would delay an interrupt until the threads end.
    yield from zip(hosts, pool.map(outcome, hosts), strict=True)


def _confirm_new_keys(new: Mapping[Path, Sequence[HostKey]], *, confirmed: bool) -> int:
    """Ask whether to add the new keys. Return 0 if they may be added, and otherwise the exit code."""
    if confirmed:
        return 0
    if not (sys.stdin.isatty() and sys.stdout.isatty()):
        return print_errors(USAGE, "hosts trust: there is no terminal to confirm on; pass --yes to add the keys")
    where = ", ".join(f"{plural(len(keys), 'key')} to {path}" for path, keys in new.items())
    with keep_prompt_interruptible():
        confirmed = typer.confirm(f"Add {where}?")
    return 0 if confirmed else print_errors(REFUSED, "not confirmed; nothing was added")


def _print_row(*cells: str) -> None:
    widths = (20, 20, 51, 0)
    print_line(" ".join(f"{cell:{width}}" for cell, width in zip(cells, widths, strict=True)).rstrip())
