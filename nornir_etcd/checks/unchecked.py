"""Keeps a selection of checks from being ok although some of them could not run.

Many checks have no finding if they see nothing to check, such as an API server. That is also so if the host or the
member could not be read. With all checks, the one that reports the cause then decides. A selection may not have it.

Without SSH, a run of all checks only names those that need the hosts. A check that the user has asked for is unknown.
"""

from collections.abc import Iterable, Iterator, Sequence

from nornir_etcd.checks import kinds as predicates
from nornir_etcd.checks.certificates.pem import serves_certificates
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import Check, Kind, MemberState, Only
from nornir_etcd.checks.selection import Selection, matches
from nornir_etcd.exceptions import argument
from nornir_etcd.plan.apiserver.reliance import apiserver_on
from nornir_etcd.report.model import Finding
from nornir_etcd.unknown import Unknown

_NEEDING_INVENTORY = frozenset({predicates.declared, predicates.managed, predicates.is_startable})
_BY_INVENTORY = _NEEDING_INVENTORY | {predicates.endpoints_alone, predicates.by_kubelet, predicates.has_host_binaries}
"""The predicates that are known without reading anything."""
_AT_MOST: dict[str, Only] = {
    **dict.fromkeys(("cert", "ca", "file.pki"), serves_certificates),
    "file.manifest": predicates.by_kubelet,
    "member.stuck": lambda facts, name: facts.state.member(name).status is None,
}
"""The members to which a group of checks can apply, whatever their hosts would show."""
_NOT_TRIED = Unknown("the port could not be tried from this machine")


def unchecked_findings(findings: Sequence[Finding], kinds: Iterable[Kind], facts: ClusterFacts) -> Iterator[Finding]:
    """Yield an unknown finding for each check that has no finding although it needs something that was not read."""
    reported = {(finding.code, finding.subject) for finding in findings}
    state = facts.state
    for kind in kinds:
        for member in state.members:
            subject = member.name if kind.of_member else state.name
            applies = kind.code not in facts.left_out and _may_apply(kind, member, facts)
            if applies and (kind.code, subject) not in reported and (reason := _unread_source(kind, member, facts)):
                reported.add((kind.code, subject))
                yield Check(kind.code, subject, facts).unknown(reason)


def left_out_findings(
    findings: Sequence[Finding], kinds: Sequence[Kind], selection: Selection, facts: ClusterFacts
) -> list[Finding]:
    """Return an unknown finding for each check that the user has named, and that needs SSH or an inventory.

    A cluster of `--endpoints` has no hosts, so such a check only counts there if its pattern has no other result.
    """
    state = facts.state
    if state.cluster.declared:
        patterns = selection.check
        missed = [kind for kind in kinds if kind.code in selection.left_out and _may_apply_to_any(kind, facts)]
        reason = f"not checked without access to the hosts ({argument('ssh', '=False')})"
        remedy = "allow SSH"
    else:
        patterns = tuple(name for name in selection.check if not any(matches(name, done.code) for done in findings))
        missed = [kind for kind in kinds if _lacks_inventory(kind, selection, facts)]
        reason = "not checked, because only the cluster's endpoints are known"
        remedy = "verify it in a workspace, which `nornir-etcd adopt` writes"
    remedy = f"{remedy}, or leave these checks out with {argument('skip')}"
    named = (kind for kind in missed if any(matches(pattern, kind.code) for pattern in patterns))
    return [Check(kind.code, state.name, facts).unknown(reason, remedy) for kind in named]


def _lacks_inventory(kind: Kind, selection: Selection, facts: ClusterFacts) -> bool:
    """Return whether a selected check could run if the cluster had an inventory, instead of only endpoints."""
    if not selection._replace(left_out=()).selects(kind.code):
        return False
    if kind.only in _NEEDING_INVENTORY or kind.code == "tls.open.peer":
        return any(_suits_group(kind, member, facts) for member in facts.state.members)
    return kind.code in selection.left_out and _may_apply_to_any(kind, facts)


def _may_apply_to_any(kind: Kind, facts: ClusterFacts) -> bool:
    return any(_may_apply(kind, member, facts) for member in facts.state.members)


def _may_apply(kind: Kind, member: MemberState, facts: ClusterFacts) -> bool:
    """Return whether a check can apply to a member, or to its cluster, as far as is known without its host."""
    subject = member.name if kind.of_member else facts.state.name
    return _suits_group(kind, member, facts) and (kind.only not in _BY_INVENTORY or kind.only(facts, subject))


def _suits_group(kind: Kind, member: MemberState, facts: ClusterFacts) -> bool:
    return all(only(facts, member.name) for group, only in _AT_MOST.items() if matches(group, kind.code))


def _unread_source(kind: Kind, member: MemberState, facts: ClusterFacts) -> Unknown | None:
    """Return why something that a check needs was not read; None if all of it was."""
    sources: list[object] = []
    if "host" in kind.reads:
        sources.append(member.host.error)
    if "endpoint" in kind.reads:
        sources += [member.endpoint.status, member.endpoint.blind]
    if kind.code.startswith(("apiserver.", "encryption.")):
        sources.append(apiserver_on(member))
    if kind.code.startswith("backup."):
        sources.append(facts.backups)
    has_tried_ports = facts.state.cluster.declared and member.name in facts.state.observation.exposures
    if kind.code.startswith("tls.open.") and has_tried_ports:
        sources.append(_NOT_TRIED)  # Every member has both ports, and a port that was tried has a finding.
    return next((source for source in sources if isinstance(source, Unknown)), None)
