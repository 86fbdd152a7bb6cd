"""Reports a cluster whose hosts have no etcd as one problem. A hundred checks fail there, all for this reason."""

from collections.abc import Sequence

from nornir_etcd.checks.causes import RANKS
from nornir_etcd.checks.data.backups import NO_DATA_CODES
from nornir_etcd.checks.kinds import EXCEPTION
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.members.absence import empty_members
from nornir_etcd.report.model import Cause, Finding, Severity
from nornir_etcd.report.problems import EMPTY_HOSTS, QUORUM_CODE

_EFFECTS = NO_DATA_CODES | {"client.unreachable", "peer.unreachable", "member.unhealthy"}
"""The codes of the problems that every host without etcd has."""
_WITHOUT_ETCD = ("host.", "preflight.")
"""The starts of the codes whose checks need no etcd."""


def with_absence(findings: Sequence[Finding], fault: Fault, state: ClusterState) -> list[Finding]:
    """Return the findings, with `fault` as the finding about the quorum and as the cause of all that it explains.

    It gets the worst severity of these, so the exit code stays the same. If it explains nothing, it is not added:
    `certs` succeeds before the first `deploy`.
    """
    severities = [finding.severity for finding in findings if _follows_from_absence(finding)]
    if not severities:
        return list(findings)
    root = Finding(
        code=QUORUM_CODE,
        severity=max(severities, key=RANKS.__getitem__),
        subject=state.name,
        message=fault.reason,
        remedy=fault.remedy,
        evidence={EMPTY_HOSTS: ", ".join(member.name for member in empty_members(state))},
    )
    cause = Cause(code=root.code, subject=root.subject)
    others = (finding for finding in findings if finding.code != QUORUM_CODE)
    return [
        root,
        *(
            finding.model_copy(update={"cause": cause}) if _follows_from_absence(finding) else finding
            for finding in others
        ),
    ]


def _follows_from_absence(finding: Finding) -> bool:
    """Return whether a finding has no other cause than the missing etcd. A full disk remains a problem of its own."""
    if finding.severity not in RANKS or (finding.cause and finding.code != QUORUM_CODE):
        return False
    if finding.severity is Severity.UNKNOWN:
        return EXCEPTION not in finding.evidence and not finding.code.startswith(_WITHOUT_ETCD)
    return finding.code in _EFFECTS
