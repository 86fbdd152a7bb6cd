"""The function that carries out each action, with what it needs, what proves it and what undoes it.

Functions for steps on the controller get the step's `Work`, the others also a task: on the step's own host, or on
the host of a voter if the step changes the membership. Each module registers the actions of one subject.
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
from nornir_etcd.apply.actions.work import CONDITIONS, FUNCTIONS, Work

__all__ = ["CONDITIONS", "FUNCTIONS", "Work"]
