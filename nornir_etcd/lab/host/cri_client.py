"""Calls the runtime's CRI through the host's gateway (gateway.py), and logs problems as the real CRI client does.

Uses only the standard library.
"""

import json
import os
import socket
import sys
import time
from typing import Any

CONTAINERD_SOCKET = "/run/containerd/containerd.sock"
CRI_DOCKERD_SOCKET = "/run/cri-dockerd.sock"
LAB_RUN = "/run/nornir-etcd-lab"
GATEWAY_SOCKET = f"{LAB_RUN}/cri.sock"
DELAY_FILE = "/var/lib/kubelet/lab-delay"
PULL_SECONDS = 300


class RuntimeCallError(Exception):
    """The runtime refused a call. The text is the same as that of a gRPC error in crictl and the kubelet."""

    def __init__(self, code: str, description: str) -> None:
        super().__init__(f"rpc error: code = {code} desc = {description}")
        self.code = code
        self.description = description


def call_cri(
    method: str, request: dict[str, Any] | None = None, *, timeout: float = 10, path: str = GATEWAY_SOCKET
) -> Any:
    """Call a CRI method through the gateway.

    Args:
        method: name of the rpc, e.g. ListContainers.
        request: its request in protobuf's JSON form.
        timeout: the time limit in seconds.
        path: the gateway's socket.

    Returns:
        The response in protobuf's JSON form.

    Raises:
        RuntimeCallError: the runtime refused, or the runtime or the gateway cannot be reached.
    """
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.settimeout(timeout + 5)
        try:
            connection.connect(path)
            line = json.dumps({"method": method, "request": request or {}, "timeout": timeout})
            connection.sendall(line.encode() + b"\n")
            with connection.makefile("rb") as stream:
                reply = json.loads(stream.readline() or b"{}")
        except OSError as error:
            raise RuntimeCallError("Unavailable", f"gateway {path}: {error.strerror or error}") from None
    if "response" not in reply:
        raise RuntimeCallError(reply.get("code", "Unavailable"), reply.get("description", "the gateway gave no answer"))
    return reply["response"]


def pull_cri_image(image: str) -> str:
    """Pull an image, and return its reference. A failure is logged, too."""
    try:
        return str(call_cri("PullImage", {"image": {"image": image}}, timeout=PULL_SECONDS)["imageRef"])
    except RuntimeCallError as error:
        problem = f"err={go_quote(str(error))} image={go_quote(image)}"
        klog("remote_image.go:250", f'"PullImage from image service failed" {problem}')
        raise


def klog(source: str, message: str) -> None:
    """Print an error line on stderr like klog, the log library of the kubelet and of crictl's CRI client."""
    now = time.time()
    stamp = time.strftime("%m%d %H:%M:%S", time.gmtime(now)) + f".{int(now % 1 * 10**6):06d}"
    sys.stderr.write(f"E{stamp} {os.getpid():7d} {source}] {message}\n")


def go_quote(text: str) -> str:
    """Quote printable text like Go's %q."""
    return json.dumps(text, ensure_ascii=False)
