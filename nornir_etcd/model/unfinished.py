"""Work that a command has begun and not finished. `plan.unfinished` finds it."""

from typing import Literal, NamedTuple, get_args

from nornir_etcd.model.fault import Fault
from nornir_etcd.model.refusal import Refusal

Work = Literal[
    "restore", "recovery", "defragmentation", "restart", "membership", "move", "upgrade", "rotation", "apiservers"
]
"""The kinds of work that can be left unfinished, in the order in which they must be finished."""
ALL_WORK: frozenset[Work] = frozenset(get_args(Work))
REPLACEMENTS: frozenset[Work] = frozenset({"restore", "recovery"})
"""The work that replaces the cluster. Any other change meanwhile could be lost, or start the wrong cluster."""
SHORT_STOPS: frozenset[Work] = frozenset({"defragmentation", "restart"})
"""The work that only lacks the start of a member, which needs neither a quorum nor an option."""
ROLLOUTS: frozenset[Work] = ALL_WORK - REPLACEMENTS - SHORT_STOPS
"""The work that changes one host after the other. The cluster serves meanwhile, so it may rest for days."""


class Unfinished(NamedTuple):
    """Work that is not finished.

    Attributes:
        work: its kind.
        problem: what the hosts show.
        forward: the advice on how to finish it.
        back: the advice on how to undo it; empty if that is not possible.
        hosts: the hosts that differ from the inventory because of it.
        stopped: the hosts whose member may be down because of it.
    """

    work: Work
    problem: str
    forward: str
    back: str = ""
    hosts: frozenset[str] = frozenset()
    stopped: frozenset[str] = frozenset()

    @property
    def fault(self) -> Fault:
        """The problem, with the way forward and the way back as its remedy."""
        return Fault(self.problem, "; ".join(filter(None, (self.forward, self.back))))

    def refusal(self, cluster: str) -> Refusal:
        """Return the refusal of a command that must wait for this work."""
        if self.work in REPLACEMENTS:
            return self.fault.refusal("restore.interrupted", cluster)
        return self.fault.refusal("cluster.unfinished", cluster)


def finish_with(command: str) -> str:
    """Return the advice to finish work with a command. The hosts look the same while that work is still running."""
    return f"unless it is still running, finish it with `nornir-etcd {command}`"
