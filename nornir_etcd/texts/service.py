"""Reads from the text of a service how it starts etcd: its program, its flags and its release. Pure: no I/O.

A unit may start etcd itself, or through a program that only passes the command on, such as `nice` or `bash -c`. What
any other program or a script does is not guessed: only the process shows it.
"""

import posixpath
import re
import shlex
from collections.abc import Iterator
from itertools import dropwhile

from nornir_etcd.texts import config_file, unit
from nornir_etcd.texts.arguments import Hidden, flag_name, given_flags
from nornir_etcd.texts.pod import Mount
from nornir_etcd.texts.unit import Word

SHELLS = ("sh", "bash", "dash")
PREFIXES = ("env", "nice", "ionice", "chrt", "taskset", "numactl")
"""Programs that start the command at the end of their arguments."""

_RELEASE = r"etcd Version: (\S+)\n"
"""The first line of `etcd --version`."""
_DOCKER_RUN = "docker run"
_DOCKER_IMAGE = r"/[\w.-]+:v?(\d+\.\d+\.\d+)"
"""The image in kubespray's unit or script (roles/etcd/templates/etcd.j2)."""
_VOLUME = r"""[\s,](?:-v|--volume|source|src)[= ]["']?(/[^\s:,"']*)(?::|,(?:target|destination|dst)=)(/[^\s:,"']*)"""
"""The options -v and --mount of `docker run`."""
_NOTES = "[X-nornir-etcd]"
"""The section with what this program notes in its own units. systemd ignores it (systemd.unit(5))."""
_OTHER_VARIABLES = r"""\s*(?:(?!ETCD_)[A-Za-z_]\w*=(?:\$\([\w ./-]*\)|`[\w ./-]*`|[\w.,:/%-]*)\s+)*(?:exec\s+)?"""
"""What a shell's command may have before etcd, such as GOMAXPROCS=$(nproc) in the packages of RHEL and Fedora."""
_OF_A_SHELL = r"[$`;&|<>(){}*?\n]"


def unit_flags(text: str) -> dict[str, str]:
    """Return etcd's flags by name without dashes: those of its command and environment, or of its --config-file.

    Raises:
        Hidden: the text does not show them.
        ValueError: the text cannot be read; the message has one line.
    """
    arguments = [word.value for word in etcd_words(text)[1:]]
    flags = given_flags(arguments, (variable.value for variable in unit.environment_variables(text)))
    if not (path := flags.get(config_file.FLAG)):
        return flags
    if path not in unit.parts(text):
        raise Hidden(f"etcd reads its settings from {path}, which is not there or has no full path")
    try:
        return {**config_file.config_flags(unit.parts(text)[path]), config_file.FLAG: path}
    except ValueError as error:
        raise ValueError(f"{path}: {error}") from None


def etcd_words(text: str) -> list[Word]:
    """Return the words of etcd's own command, without a program that passes it on.

    Raises:
        Hidden: another program or a script starts etcd.
        ValueError: the unit has no command that can be read; the message has one line.
    """
    words = unit.command_words(text)
    program = words[0].value
    name = posixpath.basename(program)
    content = unit.parts(text).get(program, "")
    if content and not re.match(_RELEASE, content):
        if _DOCKER_RUN in content:  # kubespray's passes on the unit's environment and arguments
            return words
        raise Hidden(f"etcd is started by the script {program}")
    if name.startswith("etcd"):
        return words
    passed_on = _passed_on(words) if name in PREFIXES else _in_shell(words) if name in SHELLS else []
    if not passed_on:
        raise Hidden(f"etcd is started by {'a command line of ' * (name in SHELLS)}{program}")
    return passed_on


def _is_etcd(word: Word) -> bool:
    return posixpath.basename(word.value) == "etcd"


def _passed_on(words: list[Word]) -> list[Word]:
    """Return etcd's command at the end of another one; nothing if it has none, or sets variables of etcd before."""
    command = list(dropwhile(lambda word: not _is_etcd(word), words))
    before = words[: len(words) - len(command)]
    is_changed = any(flag_name(word.value) or word.value in {"-i", "-u", "-"} for word in before)
    is_contained = any(word.value in {"run", "exec"} for word in before)
    return [] if is_changed or is_contained else command


def _in_shell(words: list[Word]) -> list[Word]:
    """Return the command of `sh -c`, if it only starts etcd. Its words have no place in the unit."""
    if [word.value for word in words[1:-1]] not in (["-c"], ["-ec"]):
        return []
    command = re.sub(_OTHER_VARIABLES, "", words[-1].value, count=1)
    if re.search(_OF_A_SHELL, command):
        return []
    try:
        passed_on = [Word("", 0, 0, value) for value in shlex.split(command)]
    except ValueError:
        return []
    return passed_on if passed_on and _is_etcd(passed_on[0]) else []


def flag_words(text: str) -> Iterator[tuple[str, list[Word]]]:
    """Yield the name of each flag of the command, with its one or two words."""
    words = etcd_words(text)
    for position, argument in enumerate(words[1:], 1):
        if argument.value.startswith("-"):
            name, equals, _ = argument.value.lstrip("-").partition("=")
            value = [] if equals else words[position + 1 : position + 2]
            yield name, [argument, *(following for following in value if not following.value.startswith("-"))]


def program_of(text: str) -> str:
    """Return the path of the part that is no file to write: etcd's program, or the script or program that starts it."""
    releases = (path for path, content in unit.parts(text).items() if re.match(_RELEASE, content))
    return next(releases, "") or unit.command_words(text)[0].value


def docker_options(text: str) -> str:
    """Return what follows `docker run` in a unit or its script; empty if etcd runs on the host itself."""
    return text.partition(_DOCKER_RUN)[2]


def docker_mounts(options: str) -> tuple[Mount, ...]:
    """Return the folders of the host in the options of `docker run`."""
    return tuple(Mount(path, source) for source, path in re.findall(_VOLUME, options))


def release_of(text: str) -> str:
    """Return the release of the unit's program, or of the image that it runs with Docker; empty if it is unknown."""
    match = re.search(_RELEASE, text) or re.search(_DOCKER_IMAGE, docker_options(text))
    return match[1] if match else ""


def with_release(text: str, release: str) -> str:
    """Return the text with another release of the unit's program.

    Raises:
        ValueError: its release is unknown; the message has one line.
    """
    if not re.search(_RELEASE, text):
        actual = "a script that starts it in a container" if docker_options(text) else f"none at {program_of(text)}"
        raise ValueError(f"expected the program of etcd, found {actual}")
    return re.sub(_RELEASE, f"etcd Version: {release}\n", text, count=1)


def noted(text: str, name: str) -> str:
    """Return a value that this program has noted in its own unit; empty for units of others."""
    match = re.search(rf"(?m)^{name}=(.*)$", text.partition(f"\n{_NOTES}\n")[2])
    return match[1].strip() if match else ""
