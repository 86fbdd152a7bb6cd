"""Keeps a user's runbook from breaking one host after the other.

The gate only protects the quorum, so it lets a second of five members stop. But if a runbook's tasks have broken the
first member, they will break the second too. Runs keep no journal, so a later run can only detect the damage from
members and API servers that do not serve.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from nornir_etcd.exceptions import argument
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ApiServerState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState, is_blind
from nornir_etcd.plan.apiserver.reliance import is_apiserver_starting
from nornir_etcd.plan.gate.question import SEE_VERIFY, Question, main_objection
from nornir_etcd.plan.gate.start import no_return
from nornir_etcd.settings.addresses import is_loopback
from nornir_etcd.unknown import Unknown


class Outage(NamedTuple):
    """A member or an API server that does not serve.

    Attributes:
        host: the affected machine, by its name in the runbook's cluster if it belongs to that cluster.
        problem: a description of what does not serve.
        is_certain: False if the controller merely cannot reach the member.
        is_starting: whether it is an API server that may be ready soon.
    """

    host: str
    problem: str
    is_certain: bool = True
    is_starting: bool = False


def outages(clusters: Sequence[tuple[ClusterState, Collection[str]]]) -> Iterator[Outage]:
    """Yield the members and API servers that are down on other machines than the machine whose turn is next.

    An outage only counts if the same service still works on the next machine, so a turn that repairs it stays possible.

    Args:
        clusters: each cluster on the next machine, with its hosts there. The runbook's cluster comes first.
    """
    runbook_cluster = clusters[0][0]
    for state, hosts in clusters:
        if state.healthy.isdisjoint(hosts):
            continue
        has_ready_apiserver = not state.observation.ready_apiservers.isdisjoint(hosts)
        for member in state.members:
            if member.name in hosts or member.entry is None:
                continue
            host = member.name if state is runbook_cluster else _machine_name(runbook_cluster, member)
            subject = (
                f"the member on {host}" if state is runbook_cluster else f"the member of cluster {state.name} on {host}"
            )
            if member.name in state.healthy:
                if has_ready_apiserver and _has_failing_apiserver(member, state):
                    is_starting = is_apiserver_starting(member, state)
                    yield Outage(host, f"the API server on {host} is not ready", is_starting=is_starting)
            elif is_blind(member.endpoint):
                yield Outage(host, f"the controller cannot ask {subject}", is_certain=False)
            else:
                yield Outage(host, f"{subject} is not healthy")


def _machine_name(runbook_cluster: ClusterState, neighbour: MemberState) -> str:
    """Return the name that the machine of `neighbour` has in the runbook's cluster, or else the neighbour's name."""
    for member in runbook_cluster.members:
        addresses = () if isinstance(member.host.addresses, Unknown) else member.host.addresses
        if neighbour.address in {member.address, *addresses} and not is_loopback(neighbour.address):
            return member.name
    return neighbour.name


def _has_failing_apiserver(member: MemberState, state: ClusterState) -> bool:
    may_be_ready = {*state.observation.ready_apiservers, *state.observation.unclear_apiservers}
    return isinstance(member.host.apiserver, ApiServerState) and member.name not in may_be_ready


def outage_refusal(down: Sequence[Outage], done: Collection[str], *, accept_unknown: bool) -> Refusal | None:
    """Return a refusal if outages on other machines forbid the next host's turn; otherwise None.

    Args:
        down: what does not serve on the other machines.
        done: the hosts that have had their turn, or need none by the runbook's `is_done`.
        accept_unknown: whether the operator accepts an outage that is not known to follow a turn.
    """
    for outage in down:
        if outage.host in done and outage.is_certain:
            problem = f"it counts as done, but {outage.problem}, so the runbook may break the next host too"
            return Refusal("turn.done_but_down", outage.host, problem, remedy=f"repair it first, {SEE_VERIFY}")
    if not down or accept_unknown:
        return None
    problem = f"{down[0].problem}, and it is not known whether this runbook has caused that"
    remedy = f"repair it first, {SEE_VERIFY}, or pass {argument('accept_unknown', '=True')}"
    return Refusal("turn.other_down", down[0].host, problem, remedy=remedy)


def broken_start_refusal(question: Question) -> Refusal | None:
    """Return a refusal if a machine that counts as done has a member that serves, but would not start again.

    A run leaves this state behind if the gate refuses the reboot after a bad update.
    """
    objection = main_objection(map(no_return, (question, *question.neighbours)))
    if objection is None or objection.certainty != "certain":
        return None
    context = "it counts as done, but the runbook may have broken it"
    return objection.within(context).refusal("turn.done_but_down", question.host)
