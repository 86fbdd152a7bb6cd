"""Why an API server has rejected an object, without the content that it quotes. Pure: no I/O."""

import json
import re
from base64 import b64decode
from collections.abc import Iterator
from contextlib import suppress

from nornir_etcd.model.objects import Body, metadata

HIDDEN = "(hidden)"
LONGEST = 500
_SHORTEST = 4
"""Of a text that is hidden wherever it stands. Shorter ones are words of the message too."""
_VALUE = r'((?:Invalid|Unsupported|Duplicate) value: )(?:"(?:[^"\\]|\\.)*"|.*?(?=: |$))'


def rejection(message: str, body: Body) -> str:
    """Return a message of the API server. Validation and webhooks quote values, which may have been encrypted."""
    content = {name: part for name, part in body.items() if name not in {"apiVersion", "kind", "metadata", "type"}}
    names = {metadata(body).get("name"), metadata(body).get("namespace")}
    texts = {form for text in _texts([content, metadata(body).get("annotations")]) for form in _forms(text)} - names
    message = re.sub(_VALUE, rf"\1{HIDDEN}", message)
    quoted = sorted((text for text in texts if len(text) >= _SHORTEST and text in message), key=len, reverse=True)
    if quoted:
        message = re.sub("|".join(map(re.escape, quoted)), HIDDEN, message)
    return message if len(message) <= LONGEST else f"{message[:LONGEST]}..."


def _texts(part: object) -> Iterator[str]:
    if isinstance(part, str):
        yield part
    elif isinstance(part, (dict, list)):
        for inner in part.values() if isinstance(part, dict) else part:
            yield from _texts(inner)


def _forms(text: str) -> Iterator[str]:
    """Yield a text as a message may have it: decoded from base64, escaped, or in one line."""
    plain = [text]
    with suppress(ValueError):
        plain.append(b64decode(text, validate=True).decode())
    for form in plain:
        yield " ".join(form.split())
        yield " ".join(json.dumps(form, ensure_ascii=False)[1:-1].split())
