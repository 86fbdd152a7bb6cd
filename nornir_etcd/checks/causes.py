"""Which findings follow from others? One fault, such as a host that is down, has many.

A finding follows from another one if both are about the same member, and `FOLLOWS` names it. If they are about
different members, or about the cluster, the checks run again without the member that may be the cause. Only if the
finding is then gone, it follows from that member's.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cache
from typing import NamedTuple

from nornir_etcd.checks.certificates.pem import CONTROLLER_FOLDER
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.kinds import EXCEPTION, Kind, Sources
from nornir_etcd.checks.waivers import waive
from nornir_etcd.model.observation import EndpointObservation
from nornir_etcd.model.state import cluster_state
from nornir_etcd.report.model import Cause, Finding, Severity
from nornir_etcd.unknown import Unknown


class Key(NamedTuple):
    """What identifies a finding."""

    code: str
    subject: str


RANKS = {Severity.WARNING: 1, Severity.UNKNOWN: 2, Severity.CRITICAL: 3}
"""A finding is never explained by a less severe one, so the exit code does not depend on causes."""
BAD_CERTIFICATES = ("cert.expiring", "cert.chain", "cert.sans", "cert.usages")
STOPPED = ("manifest.drift", "member.data", "member.missing")
"""Why a container may not run. A manifest that only differs is a warning, and explains no container that is down."""
FOLLOWS: dict[str, tuple[str, ...]] = {
    "member.missing": ("cluster.split", "tls.peer_scheme"),
    "member.unexpected": ("tls.peer_scheme",),
    "member.data": ("cluster.split", "member.missing"),
    "container.down": ("host.ports", *STOPPED),
    "container.image": ("container.down", "manifest.drift", "member.version"),
    "container.restarts": ("container.down",),
    "member.unstarted": ("member.data", "container.down", "host.unreachable"),
    # Between two restarts nothing listens, while the container may be there.
    "client.unreachable": ("container.down", "host.unreachable", *STOPPED),
    "peer.unreachable": ("container.down", "host.unreachable", *STOPPED),
    "peer.mesh": ("peer.unreachable", "container.down", "host.unreachable", "member.missing", "peer.mesh"),
    "member.unhealthy": (
        "cluster.split",
        "client.unreachable",
        "container.down",
        "host.unreachable",
        *BAD_CERTIFICATES,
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
    "ca.unequal": ("cert.chain",),
    "cert.sans": ("cert.usages", "member.missing"),  # one certificate, issued for something else, or another address
    "manifest.drift": ("member.missing",),
    "cert.placed": BAD_CERTIFICATES,
    "cert.shared": BAD_CERTIFICATES,
    "ca.expiring": ("host.unreachable", "cert.chain"),
    "cluster.leader": ("cluster.split", "member.unhealthy", "cluster.quorum"),
    "cluster.term": ("cluster.split", "member.unhealthy"),
    "cluster.quorum": (
        "host.unreachable",
        "container.down",
        "client.unreachable",
        "member.unhealthy",
        "tls.peer_scheme",
    ),
    "encryption.unloaded": ("encryption.unreadable",),
    "flags.unequal": ("manifest.drift", "container.down"),
    "image.digest": ("container.image", "container.down"),
    "version.skew": ("member.version",),
}
"""The codes that may explain a finding, the most likely first."""
MENTIONS = {
    ("manifest.drift", "container.image"): "image:",
    ("manifest.drift", "member.version"): "image:",
    ("manifest.drift", "member.client_urls"): "--advertise-client-urls",
    ("cluster.alarm", "member.db.size"): "NOSPACE",
    ("cluster.alarm", "member.db.fragmentation"): "NOSPACE",
}
"""What the evidence of a finding must contain to explain another one, by both codes."""
SILENT = ("member.unhealthy", "client.unreachable", "peer.unreachable", "host.unreachable")
"""Why a member or a host does not answer. Other findings that are unknown explain nothing."""
UNREAD = {
    "host": ("host.unreachable",),
    "endpoint": ("cluster.split", *SILENT, "cluster.quorum", "member.missing", "member.unstarted"),
}
"""The codes that may explain why a check could not run, by what it reads."""


def explained(
    findings: Sequence[Finding],
    facts: ClusterFacts,
    kinds: Iterable[Kind],
    check: Callable[[ClusterFacts], Iterable[Finding]],
) -> list[Finding]:
    """Return the findings. Those that follow from another one get it as their cause.

    If a host is unreachable, this is added, even if the findings are only from some checks.

    Args:
        findings: findings of one cluster.
        facts: the facts that they are based on.
        kinds: the kinds of findings, which show what a check reads.
        check: returns all findings for some facts. It is called several times.
    """

    @cache  # and only if it is needed: most warnings have no possible cause
    def repeated() -> dict[Key, Finding]:
        return {_key(finding): finding for finding in check(facts)}

    reported = set(map(_key, findings))
    has_unread_host = any(member.host.error for member in facts.state.members)
    unreported = (finding for key, finding in repeated().items() if key not in reported) if has_unread_host else ()
    hosts = [finding for finding in unreported if finding.code == "host.unreachable"]
    problems = {_key(finding): finding for finding in (*findings, *hosts) if finding.severity in RANKS}

    @cache
    def problems_without(*members: str) -> set[Key]:
        remaining = _without(facts, members)
        findings = check(remaining) if remaining.state.members else ()
        return {_key(finding) for finding in findings if finding.severity in RANKS}

    def vanishes(key: Key, *members: str) -> bool:
        """Whether a finding is gone if these members do not exist. If it cannot be checked again, it must name them."""
        if key in repeated():
            return key not in problems_without(*members)
        return all(name in problems[key].message for name in members)

    causes = _causes(problems, facts, {kind.code: kind.reads for kind in kinds}, vanishes)
    accepted = waive(problems.values(), facts.state.cluster, facts.now.date())
    waived = {_key(finding) for finding in accepted if finding.waiver and finding.subject != facts.state.name}
    causes = _beside_waived(causes, problems, waived, vanishes)
    needed = [finding for finding in hosts if _key(finding) in causes.values()]
    return [
        finding.model_copy(update={"cause": Cause(**causes[_key(finding)]._asdict())})
        if finding.severity in RANKS and _key(finding) in causes
        else finding
        for finding in (*needed, *findings)
    ]


def _causes(
    problems: Mapping[Key, Finding], facts: ClusterFacts, reads: Mapping[str, Sources], vanishes: Callable[..., bool]
) -> dict[Key, Key]:
    """Return the cause of each finding that has one."""
    causes: dict[Key, Key] = {}
    for key, finding in problems.items():
        codes = [*FOLLOWS.get(finding.code, ())]
        if finding.severity is Severity.UNKNOWN and EXCEPTION not in finding.evidence:
            codes += [code for source in UNREAD if source in reads.get(finding.code, ()) for code in UNREAD[source]]
        likely = [
            other
            for code in codes
            for other, cause in problems.items()
            if other.code == code
            and _explains(cause, finding)
            and _root(other, causes) != key
            # A host that does not reach a member that is down can still reach the others.
            and (code != "peer.mesh" or finding.code == "peer.mesh" or other not in causes)
        ]
        cause = _most_likely(key, likely, facts.state.name, vanishes)
        if cause is not None:
            causes[key] = cause
    return causes


def _beside_waived(
    causes: Mapping[Key, Key], problems: Mapping[Key, Finding], waived: Collection[Key], vanishes: Callable[..., bool]
) -> dict[Key, Key]:
    """Return the causes. What follows from waived members and from others gets one of the others as its cause.

    If one host is known to be down and another one fails, the lost quorum must count.
    """
    roots = {key: _root(key, causes) for key in causes}
    accepted = sorted({root.subject for root in roots.values() if root in waived})
    counted = [key for key in problems if key not in causes and key not in waived]
    worst = max(counted, key=lambda key: RANKS[problems[key].severity], default=None)
    corrected = dict(causes)
    for key, root in roots.items():
        if root in waived and key.subject not in accepted and not vanishes(key, *accepted):
            del corrected[key]
            if worst is not None and RANKS[problems[worst].severity] >= RANKS[problems[key].severity]:
                corrected[key] = worst
    return corrected


def _root(key: Key, causes: Mapping[Key, Key]) -> Key:
    """Return the first cause of a finding; the finding itself if it has none."""
    return _root(causes[key], causes) if key in causes else key


def _key(finding: Finding) -> Key:
    return Key(finding.code, finding.subject)


def _explains(cause: Finding, finding: Finding) -> bool:
    """Whether a finding may explain another one: it is as severe, and known, or the reason why nothing is known."""
    if CONTROLLER_FOLDER in finding.evidence and finding.severity is Severity.UNKNOWN:
        return False  # the controller lacks a file, whatever the hosts do
    is_same_member = cause.subject == finding.subject and cause.code != "member.missing"
    if finding.code == "peer.mesh" and finding.severity is Severity.CRITICAL and is_same_member:
        return False  # it is about the other members
    is_valid = cause.code == "cert.expiring" and int(cause.evidence.get("days_left", 0)) >= 0
    if finding.code == "member.unhealthy" and is_valid:
        return False
    lines = [line for text in cause.evidence.values() for line in text.splitlines() if line[:1] != " "]
    words = [MENTIONS.get((cause.code, finding.code), "")]
    if finding.code == "flags.unequal" and cause.severity is Severity.WARNING:
        words = list(finding.evidence)  # the flags that differ
    if lines and not any(word in line for word in words for line in lines):
        return False
    is_known = cause.severity is not Severity.UNKNOWN or cause.code in SILENT
    return is_known and RANKS[cause.severity] >= RANKS[finding.severity]


def _most_likely(key: Key, likely: Sequence[Key], cluster: str, vanishes: Callable[..., bool]) -> Key | None:
    """Return the finding that explains another one, if there is one.

    Args:
        key: the other one.
        likely: what may explain it, the most likely first.
        cluster: the cluster's name, which is the subject of findings about the whole cluster.
        vanishes: whether a finding is gone without some members.
    """
    for cause in likely:
        if cause.subject in (key.subject, cluster):
            return cause
    for cause in likely:
        if vanishes(key, cause.subject) and not (cause.code == key.code and vanishes(cause, key.subject)):
            return cause
    # For example the hashes of two members are unknown, each for a reason of its own.
    causes = [cause for cause in likely if cause.code != key.code]
    subjects = sorted({cause.subject for cause in causes})
    return causes[0] if len(subjects) > 1 and vanishes(key, *subjects) else None


def _without(facts: ClusterFacts, names: Collection[str]) -> ClusterFacts:
    """Return the facts as if some members did not exist."""
    observation = facts.state.observation
    cluster = facts.state.cluster
    entries = [member.entry or facts.state.owner_of_data(member) for member in facts.state.on(names)]
    urls = {url for entry in entries if entry for url in entry.peer_urls}
    hosts = {name: host for name, host in observation.hosts.items() if name not in names}
    remaining = {name: endpoint for name, endpoint in observation.endpoints.items() if name not in names}
    endpoints = {name: _not_listing(endpoint, urls) for name, endpoint in remaining.items()}
    members = tuple(member for member in cluster.members if member.name not in names)
    observation = replace(observation, hosts=hosts, endpoints=endpoints)
    return replace(facts, state=cluster_state(replace(cluster, members=members), observation))


def _not_listing(endpoint: EndpointObservation, urls: set[str]) -> EndpointObservation:
    """Return a member's answers without the list's entries that have one of these peer URLs."""
    if isinstance(endpoint.members, Unknown):
        return endpoint
    remaining = tuple(info for info in endpoint.members.members if not urls & set(info.peer_urls))
    return endpoint._replace(members=endpoint.members._replace(members=remaining))
