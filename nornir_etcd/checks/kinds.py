"""Defines how checks are declared and run.

A check runs on an observation in which any value may be unknown, and a user's check may have bugs. Neither must end the
run or pass as ok. So `Check.require` ends a check with an unknown finding if a value is missing, `Check.maybe` records
the gap so that `Check.ok` reports unknown, and an exception also becomes an unknown finding.

A check is a function. `Checks` is the registry whose decorators declare it, `Kind` is its description, and `Check` is
the argument with which it builds its findings. The first line of its docstring is the question that it answers:

>>> from nornir_etcd.checks.kinds import ENDPOINT, Checks
>>> check = Checks()
>>> @check.member("member.errors", ENDPOINT, "critical")
... def check_errors(check, member):
...     '''Does the member report no errors?'''
...     if check.status(member).errors:
...         return check.critical("reports errors", "see the member's log")
...     return check.ok("reports no errors")
>>> check.kinds[0].asks
'Does the member report no errors?'

The reference of findings is generated from the docstrings of this package's checks. Each has the paragraphs "Cause:"
and "Remedy:", and "Severity:" if it has a threshold to explain or several severities. A predicate that is passed as
`only=` limits a check to some members or clusters. The reference shows its docstring ("Only ...") under "Runs for".
`nornir-etcd checks` prints all kinds. `checks/plugins.py` has the checks of users and of other packages.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Literal, NamedTuple, TypedDict, Unpack

from nornir_etcd.checks.facts import ClusterFacts
from nornir_etcd.etcd.answers import MemberStatus
from nornir_etcd.etcd.http_ports import NoHttp
from nornir_etcd.exceptions import one_line
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.report.model import Finding, Severity
from nornir_etcd.unknown import Maybe, Unknown

# Checks import these types from here, because nearly every signature uses them.
__all__ = ["ClusterState", "Finding", "MemberState"]
logger = logging.getLogger(__name__)
EXCEPTION = "exception"
"""The evidence key under which a finding has the type of the exception that its check has raised."""

Source = Literal["host", "endpoint"]
Sources = frozenset[Source]
Worst = Literal["advice", "warning", "critical"]
Only = Callable[[ClusterFacts, str], bool]
"""A predicate that decides whether a check applies to a subject, which is the name of a member or of the cluster."""


def always(_facts: ClusterFacts, _subject: str) -> bool:
    """All clusters."""
    return True


class Kind(NamedTuple):
    """The description of a check, and so of the kind of finding that it reports.

    Attributes:
        code: the stable identifier, such as `member.unstarted`.
        asks: the question that the check answers, in one line.
        reads: the sources that the check needs: the host (over SSH), the member's endpoint, or both. Without SSH
            (`--no-ssh`), checks that read the host are skipped.
        worst: the highest severity that a finding can have, besides unknown.
        settings: the variables that hold the check's thresholds.
        rule: the source of the rule; empty if the rule is obvious.
        only: the predicate that decides which subjects the check applies to.
        needs: the facts that the check needs, besides those that every observation has.
        of_member: whether the subject is a member, and not the cluster.
        description: the rest of the check's docstring.
    """

    code: str
    asks: str
    reads: Sources
    worst: Worst
    settings: tuple[str, ...] = ()
    rule: str = ""
    only: Only = always
    needs: Fact = Fact.NONE
    of_member: bool = False
    description: str = ""


class KindOptions(TypedDict, total=False):
    """The optional attributes of `Kind` for a check."""

    settings: tuple[str, ...]
    rule: str
    only: Only
    needs: Fact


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


def has_host_binaries(facts: ClusterFacts, member: str) -> bool:
    """Only members whose etcd binaries are installed on the host."""
    return facts.state.member(member).deploy_mode.uses_host_binaries


def has_metrics(facts: ClusterFacts, member: str) -> bool:
    """Only members whose HTTP port can be reached, unless you select the check. `member.probes` reports the others."""
    return facts.has_selection or not isinstance(facts.state.member(member).endpoint.metrics, NoHttp)


def is_startable(facts: ClusterFacts, member: str) -> bool:
    """Only members of an inventory that are started in a known way."""
    return declared(facts, member) and facts.state.member(member).deploy_mode.can_start


def by_kubelet(facts: ClusterFacts, member: str) -> bool:
    """Only members that a kubelet starts."""
    return facts.state.member(member).deploy_mode.is_run_by_kubelet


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
"""The sources of a check that needs neither host nor endpoint, such as one that only looks at the inventory."""


class Unanswered(Exception):
    """The exception that ends a check because a value that it needs is unknown. It carries the finding to report."""

    def __init__(self, finding: Finding) -> None:
        super().__init__(finding.message)
        self.finding = finding


@dataclass(frozen=True)
class Check:
    """One run of a check on a member or cluster. It builds the finding: ok, advice, warning, critical or unknown.

    Evidence is passed as keyword arguments. Any name is allowed, even `message`, because a host may have that name.
    """

    code: str
    subject: str
    facts: ClusterFacts
    evidence: Mapping[str, object] = field(default_factory=dict)  # the values that every finding includes
    doubts: list[Unknown] = field(default_factory=list)  # values that could not be read; they turn ok into unknown
    plural_verb: str = ""  # the verb with which messages begin; see `plural`
    measure: str = ""  # the quantity that messages report; see `measuring`

    @property
    def state(self) -> ClusterState:
        """The cluster's state."""
        return self.facts.state

    def showing(self, /, **evidence: object) -> Check:
        """Return a copy of this check with more evidence, which all its findings include."""
        return replace(self, evidence={**self.evidence, **evidence}) if evidence else self

    def plural(self, verb: str) -> Check:
        """Return a copy for a message that begins with a verb. Pass the verb's plural: "are" for "is down".

        Reports then show "node-1 is down" or "node-1, node-2 are down". Other messages follow the names and a colon.
        """
        return replace(self, plural_verb=verb)

    def measuring(self, measure: str) -> Check:
        """Return a copy for a message with figures. Reports show members with the same measure in one line."""
        return replace(self, measure=measure)

    def ok(self, message: str, /, **evidence: object) -> Finding:
        """Return an ok finding, or an unknown one if a value could not be read (see `maybe`)."""
        check = self.showing(**evidence)
        return (
            check.plural("").measuring("").unknown(self.doubts[0])
            if self.doubts
            else check.finding(Severity.OK, message)
        )

    def advice(self, message: str, remedy: str, /, **evidence: object) -> Finding:
        """Return an advice finding: there is no problem, but something could be better."""
        return self.showing(**evidence).finding(Severity.ADVICE, message, remedy)

    def warning(self, message: str, remedy: str, /, **evidence: object) -> Finding:
        """Return a warning: something may cause a problem later, or is not as expected."""
        return self.showing(**evidence).finding(Severity.WARNING, message, remedy)

    def critical(self, message: str, remedy: str, /, **evidence: object) -> Finding:
        """Return a critical finding: there is a problem now."""
        return self.showing(**evidence).finding(Severity.CRITICAL, message, remedy)

    def at_most(self, limit: str, message: str, remedy: str, *, exceeded: bool) -> Finding:
        """Return a warning that names the limit if a measured value has exceeded it, and otherwise an ok finding."""
        check = self.measuring(self.measure or self.code)
        return check.warning(f"{message}; expected at most {limit}", remedy) if exceeded else check.ok(message)

    def unknown(self, why: Unknown | str, remedy: str = "", /, **evidence: object) -> Finding:
        """Return an unknown finding: the check's question cannot be answered."""
        reason = why.reason if isinstance(why, Unknown) else why
        return self.showing(**evidence).finding(Severity.UNKNOWN, reason, remedy)

    def maybe[T](self, value: Maybe[T]) -> T | None:
        """Return a value that was read, or None if it is unknown. The check continues, but can then no longer be ok."""
        if isinstance(value, Unknown):
            self.doubts.append(value)
            return None
        return value

    def require[T](self, value: Maybe[T], problem: str = "", remedy: str = "") -> T:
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


