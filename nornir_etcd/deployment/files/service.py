"""Derives etcd's binary, flags and release from the definition of a service, whose format `unit.py` describes.

A unit may start etcd directly, or through a wrapper that only passes the command on, such as `nice` or `bash -c`. This
module does not guess what any other program or script does. Only the running process shows the flags then.
"""

import posixpath
import re
import shlex
from collections.abc import Iterator

from nornir_etcd.deployment.files import config_file, unit
from nornir_etcd.deployment.files.arguments import HiddenFlagsError, flag_name, parse_flags
from nornir_etcd.deployment.files.pod import Mount
from nornir_etcd.deployment.files.process import PATH_FLAGS, with_full_paths
from nornir_etcd.deployment.files.unit import Word

SHELLS = ("sh", "bash", "dash")
PREFIX_COMMANDS = ("env", "nice", "ionice", "chrt", "taskset", "numactl")
"""Programs that start the command at the end of their arguments."""
WRAPPERS = (*SHELLS, *PREFIX_COMMANDS)

_RELEASE = r"etcd Version: (\S+)\n"
"""The first line of `etcd --version`."""
_DOCKER_RUN = "docker run"
_DOCKER_IMAGE = r"/[\w.-]+:v?(\d+\.\d+\.\d+)"
"""The pattern that finds the release in the image of kubespray's unit or script (roles/etcd/templates/etcd.j2)."""
_VOLUME = r"""[\s,](?:-v|--volume|source|src)[= ]["']?(/[^\s:,"']*)(?::|,(?:target|destination|dst)=)(/[^\s:,"']*)"""
"""The options -v and --mount of `docker run`."""
_NOTES_SECTION = "[X-nornir-etcd]"
"""The section in which nornir-etcd stores notes in its own units. systemd ignores it (systemd.unit(5))."""
_SHELL_PREAMBLE = r"""\s*(?:(?!ETCD_)[A-Za-z_]\w*=(?:\$\([\w ./-]*\)|`[\w ./-]*`|[\w.,:/%-]*)\s+)*(?:exec\s+)?"""
"""The harmless text that may precede etcd in a shell command, such as GOMAXPROCS=$(nproc) in RHEL and Fedora."""
_SHELL_METACHARACTERS = r"[$`;&|<>(){}*?#~\n]"
_SHELL_OPTIONS = r"(?:-[eux]+ )*-[eux]*c[eux]*"
"""The shell options that are accepted. Other options, such as -l, make a shell read files that may set variables."""
_OPERAND = r"-[\w=,!+-]+|[0-9a-fA-Fx,!+-]+|all|none|idle|best-effort|realtime"
"""The options of `nice` and similar wrappers, and their values: priorities, classes, processors and NUMA nodes."""
_SETTINGS_IN_SCRIPT = r"\bETCD_\w+=|\s--?(?:listen-|initial-|advertise-|data-dir|config-file)"
"""The signs that a script configures etcd itself, instead of only passing on its arguments and environment."""


def effective_flags(text: str) -> dict[str, str]:
    """Return `unit_flags` as the started process would have them: with absolute paths and a default data-dir."""
    flags = unit_flags(text)
    if docker_options(text):
        return flags
    directory = _working_directory(text)
    full = with_full_paths(flags, directory)
    if not directory.startswith("/") and any(not full[name].startswith("/") for name in PATH_FLAGS if full.get(name)):
        raise HiddenFlagsError(f"etcd has paths below WorkingDirectory={directory}, which is no full path")
    return full | {name: value for name, value in flags.items() if value.startswith("/")}


def unit_flags(text: str) -> dict[str, str]:
    """Return the flags that a service gives etcd, from its command and environment or from its --config-file.

    Raises:
        HiddenFlagsError: the definition does not show the flags.
        ValueError: the definition cannot be parsed; the message has one line.
    """
    arguments = [word.value for word in etcd_words(text)[1:]]
    _require_whole_files(text)
    flags = parse_flags(arguments, (variable.value for variable in unit.environment_variables(text)))
    if not flags.get(config_file.FLAG):
        return flags
    path = posixpath.normpath(posixpath.join(_working_directory(text), flags[config_file.FLAG]))
    content = next((body for part, body in unit.parts(text).items() if posixpath.normpath(part) == path), None)
    if content is None:
        raise HiddenFlagsError(
            f"etcd reads its settings from {path}, which is not there, or whose path is put together from variables"
        )
    try:
        return {**config_file.config_flags(content), config_file.FLAG: path}
    except ValueError as error:
        raise ValueError(f"{path}: {error}") from None


def _working_directory(text: str) -> str:
    """Return the working directory of the service (systemd.exec(5))."""
    return unit.setting(text, "WorkingDirectory").removeprefix("-") or "/"


def _require_whole_files(text: str) -> None:
    """Raise HiddenFlagsError if a comment looks like a `### PATH` heading, which would split its file in two."""
    paths = unit.headings(text)
    config_references = "".join(re.findall(r"(?i)config.file[=\s\\]+\S+", text))
    systemd_paths = unit.systemd_files(text)
    for position, path in enumerate(paths[:-1]):
        is_named = posixpath.basename(path) in config_references or "%" in config_references or "$" in config_references
        is_config = is_named and position == len(paths) - 2
        if path in paths[:position] or not (path in systemd_paths or is_config):
            cut = paths[position - 1]
            raise HiddenFlagsError(
                f"{cut} has the comment `### {path}`, which nornir-etcd takes for the start of another file"
            )


