"""Redacts secrets from the message with which an API server has rejected an object.

A value counts as a secret unless its field is known to hold none. Passwords are also in ConfigMaps, in the environment
of Pods, in annotations and in custom resources.
"""

import json
import re
from base64 import b64decode
from collections.abc import Iterator
from contextlib import suppress

from nornir_etcd.model.objects import Body, Resource, metadata

HIDDEN = "(hidden)"
MAX_MESSAGE_CHARACTERS = 500
_MIN_SUBSTRING_CHARACTERS = 8
"""A secret of at least this length is hidden even inside a longer word."""
_MIN_FRAGMENT_CHARACTERS = 4
"""The minimum length at which a fragment of a secret value is hidden."""
_VALUE = r'(?:(?<!\S)(\S+): )?(?:Invalid|Unsupported|Duplicate) value: ("(?:[^"\\]|\\.)*"|.*?(?=: |$))'
_FREE_TEXT = "denied the request:|denied request:"
"""The pattern after which a message continues with the text of a webhook or a policy."""
_SERVER_TEXT = (
    r'(?:Internal error occurred: )?failed calling webhook "[\w.-]+"(?:: failed to call webhook)?'
    r'|Post "https://[\w.-]+\.svc:\d+[^" ]*"|(?:no endpoints available for )?service "[\w-]+"(?: not found)?'
    r"|dial tcp \S+ (?:connect: connection refused|i/o timeout)|context deadline exceeded"
    r'|admission webhook "[\w.-]+" denied the request:'
    r"|ValidatingAdmissionPolicy '[\w.-]+' with binding '[\w.-]+' denied request:"
    r'|^[\w.-]+ "[^"]+" is (?:invalid|forbidden):|exceeded quota: [\w.-]+'
    r"|(?<!\S)\S+: (?:(?:Invalid|Unsupported|Duplicate|Required) value|Forbidden)"
)
"""The API server's fixed phrases, which stay visible. Hiding a word in them would reveal that a secret equals it."""
_PRIVATE_FIELDS = frozenset(
    """annotations args binaryData command data options parameters repository request stringData url value
    volumeAttributes""".split()  # noqa: SIM905 - a long list
)
"""The fields of built-in kinds that hold arbitrary text, which may be secret."""
_PUBLIC_FIELD = (
    r"apiVersion|kind|type|name|namespace|image|replicas|port|\w+Port|(?:secret|service|serviceAccount|\w+Class)Name"
)
"""The conventional names of references and settings in custom resources, whose values are not secret."""
_ORDINARY = r"(?i)true|false|yes|no|on|off|none|default|enabled|disabled|always|never|error|info|\d{1,2}"
_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_Path = tuple[str, ...]
_Span = tuple[int, int]


def redact_message(message: str, body: Body) -> str:
    """Return the API server's message about an object, with the object's secret values hidden, and cut to length."""
    free_text = re.search(_FREE_TEXT, message)
    kept = [match.span() for match in re.finditer(_SERVER_TEXT, message[: free_text.end() if free_text else None])]
    spans = [
        (start, end)
        for text in _secrets(body)
        for start, end in _occurrences(text, message)
        if not any(first <= start and end <= last for first, last in kept)
    ]
    spans += [match.span(2) for match in re.finditer(_VALUE, message) if not _is_shown(match[1], match[2], body)]
    message = _hide_spans(message, spans)
    return message if len(message) <= MAX_MESSAGE_CHARACTERS else f"{message[:MAX_MESSAGE_CHARACTERS]}..."


def _is_shown(field: str | None, value: str, body: Body) -> bool:
    """Whether the value in a validation error may be shown. A structure may not, as it can have private fields."""
    return bool(field) and "{" not in value and _is_public(tuple(re.findall(r"[A-Za-z]\w*", field or "")), body)


