"""The interface of a form of deployment."""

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


class FormFile(NamedTuple):
    """A file that belongs to a member's text."""

    path: str
    content: str
    mode: int


class Form(ABC):
    """How etcd is configured, started, stopped and restarted on one host.

    A form has one text, with all that decides how etcd starts. Its static methods read such a text; they raise
    ValueError with one line if it cannot be read. Scripts are POSIX sh, and empty if the host does the work by itself.
    A form without `can_start` has no text, and leaves out the methods for one.
    """

    mode: ClassVar[str]
    """The value of etcd_deploy_mode."""
    other_mode: ClassVar[str]
    """The mode from which, and to which, a member can be moved."""
    noun: ClassVar[str] = "configuration"
    """What a message calls its text."""
    run_noun: ClassVar[str] = "service"
    """The word for a running etcd in messages."""
    file_mode: ClassVar[int] = 0o600
    can_start: ClassVar[bool] = False
    """Whether this program can stop a member and start it again."""
    takes_new_members: ClassVar[bool] = False
    """Whether a member can be given this form, and not only be found in it."""
    is_watched: ClassVar[bool] = False
    """Whether a kubelet watches `file`: etcd starts, restarts and stops some seconds after that has changed."""
    has_programs: ClassVar[bool] = False
    """Whether a release is a set of programs that are installed on the host, and not an image of its runtime."""
    is_in_container: ClassVar[bool] = False
    """Whether etcd runs in a container that `runtime` does not list."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings

    # Where it is.

    @property
    def file(self) -> str:
        """The file that starts etcd; empty if there is none."""
        return ""

    @property
    def staging(self) -> str:
        """A folder on the file system of `file`, in which nothing is started. Replaced texts are kept there."""
        return self.settings.kube_base_dir

    def kept(self, suffix: str) -> str:
        """Return the path at which a text is kept while it does not start etcd."""
        return f"{self.staging}/etcd.yaml.{suffix}"

    @property
    def unit(self) -> str:
        """The name of the unit of systemd that runs etcd; empty if there is none."""
        return ""

    @property
    def masks(self) -> tuple[str, ...]:
        """The paths at which a link to /dev/null keeps etcd from starting."""
        return ()

    @property
    def folders(self) -> tuple[str, ...]:
        """The folders that `file` needs, which only root may enter."""
        return ()

    @property
    def user(self) -> str:
        """Who runs etcd, and owns its keys and its data."""
        return self.settings.etcd_user

    # What runs it.

    @property
    @abstractmethod
    def title(self) -> str:
        """The form as a plan names it."""

    @property
    @abstractmethod
    def starter(self) -> str:
        """What starts etcd, as a message names it."""

    @property
    @abstractmethod
    def runtime(self) -> Runtime:
        """What lists the runs of etcd, and has their logs."""

    def runs(self, listed: tuple[Container, ...], own: Maybe[Container | None]) -> Maybe[tuple[Container, ...]]:  # noqa: ARG002
        """Return the runs of etcd, newest first, from those that `runtime` lists and the process on its ports."""
        return listed

    @property
    def find_process(self) -> tuple[str, ...]:
        """The function of deployment/runtimes/identity.sh that finds the etcd which this form has started, with its arguments."""
        return ()

    @property
    def boot_units(self) -> tuple[str, ...]:
        """The arguments of `boot` in observe/scripts/boot.sh: what must start with the host."""
        return ()

    @property
    def start_log(self) -> str:
        """The command that shows why etcd was not started."""
        return self.runtime.log_command("")

    def crash_log(self, container: str) -> str:
        """Return how an operator reads why the run before this one has ended."""
        return f"`{self.runtime.log_command(container)}`"

    @property
    def start_remedy(self) -> str:
        """What to do if etcd was not started."""
        return f"read why it did not start: {self.start_log}"

    @property
    def enable_command(self) -> str:
        """The command with which an operator starts etcd once `file` is there; empty if that is enough."""
        return ""

    @property
    def stop_command(self) -> str:
        """The command with which an operator stops etcd, also for the next boot. It returns when etcd has stopped."""
        return ""

    @property
    def stopped_file(self) -> str:
        """Where `file` is after that."""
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
        """Return how an operator gives a member with this text the release of its settings."""
        return f"install etcd {self.settings.etcd_version}"

    @property
    def disable_remedy(self) -> str:
        """How an operator keeps this form from starting etcd."""
        return ""

    @property
    def move_remedy(self) -> str:
        """What the tool that built a cluster in this form does after its members were moved out of it."""
        return ""

    # Questions about a definition. The defaults also hold for a mode that has none.

    @staticmethod
    def has_host_network(text: str) -> bool:  # noqa: ARG004 - for the forms with containers
        """Whether etcd can listen at the addresses of its host."""
        return True

    @staticmethod
    def probed_hosts(text: str, port: int) -> tuple[str, ...]:  # noqa: ARG004 - only a kubelet probes
        """Return the hosts at which probes expect a port. An empty one stands for the node's address."""
        return ()

    @staticmethod
    def parts(text: str, path: str) -> dict[str, str]:
        """Return the text as a diff shows it, by path. `path` is that of `file`."""
        return {path: text}

    def files(self, text: str) -> tuple[FormFile, ...]:
        """Return the files to write for a text. The last one starts etcd."""
        return (FormFile(self.file, text, self.file_mode),)