def etcd_words(text: str) -> list[Word]:
    """Return etcd's binary and arguments from the unit's ExecStart, without wrappers such as `nice` or `sh -c`.

    Raises:
        HiddenFlagsError: another program or a script starts etcd.
        ValueError: the unit has no command that can be parsed; the message has one line.
    """
    words = command = unit.command_words(text)
    for name in ("RootDirectory", "RootImage"):
        if root := unit.setting(text, name):
            raise HiddenFlagsError(f"etcd is started in {name}={root}")
    while (name := posixpath.basename(words[0].value)) in WRAPPERS:
        passed_on = _shell_command(words) if name in SHELLS else _wrapped_command(words)
        if not passed_on:
            raise HiddenFlagsError(f"etcd is started by a command line of {words[0].value}")
        words = passed_on
    path, content = _program_part(text, words[0].value)
    if content and not re.match(_RELEASE, content):
        # kubespray's script passes on the unit's environment and arguments.
        if _DOCKER_RUN in content and not re.search(_SETTINGS_IN_SCRIPT, content):
            return words
        raise HiddenFlagsError(f"etcd is started by the script {path}")
    # Behind a wrapper, an observation only inspects a binary that is called exactly `etcd`.
    if name != "etcd" and not (name.startswith("etcd") and words is command):
        raise HiddenFlagsError(f"etcd is started by {words[0].value}")
    return words


def _program_part(text: str, program: str) -> tuple[str, str]:
    """Return a program's full path, and what the definition records for it: its version line, or its script."""
    path, content = list(unit.parts(text).items())[-1]
    if program not in {path, posixpath.basename(path)} or path in unit.systemd_files(text):
        return program, ""
    return path, re.sub(unit.NOTED_SPECIFIERS + "\n", "", content)


def _wrapped_command(words: list[Word]) -> list[Word]:
    """Return the command that a wrapper such as `nice` or `env` runs; empty if the wrapper may change etcd's flags."""
    is_env = posixpath.basename(words[0].value) == "env"
    for position, word in enumerate(words[1:], 1):
        if is_env and (word.value.startswith("-") or flag_name(word.value)):
            return []
        if not re.fullmatch(r"(?s)\w+=.*" if is_env else _OPERAND, word.value):
            return words[position:]
    return []


def _shell_command(words: list[Word]) -> list[Word]:
    """Return the words of an `sh -c` command, without positions; empty if it does more than start one program."""
    if not re.fullmatch(_SHELL_OPTIONS, " ".join(word.value for word in words[1:-1])):
        return []
    command = re.sub(_SHELL_PREAMBLE, "", words[-1].value, count=1)
    if re.search(_SHELL_METACHARACTERS, command) or re.match(r"\w+=", command):
        return []
    try:
        return [Word("", 0, 0, value) for value in shlex.split(command)]
    except ValueError:
        return []


def flag_words(text: str) -> Iterator[tuple[str, list[Word]]]:
    """Yield the name of each flag on etcd's command line, with its words: `--name=value`, or `--name` and `value`."""
    words = etcd_words(text)
    for position, argument in enumerate(words[1:], 1):
        if argument.value.startswith("-"):
            name, equals, _ = argument.value.lstrip("-").partition("=")
            value = [] if equals else words[position + 1 : position + 2]
            yield name, [argument, *(following for following in value if not following.value.startswith("-"))]


def executable_path(text: str) -> str:
    """Return the path of a service's executable: etcd's binary, or the script or program that starts etcd."""
    releases = (path for path, content in unit.parts(text).items() if re.match(_RELEASE, content))
    return next(releases, "") or unit.command_words(text)[0].value


def docker_options(text: str) -> str:
    """Return what follows `docker run` in a unit or its script; empty if etcd runs on the host itself."""
    return unit.without_comments(text).partition(_DOCKER_RUN)[2] if _DOCKER_RUN in text else ""


def docker_image(text: str) -> str:
    """Return the image that a service runs with Docker; empty if it runs none, or the definition does not show it."""
    match = re.search(rf"""(?<![^\s"'])\w[\w.:/-]*{_DOCKER_IMAGE}[\w.-]*""", docker_options(text))
    return match[0] if match else ""


def has_host_network(text: str) -> bool:
    """Whether etcd runs on the host itself, or in a container with the host's network."""
    options = docker_options(text)
    return not options or bool(re.search(r"""--net(?:work)?[= ]+["']?host(?![\w.-])""", options))


def docker_mounts(options: str) -> tuple[Mount, ...]:
    """Return the bind mounts in the options of `docker run`."""
    return tuple(Mount(path, source) for source, path in re.findall(_VOLUME, options))


def release_of(text: str) -> str:
    """Return the release of a service's etcd binary, or of the image that it runs with Docker; empty if unknown."""
    match = re.search(_RELEASE, text) or re.search(_DOCKER_IMAGE, docker_options(text))
    return match[1] if match else ""


def with_release(text: str, release: str) -> str:
    """Return a service's definition with another release recorded for its etcd binary.

    Raises:
        ValueError: the definition records no release; the message has one line.
    """
    if not re.search(_RELEASE, text):
        actual = (
            "a script starts it in a container" if docker_options(text) else f"it is not at {executable_path(text)}"
        )
        raise ValueError(f"cannot replace the etcd program: {actual}")
    return re.sub(_RELEASE, f"etcd Version: {release}\n", text, count=1)


def noted_value(text: str, name: str) -> str:
    """Return a value from the unit's section [X-nornir-etcd]; empty if another tool wrote the unit."""
    match = re.search(rf"(?m)^{name}=(.*)$", text.partition(f"\n{_NOTES_SECTION}\n")[2])
    return match[1].strip() if match else ""
