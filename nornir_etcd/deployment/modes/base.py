"""The two interfaces of deploy modes: `DeployMode` to observe a member, and `ChangeableMode` to change it."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import TYPE_CHECKING, ClassVar, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping

    from nornir_etcd.deployment.files.pod import Mount
    from nornir_etcd.deployment.runtimes import Runtime
    from nornir_etcd.deployment.runtimes.container import Container
    from nornir_etcd.settings import Settings
    from nornir_etcd.unknown import Maybe


class DefinitionFile(NamedTuple):
    """One of the files that make up a member's definition, with its content and permissions."""

    path: str
    content: str
    mode: int


class DeployMode(ABC):
    """The way in which etcd is started on one host, as far as that is needed to observe the member.

    A deploy mode knows where etcd's files are, what runs etcd, and which commands to suggest to an operator. Only a
    `ChangeableMode` can also edit the member's definition (its manifest or unit), and stop and start the member.
    """

    mode: ClassVar[str]
    """The value of etcd_deploy_mode."""
    other_mode: ClassVar[str]
    """The value of etcd_deploy_mode that a member in this mode can be moved to or from."""
    noun: ClassVar[str] = "configuration"
    """The word for the member's definition in messages, such as "manifest"."""
    run_noun: ClassVar[str] = "service"
    """The word for a running etcd in messages."""
    file_mode: ClassVar[int] = 0o600
    can_start: ClassVar[bool] = False
    """Whether nornir-etcd can stop and start the member. This is true exactly for a `ChangeableMode`."""
    takes_new_members: ClassVar[bool] = False
    """Whether a member can be moved to this mode. Otherwise, the mode is only for members that already have it."""
    is_run_by_kubelet: ClassVar[bool] = False
    """Whether the kubelet watches `file`, and starts, restarts or stops etcd some seconds after the file changes."""
    uses_host_binaries: ClassVar[bool] = False
    """Whether a release of etcd is installed as binaries on the host, instead of as a container image."""
    is_in_container: ClassVar[bool] = False
    """Whether etcd may run in a container that `runtime` does not list."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings

    # Where etcd's files are.

    @property
    def file(self) -> str:
        """The path of the manifest or unit that starts etcd; empty if there is none."""
        return ""

    @property
    def staging(self) -> str:
        """The folder for replaced definitions. It is on the file system of `file`, and no file in it starts etcd."""
        return self.settings.kube_base_dir

    def kept(self, suffix: str) -> str:
        """Return the path, ending in `suffix`, at which an inactive copy of the member's definition is kept."""
        return f"{self.staging}/etcd.yaml.{suffix}"

    @property
    def unit(self) -> str:
        """The name of the systemd unit that runs etcd; empty if there is none."""
        return ""

    @property
    def masks(self) -> tuple[str, ...]:
        """The paths at which a link to /dev/null masks etcd's unit, so that it cannot start."""
        return ()

    @property
    def folders(self) -> tuple[str, ...]:
        """The folders that must exist before `file` is written. Only root may enter them."""
        return ()

    @property
    def user(self) -> str:
        """The user who runs etcd, and owns its keys and its data."""
        return self.settings.etcd_user

    # What runs etcd, and which commands an operator uses for it.

    @property
    @abstractmethod
    def title(self) -> str:
        """The name of the deploy mode in a plan, such as "a static Pod"."""

    @property
    @abstractmethod
    def starter(self) -> str:
        """The name in messages for whatever starts etcd, such as "the kubelet"."""

    @property
    @abstractmethod
    def runtime(self) -> Runtime:
        """The runtime that lists etcd's containers or service invocations, and has their logs."""

    def runs(self, listed: tuple[Container, ...], own: Maybe[Container | None]) -> Maybe[tuple[Container, ...]]:  # noqa: ARG002
        """Return the current and past instances of etcd on the host, newest first.

        Args:
            listed: the containers or service invocations that `runtime` lists.
            own: the process on etcd's ports, as a container. It is used if no runtime lists etcd.
        """
        return listed

    @property
    def find_process(self) -> tuple[str, ...]:
        """The function in runtimes/identity.sh, with its arguments, that finds an etcd started in this mode."""
        return ()

    @property
    def boot_units(self) -> tuple[str, ...]:
        """The daemons and units that must start at boot, as arguments for `boot` in observe/scripts/boot.sh."""
        return ()

    @property
    def start_log(self) -> str:
        """The command that shows why etcd was not started."""
        return self.runtime.log_command("")

    def crash_log(self, container: str) -> str:
        """Return the commands, formatted for a message, that show why the instance before `container` exited."""
        return f"`{self.runtime.log_command(container)}`"

    @property
    def start_remedy(self) -> str:
        """The advice for an operator if etcd was not started."""
        return f"read why it did not start: {self.start_log}"

    @property
    def enable_command(self) -> str:
        """The command with which an operator starts etcd after writing `file`; empty if writing it is enough."""
        return ""

    @property
    def stop_command(self) -> str:
        """The command with which an operator stops etcd and disables it at boot. It waits until etcd has stopped."""
        return ""

    @property
    def stopped_file(self) -> str:
        """The path of the manifest or unit after `stop_command` has run."""
        return self.file

    @property
    def start_command(self) -> str:
        """The command that undoes `stop_command`. It does not wait for a quorum."""
        return ""

    @property
    def restart_command(self) -> str:
        """The command with which an operator applies changed files; empty if the host does that by itself."""
        return ""

    def release_remedy(self, text: str) -> str:  # noqa: ARG002
        """Return the advice on how to change a member with this definition to the release in its settings."""
        return f"install etcd {self.settings.etcd_version}"

    @property
    def disable_remedy(self) -> str:
        """The advice on how to keep this mode's manifest or unit from starting etcd."""
        return ""

    @property
    def move_remedy(self) -> str:
        """The advice on how to use kubeadm or kubespray after their members were moved out of this mode."""
        return ""

    # Questions about a definition. The defaults also hold for a mode that has none.

    @staticmethod
    def has_host_network(text: str) -> bool:  # noqa: ARG004 - for the modes with containers
        """Whether etcd can listen at the addresses of its host."""
        return True

    @staticmethod
    def probed_hosts(text: str, port: int) -> tuple[str, ...]:  # noqa: ARG004 - only a kubelet probes
        """Return the hosts at which the kubelet probes `port`. An empty string stands for the node's address."""
        return ()

    @staticmethod
    def parts(text: str, path: str) -> dict[str, str]:
        """Split a definition into the content of each file, by path. A single file is returned under `path`."""
        return {path: text}

    def files(self, text: str) -> tuple[DefinitionFile, ...]:
        """Return the files that store a definition on the host. The last file is the one that starts etcd."""
        return (DefinitionFile(self.file, text, self.file_mode),)


