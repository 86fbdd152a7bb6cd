"""`nornir-etcd hosts`: prepare hosts."""

from __future__ import annotations

import logging
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, TypeVar

import typer

from nornir_etcd.cli.interrupt import answerable, held
from nornir_etcd.cli.options import ConfigOption
from nornir_etcd.cli.prompts import errors_reported, refuse, say, warn
from nornir_etcd.exceptions import HostKeyChanged, InventoryError, NornirEtcdError
from nornir_etcd.report.exit_codes import USAGE
from nornir_etcd.util.lists import items_in
from nornir_etcd.util.threads import ThreadPool

if TYPE_CHECKING:
    from nornir.core import Nornir
    from nornir.core.inventory import Host

    from nornir_etcd.ssh.known_hosts import HostKey, KeyStatus

logger = logging.getLogger(__name__)
T = TypeVar("T")
R = TypeVar("R")

KNOWN_HOSTS = Path("known_hosts")
AT_ONCE = 20
REFUSED = 3
"""Exit code: a key has changed, or the user did not confirm."""
UNREACHED = 4
"""Exit code: a host was unreachable."""

app = typer.Typer(help="Trust the SSH keys of the hosts.", no_args_is_help=True, rich_markup_mode=None)


@app.callback()
def _hosts() -> None:
    """Trust the SSH keys of the hosts."""


@app.command()
def trust(
    config: ConfigOption = Path("config.yaml"),
    hosts: Annotated[
        list[str] | None, typer.Option(metavar="NAME,...", help="Fetch keys from these hosts only. Repeatable.")
    ] = None,
    yes: Annotated[bool, typer.Option("--yes", help="Add new keys without asking.")] = False,
) -> None:
    """Fetch the SSH host keys and add new ones to known_hosts.

    Shows their fingerprints first. Before you confirm, compare them with the output of `ssh-keygen -lf` for
    /etc/ssh/ssh_host_*_key.pub on each host.
    """
    with errors_reported():
        raise SystemExit(_trust(config, items_in(*hosts or ()), confirmed=yes))


def _trust(config: Path, names: Sequence[str], *, confirmed: bool) -> int:
    from nornir_etcd.engine.inventory import clusters_in
    from nornir_etcd.engine.nornir_config import init_nornir, workspace_of
    from nornir_etcd.ssh.host_keys import fetch_keys
    from nornir_etcd.ssh.known_hosts import add_host_keys, compare_host_keys, entries_of, read_known_hosts
    from nornir_etcd.ssh.options import merged_options

    nr = init_nornir(config, warn)
    with suppress(InventoryError):  # a mistake in the variables does not matter here
        clusters_in(nr.inventory)  # makes Git ignore the secrets of an older workspace
    hosts = _selected(nr, names)
    named = {name: (merged_options(host).extras or {}).get("alt_key_file") for name, host in hosts.items()}
    files = {name: Path(str(path or workspace_of(config) / KNOWN_HOSTS)).expanduser() for name, path in named.items()}
    texts = {path: read_known_hosts(path) for path in set(files.values())}

    def judge(host: Host) -> dict[HostKey, KeyStatus]:
        path = files[host.name]
        offered = fetch_keys(host, nr.config)
        return compare_host_keys(host.name, offered, entries_of(texts[path], offered[0].name), path)

    new: dict[Path, list[HostKey]] = {}
    code = 0
    _tell("HOST", "TYPE", "FINGERPRINT", "KNOWN_HOSTS")
    for name, outcome in side_by_side(judge, hosts):
        if isinstance(outcome, NornirEtcdError):
            code = max(code, refuse(REFUSED if isinstance(outcome, HostKeyChanged) else UNREACHED, str(outcome)))
            continue
        for key, standing in outcome.items():
            _tell(name, key.kind, key.fingerprint, f"{standing} ({key.name})")
            if standing == "new":
                new.setdefault(files[name], []).append(key)
    if not new:
        return code
    if refusal := _unconfirmed(new, confirmed=confirmed):
        return refusal
    with held():
        for path, keys in new.items():
            add_host_keys(path, keys)
            say(f"{path}: {len(keys)} keys added")
    if missing := [name for name, path in named.items() if not path]:
        say(
            f"{', '.join(missing)}: SSH connections do not use {KNOWN_HOSTS} yet: put `alt_host_keys: true` and "
            f"`alt_key_file: {KNOWN_HOSTS}` into connection_options.netmiko.extras of the inventory"
        )
    return code


def _selected(nr: Nornir, names: Sequence[str]) -> dict[str, Host]:
    """Return the named hosts, or all members if there are no names."""
    every_host = nr.inventory.hosts
    if unknown := [name for name in names if name not in every_host]:
        raise InventoryError(*(f"--hosts: {name} is not in the inventory" for name in unknown))
    chosen = names or [name for name, host in every_host.items() if host.has_parent_group("etcd")]
    if not chosen:
        raise InventoryError("the inventory has no host in the group etcd")
    return {name: every_host[name] for name in dict.fromkeys(chosen)}


def side_by_side(work: Callable[[T], R], hosts: Mapping[str, T]) -> Iterator[tuple[str, R | NornirEtcdError]]:
    """Run a function for all hosts in parallel, and yield each result by name. An error does not stop the others."""

    def outcome(name: str) -> R | NornirEtcdError:
        try:
            return work(hosts[name])
        except NornirEtcdError as error:
            return error
        except Exception as error:  # a bug must not hide the results of the other hosts
            logger.exception("host %s", name)
            return NornirEtcdError(f"{name}: internal error: {type(error).__name__}; see the log")

    pool = ThreadPool(AT_ONCE)  # no `with`: it would delay an interrupt until the threads end
    yield from zip(hosts, pool.map(outcome, hosts), strict=True)


def _unconfirmed(new: Mapping[Path, Sequence[HostKey]], *, confirmed: bool) -> int:
    """Ask whether to add the new keys, and return the exit code if not."""
    if confirmed:
        return 0
    if not (sys.stdin.isatty() and sys.stdout.isatty()):
        return refuse(USAGE, "hosts trust: there is no terminal to confirm on; pass --yes to add the keys")
    where = ", ".join(f"{len(keys)} keys to {path}" for path, keys in new.items())
    with answerable():
        confirmed = typer.confirm(f"Add {where}?")
    return 0 if confirmed else refuse(REFUSED, "not confirmed; nothing was added")


def _tell(*cells: str) -> None:
    widths = (20, 20, 51, 0)
    say(" ".join(f"{cell:{width}}" for cell, width in zip(cells, widths, strict=True)).rstrip())
