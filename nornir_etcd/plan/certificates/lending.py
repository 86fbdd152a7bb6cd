"""Chooses the files on a member's host with which a controller that has no certificate of its own can reach etcd."""

from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime

from nornir_etcd.exceptions import PkiError
from nornir_etcd.model.paths import Layout
from nornir_etcd.pki.certificate import describe
from nornir_etcd.plan.certificates.judgement import signing_ca


def client_certificates(paths: Layout, texts: Mapping[str, str], now: datetime) -> list[str]:
    """Return the paths of the valid certificates that etcd accepts from a client.

    Those that are only for clients come first, because their keys cannot impersonate a member.

    Args:
        paths: the paths of etcd's files on the host.
        texts: the content of the host's certificate files, by path.
        now: the current time, with a time zone.
    """
    ca = texts.get(paths.trusted_ca, "").encode()
    serves = {}
    for path in paths.pairs:
        pem = texts.get(path, "").encode()
        with suppress(PkiError):
            info = describe(pem)
            if signing_ca(pem, ca) and info.allows("clientAuth") and info.not_before <= now < info.not_after:
                serves[path] = (info.allows("serverAuth"), path in {paths.certificate, paths.peer_certificate})
    return sorted(serves, key=serves.__getitem__)


def server_ca(paths: Layout, texts: Mapping[str, str]) -> str:
    """Return the path of the file that verifies the member's certificate.

    That is the certificate itself if the host lacks its CA, which another tool may keep elsewhere.
    """
    served = texts.get(paths.certificate, "").encode()
    cas = (path for path in (paths.trusted_ca, paths.ca) if signing_ca(served, texts.get(path, "").encode()))
    return next(cas, paths.certificate)
