"""Maps each action of a plan to the function that carries it out.

A plan is only data: each step names an `Action` and a host. Every action has exactly one function here, which
`carries_out` registers together with the precondition, the proof of success and the way to undo the action. For
example, for a step with `Action.PULL_IMAGE` on master-1, `apply.steps` looks up `FUNCTIONS[Action.PULL_IMAGE]`, and
runs that function as a Nornir task on master-1.

A function for a step on the controller gets only a `StepWork`. All other functions also get a Nornir task, for the
step's own host or, if the step changes the membership, for a voter's host. Begin reading in `work.py`.
"""

from nornir_etcd.apply.actions import (
    apiserver,  # noqa: F401
    certificates,  # noqa: F401
    deployment,  # noqa: F401
    maintenance,  # noqa: F401
    members,  # noqa: F401
    restore,  # noqa: F401
    undelete,  # noqa: F401
    upgrade,  # noqa: F401
)
from nornir_etcd.apply.actions.work import CONDITIONS, FIRST_PARTS, FUNCTIONS, StepOutcome, StepWork

__all__ = ["CONDITIONS", "FIRST_PARTS", "FUNCTIONS", "StepOutcome", "StepWork"]
