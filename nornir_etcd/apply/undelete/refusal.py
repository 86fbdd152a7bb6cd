"""Finds out why the API server has refused an object, and what helps."""

from nornir_etcd.apply.undelete.api import ApiResponse, KubernetesClient
from nornir_etcd.apply.undelete.search.present import read_services, read_webhooks
from nornir_etcd.plan.undelete.admission import conversion_remedy, conversion_service
from nornir_etcd.plan.undelete.item import RUN_AGAIN, TO_FOLDER, UndeleteItem
from nornir_etcd.plan.undelete.node_ports import node_ports, with_free_ports
from nornir_etcd.plan.undelete.rejection import redact_message
from nornir_etcd.plan.undelete.versions import definition_of


def explain_rejection(api: KubernetesClient, item: UndeleteItem, answer: ApiResponse) -> UndeleteItem:
    """Return the item as refused, with the reason and remedy for the API server's error response."""
    reason = redact_message(answer.message, item.body)
    if "failed calling webhook" in answer.message:
        for webhook in read_webhooks(api):
            if f'failed calling webhook "{webhook.fields["name"]}"' in answer.message:
                cause = reason.rpartition('": ')[2]
                return item.as_refused(f"the webhook {webhook.fields['name']} fails: {cause}", webhook.remedy())
    if item.id.is_custom and "conversion webhook for" in answer.message:
        cause = reason.rpartition('": ')[2]
        return item.as_refused(f"its conversion webhook fails: {cause}", remedy_for_conversion(api, item))
    item = item.as_refused(reason, f"solve that and {RUN_AGAIN}; or {TO_FOLDER}, and edit its file")
    if item.id.resource == "services" and node_ports(item.body):
        return with_free_ports(item, read_services(api))
    return item


def remedy_for_conversion(api: KubernetesClient, item: UndeleteItem) -> str:
    """Return the remedy for a custom resource whose conversion fails."""
    definition = api.find(definition_of(item.id).url("apiextensions.k8s.io/v1")) or {}
    service = conversion_service(definition)
    return conversion_remedy(definition, has_service=bool(service and api.find(service.url("v1"))))
