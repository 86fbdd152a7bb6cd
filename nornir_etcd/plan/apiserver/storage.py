"""Finds the API servers that store objects in a cluster, and the paths of their encryption configurations."""

from nornir_etcd.deployment.files.pod import to_host_path
from nornir_etcd.model.apiserver import ApiServer
from nornir_etcd.model.encryption import ServerKeys
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.apiserver.reliance import apiserver_on, endpoint_lists
from nornir_etcd.unknown import NOT_READ, Unknown


def storing_servers(state: ClusterState) -> tuple[ServerKeys, ...]:
    """Return the API servers that use a member as an endpoint, with their encryption configurations still unread."""
    servers = []
    for host, lists in endpoint_lists(state).items():
        apiserver = apiserver_on(state.member(host))
        uses_cluster = [bool(endpoints.hosts_by_url) for endpoints in lists]
        if not isinstance(apiserver, ApiServer) or not any(uses_cluster):
            continue
        resources = ["", *(_resource_name(resource) for resource, _ in apiserver.etcd_servers_overrides)]
        server = ServerKeys(host, apiserver.etcd_prefix, stored_here=dict(zip(resources, uses_cluster, strict=True)))
        if path := to_host_path(apiserver.mounts, apiserver.encryption_config):
            server = server._replace(path=path, config=NOT_READ)
        elif apiserver.encryption_config:
            server = server._replace(path=apiserver.encryption_config, config=Unknown("it is not a file of the host"))
        servers.append(server)
    return tuple(servers)


def _resource_name(override: str) -> str:
    """Return `deployments.apps` for `apps/deployments`, and `events` for `/events`."""
    group, _, resource = override.rpartition("/")
    return f"{resource}.{group}" if group else resource or override or "/"
