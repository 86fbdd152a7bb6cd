"""etcd as a systemd service. `nornir_etcd.deployment.files.unit` describes the format of its definition."""

import posixpath
import re
from collections.abc import Mapping

from nornir_etcd.deployment.files import service
from nornir_etcd.deployment.files.pod import Mount
from nornir_etcd.deployment.files.process import HOST_MOUNTS
from nornir_etcd.deployment.files.unit import (
    command_words,
    has_parts,
    join_parts,
    parts,
    quote_argument,
    with_drop_ins,
    without_comments,
)
from nornir_etcd.deployment.files.unit_edit import edited_unit
from nornir_etcd.deployment.modes.base import ChangeableMode, DefinitionFile
from nornir_etcd.deployment.runtimes import Runtime, runtime
from nornir_etcd.deployment.runtimes.systemd import RELEASES_FOLDER, Systemd
from nornir_etcd.etcd.versions import parse_version
from nornir_etcd.settings.addresses import image_tag
from nornir_etcd.util.shell_scripts import PLACING, load_scripts, shell_call

ETCD_BINARY = "/usr/local/bin/etcd"
"""The path of the etcd binary that new services start. etcdctl and etcdutl are in the same folder."""
TRUSTED_CA = "TrustedCA"
IMAGE = "Image"
"""The keys under which nornir-etcd notes the CAs and the image in its units, so that a change restarts the member."""


