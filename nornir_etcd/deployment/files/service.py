"""Reads from the text of a service how it starts etcd: its program, its flags and its release.

A unit may start etcd itself, or through a program that only passes the command on, such as `nice` or `bash -c`. What
any other program or a script does is not guessed: only the process shows it.
"""

import posixpath
import re
import shlex
from collections.abc import Iterator

from nornir_etcd.deployment.files import config_file, unit
from nornir_etcd.deployment.files.arguments import Hidden, flag_name, given_flags
from nornir_etcd.deployment.files.pod import Mount
from nornir_etcd.deployment.files.process import PATHS, with_full_paths
from nornir_etcd.deployment.files.unit import Word

SHELLS = ("sh", "bash", "dash")
PREFIXES = ("env", "nice", "ionice", "chrt", "taskset", "numactl")
"""Programs that start the command at the end of their arguments."""
WRAPPERS = (*SHELLS, *PREFIXES)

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
_OF_A_SHELL = r"[$`;&|<>(){}*?#~\n]"
_SHELL_OPTIONS = r"(?:-[eux]+ )*-[eux]*c[eux]*"
"""Others, such as -l, make a shell read files that may set variables."""
_OPERAND = r"-[\w=,!+-]+|[0-9a-fA-Fx,!+-]+|all|none|idle|best-effort|realtime"
"""The options of `nice` and its like, with their priorities, classes, processors and nodes."""
_OWN_SETTINGS = r"\bETCD_\w+=|\s--?(?:listen-|initial-|advertise-|data-dir|config-file)"
"""In a script, which then does more than pass on what it gets."""


def started_flags(text: str) -> dict[str, str]:
    """Return `unit_flags` with the full paths that the process has, also that of its data if none is set."""
    flags = unit_flags(text)
    if docker_options(text):
        return flags
    directory = _directory(text)
    full = with_full_paths(flags, directory)
    if not directory.startswith("/") and any(not full[name].startswith("/") for name in PATHS if full.get(name)):
        raise Hidden(f"etcd has paths below WorkingDirectory={directory}, which is no full path")
    return full | {name: value for name, value in flags.items() if value.startswith("/")}


def unit_flags(text: str) -> dict[str, str]:
    """Return etcd's flags by name without dashes: those of its command and environment, or of its --config-file.

    Raises:
        Hidden: the text does not show them.
        ValueError: the text cannot be read; the message has one line.
    """
    arguments = [word.value for word in etcd_words(text)[1:]]
    _require_whole_files(text)
    flags = given_flags(arguments, (variable.value for variable in unit.environment_variables(text)))
    if not flags.get(config_file.FLAG):
        return flags
    path = posixpath.normpath(posixpath.join(_directory(text), flags[config_file.FLAG]))
    content = next((each for part, each in unit.parts(text).items() if posixpath.normpath(part) == path), None)
    if content is None:
        raise Hidden(
            f"etcd reads its settings from {path}, which is not there, or whose path is put together from variables"
        )
    try:
        return {**config_file.config_flags(content), config_file.FLAG: path}
    except ValueError as error:
        raise ValueError(f"{path}: {error}") from None


def _directory(text: str) -> str:
    """Return the working directory of the service (systemd.exec(5))."""
    return unit.setting(text, "WorkingDirectory").removeprefix("-") or "/"


def _require_whole_files(text: str) -> None:
    """Refuse a text in which a comment looks like the heading of a part, and so cuts a file in two."""
    paths = unit.headings(text)
    named = "".join(re.findall(r"(?i)config.file[=\s\\]+\S+", text))
    own = unit.own_files(text)
    for position, path in enumerate(paths[:-1]):
        is_named = posixpath.basename(path) in named or "%" in named or "$" in named
        is_config = is_named and position == len(paths) - 2
        if path in paths[:position] or not (path in own or is_config):
            cut = paths[position - 1]
            raise Hidden(f"{cut} has the comment `### {path}`, which nornir-etcd takes for the start of another file")


def etcd_words(text: str) -> list[Word]:
    """Return the words of etcd's own command, without the programs that pass it on.

    Raises:
        Hidden: another program or a script starts etcd.
        ValueError: the unit has no command that can be read; the message has one line.
    """
    words = command = unit.command_words(text)
    for name in ("RootDirectory", "RootImage"):
        if root := unit.setting(text, name):
            raise Hidden(f"etcd is started in {name}={root}")
    while (name := posixpath.basename(words[0].value)) in WRAPPERS:
        passed_on = _in_shell(words) if name in SHELLS else _passed_on(words)
        if not passed_on:
            raise Hidden(f"etcd is started by a command line of {words[0].value}")
        words = passed_on
    path, content = _program_part(text, words[0].value)
    if content and not re.match(_RELEASE, content):
        # kubespray's script passes on the unit's environment and arguments.
        if _DOCKER_RUN in content and not re.search(_OWN_SETTINGS, content):
            return words
        raise Hidden(f"etcd is started by the script {path}")
    # Behind a wrapper, an observation only looks at a program of this very name.
    if name != "etcd" and not (name.startswith("etcd") and words is command):
        raise Hidden(f"etcd is started by {words[0].value}")
    return words


def _program_part(text: str, program: str) -> tuple[str, str]:
    """Return the path of a program, which a command may name without its folder, and what the text has of it."""
    path, content = list(unit.parts(text).items())[-1]
    if program not in {path, posixpath.basename(path)} or path in unit.own_files(text):
        return program, ""
    return path, re.sub(unit.NOTED_SPECIFIERS + "\n", "", content)


def _passed_on(words: list[Word]) -> list[Word]:
    """Return the command behind the options of `nice` and its like; nothing if they change what etcd gets."""
    is_env = posixpath.basename(words[0].value) == "env"
    for position, word in enumerate(words[1:], 1):
        if is_env and (word.value.startswith("-") or flag_name(word.value)):
            return []
        if not re.fullmatch(r"(?s)\w+=.*" if is_env else _OPERAND, word.value):
            return words[position:]
    return []


def _in_shell(words: list[Word]) -> list[Word]:
    """Return the command of `sh -c`, if it only starts one program. Its words have no place in the unit."""
    if not re.fullmatch(_SHELL_OPTIONS, " ".join(word.value for word in words[1:-1])):
        return []
    command = re.sub(_OTHER_VARIABLES, "", words[-1].value, count=1)
    if re.search(_OF_A_SHELL, command) or re.match(r"\w+=", command):
        return []
    try:
        return [Word("", 0, 0, value) for value in shlex.split(command)]
    except ValueError:
        return []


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
    return unit.without_comments(text).partition(_DOCKER_RUN)[2] if _DOCKER_RUN in text else ""


def has_host_network(text: str) -> bool:
    """Whether etcd runs on the host itself, or in a container with the host's network."""
    options = docker_options(text)
    return not options or bool(re.search(r"""--net(?:work)?[= ]+["']?host(?![\w.-])""", options))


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
        actual = "a script starts it in a container" if docker_options(text) else f"it is not at {program_of(text)}"
        raise ValueError(f"cannot replace the etcd program: {actual}")
    return re.sub(_RELEASE, f"etcd Version: {release}\n", text, count=1)


def noted(text: str, name: str) -> str:
    """Return a value that this program has noted in its own unit; empty for units of others."""
    match = re.search(rf"(?m)^{name}=(.*)$", text.partition(f"\n{_NOTES}\n")[2])
    return match[1].strip() if match else ""
