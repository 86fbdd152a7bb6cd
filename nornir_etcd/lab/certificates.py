"""Issues certificates with RSA keys through openssl. The caller chooses the name, the lifetime and the extensions."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.lab.machine import replace_file, run_program


class CertificatePaths(NamedTuple):
    """Paths of a certificate and its key on this machine.

    Attributes:
        certificate: path of the certificate.
        key: path of its key.
        pkcs1: whether the key has the format of PKCS#1, not PKCS#8.
    """

    certificate: Path
    key: Path
    pkcs1: bool = False

    def issue(self, name: str, days: int, extensions: Iterable[str], ca: CertificatePaths | None = None) -> None:
        """Write a new key and a certificate for it.

        Args:
            name: the certificate's common name.
            days: how long it is valid.
            extensions: as in x509v3_config(5), without the identifiers of the keys.
            ca: the signing CA; None for a self-signed certificate.
        """
        key_format = ["-traditional"] if self.pkcs1 else []
        replace_file(self.key, run_program("openssl", "genrsa", *key_format, "2048").stdout, 0o600)
        request = ["openssl", "req", "-x509", "-config", "/dev/null", "-key", str(self.key), "-subj", f"/CN={name}"]
        identifiers = ["subjectKeyIdentifier=hash"]
        if ca:
            request += ["-CA", str(ca.certificate), "-CAkey", str(ca.key)]
            identifiers = ["subjectKeyIdentifier=none", "authorityKeyIdentifier=keyid"]
        options = [f"-addext={extension}" for extension in (*extensions, *identifiers)]
        replace_file(self.certificate, run_program(*request, f"-days={days}", *options).stdout)
