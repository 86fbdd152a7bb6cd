"""Maps the etcd recommendations of the CIS Kubernetes Benchmark to the checks that cover them."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from functools import partial
from typing import NamedTuple

from nornir_etcd.etcd.transport import Port
from nornir_etcd.report.data.cluster import ControlReport
from nornir_etcd.report.model import Finding, Severity

VERSION = "2.0.1"
"""The version of the benchmark.

It has the same recommendations as 1.12 (aquasecurity/kube-bench#2126), which kube-bench has in cfg/cis-1.12.
"""
FAILS = "cis"
"""The evidence key with the numbers that a finding fails. Without it, a finding fails all numbers of its check."""


class Recommendation(NamedTuple):
    """A recommendation of the benchmark, and the codes of the checks that cover it."""

    subject: str
    codes: tuple[str, ...]


_CLIENTS = ("tls.open.client", "tls.missing")
_PEERS = ("tls.open.peer", "tls.missing")
RECOMMENDATIONS = {
    "1.1.7": Recommendation("The manifest has mode 600 or less.", ("file.manifest",)),
    "1.1.8": Recommendation("The manifest belongs to root:root.", ("file.manifest",)),
    "1.1.11": Recommendation("The data directory has mode 700 or less.", ("file.data",)),
    "1.1.12": Recommendation("The data directory belongs to etcd:etcd.", ("file.data",)),
    "1.1.19": Recommendation("Certificates, keys and their folder belong to root:root.", ("file.pki",)),
    "1.1.20": Recommendation("Certificates have mode 644 or less.", ("file.pki",)),
    "1.1.21": Recommendation("Keys have mode 600.", ("file.pki", "file.mode", "cert.exposed")),
    "1.2.23": Recommendation("The API server has a client certificate for etcd.", ("apiserver.tls",)),
    "1.2.26": Recommendation("The API server verifies etcd with a CA.", ("apiserver.tls",)),
    "1.2.27": Recommendation("The API server has an EncryptionConfiguration.", ("encryption.plain",)),
    "1.2.28": Recommendation("Its providers encrypt the Secrets.", ("encryption.plain",)),
    "2.1": Recommendation("Clients connect with TLS.", _CLIENTS),
    "2.2": Recommendation("Clients need a certificate.", _CLIENTS),
    "2.3": Recommendation("The certificate for clients is not self-signed (`--auto-tls`).", _CLIENTS),
    "2.4": Recommendation("Peers connect with TLS.", _PEERS),
    "2.5": Recommendation("Peers need a certificate.", _PEERS),
    "2.6": Recommendation("The certificate for peers is not self-signed (`--peer-auto-tls`).", _PEERS),
    "2.7": Recommendation("etcd has its own CA.", ("ca.shared",)),
}


def numbers_of(code: str) -> list[str]:
    """Return the numbers of the CIS recommendations that a check covers."""
    return [number for number, recommendation in RECOMMENDATIONS.items() if code in recommendation.codes]


def numbers_for(pattern: str) -> list[str]:
    """Return the numbers that `cis`, a section such as `cis.2`, or a number such as `cis.2.1` stands for."""
    return [number for number in RECOMMENDATIONS if f"cis.{number}.".startswith(f"{pattern}.")]


def codes_for(pattern: str) -> list[str]:
    """Return the codes of the checks that cover the numbers of a pattern."""
    return list(dict.fromkeys(code for number in numbers_for(pattern) for code in RECOMMENDATIONS[number].codes))


def failing(numbers: Iterable[str]) -> dict[str, str]:
    """Return the evidence with which a finding names the recommendations that it fails."""
    failed = set(numbers)
    return {FAILS: " ".join(number for number in RECOMMENDATIONS if number in failed)}


def tls_numbers(port: Port, *, is_plain: bool, is_auto: bool) -> list[str]:
    """Return the numbers that a port fails which needs no certificate, and may have no TLS or a self-signed one."""
    encrypted, certified, signed = ("2.1", "2.2", "2.3") if port == "client" else ("2.4", "2.5", "2.6")
    return [number for number, fails in ((encrypted, is_plain), (certified, True), (signed, is_auto)) if fails]


def controls(numbers: Iterable[str], findings: Sequence[Finding]) -> list[ControlReport]:
    """Return the result of each recommendation."""
    return [_control(number, findings) for number in numbers]


def _control(number: str, findings: Sequence[Finding]) -> ControlReport:
    subject, codes = RECOMMENDATIONS[number]
    row = partial(ControlReport, number=number, subject=subject, codes=list(codes))
    covering = [finding for finding in findings if finding.code in codes]
    unknown = [finding for finding in covering if finding.severity is Severity.UNKNOWN]
    problems = [finding for finding in covering if finding.severity not in {Severity.OK, Severity.UNKNOWN}]
    failed = [finding for finding in problems if number in finding.evidence.get(FAILS, number).split()]
    if counting := [finding for finding in failed if not finding.waiver]:
        return row(result="fail", detail=_detail(counting))
    if unknown:
        return row(result="unknown", detail=_detail(unknown))
    if failed:
        reasons = dict.fromkeys(finding.waiver.words for finding in failed if finding.waiver)
        return row(result="waived", detail="; ".join([_detail(failed), *reasons]))
    return row(result="pass") if covering else row(result="not checked", detail="nothing was found that it applies to")


def _detail(findings: Sequence[Finding]) -> str:
    subjects = defaultdict[str, list[str]](list)
    for finding in findings:
        subjects[finding.message].append(finding.subject)
    return "; ".join(f"{', '.join(names)}: {message}" for message, names in subjects.items())
