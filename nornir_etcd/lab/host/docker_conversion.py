"""Converts a kubelet's Pods and containers to Docker's and back, like cri-dockerd.

Names, labels and defaults are from its core/naming.go, helpers.go, sandbox_helpers.go, container_create.go and
convert.go (github.com/Mirantis/cri-dockerd). Docker's list has seconds, the CRI has nanoseconds. These are 64-bit
numbers, which are strings in protobuf's JSON form.
"""

from typing import Any

ANNOTATION = "annotation."
TYPE = "io.kubernetes.docker.type"
SANDBOX = "podsandbox"
CONTAINER = "container"
SANDBOX_ID = "io.kubernetes.sandbox.id"
LOG_PATH = "io.kubernetes.container.logpath"
SANDBOX_NAME = "POD"

_STATES = {"Up": "RUNNING", "Exited": "EXITED", "Created": "CREATED"}
_INTERNAL_LABELS = {TYPE, SANDBOX_ID, LOG_PATH}


def container_name(pod: dict[str, Any], container: dict[str, Any]) -> str:
    """Return the Docker name of a container or sandbox, given the metadata of its Pod and its own metadata."""
    return f"k8s_{container['name']}_{pod['name']}_{pod['namespace']}_{pod['uid']}_{container['attempt']}"


def sandbox_body(config: dict[str, Any], image: str) -> dict[str, Any]:
    """Build the request that creates a Pod's sandbox in Docker.

    Args:
        config: the PodSandboxConfig; the Pod uses the host's network.
        image: the pause image.
    """
    return {
        "Image": image,
        "Labels": _labels(config) | {TYPE: SANDBOX, "io.kubernetes.container.name": SANDBOX_NAME},
        "HostConfig": {
            "NetworkMode": "host",
            "IpcMode": "shareable",
            "CgroupParent": config["linux"]["cgroupParent"],
            "SecurityOpt": ["seccomp=unconfined", "no-new-privileges"],
        },
    }


def container_body(sandbox_id: str, sandbox: dict[str, Any], config: dict[str, Any]) -> dict[str, Any]:
    """Build the request that creates a container in a sandbox in Docker.

    Args:
        sandbox_id: ID of the sandbox's own container.
        sandbox: the PodSandboxConfig.
        config: the ContainerConfig.
    """
    context = config["linux"]["securityContext"]
    security = ["seccomp=unconfined"] if context["seccomp"]["profileType"] == "Unconfined" else []
    security += ["no-new-privileges"] if context["noNewPrivs"] else []
    log_path = f"{sandbox['logDirectory']}/{config['logPath']}"
    return {
        "Image": config["image"]["image"],
        "Entrypoint": config["command"] or None,
        "Cmd": config["args"] or None,
        "Env": [f"{variable['key']}={variable['value']}" for variable in config["envs"]],
        "WorkingDir": config["workingDir"],
        "User": f"{context['runAsUser']['value']}:{context['runAsGroup']['value']}",
        "Labels": _labels(config) | {TYPE: CONTAINER, LOG_PATH: log_path, SANDBOX_ID: sandbox_id},
        "Healthcheck": {"Test": ["NONE"]},
        "HostConfig": {
            "Binds": [
                f"{mount['hostPath']}:{mount['containerPath']}{':ro' if mount.get('readonly') else ''}"
                for mount in config["mounts"]
            ],
            "RestartPolicy": {"Name": "no"},
            "NetworkMode": f"container:{sandbox_id}",
            "IpcMode": f"container:{sandbox_id}",
            "UTSMode": "host",
            "CgroupParent": sandbox["linux"]["cgroupParent"],
            "Privileged": context["privileged"],
            "ReadonlyRootfs": context["readonlyRootfs"],
            "CapAdd": context["capabilities"]["addCapabilities"],
            "CapDrop": context["capabilities"]["dropCapabilities"],
            "SecurityOpt": security,
        },
    }


def _labels(config: dict[str, Any]) -> dict[str, str]:
    return {**config["labels"], **{f"{ANNOTATION}{name}": text for name, text in config["annotations"].items()}}


def _read_common(container: dict[str, Any]) -> dict[str, Any]:
    """Read the common fields of a PodSandbox and a Container. Docker's labels also hold the kubelet's annotations."""
    labels = container["Labels"]
    return {
        "id": container["Id"],
        "createdAt": str(container["Created"] * 10**9),
        "labels": {
            name: labels[name] for name in labels if name not in _INTERNAL_LABELS and not name.startswith(ANNOTATION)
        },
        "annotations": {name.removeprefix(ANNOTATION): labels[name] for name in labels if name.startswith(ANNOTATION)},
    }


def read_sandbox(container: dict[str, Any]) -> dict[str, Any]:
    """Convert an entry in Docker's list of containers to a CRI PodSandbox."""
    _, _, name, namespace, uid, attempt = container["Names"][0].split("_")[:6]
    return _read_common(container) | {
        "metadata": {"name": name, "uid": uid, "namespace": namespace, "attempt": int(attempt)},
        "state": "SANDBOX_READY" if container["Status"].startswith("Up") else "SANDBOX_NOTREADY",
    }


def read_container(container: dict[str, Any]) -> dict[str, Any]:
    """Convert an entry in Docker's list of containers to a CRI Container."""
    _, name, _, _, _, attempt = container["Names"][0].split("_")[:6]
    # cri-dockerd reads the state from this text, so a paused container counts as running: "Up 2 minutes (Paused)".
    state = next((state for word, state in _STATES.items() if container["Status"].startswith(word)), "UNKNOWN")
    return _read_common(container) | {
        "podSandboxId": container["Labels"][SANDBOX_ID],
        "metadata": {"name": name, "attempt": int(attempt)},
        "image": {"image": container["Image"]},
        "imageRef": container["ImageID"],
        "state": f"CONTAINER_{state}",
    }


def read_image(image: dict[str, Any]) -> dict[str, Any]:
    """Convert an image from Docker's list or from `inspect` to a CRI Image."""
    return {
        "id": image["Id"],
        "repoTags": image["RepoTags"] or [],
        "repoDigests": image["RepoDigests"] or [],
        "size": str(image["Size"]),
    }