class Checks:
    """A registry of checks. Calling it runs them all: first those for each member, then those for the cluster.

    Args:
        needs: the facts that all its checks need, besides their own.
    """

    def __init__(self, needs: Fact = Fact.NONE) -> None:
        self._needs = needs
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

    def _declare[Function: (OfMember, OfCluster)](self, kind: Kind, function: Function) -> Function:
        """Add a check. It replaces one with the same code, as when a cell of a notebook runs twice."""
        self.kinds[:] = [other for other in self.kinds if other.code != kind.code]
        question, _, description = (function.__doc__ or "").partition("\n")
        self.kinds.append(kind._replace(asks=question, description=description, needs=kind.needs | self._needs))
        self._functions[kind.code] = function
        return function

    def __call__(self, facts: ClusterFacts) -> Iterator[Finding]:
        """Run all checks in the order of their declaration."""
        member_kinds = [kind for kind in self.kinds if kind.of_member]
        runs = [(kind, member.name, [member]) for member in facts.state.members for kind in member_kinds]
        runs += [(kind, facts.state.name, []) for kind in self.kinds if not kind.of_member]
        for kind, subject, members in runs:
            if kind.code not in facts.left_out and kind.only(facts, subject):
                check = Check(kind.code, subject, facts)
                yield from _run_check(check, partial(self._functions[kind.code], check, *members))


def _sources(reads: Sources | Source) -> Sources:
    return frozenset({reads}) if isinstance(reads, str) else reads


def _run_check(check: Check, function: Callable[[], Findings]) -> Iterator[Finding]:
    """Run one check and yield its findings. A missing value or an exception ends it with an unknown finding."""
    try:
        findings = function()
        yield from (findings,) if isinstance(findings, Finding) else findings
    except Unanswered as end:
        yield end.finding
    except Exception as error:  # A bug in one check must not end the run.
        logger.exception("check %s of %s", check.code, check.subject)
        name = type(error).__name__
        yield check.unknown(f"the check failed: {name}: {one_line(error)}; see the log", **{EXCEPTION: name})
