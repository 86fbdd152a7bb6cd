"""Replaces cri-dockerd on lab hosts: a CRI for a real dockerd. Neither Debian nor PyPI has cri-dockerd.

It supports the calls of the lab's kubelet, and crictl's calls for version, ps, pods, images and pull. It sends the same
requests to Docker as cri-dockerd (docker_conversion.py).
"""

import datetime as dt
import http.client
import json
import re
import socket
from collections.abc import Mapping
from typing import Any, NamedTuple
from urllib.parse import urlencode

from nornir_etcd.lab.host import docker_conversion as docker
from nornir_etcd.lab.host.cri_client import RuntimeCallError

DOCKER_SOCKET = "/run/docker.sock"
# The API version of dockerd 20.10 (Debian 12). Later versions accept it too.
API = "/v1.41"
_GRPC_CODES = {404: "NotFound", 400: "InvalidArgument", 409: "AlreadyExists"}
# Seconds between SIGTERM and SIGKILL for a sandbox.
SANDBOX_GRACE_SECONDS = 10
Json = dict[str, Any]


def call_docker(pause_image: str, method: str, request: Json, timeout: float) -> Json:
    """Carry out a CRI call with requests to dockerd.

    Args:
        pause_image: the image of a Pod's sandbox.
        method: name of the rpc, e.g. ListContainers.
        request: its request in protobuf's JSON form.
        timeout: seconds to wait for more data.

    Returns:
        The response in protobuf's JSON form.

    Raises:
        RuntimeCallError: Docker refused or is unreachable, or the lab's cri-dockerd does not support the method.
    """
    name = re.sub(r"\B([A-Z])", r"_\1", method).lower()
    if name not in vars(_CriMethods):
        raise RuntimeCallError("Unimplemented", f"method {method} not implemented by the lab's cri-dockerd")
    return getattr(_CriMethods(pause_image, timeout), name)(request) or {}


