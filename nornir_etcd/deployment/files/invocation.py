"""The command and environment with which a definition starts etcd."""

from __future__ import annotations

import posixpath
import re
from typing import TYPE_CHECKING, Any, NamedTuple

from nornir_etcd.deployment.files import config_file, service, unit
from nornir_etcd.deployment.files.arguments import Hidden, given_flags
from nornir_etcd.deployment.files.pod import container, mappings_in, pod, words_of, wrapper_of
from nornir_etcd.deployment.files.process import process_flags

if TYPE_CHECKING:
    from collections.abc import Mapping

_FILE_FLAG = r"config-file|(?:peer-|client-|peer-client-)?(?:cert|key|trusted-ca|crl)-file"
_KEY_FOR_TOKENS = r",(?:pub|priv)-key=([^,]+)"
"""The files in `--auth-token=jwt,...` (server/auth/options.go)."""


class Invocation(NamedTuple):
    """How etcd is called.

    Attributes:
        words: the program and its arguments.
        variables: its environment, each variable as NAME=VALUE.
        directory: its working directory.
        config: the content of its --config-file, if it has one.
    """

    words: tuple[str, ...]
    variables: tuple[str, ...] = ()
    directory: str = "/"
    config: str = ""

    @property
    def config_path(self) -> str:
        """The full path of its --config-file; empty if it has none."""
        path = given_flags(self.words[1:], self.variables).get(config_file.FLAG)
        return self.full_path(path) if path else ""

    def flags(self) -> dict[str, str]:
        """Return its flags by name without dashes. Raises ValueError if its configuration file cannot be read."""
        return process_flags(self.words[1:], self.variables, self.config, self.directory)

    def full_path(self, path: str) -> str:
        """Return a path that may be relative to its working directory as a full one."""
        return posixpath.normpath(posixpath.join(self.directory, path))


def named_files(flags: Mapping[str, str]) -> list[str]:
    """Return the files that etcd reads when it starts with these flags, apart from its data."""
    paths = [value for name, value in flags.items() if value and re.fullmatch(_FILE_FLAG, name)]
    return list(dict.fromkeys([*paths, *re.findall(_KEY_FOR_TOKENS, flags.get("auth-token", ""))]))


def service_invocation(text: str) -> Invocation:
    """Return how a service calls etcd, without the programs that pass the command on.

    Raises:
        Hidden: the text does not show it.
        ValueError: the text cannot be read; the message has one line.
    """
    if service.docker_options(text):
        raise Hidden("etcd is started by `docker run`")
    config_path = service.started_flags(text).get(config_file.FLAG, "")
    program, *arguments = (word.value for word in service.etcd_words(text))
    contents = {posixpath.normpath(path): content for path, content in unit.parts(text).items()}
    return Invocation(
        (program if program.startswith("/") else service.program_of(text), *arguments),
        tuple(variable.value for variable in unit.environment_variables(text)),
        unit.setting(text, "WorkingDirectory").removeprefix("-") or "/",
        contents.get(config_path, ""),
    )


def pod_invocation(manifest: str, running: Invocation, fields: Mapping[str, str]) -> Invocation:
    """Return how a static Pod calls etcd.

    Args:
        manifest: the manifest.
        running: the process that runs now. It shows what a manifest leaves to its image or to a configuration file.
        fields: what the kubelet puts in for a `fieldRef`, by its path.

    Raises:
        Hidden: the manifest does not show it.
        ValueError: the manifest cannot be read; the message has one line.
    """
    etcd = container(pod(manifest), "etcd")
    words = words_of(etcd) if etcd.get("command") else [running.words[0], *words_of(etcd)]
    if wrapper := wrapper_of(words, "etcd"):
        raise Hidden(f"etcd is started by {wrapper}")
    values: dict[str, str] = {}
    for variable in mappings_in(etcd, "env"):
        values[str(variable.get("name"))] = _value(variable, values, fields)
    invocation = Invocation(
        tuple(_expanded(word, values) for word in words),
        tuple(f"{name}={value}" for name, value in values.items()),
        str(etcd.get("workingDir") or running.directory),
        running.config,
    )
    if invocation.config_path not in {"", running.config_path}:
        raise Hidden(f"etcd reads its settings from {invocation.config_path}, which was not read")
    return invocation


def _value(variable: Mapping[str, Any], earlier: Mapping[str, str], fields: Mapping[str, str]) -> str:
    source = variable.get("valueFrom")
    if not source:
        return _expanded(str(variable.get("value") or ""), earlier)
    reference = source.get("fieldRef") if isinstance(source, dict) else None
    field = str(reference.get("fieldPath")) if isinstance(reference, dict) else ""
    if field not in fields:
        raise Hidden(f"only the kubelet knows the value of {variable.get('name')}")
    return fields[field]


def _expanded(text: str, values: Mapping[str, str]) -> str:
    """Replace $(NAME) and $$ as a kubelet does. It leaves a name that is not defined as it is."""
    return re.sub(r"\$\$|\$\(([^)]+)\)", lambda match: values.get(match[1], match[0]) if match[1] else "$", text)
