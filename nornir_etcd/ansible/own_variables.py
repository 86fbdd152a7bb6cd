"""Chooses the variables of an Ansible inventory that are the user's own, for templates and runbooks.

A workspace goes into Git, so it must get no secret. Ansible lists the content of an encrypted file like any other
variable. So a value is only written if its words can be read in the inventory's plain files.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from nornir_etcd.exceptions import InventoryError
from nornir_etcd.settings.layers import Variables, intended_variable
from nornir_etcd.settings.load import NAMES, RENAMED_VARIABLES, WORKSPACE
from nornir_etcd.util import textfile

_SENSITIVE_NAME = r"(?i)pass(word|wd|phrase)|secret|token|credential|private|^vault_|(^|_)(pass|pw|pwd|key|keys)$"
_SENSITIVE_TEXT = r"PRIVATE KEY-----|://[^/\s:]*:[^/\s]*@"
_VAULT = "__ansible_vault"
_UNSAFE = "__ansible_unsafe"

SECRET = "may be secret, or are not in a plain file"  # noqa: S105 - a reason
AMBIGUOUS = "would be taken for settings"
UNRENDERED = "have Jinja that only Ansible can render"


class OwnVariables(NamedTuple):
    """A host's own variables, and the reason for each that is left out, by name."""

    kept: dict[str, Any]
    left_out: dict[str, str]


def own_variables(variables: Mapping[str, Any], known: Mapping[str, Any], plain: set[str] | None) -> OwnVariables:
    """Return the variables of a host that are neither settings nor Ansible's own, with their references rendered.

    Args:
        variables: the host's variables as `ansible-inventory` lists them.
        known: the values of the other variables to which they may refer.
        plain: the result of `plain_words`; None if the variables stay in memory, and so may be secret.
    """
    raw = {}
    left_out = {}
    for name, value in variables.items():
        if name in NAMES or name == "ip" or name.startswith("ansible_"):  # `ip` becomes etcd_address.
            continue
        if name in {*RENAMED_VARIABLES, WORKSPACE} or intended_variable(name, NAMES):
            left_out[name] = AMBIGUOUS
        elif _may_be_secret({name: value}, plain):
            left_out[name] = SECRET
        else:
            raw[name] = value
    texts = {name: value[_UNSAFE] for name, value in raw.items() if isinstance(value, dict) and _UNSAFE in value}
    # Ansible itself would also run lookups, which may read a secret or start a program.
    templates = {name: value for name, value in raw.items() if name not in texts}
    kept = Variables([("", templates)], {**known, **texts}).resolve(raw)
    return OwnVariables(kept, left_out | dict.fromkeys(raw.keys() - kept.keys(), UNRENDERED))


def plain_words(sources: Iterable[Path]) -> set[str]:
    """Return the words in these files or folders, and in the group_vars and host_vars beside them."""
    words: set[str] = set()
    for source in sources:
        files = source.rglob("*") if source.is_dir() else (source, *source.parent.glob("*_vars/**/*"))
        for file in filter(Path.is_file, files):
            with suppress(InventoryError):  # What cannot be read has no words.
                words.update(re.findall(r"\w+", textfile.read(file)))
    return words


def _may_be_secret(variable: Mapping[str, Any], plain: set[str] | None) -> bool:
    for is_name, text in _texts(variable):
        if text == _VAULT:
            return True
        if plain is None or text == _UNSAFE:
            continue
        if re.search(_SENSITIVE_NAME if is_name else _SENSITIVE_TEXT, text) or not plain.issuperset(
            re.findall(r"\w+", text)
        ):
            return True
    return False


def _texts(value: object) -> Iterator[tuple[bool, str]]:
    """Yield all names and values in a nested value as text, each with whether it is a name."""
    if isinstance(value, Mapping):
        for name, part in value.items():
            yield True, str(name)
            yield from _texts(part)
    elif isinstance(value, list):
        for part in value:
            yield from _texts(part)
    elif not isinstance(value, bool | None):
        yield False, str(value)
