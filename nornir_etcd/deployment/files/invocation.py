"""The command and environment with which a definition starts etcd."""

from __future__ import annotations

import posixpath
import re
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir_etcd.deployment.files import config_file, service, unit
from nornir_etcd.deployment.files.arguments import HiddenFlagsError, parse_flags
from nornir_etcd.deployment.files.pod import command_and_args, find_container, mappings_in, parse_pod, wrapper_of
from nornir_etcd.deployment.files.process import process_flags

if TYPE_CHECKING:
    from collections.abc import Mapping

_FILE_FLAG = r"config-file|(?:peer-|client-|peer-client-)?(?:cert|key|trusted-ca|crl)-file"
_JWT_KEY_FILE = r",(?:pub|priv)-key=([^,]+)"
"""The pattern that finds the key files in `--auth-token=jwt,...` (server/auth/options.go)."""


class Invocation(NamedTuple):
    """The command line, environment and working directory with which etcd is started.

    Attributes:
        words: the binary and its arguments.
        variables: the environment, each variable as NAME=VALUE.
        directory: the working directory.
        config: the content of etcd's --config-file, if there is one.
    """

    words: tuple[str, ...]
    variables: tuple[str, ...] = ()
    directory: str = "/"
    config: str = ""

    @property
    def config_path(self) -> str:
        """The absolute path of etcd's --config-file; empty if there is none."""
        path = parse_flags(self.words[1:], self.variables).get(config_file.FLAG)
        return self.full_path(path) if path else ""

    def flags(self) -> dict[str, str]:
        """Return etcd's flags by name without dashes. Raises ValueError if the configuration file cannot be parsed."""
        return process_flags(self.words[1:], self.variables, self.config, self.directory)

    def full_path(self, path: str) -> str:
        """Return `path` as an absolute path, resolved against etcd's working directory."""
        return posixpath.normpath(posixpath.join(self.directory, path))


def files_read_at_start(flags: Mapping[str, str]) -> list[str]:
    """Return the files that etcd reads when it starts with these flags, apart from its data."""
    paths = [value for name, value in flags.items() if value and re.fullmatch(_FILE_FLAG, name)]
    return list(dict.fromkeys([*paths, *re.findall(_JWT_KEY_FILE, flags.get("auth-token", ""))]))


def service_invocation(text: str) -> Invocation:
    """Return how a service's definition invokes etcd, without wrappers such as `nice` or `sh -c`.

    Raises:
        HiddenFlagsError: the definition does not show the invocation.
        ValueError: the definition cannot be parsed; the message has one line.
    """
    if service.docker_options(text):
        raise HiddenFlagsError("etcd is started by `docker run`")
    config_path = service.effective_flags(text).get(config_file.FLAG, "")
    program, *arguments = (word.value for word in service.etcd_words(text))
    contents = {posixpath.normpath(path): content for path, content in unit.parts(text).items()}
    return Invocation(
        (program if program.startswith("/") else service.executable_path(text), *arguments),
        tuple(variable.value for variable in unit.environment_variables(text)),
        unit.setting(text, "WorkingDirectory").removeprefix("-") or "/",
        contents.get(config_path, ""),
    )


def pod_invocation(manifest: str, running: Invocation, fields: Mapping[str, str]) -> Invocation:
    """Return how a static Pod invokes etcd.

    Args:
        manifest: the text of the Pod's manifest.
        running: the invocation of the running etcd. It supplies what a manifest leaves to its image or to a
            configuration file.
        fields: the value that the kubelet substitutes for each `fieldRef`, by field path.

    Raises:
        HiddenFlagsError: the manifest does not show the invocation.
        ValueError: the manifest cannot be parsed; the message has one line.
    """
    etcd = find_container(parse_pod(manifest), "etcd")
    words = command_and_args(etcd) if etcd.get("command") else [running.words[0], *command_and_args(etcd)]
    if wrapper := wrapper_of(words, "etcd"):
        raise HiddenFlagsError(f"etcd is started by {wrapper}")
    values: dict[str, str] = {}
    for variable in mappings_in(etcd, "env"):
        values[str(variable.get("name"))] = _variable_value(variable, values, fields)
    invocation = Invocation(
        tuple(_expand_variables(word, values) for word in words),
        tuple(f"{name}={value}" for name, value in values.items()),
        str(etcd.get("workingDir") or running.directory),
        running.config,
    )
    if invocation.config_path not in {"", running.config_path}:
        raise HiddenFlagsError(f"etcd reads its settings from {invocation.config_path}, which was not read")
    return invocation


def _variable_value(variable: Mapping[str, Any], earlier: Mapping[str, str], fields: Mapping[str, str]) -> str:
    source = variable.get("valueFrom")
    if not source:
        return _expand_variables(str(variable.get("value") or ""), earlier)
    reference = source.get("fieldRef") if isinstance(source, dict) else None
    field = str(reference.get("fieldPath")) if isinstance(reference, dict) else ""
    if field not in fields:
        raise HiddenFlagsError(f"only the kubelet knows the value of {variable.get('name')}")
    return fields[field]


def _expand_variables(text: str, values: Mapping[str, str]) -> str:
    """Replace $(NAME) and $$ as the kubelet does. A reference to an undefined variable stays unchanged."""
    return re.sub(r"\$\$|\$\(([^)]+)\)", lambda match: values.get(match[1], match[0]) if match[1] else "$", text)
