"""Records which CA signs and which CAs are trusted. A CA rotation changes this in phases.

A rotation has three steps. Each one starts when every member runs with the result of the previous one. (etcd reads its
trusted CA only when it starts: https://etcd.io/docs/v3.5/op-guide/security/.)

    settled     the old CA signs and is trusted
    trust-both  the old CA signs, both are trusted
    new-leaves  the new CA signs, both are trusted
    settled     the new CA signs and is trusted

If the new CA's key is lost on the way, another rotation begins from there, and both earlier CAs count as the old one.
"""

from __future__ import annotations

import json
import re
from typing import Literal, NamedTuple

from nornir_etcd.exceptions import PkiError

CLUSTER = "cluster"
"""The name of the Kubernetes cluster's CA. It signs more than etcd's certificates, so it is never replaced."""

Phase = Literal["settled", "trust-both", "new-leaves"]

CA_NAME = r"[a-z0-9][a-z0-9-]{0,62}"
OWN_CA_NAME = r"etcd-\d{8}t\d{6}z"
"""The pattern for the name of a CA that this program has made for etcd. Its common name ends with it too."""


def creation_order(name: str) -> tuple[bool, str]:
    """Return a key that sorts the CAs of a cluster from the oldest to the newest."""
    return name != CLUSTER, name


class Trust(NamedTuple):
    """The names of the CA that signs and of the CAs that are trusted.

    Attributes:
        signer: the CA that signs new certificates.
        trusted: the CAs that members and clients trust. During a rotation, these are the old and then the new CA.
    """

    signer: str = CLUSTER
    trusted: tuple[str, ...] = (CLUSTER,)

    @property
    def phase(self) -> Phase:
        """The current phase of a rotation."""
        if len(self.trusted) == 1:
            return "settled"
        return "new-leaves" if self.signer == self.trusted[-1] else "trust-both"

    def adding(self, name: str) -> Trust:
        """Return a copy in which a new CA is also trusted: the phase `trust-both`."""
        return Trust(self.signer, (*self.trusted, name))

    def switched(self) -> Trust:
        """Return a copy in which the new CA signs: the phase `new-leaves`."""
        return Trust(self.trusted[-1], self.trusted)

    def retired(self) -> Trust:
        """Return a copy in which the old CA is no longer trusted: the phase `settled`."""
        return Trust(self.signer, (self.signer,))


def dump_trust(trust: Trust) -> bytes:
    """Return the JSON for the store's trust file, which names the signing CA and the trusted CAs."""
    return (json.dumps({"signer": trust.signer, "trusted": trust.trusted}, indent=1) + "\n").encode()


def load_trust(text: bytes, where: str) -> Trust:
    """Parse the store's trust file, which names the signing CA and the trusted CAs.

    Args:
        text: the file's content.
        where: the file's path, for errors.

    Raises:
        PkiError: the content is invalid.
    """
    try:
        document = json.loads(text)
        signer = document["signer"]
        trusted = document["trusted"]
        is_valid = all(isinstance(name, str) and re.fullmatch(CA_NAME, name) for name in (signer, *trusted))
        if is_valid and len(set(trusted)) == len(trusted) and signer in trusted:
            return Trust(signer, tuple(trusted))
    except ValueError, TypeError, KeyError, RecursionError:
        pass
    raise PkiError(
        f"{where} is damaged: it does not state which CA signs and which ones are trusted",
        remedy="restore the file: only it records the phase of a CA rotation",
    )
