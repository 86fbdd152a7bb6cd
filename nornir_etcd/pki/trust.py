"""Which CA signs, and which ones are trusted. A CA rotation changes this in phases.

A rotation has three steps. Each one starts when every member runs with the result of the previous one. (etcd reads its
trusted CA only when it starts: https://etcd.io/docs/v3.5/op-guide/security/.)

    settled     the old CA signs and is trusted
    trust-both  the old CA signs, both are trusted
    new-leaves  the new CA signs, both are trusted
    settled     the new CA signs and is trusted
"""

from __future__ import annotations

import json
import re
from typing import Literal, NamedTuple

from nornir_etcd.exceptions import PkiError

CLUSTER = "cluster"
"""The CA of the Kubernetes cluster. It signs more than etcd's certificates, so it is used but never replaced."""

Phase = Literal["settled", "trust-both", "new-leaves"]

_NAME = r"[a-z0-9][a-z0-9-]{0,62}"
_MAX_TRUSTED = 2


class Trust(NamedTuple):
    """CAs by name, the oldest first.

    Attributes:
        signer: the CA that signs.
        trusted: the CAs that members and clients trust: one, or the old and the new one during a rotation.
    """

    signer: str = CLUSTER
    trusted: tuple[str, ...] = (CLUSTER,)

    @property
    def phase(self) -> Phase:
        """The current phase of a rotation."""
        if len(self.trusted) == 1:
            return "settled"
        return "trust-both" if self.signer == self.trusted[0] else "new-leaves"

    def adding(self, name: str) -> Trust:
        """Return the phase after settled: the new CA is also trusted."""
        return Trust(self.signer, (*self.trusted, name))

    def switched(self) -> Trust:
        """Return the phase after trust-both: the new CA signs."""
        return Trust(self.trusted[-1], self.trusted)

    def retired(self) -> Trust:
        """Return the phase after new-leaves: the old CA is no longer trusted."""
        return Trust(self.signer, (self.signer,))


def dump_trust(trust: Trust) -> bytes:
    """Return the content of the trust file."""
    return (json.dumps({"signer": trust.signer, "trusted": trust.trusted}, indent=1) + "\n").encode()


def load_trust(text: bytes, where: str) -> Trust:
    """Return the CAs from the trust file.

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
        is_valid = all(isinstance(name, str) and re.fullmatch(_NAME, name) for name in (signer, *trusted))
        if is_valid and 1 <= len(set(trusted)) == len(trusted) <= _MAX_TRUSTED and signer in trusted:
            return Trust(signer, tuple(trusted))
    except (ValueError, TypeError, KeyError, RecursionError):
        pass
    raise PkiError(
        f"{where} is damaged: it does not state which CA signs and which ones are trusted",
        remedy="restore the file: only it records the phase of a CA rotation",
    )