class ChangeableMode(Form):
    """A deploy mode in which nornir-etcd can also configure, stop and start etcd.

    A member in such a mode has a definition: one text with everything that decides how etcd starts. The static methods
    parse a definition, and raise ValueError with a one-line message if that fails. Scripts are POSIX sh. A script is
    empty if the host does the work by itself, as the kubelet does.
    """

    can_start = True
    takes_new_members = True

    template: ClassVar[str] = ""
    """The file name of its template, in a workspace and in the package."""
    template_values: ClassVar[Mapping[str, str]] = {}
    """The variables that only its template gets."""

    # Parsing a definition.

    @staticmethod
    def recognises(text: str) -> bool:  # noqa: ARG004
        """Whether a text belongs to this form."""
        return False

    @staticmethod
    @abstractmethod
    def flags(text: str) -> dict[str, str]:
        """Return etcd's flags by name without dashes. Raises `arguments.Hidden` if the text does not show them."""

    @staticmethod
    @abstractmethod
    def strict_flags(text: str) -> frozenset[str]:
        """Return the flags that etcd must know to start. It ignores unknown variables and keys, but not arguments."""

    @staticmethod
    @abstractmethod
    def mounts(text: str) -> tuple[Mount, ...]:
        """Return what etcd sees of its host."""

    @staticmethod
    @abstractmethod
    def image(text: str) -> str:
        """Return the image, or `etcd:` and the release of the program; empty if the text does not show it."""

    @staticmethod
    @abstractmethod
    def trusted_ca(text: str) -> str:
        """Return the fingerprint of the CAs, which only the texts of this program have."""

    @staticmethod
    @abstractmethod
    def content(text: str) -> object:
        """Return what decides whether etcd has to restart: the text without comments and the like."""

    # Writing a definition.

    @staticmethod
    @abstractmethod
    def flag_word(value: object, name: str) -> str:
        """Return a flag as its template writes it, quoted."""

    def completed(self, rendered: str) -> str:
        """Return the text for what its template has rendered."""
        return rendered

    @staticmethod
    def with_additions(text: str, present: str) -> str:  # noqa: ARG004
        """Return a new text with what operators may add to the present one."""
        return text

    @abstractmethod
    def missing_safeguard(self, text: str, fingerprint: str) -> str:
        """Return which safeguard the user's own template has removed; empty if none.

        One stops a member from starting empty after it has lost its data, one restarts it after its CAs have changed.
        """

    @staticmethod
    @abstractmethod
    def edited(text: str, flags: Mapping[str, str | None], image: str) -> str:
        """Return a text with these flags and this image. Everything else stays as it is.

        Args:
            text: the present text.
            flags: values by name without dashes; None removes a flag.
            image: the image with its tag; with `has_programs`, only the release in the tag counts.

        Raises:
            ValueError: the text has a form that cannot be edited; the message has one line.
        """

    # Installing, starting and stopping etcd.

    def install(self, text: str) -> str:  # noqa: ARG002
        """Return the script that installs the programs of a text."""
        return ""

    def can_install(self, text: str) -> str:  # noqa: ARG002
        """Return the script that asks `can_write` of ssh/obstacles.sh for the files that `install` would write."""
        return ""

    def restart(self, text: str) -> str:  # noqa: ARG002
        """Return the script that applies the files of a text. With an empty text, the program stays as it is."""
        return ""

    @abstractmethod
    def by_hand(self, text: str) -> str:
        """Return the command with which an operator goes back to a former text, which the host has kept."""

    def keep(self, text: str) -> str:  # noqa: ARG002
        """Return the script that keeps the programs of a text on the host."""
        return ""

    def stop(self) -> str:
        """Return the script that stops etcd before its files are removed."""
        return ""


# In release 0.2.0, every mode had these defaults, and users' programs may rely on that. mypy does not see the copies,
# so it still refuses their use on a read-only mode.
for _name in (
    "template",
    "template_values",
    "recognises",
    "completed",
    "with_additions",
    "install",
    "can_install",
    "restart",
    "keep",
    "stop",
):
    setattr(Form, _name, vars(ChangeableMode)[_name])
