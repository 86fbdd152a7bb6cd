"""Reads and changes the ConfigMap kubeadm-config through kubectl on a control-plane host."""

import json
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from nornir.core import Nornir
from nornir.core.task import Result, Task

from nornir_etcd.apply.apiserver.turns import POLL_SECONDS
from nornir_etcd.exceptions import CommandFailed, StepFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.definition import definition_diff
from nornir_etcd.model.kubeadm_config import (
    KEY,
    NAME,
    shared_metrics_address,
    with_encryption_config,
    with_etcd_servers,
    with_image_tag,
    with_metrics_address,
)
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.ssh.run import run_script
from nornir_etcd.ssh.timeout import add_timeout_remedy
from nornir_etcd.unknown import Maybe, Unknown, read_or_unknown
from nornir_etcd.util.shell_scripts import shell_call

_URL = f"/api/v1/namespaces/kube-system/configmaps/{NAME}"


def observe_kubeadm_config(nr: Nornir, cluster: Cluster, name: str) -> Maybe[str]:
    """Read kubeadm's ClusterConfiguration from the ConfigMap kubeadm-config.

    Args:
        nr: Nornir with exactly the hosts of the cluster.
        cluster: the cluster.
        name: the host on which it is read.
    """

    def read_config_map(task: Task, cluster: Cluster) -> Maybe[dict[str, Any]]:
        return read_or_unknown(lambda: _read_config_map(task, cluster))

    config_map = run_on_hosts(nr, read_config_map, hosts=[name], cluster=cluster)[name]
    return config_map if isinstance(config_map, Unknown) else str(config_map["data"][KEY])


def update_kubeadm_config(task: Task, cluster: Cluster) -> Result:
    """Write the expected version into the ConfigMap kubeadm-config, as the image tag of etcd.

    The tag applies to every later `kubeadm join` and `kubeadm upgrade`. If another user changes the ConfigMap in the
    meantime, the API server refuses this change.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.

    Returns:
        changed and the unified diff of kubeadm's configuration.

    Raises:
        StepFailed: the configuration cannot be edited, or kubeadm could not start etcd with it.
        RemoteError: the API server refuses the request, or cannot be reached from the host.
    """
    return _edit_config_map(
        task, cluster, lambda text: with_image_tag(text, cluster.member(task.host.name).settings.etcd_image)
    )


def update_kubeadm_servers(task: Task, cluster: Cluster) -> Result:
    """Write all members into the ConfigMap, as the endpoints of API servers. Works like `update_kubeadm_config`."""
    return _edit_config_map(
        task, cluster, lambda text: with_etcd_servers(text, [member.client_url for member in cluster.members])
    )


def update_kubeadm_metrics(task: Task, cluster: Cluster) -> Result:
    """Write etcd_metrics_address into the ConfigMap, as a flag of etcd. Works like `update_kubeadm_config`."""
    settings = [member.settings for member in cluster.members]
    return _edit_config_map(task, cluster, lambda text: with_metrics_address(text, shared_metrics_address(settings)))


def update_kubeadm_encryption(task: Task, cluster: Cluster, path: str) -> Result:
    """Write the API servers' EncryptionConfiguration into the ConfigMap. Works like `update_kubeadm_config`."""
    return _edit_config_map(task, cluster, lambda text: with_encryption_config(text, path))


def _edit_config_map(task: Task, cluster: Cluster, edit: Callable[[str], str]) -> Result:
    config_map = _read_config_map(task, cluster) if task.is_dry_run() else _await_config_map(task, cluster)
    before = config_map["data"][KEY]
    try:
        after = edit(before)
    except ValueError as error:
        raise StepFailed(f"the ConfigMap {NAME} was not changed: {error}", host=task.host.name) from error
    diff = definition_diff(before, after, NAME)
    if diff and not task.is_dry_run():
        config_map["data"][KEY] = after
        _kubectl(task, cluster, "replace", "--filename=-", payload=json.dumps(config_map).encode())
    return Result(task.host, changed=bool(diff), diff=diff)


def _await_config_map(task: Task, cluster: Cluster) -> dict[str, Any]:
    """Read the ConfigMap, and wait for the API server, which may have stopped with the last member that restarted.

    Any failure of kubectl may be temporary: an API server refuses connections while it restarts, hangs until it has
    reconnected to etcd, and may deny access until it has read the roles.
    """
    deadline = time.monotonic() + cluster.member(task.host.name).settings.etcd_health_timeout
    while time.monotonic() < deadline:
        with suppress(CommandFailed):
            return _read_config_map(task, cluster)
        time.sleep(POLL_SECONDS)
    return _read_config_map(task, cluster)


def _read_config_map(task: Task, cluster: Cluster) -> dict[str, Any]:
    config_map: dict[str, Any] = json.loads(_kubectl(task, cluster, "get"))
    return config_map


def _kubectl(task: Task, cluster: Cluster, verb: str, *options: str, payload: bytes = b"") -> bytes:
    settings = cluster.member(task.host.name).settings
    config = f"{settings.kube_base_dir}/admin.conf"
    script = shell_call("kubectl", f"--kubeconfig={config}", "--request-timeout=10s", verb, f"--raw={_URL}", *options)
    script = f"take {len(payload)} 2>/dev/null | {script}" if payload else script
    purpose = f"access the ConfigMap {NAME}"
    timeout = settings.etcd_host_timeout
    with add_timeout_remedy():
        completed = run_script(
            task.host, task.nornir.config, script, deadline=timeout, purpose=purpose, payload=payload
        )
    return completed.stdout
