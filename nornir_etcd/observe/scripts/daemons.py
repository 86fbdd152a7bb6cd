"""The parsers for what daemons.sh prints about the kubelet and the container runtime."""

import re
from functools import lru_cache

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from nornir_etcd.model.machine import KubeletStart, RuntimeStart
from nornir_etcd.util.yaml_errors import describe_error

MAX_ERROR_LENGTH = 400
_FALSE_WORDS = ("false", "f", "0", "no", "n", "off")
"""The spellings of false in a Go flag and in YAML 1.1, which Kubernetes reads."""


def parse_kubelet(text: str) -> KubeletStart:
    """Parse the output of `next_kubelet`. Flags override drop-ins, and drop-ins override the configuration file."""
    head, *files = text.split("\nfile ")
    config = _last_value(head, "config")
    problem = _missing_file_problem(head)
    accepts_swap = False if config or "running" in head.splitlines() else None
    for file in files:
        path, _, content = file.partition("\n")
        try:
            fails = _fail_swap_on(re.sub(r"(?m)^\|", "", content))
        except ValueError as error:
            problem = problem or f"the kubelet cannot load {path}: {error}"
        else:
            accepts_swap = fails in _FALSE_WORDS if fails else accepts_swap
    if flags := re.findall(r"(?m)^--fail-swap-on[=\"']*(\w*)", head):
        accepts_swap = flags[-1].lower() in _FALSE_WORDS
    if "swapoff" in head.splitlines():
        accepts_swap = True
    # A service is "activating" while systemd waits to restart it.
    has_failed = _last_value(head, "state") in {"failed", "activating"}
    return KubeletStart(config, problem, accepts_swap, _logged_error(_last_value(head, "error")), has_failed)


@lru_cache(maxsize=16)
def _fail_swap_on(content: str) -> str:
    """Return `failSwapOn` of a KubeletConfiguration in lower case, or an empty string if it is not set.

    The kubelet accepts a duplicate key and takes the later value. So this reads YAML nodes, not a dictionary.

    Raises:
        ValueError: the configuration is invalid.
    """
    try:
        # Unlike ruamel.yaml, Go's YAML parser accepts a tab between two tokens.
        document = next(YAML(typ="safe", pure=True).compose_all(content.replace("\t", " ")), None)
    except (YAMLError, RecursionError, ValueError, AssertionError) as error:
        raise ValueError(f"it is not valid YAML: {describe_error(error)}") from None
    pairs = document.value if document is not None and document.id == "mapping" else ()
    settings = {key.value: value.value for key, value in pairs if key.id == value.id == "scalar"}
    if settings.get("kind") != "KubeletConfiguration":
        raise ValueError("it is not a KubeletConfiguration")
    return str(settings.get("failSwapOn", "")).lower()


def _logged_error(line: str) -> str:
    """Return the error in a klog line. A long error is shortened in the middle, because Go puts the root cause last."""
    quoted = re.search(r' err="((?:[^"\\]|\\.)*)', line)
    error = (quoted[1] if quoted else line.partition("] ")[2]).replace("\\t", " ").replace("\\", "")
    half = MAX_ERROR_LENGTH // 2
    return error if len(error) <= MAX_ERROR_LENGTH else f"{error[:half]} ... {error[-half:]}"


def parse_runtime(text: str, images: str) -> RuntimeStart:
    """Parse the output of `next_runtime`. `images` is the runtime's list of images."""
    config = _last_value(text, "config") or "/etc/containerd/config.toml"
    problem = _missing_file_problem(text)
    if error := _last_value(text, "error"):
        problem = f"containerd cannot load {config}: {error.removeprefix('containerd: ')[:MAX_ERROR_LENGTH]}"
    elif re.match(r"[^#]*[\"'](io\.containerd\.grpc\.v1\.)?cri[\"']", _last_value(text, "disabled_plugins =")):
        problem = f"{config} has cri in disabled_plugins, so containerd would run no Pods"
    # containerd 2 has `sandbox` among its pinned images, and ignores the setting of containerd 1.
    image = _toml_string(text, "sandbox") or _toml_string(text, "sandbox_image")
    present = [image] if image else []
    if "changed" in text.splitlines():
        present = re.findall(r"(?m)^[0-9a-f]{64} +(\w\S+)", text)
    return RuntimeStart(
        config=config,
        problem=problem,
        root=_toml_string(text, "root") or ("/var/lib/containerd" if image else ""),
        sandbox_image=image,
        present_sandbox_images=tuple(sorted(set(present))),
        digests=frozenset(re.findall(r"sha256:[0-9a-f]{64}", images)),
        is_running="running" in text.splitlines(),
    )


def _missing_file_problem(text: str) -> str:
    daemon, _, path = _last_value(text, "missing").partition(" ")
    return f"{daemon} needs {path}, which is missing" if path else ""


def _last_value(text: str, key: str) -> str:
    """Return the rest of the last line that begins with a key."""
    return "".join(re.findall(rf"(?m)^ *{key} (.*)$", text)[-1:])


def _toml_string(text: str, name: str) -> str:
    """Return the value of a TOML string setting. containerd 1 prints double quotes, and containerd 2 single quotes."""
    string = re.match(r"[\"']([^\"']*)", _last_value(text, f"{name} ="))
    return string[1] if string else ""