def _is_public(path: _Path, body: Body) -> bool:
    if not path or _PRIVATE_FIELDS.intersection(path):
        return False
    group, _, version = str(body.get("apiVersion", "")).rpartition("/")
    is_built_in = bool(version) and "." not in Resource(group, version, "", "", is_namespaced=False).name
    return is_built_in or path[0] == "metadata" or bool(re.fullmatch(_PUBLIC_FIELD, path[-1]))


def _secrets(body: Body) -> set[str]:
    """Return the strings of an object that must be hidden in a message.

    The object's name and namespace are exempt, because annotations and URLs repeat them. That does not apply to a
    Secret's data, where the name may also be a password.
    """
    names = {metadata(body).get("name"), metadata(body).get("namespace")}
    texts: set[str] = set()
    for path, text in _leaf_values(body, ()):
        if body.get("kind") == "Secret" and path[:1] in {("data",), ("stringData",)}:
            texts.update(_spellings(text))
        elif not _is_public(path, body) and not re.fullmatch(_ORDINARY, text):
            texts.update(spelling for spelling in _spellings(text) if spelling not in names)
    return texts - {""}


def _leaf_values(part: object, path: _Path) -> Iterator[tuple[_Path, str]]:
    if isinstance(part, dict):
        for key, inner in part.items():
            yield from _leaf_values(inner, (*path, key))
    elif isinstance(part, list):
        for inner in part:
            yield from _leaf_values(inner, path)
    elif path[-1:] == (_APPLIED,):
        try:
            yield from _leaf_values(json.loads(str(part)), ())
        except ValueError, RecursionError:
            yield path, str(part)
    elif part is not None and not isinstance(part, bool):
        yield path, str(part)


def _spellings(text: str) -> Iterator[str]:
    """Yield each way in which a message may quote a value: decoded from base64, in parts, escaped, or in one line."""
    plain = {text, *_fragments(text)}
    with suppress(ValueError):
        content = b64decode(text, validate=True)
        plain.add(f"[{' '.join(map(str, content))}]" if content else "")  # Go prints bytes like this.
        plain.update([content.decode(), *_fragments(content.decode())])
    for spelling in plain:
        escaped = json.dumps(spelling, ensure_ascii=False)[1:-1]
        by_go = re.sub("[<>&]", lambda match: f"\\u{ord(match[0]):04x}", escaped)
        yield from (" ".join(written.split()) for written in (spelling, escaped, by_go, json.dumps(spelling)[1:-1]))


def _fragments(text: str) -> list[str]:
    """Return the possible secrets inside a file or URL: lines, assigned values, and tokens that are not plain words."""
    assigned = re.findall(r"""[=:][ \t]*["']?([^\s"',;:=@&]+)""", text)
    tokens = [
        token
        for token in re.findall(r"[\w+/-]+", text)
        if len(token) >= _MIN_SUBSTRING_CHARACTERS and not token.isalpha()
    ]
    parts = map(str.strip, (*text.splitlines(), *assigned, *tokens))
    return [part for part in parts if len(part) >= _MIN_FRAGMENT_CHARACTERS and not re.fullmatch(_ORDINARY, part)]


def _occurrences(text: str, message: str) -> Iterator[_Span]:
    """Yield the span of each occurrence of `text` in a message. A short text does not count inside a longer word."""
    start = message.find(text)
    while start >= 0:
        end = start + len(text)
        follows_letter = message[start - 1 : start].isalnum() and message[start - 2 : start - 1] != "\\"
        if len(text) >= _MIN_SUBSTRING_CHARACTERS or not (follows_letter or message[end : end + 1].isalnum()):
            yield start, end
        start = message.find(text, end)


def _hide_spans(message: str, spans: list[_Span]) -> str:
    parts: list[str] = []
    at = 0
    for start, end in sorted(spans):
        if start > at or not parts:
            parts += [message[at:start], HIDDEN]
        at = max(at, end)
    return "".join(parts) + message[at:]
