"""`members plan`: show what `members apply` would do."""

from typing import TYPE_CHECKING

from nornir_etcd.runbooks.arguments import AcceptDowntime, EventListener, Hosts, OnExecutor, Overrides, Results
from nornir_etcd.runbooks.calling import builtin_command, run
from nornir_etcd.runbooks.membership_options import UpdateApiserver

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_etcd.report.model import Report


# Its preflight checks that the CA can sign the planned certificates, which may need the passphrase.
@builtin_command("members plan", extra_options=("ask_ca_passphrase",))
def members_plan(
    nr: "Nornir",
    *,
    hosts: Hosts = None,
    overrides: Overrides = None,
    accept_downtime: AcceptDowntime = False,
    update_apiserver: UpdateApiserver = None,
    executor: OnExecutor = None,
    results: Results = None,
    events: EventListener = None,
) -> "Report":
    """Show the steps that `members apply` would take. Changes nothing.

    Simulates the whole sequence and shows for each step how many more members may fail. Steps that would lose the
    quorum are refused.
    """
    return run(members_plan, locals())
