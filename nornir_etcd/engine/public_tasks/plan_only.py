"""The public tasks whose work takes several rounds under the cluster's locks, and so only runs within a plan."""

from nornir.core.task import Result, Task

from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.cluster import Cluster


def join_member(task: Task, cluster: Cluster) -> Result:
    """In the plan of `deploy`, add each new host as a learner, start it, and promote it when it has caught up.

    The hosts join one at a time, so this only works as `plan.apply(join_member)`.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.

    Raises:
        StepFailed: it was called outside a plan.
    """
    raise _outside_plan(task, f"join {cluster.name}", "deploy")


def restart_member(task: Task, cluster: Cluster) -> Result:
    """In the plan of `certs`, restart the members and API servers that still run with a CA that had expired.

    The command asks for a confirmation first, so this only works as `plan.apply(restart_member)`.

    Args:
        task: the Nornir task.
        cluster: the host's cluster.

    Raises:
        StepFailed: it was called outside a plan.
    """
    raise _outside_plan(task, f"restart a member of {cluster.name}", "certs")


def _outside_plan(task: Task, work: str, command: str) -> StepFailed:
    problem = f"nothing was changed, because a task cannot {work} without the safety checks"
    return StepFailed(problem, host=task.host.name, remedy=f"run `nornir-etcd {command}`")
