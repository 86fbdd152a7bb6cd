"""Which updates an admission webhook gets. Pure: no I/O.

https://kubernetes.io/docs/reference/access-authn-authz/extensible-admission-controllers/
"""

from nornir_etcd.model.objects import Body, Resource, metadata

CONFIGURATIONS = ("mutatingwebhookconfigurations", "validatingwebhookconfigurations")


def checks_update(webhook: Body, resource: Resource, body: Body, namespace: Body) -> bool:
    """Whether a webhook's rules and selectors match an update of an object. Its matchConditions are not evaluated."""
    return (
        any(_covers(rule, resource) for rule in webhook.get("rules") or ())
        and _selects(webhook.get("objectSelector") or {}, body)
        and _selects(webhook.get("namespaceSelector") or {}, namespace)
    )


def _covers(rule: Body, resource: Resource) -> bool:
    matching = {
        "operations": {"*", "UPDATE"},
        "apiGroups": {"*", resource.group},
        "resources": {"*", "*/*", resource.plural, f"{resource.plural}/*"},
    }
    has_scope = rule.get("scope", "*") in {"*", "Namespaced" if resource.is_namespaced else "Cluster"}
    return has_scope and all(values.intersection(rule.get(field) or ()) for field, values in matching.items())


def _selects(selector: Body, body: Body) -> bool:
    labels = metadata(body).get("labels") or {}
    for expression in selector.get("matchExpressions") or ():
        key = expression["key"]
        is_there = labels.get(key) in expression["values"] if expression.get("values") else key in labels
        if is_there != (expression["operator"] in {"In", "Exists"}):
            return False
    return all(labels.get(key) == value for key, value in (selector.get("matchLabels") or {}).items())
