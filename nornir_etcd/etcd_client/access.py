"""Finds out whether etcd refuses a client, and why."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from nornir_etcd.etcd_client import rpc
from nornir_etcd.etcd_client.connection import PemFile, load_pem_file
from nornir_etcd.etcd_client.errors import refusal_cause
from nornir_etcd.exceptions import EtcdError, EtcdTlsError, PkiError
from nornir_etcd.model.denial import Denial
from nornir_etcd.pki.certificate import describe

if TYPE_CHECKING:
    from etcd3 import MultiEndpointEtcd3Client

_UNREACHABLE_REVISION = 2**62
"""A revision so high that no cluster reaches it."""


def denial_from_error(error: Exception, certificate: PemFile | None) -> Denial | None:
    """Return why etcd denied the client access, according to an error; None if the error has another cause.

    Args:
        error: the error of a call to etcd.
        certificate: the client certificate that was used; None if there was none.
    """
    if isinstance(error, EtcdTlsError):
        return None if error.is_other_server else Denial("tls", error=str(error))
    cause = refusal_cause(error)
    return Denial(cause, _common_name(certificate)) if cause else None


def check_root_access(
    client: MultiEndpointEtcd3Client, certificate: PemFile | None, *, timeout: float
) -> Denial | None:
    """Try a call that needs the role root, and return why etcd denies it; None if allowed or unanswered.

    Releases differ in what they refuse: 3.4.23 and 3.5.16 give their status to anyone, 3.5.30 only to root. All
    releases check the role for HashKV, and their errors distinguish a missing user from a missing role. They check the
    role before the revision, so a request for an unreachable revision computes no hash.

    Args:
        client: the client of the connection plugin `etcd`.
        certificate: the client certificate; None if the client has none.
        timeout: the time limit in seconds.
    """
    try:
        rpc.hash_kv(client, revision=_UNREACHABLE_REVISION, timeout=timeout)
    except EtcdError as error:
        refusal = denial_from_error(error, certificate)
        return refusal if refusal and refusal.is_about_user else None
    return None


def _common_name(certificate: PemFile | None) -> str | None:
    with suppress(PkiError):
        return load_pem_file("", certificate, describe).subject if certificate else None
    return None
