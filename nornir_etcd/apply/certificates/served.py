"""Waits until a running member serves its new certificates."""

from collections.abc import Mapping

from nornir.core.task import Task

from nornir_etcd.apply.task_host import poll_until_ok
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.cluster import Member
from nornir_etcd.observe.member import served_certificates
from nornir_etcd.pki.certificate import CertificateInfo, describe
from nornir_etcd.unknown import Unknown

SERVED_POLL_SECONDS = 0.1
"""Seconds between checks of the certificate that the member serves."""


def await_served(task: Task, member: Member, expected: Mapping[int, bytes]) -> None:
    """Check that a running member serves its new certificates. etcd reads them at every handshake.

    Args:
        task: the Nornir task.
        member: the member on the task's host.
        expected: the new certificate in PEM by port. Ports that do not answer are skipped.

    Raises:
        StepFailed: a port serves another certificate.
    """
    certificates = {port: describe(pem) for port, pem in expected.items()}
    seconds = member.settings.etcd_timeout
    if problem := poll_until_ok(
        lambda: _find_wrong_certificates(task, member, certificates), seconds, SERVED_POLL_SECONDS
    ):
        serials = dict.fromkeys(certificate.serial for certificate in certificates.values())
        raise StepFailed(
            "the new certificate is not served",
            host=member.name,
            expected=f"serial number {' and '.join(serials)} on every port that answers",
            found=problem,
            remedy="check which certificate file etcd was started with",
        )


def _find_wrong_certificates(task: Task, member: Member, expected: Mapping[int, CertificateInfo]) -> str:
    """Describe the ports that serve a certificate other than the expected one; empty if there are no such ports."""
    certificates = {
        port: describe(pem)
        for port, pem in served_certificates(task.host, task.nornir.config, member).items()
        if port in expected and not isinstance(pem, Unknown)
    }
    return ", ".join(
        f"{certificate.serial} on port {port}"
        for port, certificate in certificates.items()
        if certificate.fingerprint != expected[port].fingerprint
    )
