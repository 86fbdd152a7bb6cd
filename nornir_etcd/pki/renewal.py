"""Decides whether a certificate must be renewed, and why."""

from datetime import datetime, timedelta

from nornir_etcd.pki import certificate as certificates
from nornir_etcd.pki import chain
from nornir_etcd.pki.acceptance import certificate_faults
from nornir_etcd.pki.certificate import CertificateInfo
from nornir_etcd.pki.leaf import LeafRequest, expiry, short_lifetime_warning

FORCED_REASON = "renewal was asked for"
"""The reason that is shown for a forced renewal of a certificate that is not due."""


def renewal_reason(  # noqa: PLR0913 - the decision depends on all of them
    certificate_pem: bytes | None,
    key_pem: bytes | None,
    *,
    ca_pem: bytes | None,
    request: LeafRequest,
    now: datetime,
    renew_days: int,
    force: bool = False,
    issuers_pem: bytes = b"",
    needs_root: bool = True,
    is_installed: bool = False,
) -> str | None:
    """Return why a certificate must be renewed, or None if it can stay.

    Additional names are no reason: they do no harm, and other tools add their own. If a certificate expires together
    with its CA, it is kept, because a new one would not be valid longer.

    Args:
        certificate_pem: the certificate; None if it is missing.
        key_pem: its private key; None if it is missing.
        ca_pem: the certificate of the cluster's CA; None if there is none yet.
        request: the expected certificate.
        now: the current time, with a time zone.
        renew_days: a certificate with fewer full days left is due.
        force: whether to renew the certificate even if it is not due.
        issuers_pem: the CAs above `ca_pem`, if that lacks them. A certificate that one of them has signed is renewed.
        needs_root: see `load_authority`.
        is_installed: whether the certificate is a host's, whose key is only there.

    Returns:
        The first reason, for a plan: "expires in 12 days (due with fewer than 30 left)".

    Raises:
        PkiError: the CA certificate is unreadable.
    """
    if certificate_pem is None:
        return "missing" if key_pem is None else "the certificate is missing"
    if key_pem is None and not is_installed:
        return "the key is missing"
    if ca_pem is None:
        return "the CA that signed it is missing"
    for fault in certificate_faults(
        certificate_pem,
        key_pem,
        trusted_pem=ca_pem,
        request=request,
        now=now,
        issuers_pem=issuers_pem,
        needs_root=needs_root,
    ):
        return fault
    ca, *bundled_cas = certificates.load_all(ca_pem)
    until = expiry(chain.earliest_expiry((ca, *chain.build_chain(ca, (), bundled_cas))), request, now=now)
    return renewal_reason_by_date(
        certificates.describe(certificate_pem), until, now=now, renew_days=renew_days, force=force
    )


def renewal_reason_by_date(
    info: CertificateInfo, until: datetime, *, now: datetime, renew_days: int, force: bool = False
) -> str | None:
    """Return why an otherwise usable certificate must be renewed (near expiry, or forced); otherwise None.

    Every renewal by date is decided here. A certificate is not due if a new certificate would not be valid longer.

    Args:
        info: the certificate.
        until: the time at which a new certificate would expire, which is never later than its CA.
        now: the current time, with a time zone.
        renew_days: a certificate with fewer full days left is due.
        force: whether to renew the certificate even if it is not due.
    """
    would_last_longer = info.not_after < until - timedelta(seconds=1)  # certificates only store seconds
    if certificates.expires_within(info, renew_days, now) and would_last_longer:
        if info.not_after <= now:
            return f"expired on {info.not_after:%Y-%m-%d}"
        days = certificates.days_left(info, now)
        return f"expires in {days} day{'' if days == 1 else 's'} (due with fewer than {renew_days} left)"
    return FORCED_REASON if force else None


def append_lifetime_warning(reason: str, ca: CertificateInfo, request: LeafRequest, *, now: datetime) -> str:
    """Return the reason for a renewal, with a warning if the CA expires before the new certificate would."""
    warning = short_lifetime_warning(ca, request, now=now)
    return f"{reason}; {warning}" if warning else reason
