"""What verify finds in a cluster in memory, and changes to what of it was seen."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from nornir_etcd.checks import KINDS, SUBJECTS, causes
from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.checks.unfinished import with_unfinished
from nornir_etcd.model.state import cluster_state
from nornir_etcd.report.authority import authority_report
from nornir_etcd.report.model import Severity
from nornir_etcd.unknown import Unknown
from tests.unit.builders import NOW
from tests.unit.report.samples import plural_verb

if TYPE_CHECKING:
    from nornir_etcd.model.observation import ClusterObservation
    from nornir_etcd.report.model import Finding
    from tests.unit.builders import World

OK = Severity.OK
ADVICE = Severity.ADVICE
WARNING = Severity.WARNING
CRITICAL = Severity.CRITICAL
UNKNOWN = Severity.UNKNOWN
DEAD = Unknown("master-3: no route to host")
SHARED_CA = ("ca.shared", WARNING)
"""Every cluster here has this finding, because the CA of `deployed` is the cluster's."""


def check(facts: ClusterFacts) -> list[Finding]:
    """Return the findings of all checks in a fixed order: by the check's subject, then by member."""
    found = [finding for subject in SUBJECTS for finding in subject(facts)]
    for finding in found:
        assert finding.plural_verb == plural_verb(finding.message), finding
    return found


def evidence(world: World, seen: ClusterObservation | None = None) -> ClusterFacts:
    """Return what the checks of a cluster get."""
    issued = {name: leaf.certificate for name, leaf in world.store.leaves.items() if leaf.certificate}
    observation = seen or world.seen or world.observe()
    told = authority_report(world.cluster, world.store, observation)
    client = getattr(world, "shared", world.store.client).certificate  # the role has one for all
    return ClusterFacts(cluster_state(world.cluster, observation), issued, NOW, world.expected, told, client)


def findings(world: World, seen: ClusterObservation | None = None) -> dict[tuple[str, str], Finding]:
    """Return what verify finds, by code and subject; each is there once."""
    found = check(evidence(world, seen))
    by_subject = {(one.code, one.subject): one for one in found}
    assert len(by_subject) == len(found)
    assert all(one.remedy or one.severity in {OK, UNKNOWN} for one in found)
    return by_subject


def explained(world: World) -> list[Finding]:
    """Return what verify finds, with causes."""
    seen = evidence(world)
    found = [one for one in check(seen) if (one.code, one.severity) != SHARED_CA]
    return with_unfinished(causes.with_causes(found, seen, KINDS, check), seen)


def bad(world: World) -> dict[tuple[str, str], Severity]:
    """Return every finding that is neither ok nor an advice, except `SHARED_CA`."""
    found = {key: one for key, one in findings(world).items() if (one.code, one.severity) != SHARED_CA}
    return {key: one.severity for key, one in found.items() if one.severity not in (OK, ADVICE)}


def endpoint(world: World, name: str, **changes: object) -> None:
    """Change what the member's endpoint said."""
    world.seen = world.seen or world.observe()
    world.seen.endpoints[name] = world.seen.endpoints[name]._replace(**changes)  # type: ignore[arg-type]  # by name


def host(world: World, name: str, **changes: object) -> None:
    """Change what the host said."""
    world.seen = world.seen or world.observe()
    world.seen.hosts[name] = replace(world.seen.hosts[name], **changes)  # type: ignore[arg-type]  # by name


def status(world: World, name: str, **changes: object) -> None:
    """Change the status that the member's endpoint told."""
    told = (world.seen or world.observe()).endpoints[name].status
    assert not isinstance(told, Unknown)
    endpoint(world, name, status=told._replace(**changes))  # type: ignore[arg-type]  # by name


def metrics(world: World, name: str, **changes: object) -> None:
    """Change what the member's /metrics said."""
    told = (world.seen or world.observe()).endpoints[name].metrics
    assert not isinstance(told, Unknown)
    endpoint(world, name, metrics=told._replace(**changes))  # type: ignore[arg-type]  # by name


def found(world: World, code: str, subject: str = "master-1") -> Finding:
    """Return one thing that verify finds."""
    return findings(world)[code, subject]
