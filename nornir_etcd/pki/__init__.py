"""Creates and checks CAs and certificates, and decides when to renew them.

A certificate must satisfy both Go, which etcd uses, and OpenSSL or BoringSSL, which many clients use. Their rules
differ, so a certificate only counts as usable here if it passes both. An issued certificate never outlives its CA.
Functions take PEM bytes and the current time as arguments; the package `signers` reads and writes the files.

>>> from datetime import datetime, timezone
>>> from nornir_etcd.pki import authority, certificate, leaf
>>> now = datetime(2026, 1, 1, tzinfo=timezone.utc)
>>> ca = authority.make_authority("etcd-ca", days=100, now=now)
>>> issued = leaf.issue(ca, leaf.member_request("etcd-1", "10.0.0.1", days=365), now=now)
>>> certificate.days_left(certificate.describe(issued.certificate_pem), now)
100

Begin with `leaf`, which issues certificates, and `renewal`. `trust` has the phases of a CA rotation.
"""
