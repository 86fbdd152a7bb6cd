"""Links each finding to the finding that causes it, so that a report can show one fault as one problem.

One fault produces many findings. If master-3 is switched off, it gets `host.unreachable`, `client.unreachable` and
`member.unhealthy`, and the other members get `peer.mesh`. The operator only needs to act on the first of these.

A link must not hide a second fault. So a cause is at least as severe as its effect, and links never form a cycle.
`POSSIBLE_CAUSES` lists the candidates for each code. A candidate is accepted at once if it is about the same member, or
about the whole cluster. Otherwise, the checks run again as if the candidate's member did not exist, and the candidate
is only accepted if the finding is then gone.

In the example, `client.unreachable` is linked at once, because it is also about master-3. The `peer.mesh` of master-1
is linked because it disappears without master-3. If a firewall also kept master-1 from reaching master-2, that finding
would remain, and master-3 would not count as its cause.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cache
from typing import NamedTuple

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import EXCEPTION, Kind, Sources
from nornir_etcd.checks.waivers import waive
from nornir_etcd.model.observation import EndpointObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.report.model import Cause, Finding, Severity
from nornir_etcd.unknown import Unknown


class FindingKey(NamedTuple):
    """The identity of a finding: its code, and the member or cluster that it is about."""

    code: str
    subject: str


RANKS = {Severity.WARNING: 1, Severity.UNKNOWN: 2, Severity.CRITICAL: 3}
"""The order of severities. A cause never ranks below its effect, so the exit code does not depend on causes."""
BAD_CERTIFICATES = ("cert.files", "cert.expiring", "cert.chain", "cert.sans", "cert.usages")
STOP_CAUSES = ("manifest.drift", "member.data", "member.missing")
"""The codes that may explain why a container does not run.

`manifest.drift` only does if the definition is missing: a mere difference is a warning, which ranks too low.
"""
POSSIBLE_CAUSES: dict[str, tuple[str, ...]] = {
    "member.missing": ("cluster.split", "tls.peer_scheme"),
    "member.unexpected": ("tls.peer_scheme",),
    "member.data": ("cluster.split", "member.missing", "cluster.hash"),
    "container.down": ("host.ports", "cert.files", *STOP_CAUSES),
    "container.image": ("container.down", "manifest.drift", "member.version"),
    "container.restarts": ("container.down",),
    "member.unstarted": ("member.data", "container.down", "host.unreachable"),
    # Between two restarts, nothing listens on the ports, although the container may exist.
    "client.unreachable": ("container.down", "host.unreachable", "member.stuck", *STOP_CAUSES),
    "peer.unreachable": ("container.down", "host.unreachable", "member.stuck", *STOP_CAUSES),
    "peer.mesh": (
        "peer.unreachable",
        "container.down",
        "host.unreachable",
        "member.missing",
        "member.stuck",
        "cert.files",
        "ca.expiring",
        "peer.mesh",
    ),
    "member.unhealthy": (
        "cluster.split",
        "client.unreachable",
        "container.down",
        "host.unreachable",
        "ca.expiring",
        *BAD_CERTIFICATES,
        "cert.controller",
        "member.stuck",
        "peer.mesh",
        "cluster.quorum",
    ),
    "member.db.size": ("cluster.alarm",),
    "member.db.fragmentation": ("cluster.alarm",),
    "member.probes": ("member.unhealthy", "cluster.alarm"),
    "member.errors": ("member.unhealthy", "cluster.alarm"),
    "member.lag": ("member.unhealthy",),
    "member.slow": ("member.unhealthy",),
    "member.version": ("manifest.drift",),
    "member.next_start": ("version.program", "manifests.leftover", "member.data", "manifest.drift", *BAD_CERTIFICATES),
    "member.client_urls": ("manifest.drift",),
    "ca.unequal": ("cert.chain", "cert.files"),
    "cert.expiring": ("ca.expiring", "cert.files", "cert.chain"),
    "cert.controller": ("ca.expiring",),
    "cert.chain": ("cert.files",),
    "cert.usages": ("cert.files",),
    # The certificate was issued for another purpose, or the member's address has changed.
    "cert.sans": ("cert.files", "cert.usages", "member.missing"),
    "manifest.drift": ("member.missing",),
    "cert.placed": BAD_CERTIFICATES,
    "cert.shared": BAD_CERTIFICATES,
    "ca.expiring": ("host.unreachable", "cert.chain"),
    "cluster.leader": ("cluster.split", "member.unhealthy", "cluster.quorum"),
    "cluster.term": ("cluster.split", "member.unhealthy"),
    "cluster.quorum": (
        "host.unreachable",
        "container.down",
        "member.stuck",
        "client.unreachable",
        "member.unhealthy",
        "tls.peer_scheme",
    ),
    "encryption.unloaded": ("encryption.unreadable",),
    "flags.unequal": ("manifest.drift", "container.down"),
    "image.digest": ("container.image", "container.down"),
    "version.skew": ("member.version",),
}
"""For each code, the codes of the findings that may cause it, the most likely first."""
REQUIRED_EVIDENCE = {
    ("manifest.drift", "container.image"): "image:",
    ("manifest.drift", "member.version"): "image:",
    ("manifest.drift", "member.client_urls"): "--advertise-client-urls",
    ("cluster.alarm", "member.db.size"): "NOSPACE",
    ("cluster.alarm", "member.db.fragmentation"): "NOSPACE",
}
"""The text that a cause's evidence must contain, by the codes of the cause and of its effect."""
NO_ANSWER_CODES = ("member.unhealthy", "client.unreachable", "peer.unreachable", "host.unreachable")
"""The codes that say that a member or host does not answer. Only these can be a cause while they are unknown."""
CAUSES_OF_UNKNOWN = {
    "host": ("host.unreachable",),
    "endpoint": ("cluster.split", *NO_ANSWER_CODES, "cluster.quorum", "member.missing", "member.unstarted"),
}
"""The codes that may explain why a check's result is unknown, by the source that the check reads."""


