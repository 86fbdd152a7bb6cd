"""Decides whether a member may be stopped for a while. Pure: no I/O.

The rule is etcd's own (https://etcd.io/docs/v3.5/faq/): the remaining healthy voters must be a quorum.
"""

from typing import NamedTuple

from nornir_etcd.etcd.answers import MemberInfo
from nornir_etcd.exceptions import argument
from nornir_etcd.model.cluster import quorum
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.unlisted import is_joining, unlisted
from nornir_etcd.runtimes import runtime_of
from nornir_etcd.unknown import Unknown

HEALTHY_FIRST = "make its members healthy first, see `nornir-etcd verify`"


class Margin(NamedTuple):
    """The number of remaining voters while a member is stopped."""

    staying: int
    voters: int

    @property
    def spare(self) -> int:
        """How many more voters may fail. Below 0, there is no quorum."""
        return self.staying - quorum(self.voters)

    def __str__(self) -> str:
        spare = self.spare
        survives = f"survives {spare} more failure{'s' if spare != 1 else ''}" if spare >= 0 else "below quorum"
        return f"{self.staying} of {self.voters} voters stay, quorum {quorum(self.voters)}: {survives}"


def margin_without(member: MemberState, state: ClusterState) -> Margin:
    """Return the margin while `member` is stopped.

    Learners do not vote, so they do not count. A member that its kubelet is about to restart counts as stopped.
    """
    return Margin(staying=len(state.healthy - state.restarting - {member.name}), voters=len(state.voters))


def runtime_refusal(member: MemberState) -> str | None:
    """Return why a member must not be (re)started if its runtime does not answer; None if it does.

    The new container could not be distinguished from the old one, so nothing would prove the restart.
    """
    host, client = member.host, runtime_of(member.settings).client
    for answer in (host.containers, host.images):
        if isinstance(answer, Unknown):
            return f"{member.name}: the runtime does not answer: {answer.reason}; make sure that {client} works there"
    return None


def login_refusal(member: MemberState) -> str | None:
    """Return why a host cannot be changed if it was not read as root; otherwise None."""
    if member.host.error is not None or member.host.uid == 0:
        return None
    fault = f"expected root on the host, found uid {member.host.uid}"
    return f"{member.name}: {fault}; log in as root, or as a user with sudo"


def _doubt(member: MemberState, state: ClusterState) -> str | None:
    """Return a problem or an unknown that forbids stopping any healthy member; otherwise None."""
    if state.live is None:
        return f"{member.name}: not stopped while no member returns the member list; see `nornir-etcd verify`"
    answers = [endpoint.alarms for endpoint in state.observation.endpoints.values()]
    alarms = [answer for answer in answers if not isinstance(answer, Unknown)]
    if not alarms:
        return f"{member.name}: not stopped while no member returns its alarms; see `nornir-etcd verify`"
    if any(alarm.kind == "CORRUPT" for raised in alarms for alarm in raised):
        remedy = "run `nornir-etcd members apply` first, which repairs the corrupt member"
        return f"{member.name}: not stopped while etcd has raised a CORRUPT alarm; {remedy}"
    return runtime_refusal(member)


def _finishing(info: MemberInfo, state: ClusterState) -> str:
    """Return what to do with a member that does not vote yet, or has never started."""
    member = state.by_id.get(info.id)
    if member is None:
        return unlisted(info, state.cluster).remedy
    command = f"deploy --hosts {member.name}" if member.is_prepared and not info.is_learner else "members apply"
    return f"run `nornir-etcd {command}` first"


def stop_refusal(member: MemberState, state: ClusterState, *, accept_downtime: bool = False) -> str | None:
    """Return why the member must not be stopped now, or None if it may.

    Args:
        member: the member to stop.
        state: the cluster's state from a new observation. `healthy` has the hosts that are healthy when the step runs.
        accept_downtime: whether the operator allows stopping a single-member cluster.
    """
    if member.name not in state.healthy and member.is_surely_down:
        return None  # it does not serve now, so a repair can only help
    if doubt := _doubt(member, state):
        return doubt
    other_members = [info for info in state.listed if member.peer_url not in info.peer_urls]
    if pending := [info for info in other_members if not info.started or is_joining(info)]:
        names = ", ".join(info.label for info in pending)
        return f"{member.name}: not stopped while {names} has not joined as a voter; {_finishing(pending[0], state)}"
    margin = margin_without(member, state)
    if margin.voters == 1:
        remedy = f"pass {argument('accept_downtime', '=True')} to confirm"
        return None if accept_downtime else f"{member.name}: the only member, stopping it stops etcd; {remedy}"
    if margin.spare < 0:
        remedy = "make the other members healthy first, see `nornir-etcd verify`"
        return f"{member.name}: not stopped, quorum would be lost ({margin}); {remedy}"
    return None
