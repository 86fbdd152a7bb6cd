"""etcd as a service of systemd."""

import posixpath
from collections.abc import Mapping
from functools import lru_cache

import jinja2

from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.exceptions import InventoryError
from nornir_etcd.forms.base import Form, FormFile
from nornir_etcd.model import manifest, unit
from nornir_etcd.model.cluster import Cluster, Member
from nornir_etcd.model.manifest import FirstStart
from nornir_etcd.model.paths import UNIT_MODE, Layout, layout
from nornir_etcd.model.unit_edit import edited_unit
from nornir_etcd.runtimes.systemd import PROGRAMS
from nornir_etcd.settings.addresses import image_tag
from nornir_etcd.ssh.script import load_scripts, shell_call

PROGRAM = "/usr/local/bin/etcd"
"""The program that new services start. Its tools are beside it."""


class Service(Form):
    """A service."""

    template = manifest.UNIT_TEMPLATE

    def rendered(
        self, member: Member, cluster: Cluster, *, template: str, trusted: bytes | None, first_start: FirstStart | None
    ) -> str:
        """Return the unit from the template, and the release of its program."""
        values = manifest.context(member, cluster, trusted=trusted, first_start=first_start)
        with manifest.template_errors(member, self.template):
            content = _compiled(template).render(values, program=PROGRAM)
        text = unit.joined(
            {
                values["paths"].unit: content.rstrip("\n") + "\n",
                PROGRAM: f"etcd Version: {parse_version(member.settings.etcd_version)}\n",
            }
        )
        _require_safeguards(text, member, trusted)
        return text

    def edited(self, text: str, flags: Mapping[str, str | None], image: str) -> str:
        """Return the text with these flags and the image's release."""
        return edited_unit(text, flags, image.rpartition(":")[2].partition("-")[0].removeprefix("v"))

    def files(self, text: str, paths: Layout) -> tuple[FormFile, ...]:
        """Return the files with the environment, then the unit. `restart` installs the program."""
        program = unit.unit_command(text)[0]
        files = [FormFile(path, content, UNIT_MODE) for path, content in unit.parts(text).items() if path != program]
        return tuple(sorted(files, key=lambda file: file.path == paths.unit))

    def install(self, text: str, paths: Layout) -> str:
        """Return the script that installs the program of the text's release, if that is known."""
        release = image_tag(manifest.image_of(text))
        install = (
            shell_call("install_release", release, posixpath.dirname(unit.unit_command(text)[0])) if release else ""
        )
        return f"{_functions(paths)}\n{install}"

    def restart(self, text: str, paths: Layout) -> str:
        """Return the script that installs the program of the text's release, and restarts the service."""
        return "\n".join([self.install(text, paths) if text else _functions(paths), shell_call("start", paths.data)])

    def by_hand(self, text: str, paths: Layout) -> str:
        """Write each part of the text to its path, except the program, whose release is installed again."""
        program, name = unit.unit_command(text)[0], posixpath.basename(paths.unit)
        write = f"awk '/^### /{{to=$2;next}} to!=\"{program}\"{{print>to}}' {paths.former}"
        programs = f"{PROGRAMS}/{image_tag(manifest.image_of(text))}/etcd*"
        copy = f"cp --remove-destination {programs} {posixpath.dirname(program)}"
        return f"{write} && {copy} && systemctl daemon-reload && systemctl restart {name}"

    def keep(self, text: str, paths: Layout) -> str:
        """Return the script that keeps the programs beside those of other releases."""
        return "\n".join([_functions(paths), shell_call("keep_release", posixpath.dirname(unit.unit_command(text)[0]))])

    def stop(self, paths: Layout) -> str:
        """Return the script that stops the service and disables it."""
        return f"{_functions(paths)}\nstop"


def _functions(paths: Layout) -> str:
    name = posixpath.basename(paths.unit)
    return load_scripts("ssh/failing.sh", "forms/systemd.sh", work="service", unit=name, releases=PROGRAMS)


@lru_cache(maxsize=8)
def _compiled(template: str) -> jinja2.Template:
    environment = manifest.template_environment().overlay()
    environment.filters = {**environment.filters, "flag": lambda value, name: unit.word(f"--{name}={value}")}
    return environment.from_string(template)


def _require_safeguards(text: str, member: Member, trusted: bytes | None) -> None:
    """Reject a unit if the user's own template has removed a safeguard: see `manifest.require_safeguards`.

    Raises:
        InventoryError: one is missing, or the unit does not start etcd.
    """
    where, paths = f"{member.name}: template {Service.template}", layout(member.settings)
    try:
        started = unit.unit_command(text)[0]
    except ValueError as error:
        raise InventoryError(f"{where}: {error}") from error
    expected = {
        "ExecStart={{ program }}": started == PROGRAM,
        f"AssertPathIsDirectory={paths.guard}": f"\nAssertPathIsDirectory={paths.guard}\n" in text,
        f"{manifest.UNITS_TRUSTED_CA}={{{{ trusted_ca }}}}": manifest.trusted_ca(text) == manifest.fingerprint(trusted),
        f"{manifest.UNITS_IMAGE}={{{{ settings.etcd_image }}}}": manifest.image_of(text) == member.settings.etcd_image,
    }
    if missing := [line for line, holds in expected.items() if not holds]:
        remedy = "copy it from the template of this release"
        raise InventoryError(f"{where}: expected the line {missing[0]}, found none; {remedy}")