def with_causes(
    findings: Sequence[Finding],
    facts: ClusterFacts,
    kinds: Iterable[Kind],
    check: Callable[[ClusterFacts], Iterable[Finding]],
) -> list[Finding]:
    """Return the findings, with `cause` set on each finding that follows from another.

    If an unreachable host is a cause, its finding is added even if the check `host.unreachable` was not selected.

    Args:
        findings: the findings of one cluster.
        facts: the facts that the findings are based on.
        kinds: the kinds of findings, which show what each check reads.
        check: a function that returns all findings for the given facts. It is called several times.
    """

    @cache  # This runs only on demand, because most warnings have no possible cause.
    def all_findings() -> dict[FindingKey, Finding]:
        return {_key(finding): finding for finding in check(facts)}

    reported = set(map(_key, findings))
    has_unread_host = any(member.host.error for member in facts.state.members)
    unreported = (finding for key, finding in all_findings().items() if key not in reported) if has_unread_host else ()
    host_findings = [finding for finding in unreported if finding.code == "host.unreachable"]
    problems = {_key(finding): finding for finding in (*findings, *host_findings) if finding.severity in RANKS}

    @cache
    def problems_without(*members: str) -> set[FindingKey]:
        remaining = _facts_without_members(facts, members)
        findings = check(remaining) if remaining.state.members else ()
        return {_key(finding) for finding in findings if finding.severity in RANKS}

    def vanishes(key: FindingKey, *members: str) -> bool:
        """Return whether a finding disappears without these members.

        If `check` does not reproduce the finding, return whether its message names all of them.
        """
        if key in all_findings():
            return key not in problems_without(*members)
        return all(name in problems[key].message for name in members)

    causes = _find_causes(problems, facts, {kind.code: kind.reads for kind in kinds}, vanishes)
    accepted = waive(problems.values(), facts.state.cluster, facts.now.date())
    waived = {_key(finding) for finding in accepted if finding.waiver and finding.subject != facts.state.name}
    causes = _correct_for_waivers(causes, problems, waived, vanishes)
    needed = [finding for finding in host_findings if _key(finding) in causes.values()]
    return [
        finding.model_copy(update={"cause": Cause(**causes[_key(finding)]._asdict())})
        if finding.severity in RANKS and _key(finding) in causes
        else finding
        for finding in (*needed, *findings)
    ]


def _find_causes(
    problems: Mapping[FindingKey, Finding],
    facts: ClusterFacts,
    reads: Mapping[str, Sources],
    vanishes: Callable[..., bool],
) -> dict[FindingKey, FindingKey]:
    """Return the cause of each finding that has one."""
    causes: dict[FindingKey, FindingKey] = {}
    for key, finding in problems.items():
        codes = [*POSSIBLE_CAUSES.get(finding.code, ())]
        if finding.severity is Severity.UNKNOWN and EXCEPTION not in finding.evidence:
            codes += [
                code
                for source in CAUSES_OF_UNKNOWN
                if source in reads.get(finding.code, ())
                for code in CAUSES_OF_UNKNOWN[source]
            ]
        candidates = [
            candidate
            for code in codes
            for candidate, cause in problems.items()
            if candidate.code == code
            and _can_explain(cause, finding)
            and _root_cause(candidate, causes) != key
            # A host that does not reach a member that is down can still reach the others.
            and (code != "peer.mesh" or finding.code == "peer.mesh" or candidate not in causes)
        ]
        cause = _most_likely_cause(key, candidates, facts.state.name, vanishes)
        if cause is not None:
            causes[key] = cause
    return causes


