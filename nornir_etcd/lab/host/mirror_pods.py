"""The mirror Pods of a host's static Pods, in the API server on the same host, as with kubeadm 1.33 or later.

Without an API server, every call fails at once. The times are those of a kubelet 1.36 (pkg/kubelet/pod).
"""

import http.client
import json
import ssl
from http import HTTPStatus

from nornir_etcd.lab.host.cri_client import go_quote, klog
from nornir_etcd.lab.host.static_pod import HostPod

PORT = 6443
HANDSHAKE_SECONDS = 10.0
"""Seconds for a TLS handshake (TLSHandshakeTimeout in client-go)."""
REQUEST_SECONDS = 60.0
"""Time limit for a response from the API server.

A real kubelet sets no limit, but an API server answers a write within 34 s, and any request within 60 s.
"""


class MirrorPods:
    """The mirror Pods that the API server has accepted."""

    def __init__(self) -> None:
        self._mirrored: dict[tuple[str, str], HostPod] = {}

    def create(self, pod: HostPod) -> None:
        """Create the mirror Pod of a static Pod, unless it exists."""
        self.delete_outdated(pod)
        body = json.dumps({"metadata": {"name": pod.name}})
        if _key(pod) not in self._mirrored and _request("POST", pod, "", body) == HTTPStatus.CREATED:
            self._mirrored[_key(pod)] = pod

    def delete_outdated(self, pod: HostPod) -> None:
        """Delete the mirror of an earlier Pod of this name. A kubelet waits for this before it starts a Pod."""
        if (mirrored := self._mirrored.get(_key(pod))) and mirrored.uid != pod.uid:
            self._delete(mirrored)

    def delete_orphans(self, pods: list[HostPod]) -> None:
        """Delete each mirror Pod whose static Pod is not in `pods`. This blocks, as it does in a real kubelet."""
        for key, mirrored in self._mirrored.copy().items():
            if key not in map(_key, pods):
                self._delete(mirrored)

    def forget(self) -> None:
        """Forget all mirrors, because the host is wiped."""
        self._mirrored.clear()

    def _delete(self, pod: HostPod) -> None:
        status = _request("DELETE", pod, f"/{pod.name}")
        if status == HTTPStatus.OK:
            self._mirrored.pop(_key(pod), None)
        elif status:
            problem = go_quote(f"the server answered with status {status}")
            klog(
                "mirror_client.go:139", f'"Failed deleting a mirror pod" err={problem} pod="{pod.namespace}/{pod.name}"'
            )


def _key(pod: HostPod) -> tuple[str, str]:
    return pod.namespace, pod.name


def _request(method: str, pod: HostPod, path: str, body: str = "") -> int:
    """Send a request to the local API server, and return the HTTP status; 0 if there is no response."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    connection = http.client.HTTPSConnection("127.0.0.1", PORT, timeout=HANDSHAKE_SECONDS, context=context)
    try:
        connection.connect()
        connection.sock.settimeout(REQUEST_SECONDS)
        connection.request(method, f"/api/v1/namespaces/{pod.namespace}/pods{path}", body)
        return connection.getresponse().status
    except (OSError, http.client.HTTPException):
        return 0
    finally:
        connection.close()
