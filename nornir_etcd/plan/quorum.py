"""Computes the quorum margin while a member is stopped, and checks that a host's runtime and login allow changes.

The rule is etcd's own (https://etcd.io/docs/v3.5/faq/): the remaining healthy voters must be a quorum.
"""

from typing import NamedTuple

from nornir_etcd.model.cluster import quorum
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.unknown import Unknown

HEALTHY_FIRST = "make its members healthy first, see `nornir-etcd verify`"


class Margin(NamedTuple):
    """The quorum margin: how many healthy voters remain (`staying`), out of all `voters`."""

    staying: int
    voters: int

    @property
    def spare(self) -> int:
        """The number of further voters that may fail. A negative number means that there is no quorum."""
        return self.staying - quorum(self.voters)

    def __str__(self) -> str:
        noun = "voter" if self.voters == 1 else "voters"
        stay, keep = ("stays", "keeps") if self.staying == 1 else ("stay", "keep")
        staying = f"{self.staying} of {self.voters} {noun} {stay}"
        if self.spare == 0:
            return f"{staying} and {keep} the quorum"
        verdict = "below quorum"
        if self.spare > 0:
            verdict = f"survives {self.spare} more failure{'s' if self.spare != 1 else ''}"
        return f"{staying}, quorum {quorum(self.voters)}: {verdict}"


def margin_without(member: MemberState, state: ClusterState) -> Margin:
    """Return the margin while `member` is stopped.

    Learners do not vote, so they do not count. A member that its kubelet is about to restart counts as stopped.
    """
    return Margin(staying=len(state.healthy - state.restarting - {member.name}), voters=len(state.voters))


def runtime_fault(member: MemberState) -> Fault | None:
    """Return a fault if a member's runtime does not answer; otherwise None.

    A restart could then not be verified, because the new container could not be distinguished from the old one.
    """
    remedy = f"make sure that {member.deploy_mode.runtime.client} works there"
    for answer in (member.host.containers, member.host.images):
        if isinstance(answer, Unknown):
            return Fault(f"the runtime does not answer: {answer.reason}", remedy)
    return None


def runtime_refusal(member: MemberState) -> Refusal | None:
    """Return a refusal to start a member if its runtime does not answer; otherwise None."""
    fault = runtime_fault(member)
    return fault.refusal("runtime.silent", member.name) if fault else None


def login_refusal(member: MemberState) -> Refusal | None:
    """Return a refusal to change a host if commands there do not run as root; otherwise None."""
    if member.host.error is not None or member.host.uid == 0:
        return None
    return Refusal(
        "host.not_root",
        member.name,
        f"changes need root, but commands run as user ID {member.host.uid}",
        remedy="log in as root, or as a user with sudo",
    )
