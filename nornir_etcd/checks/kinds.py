"""The kinds of findings, and the decorators that declare checks.

A check is a function. The first line of its docstring is the question that it answers:

    check = Checks()

    @check.member("member.errors", ENDPOINT, "critical")
    def _errors(check: Check, member: MemberState) -> Finding:
        '''Does the member report no errors?

        Cause: etcd lists its alarms, and a missing leader, as errors in its status.

        Remedy: See `cluster.alarm` and `cluster.leader`, and the member's log.
        '''

The reference of findings is made from the docstrings of this package's checks. Each has the paragraphs "Cause:" and
"Remedy:", and "Severity:" if it has a threshold to explain or several severities.

`nornir-etcd checks` prints all kinds. `checks/plugins.py` has the checks of users and of other packages.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING, Literal, NamedTuple, TypedDict, TypeVar

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.etcd.answers import MemberStatus
from nornir_etcd.etcd.http_ports import NoHttp
from nornir_etcd.exceptions import one_line
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.report.model import Finding, Severity
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from typing_extensions import Unpack


__all__ = ["ClusterState", "Finding", "MemberState"]  # checks import them from here, because every signature uses them
logger = logging.getLogger(__name__)
EXCEPTION = "exception"
"""The evidence of a finding if its check has a bug: the type of the exception."""

T = TypeVar("T")
Source = Literal["host", "endpoint"]
Sources = frozenset[Source]
Worst = Literal["advice", "warning", "critical"]
Only = Callable[[ClusterFacts, str], bool]
"""Whether a check applies to a subject, which is a member or the cluster."""


def always(_facts: ClusterFacts, _subject: str) -> bool:
    """All clusters."""
    return True


class Kind(NamedTuple):
    """One kind of finding.

    Attributes:
        code: stable, such as `member.unstarted`.
        asks: the question that it answers, in one line.
        reads: what it needs: the host (over SSH), the member's endpoint, or both. Without SSH (`--no-ssh`), checks that
            read the host are skipped.
        worst: the highest severity that it can have, besides unknown.
        settings: the variables with its thresholds.
        rule: the source of the rule; empty if the rule is obvious.
        only: decides which subjects it applies to.
        of_member: whether its subject is a member, and not the cluster.
        description: the rest of the check's docstring.
    """

    code: str
    asks: str
    reads: Sources
    worst: Worst
    settings: tuple[str, ...] = ()
    rule: str = ""
    only: Only = always
    of_member: bool = False
    description: str = ""


class KindOptions(TypedDict, total=False):
    """The optional attributes of `Kind` for a check."""

    settings: tuple[str, ...]
    rule: str
    only: Only


def declared(facts: ClusterFacts, _subject: str) -> bool:
    """Only clusters from an inventory, not those that are only known by their endpoints."""
    return facts.state.cluster.declared


def endpoints_alone(facts: ClusterFacts, _subject: str) -> bool:
    """Only clusters that are known by their endpoints, without an inventory."""
    return not facts.state.cluster.declared


def managed(facts: ClusterFacts, _subject: str) -> bool:
    """Only clusters that this program manages."""
    return facts.state.cluster.managed


def answering_hosts(facts: ClusterFacts, member: str) -> bool:
    """Only hosts that answer. The plan reports the others."""
    return facts.state.member(member).host.error is None


def written_hosts(facts: ClusterFacts, member: str) -> bool:
    """Only hosts that the plan writes to."""
    return member in facts.concern.written and answering_hosts(facts, member)


def started_hosts(facts: ClusterFacts, member: str) -> bool:
    """Only hosts on which the plan starts a member."""
    return member in facts.concern.started and answering_hosts(facts, member)


def with_programs(facts: ClusterFacts, member: str) -> bool:
    """Only members whose programs are installed on the host."""
    return facts.state.member(member).form.has_programs


def with_metrics(facts: ClusterFacts, member: str) -> bool:
    """Only members whose HTTP port can be reached, unless you select the check. `member.probes` reports the others."""
    return facts.has_selection or not isinstance(facts.state.member(member).endpoint.metrics, NoHttp)


def startable(facts: ClusterFacts, member: str) -> bool:
    """Only members of an inventory that are started in a known way."""
    return declared(facts, member) and facts.state.member(member).form.can_start


def by_kubelet(facts: ClusterFacts, member: str) -> bool:
    """Only members that a kubelet starts."""
    return facts.state.member(member).form.is_watched


def started_by_kubelet(facts: ClusterFacts, member: str) -> bool:
    """Only hosts on which the plan has a kubelet start a member."""
    return started_hosts(facts, member) and by_kubelet(facts, member)


def starting_plans(facts: ClusterFacts, _cluster: str) -> bool:
    """Only if the plan starts a member on any host."""
    return bool(facts.concern.started)


def has_peers(facts: ClusterFacts, member: str) -> bool:
    """Only members of clusters with several members, if the plan starts one of them."""
    return starting_plans(facts, member) and len(facts.state.members) > 1 and answering_hosts(facts, member)


HOST: Sources = frozenset({"host"})
ENDPOINT: Sources = frozenset({"endpoint"})
BOTH: Sources = HOST | ENDPOINT
NOTHING: Sources = frozenset()
"""For example the size of a cluster, which is in the inventory."""


class Unanswered(Exception):
    """A check needs a value that could not be read. It ends with this finding."""

    def __init__(self, finding: Finding) -> None:
        super().__init__(finding.message)
        self.finding = finding


@dataclass(frozen=True)
class Check:
    """A question about a subject. The answer is ok, advice, warning, critical or unknown.

    Evidence is passed by name, and any name is allowed: a host may be called `message`.
    """

    code: str
    subject: str
    facts: ClusterFacts
    evidence: Mapping[str, object] = field(default_factory=dict)  # of its findings
    doubts: list[Unknown] = field(default_factory=list)  # unknown values: with any, the answer is not ok
    plural_verb: str = ""  # of its findings
    measure: str = ""  # of its findings

    @property
    def state(self) -> ClusterState:
        """The cluster's state."""
        return self.facts.state

    def showing(self, /, **evidence: object) -> Check:
        """Return this check with more evidence, which all its findings include."""
        return replace(self, evidence={**self.evidence, **evidence}) if evidence else self

    def plural(self, verb: str) -> Check:
        """Return this check for a message that begins with a verb, given in the plural: "are" for "is down".

        Reports then show "node-1 is down" or "node-1, node-2 are down". Other messages follow the names and a colon.
        """
        return replace(self, plural_verb=verb)

    def measuring(self, measure: str) -> Check:
        """Return this check for a message with figures. Reports show members with the same measure in one line."""
        return replace(self, measure=measure)

    def ok(self, message: str, /, **evidence: object) -> Finding:
        """There is no problem. If something could not be read, the answer is unknown."""
        check = self.showing(**evidence)
        return (
            check.plural("").measuring("").unknown(self.doubts[0])
            if self.doubts
            else check.finding(Severity.OK, message)
        )

    def advice(self, message: str, remedy: str, /, **evidence: object) -> Finding:
        """There is no problem, but something could be better."""
        return self.showing(**evidence).finding(Severity.ADVICE, message, remedy)

    def warning(self, message: str, remedy: str, /, **evidence: object) -> Finding:
        """Something may cause a problem later, or is not as expected."""
        return self.showing(**evidence).finding(Severity.WARNING, message, remedy)

    def critical(self, message: str, remedy: str, /, **evidence: object) -> Finding:
        """There is a problem now."""
        return self.showing(**evidence).finding(Severity.CRITICAL, message, remedy)

    def at_most(self, limit: str, message: str, remedy: str, *, exceeded: bool) -> Finding:
        """Compare a measured value with its limit. Above the limit, this is a warning."""
        check = self.measuring(self.measure or self.code)
        return check.warning(f"{message}; expected at most {limit}", remedy) if exceeded else check.ok(message)

    def unknown(self, why: Unknown | str, remedy: str = "", /, **evidence: object) -> Finding:
        """The question cannot be answered."""
        reason = why.reason if isinstance(why, Unknown) else why
        return self.showing(**evidence).finding(Severity.UNKNOWN, reason, remedy)

    def maybe(self, value: Maybe[T]) -> T | None:
        """Return a value that was read. If it is unknown, return None and add a doubt; the check continues."""
        if isinstance(value, Unknown):
            self.doubts.append(value)
            return None
        return value

    def require(self, value: Maybe[T], problem: str = "", remedy: str = "") -> T:
        """Return a value that was read. If it is unknown, the check ends here with the finding `unknown`.

        Args:
            value: the value, or why it could not be read.
            problem: what could not be read; placed before the reason.
            remedy: how to fix it.

        Raises:
            Unanswered: the value could not be read. `Checks` converts this to a finding.
        """
        if isinstance(value, Unknown):
            raise Unanswered(self.unknown(f"{problem}: {value.reason}" if problem else value, remedy))
        return value

    # Their names up to release 45a4f7b:
    known = require
    seen = property(lambda self: self.facts)

    def status(self, member: MemberState) -> MemberStatus:
        """Return a member's status. If the member does not answer, the check ends here: see `require`."""
        return self.require(member.status or Unknown("the member does not answer"))

    def finding(self, severity: Severity, message: str, remedy: str = "") -> Finding:
        """Return a finding with a given severity."""
        return Finding(
            code=self.code,
            severity=severity,
            subject=self.subject,
            message=message,
            plural_verb=self.plural_verb,
            measure=self.measure,
            evidence={name: str(value) for name, value in self.evidence.items()},
            remedy=remedy,
        )