def _correct_for_waivers(
    causes: Mapping[FindingKey, FindingKey],
    problems: Mapping[FindingKey, Finding],
    waived: Collection[FindingKey],
    vanishes: Callable[..., bool],
) -> dict[FindingKey, FindingKey]:
    """Return the causes, corrected so that a waiver does not cover a finding that has an unwaived cause too.

    For example, if one host is known to be down and a second one fails, the lost quorum must count. Such a finding is
    linked to the worst unwaived problem, or to nothing if that is less severe.
    """
    roots = {key: _root_cause(key, causes) for key in causes}
    waived_members = sorted({root.subject for root in roots.values() if root in waived})
    unwaived_roots = [key for key in problems if key not in causes and key not in waived]
    worst = max(unwaived_roots, key=lambda key: RANKS[problems[key].severity], default=None)
    corrected = dict(causes)
    for key, root in roots.items():
        if root in waived and key.subject not in waived_members and not vanishes(key, *waived_members):
            del corrected[key]
            if worst is not None and RANKS[problems[worst].severity] >= RANKS[problems[key].severity]:
                corrected[key] = worst
    return corrected


def _root_cause(key: FindingKey, causes: Mapping[FindingKey, FindingKey]) -> FindingKey:
    """Follow the chain of causes from a finding, and return its end: the finding itself if it has no cause."""
    return _root_cause(causes[key], causes) if key in causes else key


def _key(finding: Finding) -> FindingKey:
    return FindingKey(finding.code, finding.subject)


def _can_explain(cause: Finding, finding: Finding) -> bool:
    """Return whether `cause` is severe enough, certain enough and has the right evidence to explain `finding`."""
    is_same_member = cause.subject == finding.subject and cause.code not in {"member.missing", "cert.files"}
    if finding.code == "peer.mesh" and finding.severity is Severity.CRITICAL and is_same_member:
        return False  # This finding is about the member's peers, not about the member.
    if cause.code == "cluster.hash" and finding.evidence.get("cause") != "data.divergent":
        return False  # Lost or damaged data is a second fault.
    if "days_left" in cause.evidence and not _follows_from_expiry(cause, finding):
        return False
    lines = [line for text in cause.evidence.values() for line in text.splitlines() if line[:1] != " "]
    words = [REQUIRED_EVIDENCE.get((cause.code, finding.code), "")]
    if finding.code == "flags.unequal" and cause.severity is Severity.WARNING:
        words = list(finding.evidence)  # The keys of the evidence are the flags that differ.
    if lines and not any(word in line for word in words for line in lines):
        return False
    is_known = cause.severity is not Severity.UNKNOWN or cause.code in NO_ANSWER_CODES
    return is_known and RANKS[cause.severity] >= RANKS[finding.severity]


def _follows_from_expiry(cause: Finding, finding: Finding) -> bool:
    """Return whether a finding can follow from the end of a certificate or CA. Connections only fail after it."""
    if "not_after" in finding.evidence:
        return finding.evidence["not_after"] >= cause.evidence.get("not_after", "")
    return finding.code not in {"member.unhealthy", "peer.mesh"} or int(cause.evidence["days_left"]) < 0


def _most_likely_cause(
    key: FindingKey, candidates: Sequence[FindingKey], cluster: str, vanishes: Callable[..., bool]
) -> FindingKey | None:
    """Return the candidate that best explains a finding, or None if none does.

    Args:
        key: the finding to explain.
        candidates: the possible causes, the most likely first.
        cluster: the cluster's name, which is the subject of findings about the whole cluster.
        vanishes: a function that returns whether a finding disappears without the given members.
    """
    for cause in candidates:
        if cause.subject in (key.subject, cluster):
            return cause
    for cause in candidates:
        if vanishes(key, cause.subject) and not (cause.code == key.code and vanishes(cause, key.subject)):
            return cause
    # Several members together may be the cause, as when the hashes of two are unknown for different reasons.
    causes = [cause for cause in candidates if cause.code != key.code]
    subjects = sorted({cause.subject for cause in causes})
    return causes[0] if len(subjects) > 1 and vanishes(key, *subjects) else None


def _facts_without_members(facts: ClusterFacts, names: Collection[str]) -> ClusterFacts:
    """Return a copy of the facts as if the named members did not exist."""
    observation = facts.state.observation
    cluster = facts.state.cluster
    entries = [member.entry or facts.state.owner_of_data(member) for member in facts.state.on(names)]
    urls = {url for entry in entries if entry for url in entry.peer_urls}
    hosts = {name: host for name, host in observation.hosts.items() if name not in names}
    remaining = {name: endpoint for name, endpoint in observation.endpoints.items() if name not in names}
    endpoints = {name: _without_list_entries(endpoint, urls) for name, endpoint in remaining.items()}
    members = tuple(member for member in cluster.members if member.name not in names)
    observation = replace(observation, hosts=hosts, endpoints=endpoints)
    return replace(facts, state=cluster_state(replace(cluster, members=members), observation))


def _without_list_entries(endpoint: EndpointObservation, urls: set[str]) -> EndpointObservation:
    """Return a copy of a member's observation whose member list lacks the entries with these peer URLs."""
    if isinstance(endpoint.members, Unknown):
        return endpoint
    remaining = tuple(info for info in endpoint.members.members if not urls & set(info.peer_urls))
    return endpoint._replace(members=endpoint.members._replace(members=remaining))
