"""The format of the file in Git through which a team shares a cluster's CAs.

The certificates are readable, so that a pull request shows what changes. The keys are one age message, which
`jq -r .keys FILE | base64 -d | age -d -i KEY` opens too.
"""

import base64
import json
import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Literal

from pydantic import BaseModel, ConfigDict, StringConstraints, ValidationError

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki.certificate import only_certificates
from nornir_etcd.pki.expired_ca import cas_in
from nornir_etcd.pki.store_content import Pair, StoreContent
from nornir_etcd.pki.trust import CA_NAME, Trust
from nornir_etcd.util.escape import printable

CaName = Annotated[str, StringConstraints(pattern=f"^{CA_NAME}$")]

RESTORE = "restore it from Git"
_MAX_FIELD_LENGTH = 80
_CAUSES = {
    "missing": "it is missing",
    "string_pattern_mismatch": "a CA's name must have only lower-case letters, digits and dashes",
    "tuple_type": "it must be a list",
    "dict_type": "it must be an object",
    "string_type": "it must be a string",
}
"""The causes in the words of JSON, by pydantic's type of error."""


class SharedFile(BaseModel):
    """The content of a shared file.

    Attributes:
        format: the version of this format.
        signer: the CA that signs.
        trusted: the CAs that members trust.
        certificates: each CA's certificate in PEM, by name.
        with_keys: the CAs whose keys are in `keys`.
        recipients: the public keys for which `keys` is encrypted.
        keys: the CAs' private keys by name as JSON, encrypted with age, in Base64.
    """

    model_config = ConfigDict(frozen=True)

    format: Literal[1]
    signer: CaName
    trusted: tuple[CaName, ...]
    certificates: dict[CaName, str]
    with_keys: tuple[CaName, ...]
    recipients: tuple[str, ...]
    keys: str

    def content(self, path: Path) -> StoreContent:
        """Return the CAs, without their keys. `load_shared_file` has checked that they are complete."""
        cas = {name: Pair(only_certificates(pem.encode())) for name, pem in self.certificates.items()}
        trust = Trust(self.signer, self.trusted)
        return StoreContent(path, cas.pop(self.signer), {}, Pair(), trust=trust, other_authorities=cas)


def load_shared_file(text: str, path: Path) -> SharedFile:
    """Parse a shared file.

    Raises:
        PkiError: it is damaged, or has a newer format. The error names the line or the field, and quotes no value.
    """
    document = _parse_json(text, path)
    if isinstance(version := document.get("format"), int) and version > 1:
        raise PkiError(f"{path}: field format", expected="1", found=str(version), remedy="update nornir-etcd")
    try:
        shared = SharedFile.model_validate(document)
    except ValidationError as error:
        first = error.errors()[0]
        field = ".".join(str(part) for part in first["loc"] if part != "[key]")
        raise _damaged(path, field, _CAUSES.get(first["type"], first["msg"].lower())) from None
    for field, cause in _field_problems(shared):
        raise _damaged(path, field, cause)
    return shared


def _parse_json(text: str, path: Path) -> dict[str, object]:
    def without_repeats(pairs: list[tuple[str, object]]) -> dict[str, object]:
        for name, count in Counter(name for name, _ in pairs).items():
            if count > 1:
                raise _damaged(path, name, "it is there twice, as if both sides of a merge were kept")
        return dict(pairs)

    if not text.strip():
        raise PkiError(str(path), found="the file is empty", remedy=RESTORE)
    if marker := re.search(r"(?m)^(<{7}|={7}|>{7})", text):
        line = text.count("\n", 0, marker.start()) + 1
        remedy = f"keep either side whole (`git checkout --theirs {path}`), and run `nornir-etcd certs`"
        raise PkiError(f"{path}, line {line}", found="it has Git's conflict markers", remedy=remedy)
    try:
        document = json.loads(text, object_pairs_hook=without_repeats)
    except json.JSONDecodeError as error:
        rest = text[error.pos :].strip()
        is_cut_off = not rest or error.msg.startswith("Unterminated") or rest == ","
        cause = "the file is cut off" if is_cut_off else f"it is not JSON: {error.msg.removesuffix(' at').lower()}"
        raise PkiError(f"{path}, line {error.lineno}", found=cause, remedy=RESTORE) from None
    except ValueError, RecursionError:  # A number is too long, or lists are nested too deeply.
        document = None
    if not isinstance(document, dict):
        raise PkiError(f"{path}, line 1", found="it is not a JSON object with shared CAs", remedy=RESTORE)
    return document


def _field_problems(shared: SharedFile) -> Iterator[tuple[str, str]]:
    """Yield each field whose value has the right type but cannot be used, with the cause."""
    for name, pem in shared.certificates.items():
        if not cas_in([pem.encode(errors="replace")]):
            yield f"certificates.{name}", "it is not a certificate in PEM"
    for field, names in (("trusted", shared.trusted), ("with_keys", shared.with_keys)):
        for name in sorted(set(names) - shared.certificates.keys()):
            yield field, f"the CA {name} is not among the certificates"
    if len(set(shared.trusted)) < len(shared.trusted):
        yield "trusted", "it names a CA twice"
    if shared.signer not in shared.trusted:
        yield "signer", f"the CA {shared.signer} is not among the trusted ones"
    try:
        base64.b64decode("".join(shared.keys.split()), validate=True)
    except ValueError:
        yield "keys", "it is not Base64"


def _damaged(path: Path, field: str, cause: str) -> PkiError:
    return PkiError(f"{path}: field {printable(field[:_MAX_FIELD_LENGTH])}", found=cause, remedy=RESTORE)
