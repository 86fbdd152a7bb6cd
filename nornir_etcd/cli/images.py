"""`nornir-etcd images`: list and distribute images without internet access."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal, TypeVar

import typer

from nornir_etcd.cli import prompts
from nornir_etcd.cli.hosts import REFUSED, UNREACHED, side_by_side
from nornir_etcd.cli.interrupt import on_interrupt
from nornir_etcd.cli.options import ConfigOption, SettingsOption, read_inventory
from nornir_etcd.exceptions import ImageError, InventoryError, NornirEtcdError, RemoteError
from nornir_etcd.images.reference import Reference, parse_reference
from nornir_etcd.util.lists import items_in

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.images.choice import ChosenImage
    from nornir_etcd.images.registry import Registry, RegistryLogin
    from nornir_etcd.model.cluster import Cluster, Member

RESUMES = "run the same command again: it sends what is missing"

T = TypeVar("T")
R = TypeVar("R")

app = typer.Typer(help="Distribute images without internet access.", no_args_is_help=True, rich_markup_mode=None)

_From = Annotated[
    list[Path], typer.Option("--from", metavar="DIR", help="Directory with image archives (*.tar). Repeatable.")
]


@app.command("list")
def list_(
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    form: Annotated[Literal["table", "json"], typer.Option("--format", help="Output format.")] = "table",
) -> None:
    """List the images that the hosts need."""
    with prompts.errors_reported():
        expected = _needed(read_inventory(config, settings)[1])
    if form == "json":
        print(json.dumps([{"image": str(image), "hosts": names} for image, names in expected.items()], indent=2))  # noqa: T201 - output of a command
        return
    width = max(map(len, ("IMAGE", *map(str, expected))))
    for image, names in (("IMAGE", ["HOSTS"]), *expected.items()):
        prompts.say(f"{image!s:{width}}  {', '.join(names)}")


@app.command()
def push(
    source: _From,
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    ca: Annotated[
        Path | None, typer.Option(metavar="FILE", help="CA certificate of the registry, if it has a private CA.")
    ] = None,
    user: Annotated[
        str,
        typer.Option(metavar="NAME", help="User name for the registry. Asks for the password."),
    ] = "",
    password_env: Annotated[
        str, typer.Option(metavar="VARIABLE", help="Environment variable that contains the password.")
    ] = "",
    plain_http: Annotated[bool, typer.Option("--plain-http", help="Connect to the registry without TLS.")] = False,
) -> None:
    """Push the images that the hosts need from archives to the registry."""
    with prompts.errors_reported():
        problems = ["--ca: cannot be used with --plain-http"] if ca and plain_http else []
        if password_env and not (user and os.environ.get(password_env)):
            problems.append(f"--password-env: requires --user, and a password in the variable {password_env}")
        if problems:
            raise InventoryError(*problems)
        from nornir_etcd.images.registry import Registry

        chosen = _chosen(_needed(read_inventory(config, settings)[1]), source)
        make = partial(Registry, ca=ca, login=_login(user, password_env), plain_http=plain_http)
        raise SystemExit(_push(chosen, make))


@app.command()
def load(
    source: _From,
    config: ConfigOption = Path("config.yaml"),
    settings: SettingsOption = None,
    hosts: Annotated[
        list[str] | None, typer.Option(metavar="NAME,...", help="Load images on these hosts only. Repeatable.")
    ] = None,
    ask_sudo_password: Annotated[
        bool, typer.Option("-K", "--ask-sudo-password", help="Ask for the sudo password of the hosts.")
    ] = False,
) -> None:
    """Load images from archives onto the hosts, over SSH. Needs no registry, and resumes interrupted transfers."""
    from nornir_etcd.engine.mistakes import check_access

    with prompts.errors_reported():
        nr, clusters = read_inventory(config, settings)
        members = {member.name: member for cluster in clusters for member in cluster.members}
        names = items_in(*hosts or ())
        if unknown := [name for name in names if name not in members]:
            problem = "is not in the group etcd, or leaves its cluster"
            raise InventoryError(*(f"--hosts: {name} {problem}" for name in unknown))
        members = {name: members[name] for name in names or members}
        chosen = _chosen({parse_reference(member.settings.etcd_image): [] for member in members.values()}, source)
        check_access({nr.inventory.hosts[name]: None for name in members}, nr.config)
        if ask_sudo_password:
            prompts.ask_sudo_password(nr)
        raise SystemExit(_load(nr, members, {str(image.reference): image for image in chosen}))


def _needed(clusters: Sequence[Cluster]) -> dict[Reference, list[str]]:
    from nornir_etcd.images.choice import needed

    return needed(clusters)


def _chosen(expected: Iterable[Reference], directories: Sequence[Path]) -> list[ChosenImage]:
    """Return the image in the archives of some directories for each reference.

    Raises:
        InventoryError: with every unreadable archive, or every missing image.
    """
    from nornir_etcd.images.archive import archives_in, images_in
    from nornir_etcd.images.choice import choose

    archives = [archive for directory in dict.fromkeys(directories) for archive in archives_in(directory)]
    images = [image for images_in_archive in _each(images_in, archives) for image in images_in_archive]
    return _each(lambda reference: choose(reference, images), expected)


def _each(work: Callable[[T], R], items: Iterable[T]) -> list[R]:
    """Return the result for each item. All errors are raised together."""
    done = []
    problems = []
    for item in items:
        try:
            done.append(work(item))
        except ImageError as error:  # noqa: PERF203 - all errors are collected
            problems.append(str(error))
    if problems:
        raise InventoryError(*problems)
    return done


def _login(user: str, variable: str) -> RegistryLogin | None:
    """Return the login, with the password from an environment variable or the terminal.

    Raises:
        InventoryError: there is no terminal, or the answer is empty.
    """
    from nornir_etcd.images.registry import RegistryLogin

    if not user:
        return None
    secret = f"password of {user} for the registry"
    instead = "name an environment variable with --password-env"
    return RegistryLogin(user, os.environ.get(variable) or prompts.ask("--user", secret, instead=instead))


def _push(chosen: Sequence[ChosenImage], registry_at: Callable[[str], Registry]) -> int:
    """Push to every registry in the inventory. If one fails, continue with the others."""
    from nornir_etcd.cli.progress import Transfers
    from nornir_etcd.images.push import image_size, push_image

    code = 0
    with Transfers() as transfers:
        on_interrupt(RESUMES, transfers.interrupted)
        for address in dict.fromkeys(image.reference.registry for image in chosen):
            with closing(registry_at(address)) as registry:
                try:
                    registry.check()
                    for image in chosen:
                        if image.reference.registry == address:
                            sent = push_image(registry, image, transfers.begin(str(image.reference), image_size(image)))
                            outcome = f"pushed, {image.digest}" if sent else "already there"
                            prompts.say(f"{image.reference} ({image.platforms}): {outcome}")
                except ImageError as error:
                    code = prompts.refuse(REFUSED, str(error))
    return code


def _load(nr: Nornir, members: Mapping[str, Member], chosen: Mapping[str, ChosenImage]) -> int:
    """Load on all hosts in parallel. If one fails, continue with the others."""
    from nornir_etcd.cli.progress import Transfers
    from nornir_etcd.images.provide import load_image, load_programs

    def work(member: Member) -> str:
        image = chosen[member.settings.etcd_image]
        host = nr.inventory.hosts[member.name]
        begin = partial(transfers.begin, member.name)
        if member.form.has_programs:
            loaded = load_programs(host, nr.config, member.settings, image, begin)
        else:
            loaded = load_image(host, nr.config, member.settings, image, begin)
        return f"{member.name}: {image.reference}: {'loaded' if loaded else 'already there'}"

    code = 0
    with Transfers() as transfers:
        on_interrupt(RESUMES, transfers.interrupted)
        for _, outcome in side_by_side(work, members):
            if isinstance(outcome, NornirEtcdError):
                worst = UNREACHED if isinstance(outcome, RemoteError) else REFUSED
                code = max(code, prompts.refuse(worst, str(outcome)))
            else:
                prompts.say(outcome)
    nr.close_connections(on_good=True, on_failed=True)
    return code
