"""Finds out whether etcd refuses a client, and why."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from nornir_etcd.etcd_client.connection import load_pem_file
from nornir_etcd.etcd_client.errors import refusal_cause
from nornir_etcd.exceptions import EtcdError, EtcdTlsError, PkiError
from nornir_etcd.model.denial import Denial
from nornir_etcd.pki.certificate import describe

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

_NEVER = 2**62
"""A revision that no cluster reaches."""


def refusal_in(error: Exception, certificate: str | None) -> Denial | None:
    """Return the refusal that an error is; None if it is none.

    Args:
        error: of a call to etcd.
        certificate: path of the client certificate that was used; None if there was none.
    """
    if isinstance(error, EtcdTlsError):
        return None if error.is_other_server else Denial("tls", error=str(error))
    cause = refusal_cause(error)
    return Denial(cause, _common_name(certificate)) if cause else None


def root_refusal(client: MultiEndpointEtcd3Client, certificate: str | None, *, timeout: float) -> Denial | None:
    """Return why etcd refuses a client the calls that need the role root; None if it does not, or does not answer.

    Releases differ in what they refuse: 3.4.23 and 3.5.16 give their status to anyone, 3.5.30 only to root. All check
    the role for a hash, and tell a missing user from a missing role there. They do that before they look at the
    revision, so no hash is computed.

    Args:
        client: `connection` of the plugin `etcd`.
        certificate: path of its client certificate; None if it has none.
        timeout: seconds.
    """
    from nornir_etcd.etcd_client import rpc  # noqa: PLC0415 - gRPC costs 0.1 s of CPU, and many runs do not need it

    try:
        rpc.hash_kv(client, revision=_NEVER, timeout=timeout)
    except EtcdError as error:
        refusal = refusal_in(error, certificate)
        return refusal if refusal and refusal.is_about_user else None
    return None


def _common_name(certificate: str | None) -> str | None:
    with suppress(PkiError):
        return load_pem_file("", certificate, describe).subject if certificate else None
    return None
