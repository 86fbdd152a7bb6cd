"""The differences between container runtimes: one module for each, all with the same interface."""

import posixpath

from nornir_etcd.runtimes.base import Runtime
from nornir_etcd.runtimes.containerd import Containerd
from nornir_etcd.runtimes.docker import Docker
from nornir_etcd.runtimes.systemd import Systemd
from nornir_etcd.settings import Settings

__all__ = ["Runtime", "runtime", "runtime_of"]

_RUNTIMES: dict[str, Runtime] = {"containerd": Containerd(), "docker": Docker()}


def runtime(name: str) -> Runtime:
    """Return a runtime for a valid value of container_runtime."""
    return _RUNTIMES[name]


def runtime_of(settings: Settings) -> Runtime:
    """Return what runs etcd on a host: its container runtime, or systemd."""
    pods = runtime(settings.container_runtime)
    return (
        pods if settings.etcd_deploy_mode == "manifest" else Systemd(posixpath.basename(settings.etcd_unit_path), pods)
    )
