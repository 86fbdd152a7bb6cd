"""Keeps a selection of checks from being ok because none of them could run.

Many checks have no finding if they see nothing to check, such as an API server. That is also so if the host or the
member could not be read. With all checks, the one that reports the cause then decides. A selection may not have it.
"""

from collections.abc import Iterable, Iterator, Sequence

from nornir_etcd.checks import kinds as predicates
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import Check, Kind, MemberState
from nornir_etcd.report.model import Finding
from nornir_etcd.unknown import Unknown

_BY_INVENTORY = frozenset(
    {predicates.declared, predicates.endpoints_alone, predicates.managed, predicates.by_kubelet}
    | {predicates.has_host_binaries, predicates.is_startable}
)
"""The predicates that are known without reading anything."""


def unchecked_findings(findings: Sequence[Finding], kinds: Iterable[Kind], facts: ClusterFacts) -> Iterator[Finding]:
    """Yield an unknown finding for each check that has no finding although it needs something that was not read."""
    reported = {(finding.code, finding.subject) for finding in findings}
    state = facts.state
    for kind in kinds:
        for member in state.members:
            subject = member.name if kind.of_member else state.name
            applies = kind.code not in facts.left_out and (kind.only not in _BY_INVENTORY or kind.only(facts, subject))
            if applies and (kind.code, subject) not in reported and (reason := _unread_source(kind, member)):
                reported.add((kind.code, subject))
                yield Check(kind.code, subject, facts).unknown(reason)


def _unread_source(kind: Kind, member: MemberState) -> Unknown | None:
    if "host" in kind.reads and member.host.error:
        return member.host.error
    status = member.endpoint.status
    return status if "endpoint" in kind.reads and isinstance(status, Unknown) else None
