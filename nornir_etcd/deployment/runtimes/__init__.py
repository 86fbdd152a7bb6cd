"""The runtimes that run etcd on a host: containerd, Docker, systemd, or none for a plain process.

Each runtime lists, starts and logs its workloads with other commands. `Runtime` hides the differences: an invocation of
a service is reported as a container, and an installed release as an image. A runtime never runs anything itself. It
returns shell commands and parses their output, so that callers can combine many commands in one SSH round trip:

>>> from nornir_etcd.deployment.runtimes import runtime
>>> runtime("containerd").list_images()
'crictl images -o json'
>>> runtime("containerd").parse_images('{"images": [{"id": "sha256:1f", "repoTags": ["etcd:3.6.4"]}]}')
{'etcd:3.6.4': 'sha256:1f'}

Begin with `base.py`. `identity.sh` decides which process on a host is the member.
"""

from nornir_etcd.deployment.runtimes.base import ContainerRuntime, Runtime
from nornir_etcd.deployment.runtimes.containerd import Containerd
from nornir_etcd.deployment.runtimes.docker import Docker

__all__ = ["Runtime", "runtime"]

_RUNTIMES: dict[str, ContainerRuntime] = {"containerd": Containerd(), "docker": Docker()}


def runtime(name: str) -> ContainerRuntime:
    """Return a runtime for a valid value of container_runtime."""
    return _RUNTIMES[name]