class _CriMethods(NamedTuple):
    """The CRI's methods for Docker, named in snake case. A method with an empty response returns None."""

    pause_image: str
    timeout: float

    def _request(
        self, method: str, path: str, query: Mapping[str, str] = {}, body: Json | None = None, *, optional: bool = False
    ) -> Any:
        """Call dockerd's own API (docs.docker.com/engine/api).

        Args:
            method: GET, POST or DELETE.
            path: without the API version, e.g. /containers/json.
            query: parameters of the URL.
            body: sent as JSON.
            optional: whether the container or image may be missing.

        Returns:
            The response: the last line if there are several (a pull), or None if it is empty or nothing exists.

        Raises:
            RuntimeCallError: dockerd refused or is unreachable; the text is cri-dockerd's.
        """
        connection = http.client.HTTPConnection("docker")
        connection.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        connection.sock.settimeout(self.timeout)
        try:
            connection.sock.connect(DOCKER_SOCKET)
            text = json.dumps(body) if body else None
            headers = {"Content-Type": "application/json"}
            connection.request(method, f"{API}{path}?{urlencode(query)}", text, headers)
            response = connection.getresponse()
            status = response.status
            lines = response.read().splitlines()
        except (OSError, http.client.HTTPException) as error:
            reason = "Cannot connect to the Docker daemon at unix:///var/run/docker.sock. Is the docker daemon running?"
            raise RuntimeCallError("Unknown", f"{reason} ({error})") from None
        finally:
            connection.close()
        answer = json.loads(lines[-1]) if lines else None
        if optional and status == http.client.NOT_FOUND:
            return None
        if status >= http.client.BAD_REQUEST:
            reason = (answer or {}).get("message", f"status {status}")
            raise RuntimeCallError(_GRPC_CODES.get(status, "Unknown"), f"Error response from daemon: {reason}")
        return answer

    def version(self, _: Json) -> Json:
        version = self._request("GET", "/version")["Version"]
        return {"version": "0.1.0", "runtimeName": "docker", "runtimeApiVersion": "v1", "runtimeVersion": version}

    def _list_by_type(self, container_type: str, request: Json) -> list[Json]:
        criteria = request.get("filter", {})
        labels = {docker.TYPE: container_type} | criteria.get("labelSelector", {})
        if criteria.get("podSandboxId"):
            labels[docker.SANDBOX_ID] = criteria["podSandboxId"]
        filters = {"label": [f"{name}={label}" for name, label in labels.items()]}
        if criteria.get("id"):
            filters["id"] = [criteria["id"]]
        containers = self._request("GET", "/containers/json", {"all": "1", "filters": json.dumps(filters)})
        read = docker.read_sandbox if container_type == docker.SANDBOX else docker.read_container
        state = criteria.get("state", {}).get("state")
        return [container for container in map(read, containers) if state in {None, container["state"]}]

    def list_pod_sandbox(self, request: Json) -> Json:
        return {"items": self._list_by_type(docker.SANDBOX, request)}

    def list_containers(self, request: Json) -> Json:
        return {"containers": self._list_by_type(docker.CONTAINER, request)}

    def run_pod_sandbox(self, request: Json) -> Json:
        config = request["config"]
        if not self._inspect_image(self.pause_image):
            self.pull_image({"image": {"image": self.pause_image}})
        name = docker.container_name(config["metadata"], config["metadata"] | {"name": docker.SANDBOX_NAME})
        sandbox_id = self._create_or_replace(name, docker.sandbox_body(config, self.pause_image))
        self.start_container({"containerId": sandbox_id})
        return {"podSandboxId": sandbox_id}

    def _create_or_replace(self, name: str, body: Json) -> str:
        """Create a container. Replaces a container with this name that a killed kubelet created but never started."""
        try:
            return str(self._request("POST", "/containers/create", {"name": name}, body)["Id"])
        except RuntimeCallError as error:
            if error.code != "AlreadyExists":
                raise
            self._request("DELETE", f"/containers/{name}", {"v": "1"})
            return self._create_or_replace(name, body)

    def stop_pod_sandbox(self, request: Json) -> None:
        self.stop_container({"containerId": request["podSandboxId"], "timeout": SANDBOX_GRACE_SECONDS})

    def remove_pod_sandbox(self, request: Json) -> None:
        for container in (*self._list_by_type(docker.CONTAINER, {"filter": request}), {"id": request["podSandboxId"]}):
            self.remove_container({"containerId": container["id"]})

    def create_container(self, request: Json) -> Json:
        sandbox = request["sandboxConfig"]
        config = request["config"]
        body = docker.container_body(request["podSandboxId"], sandbox, config)
        return {
            "containerId": self._create_or_replace(docker.container_name(sandbox["metadata"], config["metadata"]), body)
        }

    def start_container(self, request: Json) -> None:
        self._request("POST", f"/containers/{request['containerId']}/start")

    def container_status(self, request: Json) -> Json:
        finished = self._request("GET", f"/containers/{request['containerId']}/json")["State"]["FinishedAt"]
        seconds = int(dt.datetime.fromisoformat(finished).timestamp())  # The kubelet's back-off needs no more.
        return {"status": {"finishedAt": str(seconds * 10**9)}}

    def stop_container(self, request: Json) -> None:
        query = {"t": str(request.get("timeout", 0))}
        self._request("POST", f"/containers/{request['containerId']}/stop", query, optional=True)

    def remove_container(self, request: Json) -> None:
        self._request("DELETE", f"/containers/{request['containerId']}", {"v": "1", "force": "1"}, optional=True)

    def list_images(self, _: Json) -> Json:
        return {"images": [docker.read_image(image) for image in self._request("GET", "/images/json")]}

    def _inspect_image(self, reference: str) -> Json | None:
        image = self._request("GET", f"/images/{reference}/json", optional=True)
        return docker.read_image(image) if image else None

    def image_status(self, request: Json) -> Json:
        return {"image": self._inspect_image(request["image"]["image"])}

    def pull_image(self, request: Json) -> Json:
        reference = request["image"]["image"]
        repository, _, tag = reference.rpartition(":")
        answer = self._request("POST", "/images/create", {"fromImage": repository, "tag": tag})
        image = self._inspect_image(reference)
        if "error" in answer or image is None:
            raise RuntimeCallError("Unknown", str(answer.get("error", "the image was pulled, but is missing")))
        # Like cri-dockerd, prefer the registry's digest to the image ID. Containers are created from this reference.
        return {"imageRef": next(iter(image["repoDigests"]), image["id"])}