Findings = Finding | Iterable[Finding]
OfMember = Callable[[Check, MemberState], Findings]
OfCluster = Callable[[Check], Findings]
Function = TypeVar("Function", OfMember, OfCluster)


class Checks:
    """The checks for one subject. Calling it runs them all: first those for each member, then those for the cluster."""

    def __init__(self) -> None:
        self.kinds: list[Kind] = []
        self._functions: dict[str, Callable[..., Findings]] = {}

    def member(
        self, code: str, reads: Sources | Source, worst: Worst, **options: Unpack[KindOptions]
    ) -> Callable[[OfMember], OfMember]:
        """Declare a check that runs for each member. The arguments are attributes of `Kind`."""
        return partial(self._declare, Kind(code, "", _sources(reads), worst, **options, of_member=True))

    def cluster(
        self, code: str, reads: Sources | Source, worst: Worst, **options: Unpack[KindOptions]
    ) -> Callable[[OfCluster], OfCluster]:
        """Declare a check that runs once for the whole cluster. The arguments are attributes of `Kind`."""
        return partial(self._declare, Kind(code, "", _sources(reads), worst, **options))

    def _declare(self, kind: Kind, function: Function) -> Function:
        """Add a check. It replaces one with the same code, as when a cell of a notebook runs twice."""
        self.kinds[:] = [other for other in self.kinds if other.code != kind.code]
        question, _, description = (function.__doc__ or "").partition("\n")
        self.kinds.append(kind._replace(asks=question, description=description))
        self._functions[kind.code] = function
        return function

    def __call__(self, facts: ClusterFacts) -> Iterator[Finding]:
        """Run all checks in the order of their declaration."""
        of_members = [kind for kind in self.kinds if kind.of_member]
        runs = [(kind, member.name, [member]) for member in facts.state.members for kind in of_members]
        runs += [(kind, facts.state.name, []) for kind in self.kinds if not kind.of_member]
        for kind, subject, members in runs:
            if kind.code not in facts.left_out and kind.only(facts, subject):
                check = Check(kind.code, subject, facts)
                yield from _findings(check, partial(self._functions[kind.code], check, *members))


def _sources(reads: Sources | Source) -> Sources:
    return frozenset({reads}) if isinstance(reads, str) else reads


def _findings(check: Check, function: Callable[[], Findings]) -> Iterator[Finding]:
    """Run one check. It ends early if it needs a value that could not be read, or if it fails."""
    try:
        findings = function()
        yield from (findings,) if isinstance(findings, Finding) else findings
    except Unanswered as end:
        yield end.finding
    except Exception as error:  # a bug in one check must not end the run
        logger.exception("check %s of %s", check.code, check.subject)
        name = type(error).__name__
        yield check.unknown(f"the check failed: {name}: {one_line(error)}; see the log", **{EXCEPTION: name})
