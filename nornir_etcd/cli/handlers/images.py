"""The work of `nornir-etcd images list`, `images push` and `images load`."""

import json
import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Literal

from nornir.core import Nornir

from nornir_etcd.cli import prompts
from nornir_etcd.cli.handlers.hosts import run_in_parallel
from nornir_etcd.cli.handlers.inventory import ask_sudo_password, read_inventory
from nornir_etcd.cli.interrupt import on_interrupt
from nornir_etcd.engine.display.bars import TransferBars
from nornir_etcd.engine.groups import member_group
from nornir_etcd.engine.mistakes import check_access
from nornir_etcd.exceptions import ImageError, InventoryError, NornirEtcdError, RemoteError
from nornir_etcd.images.archive import archives_in, read_archive_images
from nornir_etcd.images.choice import ChosenImage, choose_image, hosts_by_image
from nornir_etcd.images.provide import load_binaries, load_image
from nornir_etcd.images.push import image_size, push_image
from nornir_etcd.images.reference import Reference, parse_reference
from nornir_etcd.images.registry import Registry, RegistryLogin
from nornir_etcd.model.cluster import Member
from nornir_etcd.report.exit_codes import REFUSED, UNREACHED
from nornir_etcd.util.lists import split_items

_RERUN_ADVICE = "run the same command again: it sends what is missing"


def print_images(config: Path, settings: list[str] | None, output_format: Literal["table", "json"]) -> None:
    """Print each image that the inventory needs, with its hosts, as a table or as JSON."""
    with prompts.exit_on_error():
        expected = hosts_by_image(read_inventory(config, settings)[1])
    if output_format == "json":
        print(json.dumps([{"image": str(image), "hosts": names} for image, names in expected.items()], indent=2))  # noqa: T201 - output of a command
        return
    width = max(map(len, ("IMAGE", *map(str, expected))))
    for image, names in (("IMAGE", ["HOSTS"]), *expected.items()):
        prompts.print_line(f"{image!s:{width}}  {', '.join(names)}")


def push_images(
    source: list[Path],
    config: Path,
    settings: list[str] | None,
    *,
    ca: Path | None,
    user: str,
    password_env: str,
    plain_http: bool,
) -> None:
    """Push the needed images from the archives in the `source` directories to their registries, and exit."""
    with prompts.exit_on_error():
        problems = ["--ca: cannot be used with --plain-http"] if ca and plain_http else []
        if password_env and not (user and os.environ.get(password_env)):
            problems.append(f"--password-env: requires --user, and a password in the variable {password_env}")
        if problems:
            raise InventoryError(*problems)

        chosen = _find_images(hosts_by_image(read_inventory(config, settings)[1]), source)
        registry_at = partial(Registry, ca=ca, login=_read_login(user, password_env), plain_http=plain_http)
        raise SystemExit(_push_to_registries(chosen, registry_at))


def load_images(
    source: list[Path], config: Path, settings: list[str] | None, hosts: list[str] | None, *, asks_password: bool
) -> None:
    """Load the needed images from the archives in the `source` directories onto the hosts, and exit."""
    with prompts.exit_on_error():
        nr, clusters = read_inventory(config, settings)
        members = {member.name: member for cluster in clusters for member in cluster.members}
        names = split_items(*hosts or ())
        if unknown := [name for name in names if name not in members]:
            problem = f"is not in the group {member_group(nr.inventory)}, or leaves its cluster"
            raise InventoryError(*(f"--hosts: {name} {problem}" for name in unknown))
        members = {name: members[name] for name in names or members}
        chosen = _find_images({parse_reference(member.settings.etcd_image): [] for member in members.values()}, source)
        check_access({nr.inventory.hosts[name]: None for name in members}, nr.config)
        if asks_password:
            ask_sudo_password()
        raise SystemExit(_load_on_hosts(nr, members, {str(image.reference): image for image in chosen}))


def _find_images(expected: Iterable[Reference], directories: Sequence[Path]) -> list[ChosenImage]:
    """Search the archives in some directories, and return the matching image for each expected reference.

    Raises:
        InventoryError: with every unreadable archive, or every missing image.
    """
    archives = [archive for directory in dict.fromkeys(directories) for archive in archives_in(directory)]
    images = [
        image
        for images_in_archive in _map_collecting_errors(read_archive_images, archives)
        for image in images_in_archive
    ]
    return _map_collecting_errors(lambda reference: choose_image(reference, images), expected)


def _map_collecting_errors[T, R](work: Callable[[T], R], items: Iterable[T]) -> list[R]:
    """Call `work` for each item and return the results. Raise all image errors together as one `InventoryError`."""
    results = []
    problems = []
    for item in items:
        try:
            results.append(work(item))
        except ImageError as error:
            problems.append(str(error))
    if problems:
        raise InventoryError(*problems)
    return results


def _read_login(user: str, variable: str) -> RegistryLogin | None:
    """Return the registry login, or None without a user. The password comes from `variable` or the terminal.

    Raises:
        InventoryError: there is no terminal, or the answer is empty.
    """
    if not user:
        return None
    secret = f"password of {user} for the registry"
    instead = "name an environment variable with --password-env"
    return RegistryLogin(user, os.environ.get(variable) or prompts.ask("--user", secret, instead=instead))


def _push_to_registries(chosen: Sequence[ChosenImage], registry_at: Callable[[str], Registry]) -> int:
    """Push each image to its registry, and return the exit code. A failed registry does not stop the others."""
    code = 0
    with TransferBars() as transfers:
        on_interrupt(_RERUN_ADVICE, transfers.stop_and_describe)
        for address in dict.fromkeys(image.reference.registry for image in chosen):
            with closing(registry_at(address)) as registry:
                try:
                    registry.check()
                    for image in chosen:
                        if image.reference.registry == address:
                            sent = push_image(registry, image, transfers.begin(str(image.reference), image_size(image)))
                            outcome = f"pushed, {image.digest}" if sent else "already there"
                            prompts.print_line(f"{image.reference} ({image.platforms}): {outcome}")
                except ImageError as error:
                    code = prompts.print_errors(REFUSED, str(error))
    return code


def _load_on_hosts(nr: Nornir, members: Mapping[str, Member], chosen: Mapping[str, ChosenImage]) -> int:
    """Load the images on all hosts in parallel, and return the exit code. A failed host does not stop the others."""

    def work(member: Member) -> str:
        image = chosen[member.settings.etcd_image]
        host = nr.inventory.hosts[member.name]
        begin = partial(transfers.begin, member.name)
        if member.deploy_mode.uses_host_binaries:
            loaded = load_binaries(host, nr.config, member.settings, image, begin)
        else:
            loaded = load_image(host, nr.config, member.settings, image, begin)
        return f"{member.name}: {image.reference}: {'loaded' if loaded else 'already there'}"

    code = 0
    with TransferBars() as transfers:
        on_interrupt(_RERUN_ADVICE, transfers.stop_and_describe)
        for _, outcome in run_in_parallel(work, members):
            if isinstance(outcome, NornirEtcdError):
                worst = UNREACHED if isinstance(outcome, RemoteError) else REFUSED
                code = max(code, prompts.print_errors(worst, str(outcome)))
            else:
                prompts.print_line(outcome)
    nr.close_connections(on_good=True, on_failed=True)
    return code