class Service(ChangeableMode):
    """The deploy mode in which systemd runs etcd as a service. The base classes describe the methods."""

    mode = "systemd"
    other_mode = "manifest"
    template = "etcd.service.j2"
    template_values = {"program": ETCD_BINARY}  # noqa: RUF012 - as in the base class
    noun = "service configuration"  # the unit, its drop-ins and its environment files
    file_mode = 0o644
    uses_host_binaries = True

    @property
    def file(self) -> str:
        return self.settings.etcd_unit_path

    @property
    def staging(self) -> str:
        return posixpath.dirname(posixpath.dirname(self.file))

    def kept(self, suffix: str) -> str:
        return f"{self.staging}/{self.unit}.{suffix}"

    @property
    def unit(self) -> str:
        return posixpath.basename(self.file)

    @property
    def masks(self) -> tuple[str, ...]:
        """The path of the unit, and the paths that take precedence over it in systemd's search order."""
        permanent = f"/etc/systemd/system/{self.unit}"
        return (permanent,) if self.file == permanent else (permanent, f"/run/systemd/system/{self.unit}", self.file)

    @property
    def title(self) -> str:
        return f"the service {self.unit}"

    @property
    def starter(self) -> str:
        return self.file

    @property
    def runtime(self) -> Runtime:
        return Systemd(self.unit, runtime(self.settings.container_runtime))

    @property
    def find_process(self) -> tuple[str, ...]:
        return ("unit_etcd", self.unit)

    @property
    def boot_units(self) -> tuple[str, ...]:
        return (self.unit,)

    @property
    def start_remedy(self) -> str:
        return f"read why systemd did not start it: {self.start_log}"

    @property
    def enable_command(self) -> str:
        return f"systemctl daemon-reload && systemctl enable --now {self.unit}"

    @property
    def stop_command(self) -> str:
        return f"systemctl disable --now {self.unit}"

    @property
    def start_command(self) -> str:
        return f"systemctl daemon-reload && systemctl enable --now --no-block {self.unit}"

    @property
    def restart_command(self) -> str:
        return f"systemctl daemon-reload && systemctl restart {self.unit}"

    def release_remedy(self, text: str) -> str:
        place = f" as {service.executable_path(text)}" if service.release_of(text) else ""
        return f"install etcd {parse_version(self.settings.etcd_version)}{place}"

    @property
    def disable_remedy(self) -> str:
        return f"run `systemctl disable --now {self.unit}` on the host, and remove {self.file}"

    @property
    def move_remedy(self) -> str:
        return f"the tool that made {self.unit} may start it again; run kubespray's playbooks with --skip-tags=etcd"

    recognises = staticmethod(has_parts)
    flags = staticmethod(service.effective_flags)
    content = staticmethod(without_comments)
    with_additions = staticmethod(with_drop_ins)

    @staticmethod
    def strict_flags(text: str) -> frozenset[str]:
        return frozenset(name for name, _ in service.flag_words(text))

    @staticmethod
    def mounts(text: str) -> tuple[Mount, ...]:
        if options := service.docker_options(text):
            return service.docker_mounts(options)
        service.etcd_words(text)  # This raises for an unknown wrapper, which might start etcd in a container.
        return HOST_MOUNTS

    @staticmethod
    def has_host_network(text: str) -> bool:
        return service.has_host_network(text)

    @staticmethod
    def image(text: str) -> str:
        release = service.release_of(text)
        return service.noted_value(text, IMAGE) or (f"etcd:{release}" if release else "")

    @staticmethod
    def trusted_ca(text: str) -> str:
        return service.noted_value(text, TRUSTED_CA)

    @staticmethod
    def parts(text: str, path: str) -> dict[str, str]:  # noqa: ARG004 - as in the base class
        return parts(text)

    @staticmethod
    def flag_word(value: object, name: str) -> str:
        return quote_argument(f"--{name}={value}")

    def completed(self, rendered: str) -> str:
        """Return a definition that consists of the rendered unit and the version line of etcd's binary."""
        release = f"etcd Version: {parse_version(self.settings.etcd_version)}\n"
        return join_parts({self.file: rendered.rstrip("\n") + "\n", ETCD_BINARY: release})

    def missing_safeguard(self, text: str, fingerprint: str) -> str:
        guard = f"AssertPathIsDirectory={self.settings.etcd_data_dir}/member"
        expected = {
            "ExecStart={{ program }}": command_words(text)[0].value == ETCD_BINARY,
            guard: f"\n{guard}\n" in text,
            f"{TRUSTED_CA}={{{{ trusted_ca }}}}": self.trusted_ca(text) == fingerprint,
            f"{IMAGE}={{{{ settings.etcd_image }}}}": self.image(text) == self.settings.etcd_image,
        }
        missing = next((line for line, holds in expected.items() if not holds), "")
        return missing and f"the line {missing} is missing; copy it from the template of this release"

    @staticmethod
    def edited(text: str, flags: Mapping[str, str | None], image: str) -> str:
        return edited_unit(text, flags, image.rpartition(":")[2].partition("-")[0].removeprefix("v"))

    def files(self, text: str) -> tuple[DefinitionFile, ...]:
        """Return the files with the settings, then the unit. The binary is not among them: `restart` installs it.

        A drop-in that applies to all services belongs to its host, so it is not copied to a new member.
        """
        skipped = {service.executable_path(text), *(path for path in parts(text) if "/service.d/" in path)}
        files = [
            DefinitionFile(path, content, self.file_mode)
            for path, content in parts(text).items()
            if path not in skipped
        ]
        return tuple(sorted(files, key=lambda file: file.path == self.file))

    def install(self, text: str) -> str:
        """Return the script that installs the etcd binaries of the definition's release, if the release is known."""
        release = image_tag(self.image(text))
        install = shell_call("install_release", release, _binary_folder(text)) if release else ""
        return f"{self._shell_functions}\n{install}"

    def can_install(self, text: str) -> str:
        release = image_tag(self.image(text))
        return f"{self._shell_functions}\n{shell_call('can_install', release, _binary_folder(text))}" if release else ""

    def restart(self, text: str) -> str:
        start = shell_call("start", self.settings.etcd_data_dir)
        return "\n".join([self.install(text) if text else self._shell_functions, start])

    def by_hand(self, text: str) -> str:
        """Return the rollback command. It restores each file of the definition and the binaries, and restarts etcd."""
        has_spaces = any(re.search(r"[ \t]", path) for path in parts(text))
        unescape = r'gsub(/[\\]040/," ",to);gsub(/[\\]011/,"\t",to);' if has_spaces else ""
        heading = rf"/^### \//&&NF==2{{to=$2;{unescape}next}}"
        write = f"awk '{heading} to!=\"{service.executable_path(text)}\"{{print>to}}' {self.kept('former')}"
        copy = f"cp --remove-destination {RELEASES_FOLDER}/{image_tag(self.image(text))}/etcd* {_binary_folder(text)}"
        return f"{write} && {copy} && systemctl daemon-reload && systemctl restart {self.unit}"

    def keep(self, text: str) -> str:
        """Return the script that copies the installed etcd binaries to the host's folder of releases."""
        return "\n".join([self._shell_functions, shell_call("keep_release", _binary_folder(text))])

    def stop(self) -> str:
        """Return the script that stops the service and disables it."""
        return f"{self._shell_functions}\nstop"

    @property
    def _shell_functions(self) -> str:
        return load_scripts(
            *PLACING, "deployment/modes/systemd.sh", work="service", unit=self.unit, releases=RELEASES_FOLDER
        )


class DockerService(Service):
    """The deploy mode in which a systemd service starts etcd with `docker run`, as kubespray can set it up."""

    mode = "docker"
    takes_new_members = False
    is_in_container = True


def _binary_folder(text: str) -> str:
    """Return the folder that contains the etcd binaries of a service."""
    return posixpath.dirname(service.executable_path(text))
