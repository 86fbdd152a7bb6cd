"""What each command that changes something is run for in the matrix. The folder jobs/ prepares each.

tests/unit/steps/test_cases.py fails if such a command has no scenario, or an action is in none.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal, NamedTuple

from tests.steps.inside import PUT_FILE, TRANSFER, TRIAL_START, WATCH
from tests.steps.jobs import certificates, data, deployment, expired_ca, maintenance, members, own_runbooks

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.steps.boundaries import Boundary
    from tests.steps.jobs.job import Job
    from tests.steps.stage import Stage

OWN_RUNBOOK = "own runbook"


class Scenario(NamedTuple):
    """A reason to run a command.

    Args:
        command: the name of its function, or OWN_RUNBOOK.
        prepare: builds the cluster and the reason.
        hosts: the lab that it needs.
        clients: `served` if the cluster accepts writes before the run, and `waiting` if not. `interrupted` if it
            accepts them at first, and then stops. `later` if the command takes writes back, so that they can only be
            judged afterwards.
        has_margin: whether the cluster can lose a member before the run.
        inside: a moment inside a step or the command, which meets each fault.
    """

    command: str
    prepare: Callable[[Stage], Job]
    hosts: Literal["pods", "services", "kubernetes"] = "pods"
    clients: Literal["served", "waiting", "interrupted", "later"] = "served"
    has_margin: bool = True
    inside: Boundary | None = None

    @property
    def words(self) -> str:
        """The command as users type it."""
        words = self.command.replace("_", "-" if self.command == "move_leader" else " ", 1).replace("_", "-")
        return words if self.command == OWN_RUNBOOK else f"`{words}`"


SCENARIOS = {
    "first deploy": Scenario("deploy", deployment.first_deploy, clients="waiting"),
    "new flag": Scenario("deploy", deployment.new_flag, inside=TRIAL_START),
    "new name": Scenario("certs", certificates.new_name),
    "renewal": Scenario("certs_renew", certificates.renewal),
    "new CA": Scenario("certs_rotate_ca", certificates.new_ca),
    "expired shared CA": Scenario("certs", expired_ca.shared_ca, clients="interrupted"),
    "expired CA of kubeadm": Scenario("certs", expired_ca.ca_of_kubeadm, clients="interrupted"),
    "new release": Scenario("upgrade", deployment.new_release),
    "other host": Scenario("members_apply", members.other_host),
    "reviewed replacement": Scenario("members_apply", members.reviewed_replacement),
    "retirement": Scenario("members_apply", members.retirement, clients="interrupted"),
    "dead host": Scenario("members_apply", members.dead_host, has_margin=False),
    "lost data": Scenario("members_apply", members.lost_data, has_margin=False),
    "backup": Scenario("backup", data.backup),
    "restore": Scenario("restore", data.restore, clients="later", inside=TRANSFER),
    "called-off restore": Scenario("restore", data.unfinished_restore, clients="interrupted"),
    "rebuilt control plane": Scenario("restore", data.rebuilt_control_plane, clients="later"),
    "lost quorum": Scenario("recover", data.lost_quorum, clients="waiting"),
    "free space": Scenario("maintain", maintenance.free_space),
    "stopped defragmentation": Scenario("maintain", maintenance.free_space_when_stopped),
    "full database": Scenario("maintain", maintenance.full_database, clients="waiting"),
    "other leader": Scenario("move_leader", maintenance.other_leader),
    "night": Scenario("nightly", maintenance.night),
    "all endpoints": Scenario("apiservers", members.all_endpoints),
    "patches": Scenario(OWN_RUNBOOK, own_runbooks.patches),
    "new file": Scenario(OWN_RUNBOOK, own_runbooks.new_file, inside=PUT_FILE),
    "measured writes": Scenario("diagnose", maintenance.measured_writes, inside=WATCH),
    "new flag of services": Scenario("deploy", deployment.new_flag_of_services, "services", inside=TRIAL_START),
    "services to pods": Scenario("deploy", deployment.services_to_pods, "services"),
    "deleted namespace": Scenario("undelete", data.deleted_namespace, "kubernetes"),
    "drained node": Scenario(OWN_RUNBOOK, own_runbooks.drained_node, "kubernetes"),
}
