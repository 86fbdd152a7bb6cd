"""Finds a host with an API server, and connects to the cluster as its administrator does."""

import json
from base64 import b64decode
from collections.abc import Sequence
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_etcd.apply.undelete.api import ApiServerAccess
from nornir_etcd.deployment.runtimes.identity import IDENTITY
from nornir_etcd.etcd_client.tls import client_context, use_certificate
from nornir_etcd.exceptions import RemoteError, StepFailed, argument
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.timeout import add_timeout_remedy
from nornir_etcd.util.shell_scripts import load_scripts

DEFAULT_PREFIX = b"/registry/"


@dataclass(frozen=True)
class ControlPlane:
    """A host on which an API server runs.

    Attributes:
        host: the Nornir host.
        flags: the API server's flags that decide how objects are read, each as --name=value.
        kubeconfig: the administrator's kubeconfig, as JSON; empty if the host has none.
        path: the path at which the kubeconfig was expected.
    """

    host: Host
    flags: tuple[str, ...]
    kubeconfig: bytes = field(repr=False)
    path: str

    @property
    def prefix(self) -> bytes:
        """The API server's --etcd-prefix, with a leading and a trailing slash."""
        values = [flag.partition("=")[2] for flag in self.flags if flag.startswith("--etcd-prefix=")]
        return f"/{values[-1].strip('/')}/".replace("//", "/").encode() if values else DEFAULT_PREFIX

    def server(self) -> ApiServerAccess:
        """Return the server and credentials from the kubeconfig. The client's key is never written to a named file.

        Raises:
            StepFailed: the kubeconfig is missing or incomplete.
        """
        remedy = "set kube_base_dir to the folder with admin.conf, or give root a kubeconfig"
        if not self.kubeconfig:
            raise StepFailed(f"{self.path} does not exist", host=self.host.name, remedy=remedy)
        try:
            config = json.loads(self.kubeconfig)
            cluster = config["clusters"][0]["cluster"]
            user = config["users"][0]["user"]
            url = urlsplit(cluster["server"])
            context = client_context()
            context.load_verify_locations(cadata=b64decode(cluster["certificate-authority-data"]).decode())
            if not user.get("token"):
                use_certificate(context, *(b64decode(user[f"client-{name}-data"]) for name in ("certificate", "key")))
            return ApiServerAccess(self.host.name, url.hostname or "", url.port or 443, context, user.get("token", ""))
        except (LookupError, TypeError, ValueError, OSError) as error:
            problem = f"{self.path} lacks a server with its CA, or a client certificate or token"
            raise StepFailed(problem, host=self.host.name, remedy=remedy) from error


def find_control_plane(hosts: Sequence[Host], config: Config, kubeconfig: str, timeout: float) -> ControlPlane:
    """Return the first host on which an API server runs.

    Args:
        hosts: the hosts to try, in order.
        config: Nornir's configuration.
        kubeconfig: the path of the administrator's kubeconfig; empty if it is not needed.
        timeout: seconds to read a host.

    Raises:
        StepFailed: no API server runs on these hosts.
    """
    script = load_scripts(*IDENTITY, "apply/undelete/search/control_plane.sh", kubeconfig=kubeconfig)
    errors = []
    for host in hosts:
        try:
            with add_timeout_remedy():
                output = run_script(host, config, script, deadline=timeout, purpose="find the API server").stdout
        except RemoteError as error:
            errors.append(error)
            continue
        flags, mark, access = (b"\n" + output).partition(b"\n=\n")
        if mark:
            return ControlPlane(host, tuple(flags.decode(errors="replace").split("\n")[1:]), access, kubeconfig)
    if errors:
        raise errors[0]
    remedy = f"start one; if etcd has hosts of its own, name one of the control plane with {argument('via')}"
    raise StepFailed(f"no API server runs on {', '.join(host.name for host in hosts) or 'a host'}", remedy=remedy)
