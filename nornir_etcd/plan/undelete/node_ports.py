"""Finds the Service that has taken a node port of a deleted one."""

from collections.abc import Iterable

from nornir_etcd.model.objects import Body, ObjectId, metadata
from nornir_etcd.plan.undelete.item import RUN_AGAIN, TO_FOLDER, UndeleteItem, kubectl

_HEALTH = "healthCheckNodePort"


def node_ports(service: Body) -> dict[int, str]:
    """Return the node ports of a Service, each with the name of its field."""
    spec = service.get("spec") or {}
    ports = {port["nodePort"]: "nodePort" for port in spec.get("ports") or () if port.get("nodePort")}
    if spec.get(_HEALTH):
        ports[spec[_HEALTH]] = _HEALTH
    return ports


def with_free_ports(item: UndeleteItem, services: Iterable[Body]) -> UndeleteItem:
    """Return a Service's item, refused if another Service has taken one of its node ports.

    The Service does not get another port, because clients outside the cluster depend on the number.
    """
    ports = node_ports(item.body)
    reasons = []
    edits = {}
    for service in services:
        holder = ObjectId("services", metadata(service)["namespace"], metadata(service)["name"])
        for port, field in node_ports(service).items():
            if port in ports and holder != item.id:
                reasons.append(f"its {ports[port]} {port} is taken by the Service {holder.namespace}/{holder.name}")
                # A health check port cannot be changed, only given up.
                change = "set externalTrafficPolicy to Cluster" if field == _HEALTH else "change that port"
                edits[holder, field] = f"{change} with {kubectl('edit', holder)}"
    if not reasons:
        return item
    other_port = f"{TO_FOLDER}, remove the port from its file, and create it with kubectl"
    return item.as_refused("; ".join(reasons), f"{', '.join(edits.values())} and {RUN_AGAIN}; or {other_port}")
