"""The differences between container runtimes: one module for each, all with the same interface."""

from nornir_etcd.deployment.runtimes.base import ContainerRuntime, Runtime
from nornir_etcd.deployment.runtimes.containerd import Containerd
from nornir_etcd.deployment.runtimes.docker import Docker

__all__ = ["Runtime", "runtime"]

_RUNTIMES: dict[str, ContainerRuntime] = {"containerd": Containerd(), "docker": Docker()}


def runtime(name: str) -> ContainerRuntime:
    """Return a runtime for a valid value of container_runtime."""
    return _RUNTIMES[name]
