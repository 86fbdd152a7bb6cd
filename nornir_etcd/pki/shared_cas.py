"""The format of the file in Git through which a team shares a cluster's CAs.

The certificates are readable, so that a pull request shows what changes. The keys are one age message, which
`jq -r .keys FILE | base64 -d | age -d -i KEY` opens too.
"""

from pathlib import Path
from typing import Annotated, Literal

from pydantic import BaseModel, ConfigDict, StringConstraints, ValidationError

from nornir_etcd.exceptions import PkiError
from nornir_etcd.pki.certificate import only_certificates
from nornir_etcd.pki.store_content import Pair, StoreContent
from nornir_etcd.pki.trust import CA_NAME, Trust, dump_trust, load_trust

CaName = Annotated[str, StringConstraints(pattern=f"^{CA_NAME}$")]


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
    signer: str
    trusted: tuple[str, ...]
    certificates: dict[CaName, str]
    with_keys: tuple[CaName, ...]
    recipients: tuple[str, ...]
    keys: str

    def content(self, path: Path) -> StoreContent:
        """Return the CAs, without their keys. It raises PkiError if they are damaged."""
        trust = load_trust(dump_trust(Trust(self.signer, self.trusted)), str(path))
        cas = {name: Pair(only_certificates(pem.encode())) for name, pem in self.certificates.items()}
        if not cas.keys() >= set(trust.trusted):
            raise PkiError(f"{path} lacks a trusted CA")
        return StoreContent(path, cas.pop(trust.signer), {}, Pair(), trust=trust, other_authorities=cas)


def load_shared_file(text: str, path: Path) -> SharedFile:
    """Parse a shared file.

    Raises:
        PkiError: it is damaged, or has a newer format.
    """
    try:
        shared = SharedFile.model_validate_json(text)
        shared.content(path)
    except ValidationError, PkiError:
        remedy = "restore it from Git; after a merge conflict, keep either side; if a newer release wrote it, use that"
        raise PkiError(str(path), expected="shared CAs in format 1", remedy=remedy) from None
    return shared