class ChangeableMode(DeployMode):
    """A deploy mode in which nornir-etcd can also configure, stop and start etcd.

    A member in such a mode has a definition: one text with everything that decides how etcd starts. The static methods
    parse a definition, and raise ValueError with a one-line message if that fails. Scripts are POSIX sh. A script is
    empty if the host does the work by itself, as the kubelet does.
    """

    can_start = True
    takes_new_members = True

    template: ClassVar[str] = ""
    """The file name of this mode's Jinja template, both in a workspace and in the package."""
    template_values: ClassVar[Mapping[str, str]] = {}
    """The template variables that only this mode has."""

    # Parsing a definition.

    @staticmethod
    def recognises(text: str) -> bool:  # noqa: ARG004
        """Whether a definition is recognisably in this mode's format. Any other text is taken for a manifest."""
        return False

    @staticmethod
    @abstractmethod
    def flags(text: str) -> dict[str, str]:
        """Return etcd's flags by name without dashes. Raises HiddenFlagsError if the definition does not show them."""

    @staticmethod
    @abstractmethod
    def strict_flags(text: str) -> frozenset[str]:
        """Return the names of the flags on etcd's command line.

        etcd does not start with an unknown argument, whereas it ignores unknown variables and configuration keys.
        """

    @staticmethod
    @abstractmethod
    def mounts(text: str) -> tuple[Mount, ...]:
        """Return the mounts through which etcd sees the host's files."""

    @staticmethod
    @abstractmethod
    def image(text: str) -> str:
        """Return etcd's image, or `etcd:RELEASE` for a binary; empty if the definition shows neither."""

    @staticmethod
    @abstractmethod
    def trusted_ca(text: str) -> str:
        """Return the fingerprint of the trusted CAs that nornir-etcd notes in a definition; empty if there is none."""

    @staticmethod
    @abstractmethod
    def content(text: str) -> object:
        """Return a definition without details such as comments. etcd needs a restart only if this value changes."""

    # Writing a definition.

    @staticmethod
    @abstractmethod
    def flag_word(value: object, name: str) -> str:
        """Return `--name=value`, quoted and escaped for this mode's template."""

    def completed(self, rendered: str) -> str:
        """Return the complete definition for the output of this mode's template."""
        return rendered

    @staticmethod
    def with_additions(text: str, present: str) -> str:  # noqa: ARG004
        """Return the new definition `text` plus what operators added to the `present` one, such as drop-ins."""
        return text

    @abstractmethod
    def missing_safeguard(self, text: str, fingerprint: str) -> str:
        """Return a message about a safeguard that the user's own template has removed; empty if none is missing.

        One safeguard keeps a member from starting empty after it has lost its data. Another makes the member restart
        when its CAs change.
        """

    @staticmethod
    @abstractmethod
    def edited(text: str, flags: Mapping[str, str | None], image: str) -> str:
        """Return a definition with these flags and this image. Everything else stays as it is.

        Args:
            text: the current definition.
            flags: the new values by flag name without dashes; None removes a flag.
            image: the image with its tag. A mode with binaries on the host only uses the release in the tag.

        Raises:
            ValueError: the definition cannot be edited safely; the message has one line.
        """

    # Installing, starting and stopping etcd.

    def install(self, text: str) -> str:  # noqa: ARG002
        """Return the script that installs the etcd binaries of the release in a definition."""
        return ""

    def can_install(self, text: str) -> str:  # noqa: ARG002
        """Return the script that prints why `install` could not write its files. It needs ssh/obstacles.sh."""
        return ""

    def restart(self, text: str) -> str:  # noqa: ARG002
        """Return the script that restarts etcd with a newly written definition. An empty `text` installs no binary."""
        return ""

    @abstractmethod
    def by_hand(self, text: str) -> str:
        """Return the command with which an operator rolls back to the previous definition, which the host has kept."""

    def keep(self, text: str) -> str:  # noqa: ARG002
        """Return the script that saves a copy of a definition's etcd binaries on the host, for a rollback."""
        return ""

    def stop(self) -> str:
        """Return the script that stops etcd before its files are removed."""
        return ""
