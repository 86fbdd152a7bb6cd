"""Parses the manifest of a static Pod, whichever tool wrote it."""

import posixpath
import re
from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Any, NamedTuple

from nornir_etcd.util import yaml_text
from nornir_etcd.util.yaml_errors import describe_error

MAX_FILE_BYTES = 256 * 1024
"""Maximum bytes to read of a manifest or certificate file. They have a few KB."""
_HUGE_NUMBER = r"(?<!\w)0[xob]?[0-9a-fA-F_]{1000}"
"""The pattern of a number with 1,000 digits or more. Python parses hexadecimal, octal and binary numbers of any length,
but cannot print them as decimals.
"""
_ALTERNATIVE_NAMES = {"kube-apiserver": "apiserver"}  # The binary has this name in hyperkube.
_SHELL_COMMAND_OPTION = r"-[a-z]*c"

_DEFAULT_FIELDS = (
    "restartPolicy=Always|dnsPolicy=ClusterFirst|schedulerName=default-scheduler|enableServiceLinks=True"
    "|terminationGracePeriodSeconds=30|terminationMessagePolicy=File|protocol=TCP|readOnly=False|scheme=HTTP"
    "|initialDelaySeconds=0|timeoutSeconds=1|periodSeconds=10|successThreshold=1|failureThreshold=3"
)
"""The default values that the kubelet fills into a manifest (pkg/apis/core/v1/defaults.go of Kubernetes)."""


class Flag(NamedTuple):
    """A flag in a container's command."""

    value_index: int  # index of the argument that has the value
    value: str
    head: str  # the text before the value in that argument: `--name=`, or empty if the value is a separate argument
    name_index: int  # index of the argument that has the name


class Mount(NamedTuple):
    """A folder or file that is mounted into a container."""

    path: str  # the path in the container
    host_path: str  # the path on the host; empty if the volume does not come from the host


@lru_cache(maxsize=256)  # Each manifest is read many times, and parsing takes 2 ms.
def parse_pod(manifest: str) -> dict[str, Any]:
    """Parse a manifest into a Pod whose `spec` is a mapping. The result is cached, so copy it before you change it.

    Raises:
        ValueError: the text is not the manifest of a Pod; the message has one line.
    """
    if len(manifest) > MAX_FILE_BYTES or re.search(_HUGE_NUMBER, manifest):
        limits = f"{MAX_FILE_BYTES} bytes, or 1000 digits in a number"
        raise ValueError(f"too large for the manifest of a Pod: more than {limits}")
    try:
        shape_problem = yaml_text.complexity_problem(manifest)
        document = None if shape_problem else _load(manifest)
    except yaml_text.YAML_ERRORS as error:
        raise ValueError(f"not valid YAML: {describe_error(error)}") from None
    if shape_problem:
        raise ValueError(shape_problem)
    if not isinstance(document, dict) or document.get("kind") != "Pod" or not isinstance(document.get("spec"), dict):
        raise ValueError("not the manifest of a Pod")
    return document


def _load(manifest: str) -> Any:
    loader = yaml_text.LOADER(manifest)
    # PyYAML then recurses, and raises RecursionError for a document that is too deep for the code that uses it.
    loader.deep_construct = True
    return loader.get_single_data()


@lru_cache(maxsize=256)
def comparable_pod(manifest: str) -> Any:
    """Return the parsed Pod without the details whose change needs no restart, for comparison with another Pod.

    These are default values and the path of the startup probe. A running member no longer needs that probe, so a new
    path can wait for the next restart.

    Raises:
        ValueError: see `parse_pod`.
    """
    return without_defaults(parse_pod(manifest), "path")


def without_defaults(value: Any, startup: str = "") -> Any:
    """Return a Pod, or a part of it, without empty fields and default values, which mean nothing to the kubelet.

    Args:
        value: the parsed Pod, or a part of it.
        startup: a field of the startup probe's `httpGet` to remove as well.
    """
    if isinstance(value, list):
        return [without_defaults(item, startup) for item in value]
    if not isinstance(value, dict):
        return value
    fields = {key: without_defaults(field, startup) for key, field in value.items()}
    if isinstance(probe := fields.get("startupProbe"), dict) and isinstance(probe.get("httpGet"), dict):
        probe["httpGet"].pop(startup, None)
    return {
        key: field
        for key, field in fields.items()
        if field not in (None, {}, [], "") and not re.fullmatch(_DEFAULT_FIELDS, f"{key}={field}")
    }


def find_container(manifest: dict[str, Any], name: str) -> dict[str, Any]:
    """Return the container called `name` from a parsed Pod.

    Raises:
        ValueError: the Pod has no such container; the message has one line.
    """
    for candidate in mappings_in(manifest["spec"], "containers"):
        if candidate.get("name") == name:
            return candidate
    raise ValueError(f"it has no container named {name}")


def mappings_in(spec: dict[str, Any], key: str) -> list[dict[str, Any]]:
    """Return the mappings in the list `spec[key]`. Invalid entries of hand-written manifests are ignored."""
    listed = spec.get(key)
    return [item for item in listed if isinstance(item, dict)] if isinstance(listed, list) else []


def capabilities(container: dict[str, Any], change: str) -> set[str]:
    """Return the Linux capabilities that a container lists under `add` or `drop`. Invalid entries are ignored."""
    field: Any = container
    for key in ("securityContext", "capabilities", change):
        field = field.get(key) if isinstance(field, dict) else None
    return {name for name in field if isinstance(name, str)} if isinstance(field, list) else set()


