"""Evaluates the rules and selectors that decide which requests an admission webhook gets.

https://kubernetes.io/docs/reference/access-authn-authz/extensible-admission-controllers/
"""

from collections.abc import Mapping

from nornir_etcd.model.objects import NAMESPACES, Body, ObjectId, metadata
from nornir_etcd.plan.undelete.item import BINDINGS, WEBHOOKS


def matches_request(
    webhook: Body, operations: set[str], name: ObjectId, body: Body, bodies: Mapping[ObjectId, Body]
) -> bool:
    """Whether a webhook gets a request for an object, whose namespace is in `bodies`. matchConditions are ignored."""
    plural = name.resource.partition(".")[0]
    request = {
        "operations": {"*", *operations},
        "apiGroups": {"*", body.get("apiVersion", "").rpartition("/")[0]},
        "resources": {"*", "*/*", plural, f"{plural}/*"},
    }
    scopes = {"*", "Namespaced" if name.namespace else "Cluster"}
    rules = (rule for rule in webhook.get("rules") or () if rule.get("scope", "*") in scopes)
    namespace = body if name.resource == NAMESPACES else bodies.get(ObjectId(NAMESPACES, "", name.namespace))
    return (
        name.resource not in {*WEBHOOKS, *BINDINGS}
        and any(all(values.intersection(rule.get(key) or ()) for key, values in request.items()) for rule in rules)
        and selects(webhook.get("objectSelector") or {}, body)
        and (not namespace or selects(webhook.get("namespaceSelector") or {}, namespace))
    )


def selects(selector: Body, body: Body) -> bool:
    """Whether a label selector matches an object."""
    labels = metadata(body).get("labels") or {}
    for expression in selector.get("matchExpressions") or ():
        key = expression["key"]
        is_there = labels.get(key) in expression["values"] if expression.get("values") else key in labels
        if is_there != (expression["operator"] in {"In", "Exists"}):
            return False
    return all(labels.get(key) == value for key, value in (selector.get("matchLabels") or {}).items())
