"""Startup and liveness probes of one running container, over HTTP, with the same timing as the kubelet's.

There is no readiness probe: only Services use it, and a lab has none.
"""

import http.client
import ssl
import threading
import time
from typing import Any

from nornir_etcd.lab.host.cri_client import klog


def probe_http(target: dict[str, Any], timeout: float) -> str | None:
    """Send the request of an HTTP probe once.

    Args:
        target: the probe's httpGet in the manifest.
        timeout: the time limit in seconds.

    Returns:
        Why it failed, or None.
    """
    host = target.get("host") or "127.0.0.1"
    port = int(target["port"])
    path = target.get("path") or "/"
    connection = http.client.HTTPConnection(host, port, timeout=timeout)
    if target.get("scheme", "HTTP").upper() == "HTTPS":
        # The kubelet does not verify the server's certificate.
        context = ssl.create_default_context()
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        connection = http.client.HTTPSConnection(host, port, timeout=timeout, context=context)
    try:
        connection.request("GET", path, headers={"User-Agent": "kube-probe/lab", "Connection": "close"})
        status = connection.getresponse().status
    except (OSError, http.client.HTTPException) as error:
        return f"Get {host}:{port}{path}: {str(error) or type(error).__name__}"
    finally:
        connection.close()
    # A probe succeeds with a status from 200 up to 399 (pkg/probe/http).
    return None if status in range(200, 400) else f"HTTP probe failed with statuscode: {status}"


class Prober(threading.Thread):
    """Probe a container until `stopping` is set, or its startup or liveness probe has failed too often.

    `problem` is then the message for the kubelet's log, and the Pod's worker stops the container.
    """

    def __init__(self, container: dict[str, Any]) -> None:
        super().__init__(daemon=True)
        self.problem: str | None = None
        self.stopping = threading.Event()
        self._container = container

    def run(self) -> None:
        """Run the startup probe until it succeeds, then the liveness probe."""
        for kind in ("startup", "liveness"):
            if f"{kind}Probe" in self._container and not self._repeat_probe(kind, self._container[f"{kind}Probe"]):
                return

    def _repeat_probe(self, kind: str, probe: dict[str, Any]) -> bool:
        """Repeat a probe, with the defaults of the Pod API. Return True as soon as a startup probe succeeds.

        Return False if the probe reaches its failure threshold, or if `stopping` is set.
        """
        name = self._container["name"]
        failures = 0
        due = time.monotonic() + probe.get("initialDelaySeconds", 0)
        ports = {port.get("name"): port["containerPort"] for port in self._container.get("ports") or []}
        target = probe["httpGet"]
        target = target | {"port": ports.get(target["port"], target["port"])}
        while not self.stopping.wait(max(0.0, due - time.monotonic())):
            due = time.monotonic() + probe.get("periodSeconds", 10)
            problem = probe_http(target, probe.get("timeoutSeconds", 1))
            if problem is None:
                if kind == "startup":
                    return True
                failures = 0
                continue
            failures += 1
            probe_name = f'probeType="{kind}Probe" containerName="{name}"'
            klog("prober.go:120", f'"Probe failed" {probe_name} probeResult="{problem}"')
            if failures >= probe.get("failureThreshold", 3):
                self.problem = f"Container {name} failed {kind} probe, will be restarted"
                break
        return False
