"""Finds the webhooks that would block the creation of deleted objects, and a remedy for each.

https://kubernetes.io/docs/reference/access-authn-authz/extensible-admission-controllers/
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from nornir_etcd.model.objects import NAMESPACES, Body, ObjectId
from nornir_etcd.plan.undelete.commands import undelete_command
from nornir_etcd.plan.undelete.item import BINDINGS, RUN_AGAIN, WEBHOOKS, UndeleteItem, field_at, kubectl
from nornir_etcd.plan.undelete.versions import definition_of
from nornir_etcd.plan.undelete.webhook_rules import matches_request, selects

_Bodies = Mapping[ObjectId, Body]


class Webhook(NamedTuple):
    """An admission webhook: the ID of its webhook configuration, and its entry in that configuration."""

    configuration: ObjectId
    fields: Body

    @property
    def service(self) -> ObjectId | None:
        """The Service that the API server calls for this webhook; None if it calls a URL."""
        return _service(self.fields)

    def bypass_advice(self, then: str = RUN_AGAIN) -> str:
        """Return advice on setting the webhook's failurePolicy to Ignore while the operator does `then`."""
        patch = {"webhooks": [{"name": self.fields["name"], "failurePolicy": "Ignore"}]}
        command = kubectl("patch", self.configuration, "-p", json.dumps(patch, separators=(",", ":")))
        return f"skip it with {command}, {then}, and set it back to Fail"

    def remedy(self) -> str:
        """Return the remedy for an object that is rejected because this webhook does not answer."""
        return f"when it answers, {RUN_AGAIN}; if it cannot start, {self.bypass_advice()}"

    def blocks_own_pods(self, bodies: _Bodies) -> bool:
        """Whether the webhook must admit the Pods behind its own Service, so that they can never start."""
        service = self.service
        selector = field_at(bodies.get(service), "spec", "selector") if service else None
        if not service or not selector:
            return False
        workloads = (
            body for name, body in bodies.items() if name.namespace == service.namespace and not name.is_custom
        )
        pods = (field_at(body, "spec", "template") or {} for body in workloads)
        name = service._replace(resource="pods")
        return any(
            selects({"matchLabels": selector}, pod) and matches_request(self.fields, {"CREATE"}, name, pod, bodies)
            for pod in pods
        )


def required_webhooks(configurations: _Bodies) -> Iterator[Webhook]:
    """Yield the webhooks without whose answer the API server refuses a request."""
    for name, body in configurations.items():
        yield from (
            Webhook(name, entry) for entry in body.get("webhooks") or () if entry.get("failurePolicy") != "Ignore"
        )


def conversion_service(definition: Body) -> ObjectId | None:
    """Return the Service of a CRD's conversion webhook; None if there is none."""
    return _service(field_at(definition, "spec", "conversion", "webhook") or {})


def conversion_remedy(definition: Body, *, has_service: bool) -> str:
    """Return the remedy for a failing conversion webhook. Bypassing it would store objects unconverted."""
    service = conversion_service(definition)
    if service is None:
        return f"when that webhook answers, {RUN_AGAIN}"
    wait = f"when the Pods of the Service {service.namespace}/{service.name} are ready, {RUN_AGAIN}"
    if has_service:
        return wait
    return f"bring it back with {undelete_command([ObjectId(NAMESPACES, '', service.namespace)])}; {wait}"


def with_webhook_warnings(
    items: Sequence[UndeleteItem], webhooks: Sequence[Webhook], existing: _Bodies
) -> list[UndeleteItem]:
    """Return the items, with a warning for each that needs a webhook whose Service does not exist.

    Such items stay planned, because the Service may be restored and answer in time. matchConditions are not evaluated,
    so a webhook that has any causes no warning.
    """
    bodies = {item.id: item.body for item in items if item.state == "planned"} | dict(existing)
    unavailable = [hook for hook in webhooks if hook.service and hook.service not in existing]
    unavailable = [hook for hook in unavailable if not hook.fields.get("matchConditions")]

    def with_item_warnings(item: UndeleteItem) -> UndeleteItem:
        for hook in unavailable:
            if hook.service == item.id and hook.blocks_own_pods(bodies):
                reason = f"the webhook {hook.fields['name']} calls it, and so blocks its Pods"
                item = item.with_note(reason, hook.bypass_advice("wait for these Pods"))
        accepted = item
        for hook in unavailable:
            if matches_request(hook.fields, {"CREATE"}, item.id, item.body, bodies):
                item = item.with_note(
                    f"it needs the webhook {hook.fields['name']}, whose Service is gone", hook.remedy()
                )
        definition = bodies.get(definition_of(item.id), {})
        service = conversion_service(definition)
        if service and service not in existing and _is_converted(item, definition):
            remedy = conversion_remedy(definition, has_service=service in bodies)
            item = item.with_note("it needs a conversion webhook, whose Service is gone", remedy)
        return item if item is accepted else replace(item, if_accepted=accepted)

    return [with_item_warnings(item) if item.state == "planned" else item for item in items]


def would_block(guard: UndeleteItem, missing: UndeleteItem, bodies: _Bodies) -> bool:
    """Whether `guard`, a webhook configuration or policy binding, could reject `missing` in a later run."""
    matchers = []
    if guard.id.resource in WEBHOOKS:
        matchers = [hook.fields for hook in required_webhooks({guard.id: guard.body})]
    elif guard.id.resource in BINDINGS and "Deny" in guard.body["spec"].get("validationActions", ["Deny"]):
        policy = ObjectId(guard.id.resource.replace("policybindings", "policies"), "", guard.body["spec"]["policyName"])
        constraints = field_at(bodies.get(policy), "spec", "matchConstraints") or {}
        matcher = {**constraints, **(guard.body["spec"].get("matchResources") or {})}
        anything = [{"operations": ["*"], "apiGroups": ["*"], "resources": ["*"]}]
        matchers = [{**matcher, "rules": matcher.get("resourceRules") or anything}]
    return any(matches_request(matcher, {"CREATE", "UPDATE"}, missing.id, missing.body, bodies) for matcher in matchers)


def _is_converted(item: UndeleteItem, definition: Body) -> bool:
    version = item.body["apiVersion"].rpartition("/")[2]
    return any(entry.get("storage") and entry["name"] != version for entry in definition["spec"]["versions"])


def _service(webhook: Body) -> ObjectId | None:
    service = field_at(webhook, "clientConfig", "service")
    return ObjectId("services", service["namespace"], service["name"]) if service else None
