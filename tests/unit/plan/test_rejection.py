"""A rejection stays useful, and never has a secret."""

import base64
import json

import pytest

from nornir_etcd.model.objects import Body
from nornir_etcd.plan.undelete.rejection import HIDDEN, redact_message

DENIED = 'admission webhook "policy.example.com" denied the request: '
NO_SERVICE = (
    'Internal error occurred: failed calling webhook "shop.example.com": failed to call webhook: '
    'Post "https://webhook.shop.svc:443/?timeout=2s": service "webhook" not found'
)
TAKEN = 'Service "a" is invalid: spec.ports[0].nodePort: Invalid value: 31081: provided port is already allocated'


def made(kind: str, **fields: object) -> Body:
    return {"apiVersion": "example.com/v1" if kind == "Widget" else "v1", "kind": kind, **fields}


def secret(*values: str) -> Body:
    return made("Secret", data={value: base64.b64encode(value.encode()).decode() for value in values})


POD = made("Pod", spec={"containers": [{"name": "nginx", "image": "nginx:latest", "env": [{"value": "sesame"}]}]})
APPLIED = {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(POD)}}


@pytest.mark.parametrize(
    ("message", "body"),
    [
        (TAKEN, made("Service", spec={"ports": [{"nodePort": 31081, "name": "port"}]})),
        (NO_SERVICE, secret("webhook", "example.com", "error", "443")),
        (f"{DENIED}container nginx must not use nginx:latest", POD | {"metadata": APPLIED}),
        (f"{DENIED}immutable must be true in production", made("ConfigMap", data={"a": "true", "b": "prod"})),
        (f"{DENIED}no issuer letsencrypt", made("Widget", spec={"issuerRef": {"name": "letsencrypt"}})),
    ],
)
def test_ports_names_and_ordinary_words_are_shown(message: str, body: Body) -> None:
    assert redact_message(message, body) == message


@pytest.mark.parametrize(
    ("message", "value", "body"),
    [
        ("weak: %s", "sesame", POD),
        ("weak: %s", "sesame", made("Pod", metadata=APPLIED)),
        ("weak: %s", "abc", secret("abc")),
        ("weak: %s", "postgres", secret("postgres") | {"metadata": {"name": "postgres"}}),
        ("weak: %s", "sesame", secret("postgres://me:sesame@db/x")),
        ("weak: %s", "sesame", made("ConfigMap", data={"name": "[db]\npassword = sesame\n"})),
        ("weak: %s", r"a\u0026b", secret("a&b")),
        ("weak: %s", "[97 98]", secret("ab")),
        ("weak: %s", "4711", made("Widget", spec={"pin": 4711})),
        ('service "%s" not found', "sesame", secret("sesame")),
        ("spec.containers[0].env[0].value: Invalid value: %s: no", '"ses..."', POD),
        ("data[name]: Invalid value: %s: no", '"ses..."', secret("sesame")),
    ],
)
def test_a_secret_is_hidden_in_each_form(message: str, value: str, body: Body) -> None:
    assert redact_message(DENIED + message % value, body) == DENIED + message % HIDDEN