def probed_hosts(container: dict[str, Any], port: int) -> tuple[str, ...]:
    """Return the `host` of each probe that targets `port`, by number or by name. An unset host is an empty string."""
    names = [entry.get("name") for entry in mappings_in(container, "ports") if entry.get("containerPort") == port]
    probes = [container.get(f"{kind}Probe") for kind in ("startup", "liveness", "readiness")]
    targets = [
        probe.get(handler) for probe in probes if isinstance(probe, dict) for handler in ("httpGet", "tcpSocket")
    ]
    matching = [target for target in targets if isinstance(target, dict) and target.get("port") in (port, *names)]
    return tuple(dict.fromkeys(str(target.get("host") or "") for target in matching))


def command_and_args(container: dict[str, Any]) -> list[str]:
    """Return a container's `command` and `args` as one list, without expanding `$$` or variables.

    Raises:
        ValueError: `command` or `args` is not a list of strings; the message has one line.
    """
    words: list[str] = []
    for key in ("command", "args"):
        part = container.get(key) or []
        if not isinstance(part, list) or not all(isinstance(word, str) for word in part):
            raise ValueError(f"its {key} is not a list of strings")
        words += part
    return words


def container_mounts(spec: dict[str, Any], container: dict[str, Any]) -> tuple[Mount, ...]:
    """Return all mounts of a container. Volumes other than hostPath count too, because they hide the paths below."""
    volumes = {
        str(volume.get("name")): source["path"]
        for volume in mappings_in(spec, "volumes")
        if isinstance(source := volume.get("hostPath"), dict) and isinstance(source.get("path"), str)
    }
    mounts = []
    for mount in mappings_in(container, "volumeMounts"):
        path = mount.get("mountPath")
        sub_path = mount.get("subPath") or ""
        if not isinstance(path, str) or not path.startswith("/"):
            continue
        host_path = volumes.get(str(mount.get("name")), "")
        is_known = host_path and isinstance(sub_path, str) and "subPathExpr" not in mount
        host_path = posixpath.normpath(posixpath.join(host_path, sub_path)) if is_known else ""
        mounts.append(Mount(posixpath.normpath(path), host_path))
    return tuple(mounts)


def innermost_mount(mounts: Iterable[Mount], path: str) -> Mount | None:
    """Return the mount that has an absolute path in a container; None if the path is in the image."""
    path = posixpath.normpath(path)
    enclosing = [mount for mount in mounts if f"{path}/".startswith(f"{mount.path.rstrip('/')}/")]
    return max(enclosing, key=lambda mount: len(mount.path), default=None)


def to_host_path(mounts: Iterable[Mount], path: str) -> str:
    """Translate a path in a container to the path on the host; empty if the file does not come from the host.

    If mounts are nested, the innermost mount applies. An empty path, as in `--trusted-ca-file=`, names no file.
    """
    if not path:
        return ""
    path = posixpath.normpath(posixpath.join("/", path))
    nearest = innermost_mount(mounts, path)
    if nearest is None or not nearest.host_path:
        return ""
    return posixpath.normpath(posixpath.join(nearest.host_path, posixpath.relpath(path, nearest.path)))


def user_of(spec: dict[str, Any], container: dict[str, Any]) -> int:
    """Return the user ID of a container in a Pod: its own setting, else the Pod's, else root."""
    for part in (container, spec):
        context = part.get("securityContext")
        user = context.get("runAsUser") if isinstance(context, dict) else None
        if isinstance(user, int):
            return user
    return 0


def find_flags(words: Sequence[str], names: Iterable[str], program: str) -> dict[str, list[Flag]]:
    """Return every occurrence of the flags `names` in a container's command, with its value and position.

    Accepts `--name=value` and `--name value`, and `_` for `-`, like the API server (WordSepNormalizeFunc in
    k8s.io/component-base/cli/flag). In a Pod's command, `$$` means one `$`.

    Args:
        words: the container's command and args.
        names: names of the flags, without dashes. Those of an API server all take a value.
        program: the program that the command starts, named like its container.

    Raises:
        ValueError: the flags cannot be read from the command; the message has one line.
    """
    flags: dict[str, list[Flag]] = {name: [] for name in names}
    index = _first_flag_index(words, program)
    while index < len(words):
        name, equals, value = words[index].partition("=")
        first = index
        head = name + equals
        flag = name[2:].replace("_", "-") if name.startswith("--") else ""
        if words[index] == "--":
            raise ValueError("its command has the argument --, which is not supported")
        if flag in flags:
            if program == "etcd" and not equals and "".join(words[index + 1 : index + 2])[:1] in {"", "-"}:
                head = f"{name}="
                value = "true"  # A flag without a value is a boolean.
            elif not equals:
                index = index + 1
                head = ""
                if index == len(words):
                    raise ValueError(f"{name} has no value")
                value = words[index]
            flags[flag].append(Flag(index, value.replace("$$", "$"), head, first))
        index += 1
    return flags


def _first_flag_index(words: Sequence[str], program: str) -> int:
    """Return the index of a program's first flag: after its own name, or 0 if the command has only flags."""
    for index, word in enumerate(words):
        if posixpath.basename(word) in {program, _ALTERNATIVE_NAMES.get(program)}:
            return index + 1
        if re.fullmatch(_SHELL_COMMAND_OPTION, word):
            break
    if words and words[0].startswith("--"):  # The image's entrypoint starts the program.
        return 0
    raise ValueError(f"its command does not start {program} directly: {' '.join(words[:2])[:60]!r}")


def wrapper_of(words: Sequence[str], program: str) -> str:
    """Return the shell or script that a container's command runs; empty if the command runs `program` directly."""
    try:
        _first_flag_index(words, program)
    except ValueError:
        return words[0] if words else ""
    return ""
