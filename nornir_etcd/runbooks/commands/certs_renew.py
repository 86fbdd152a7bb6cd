"""Describes `certs renew` to the engine."""

from functools import partial

from nornir_etcd.checks.certificates import authorities, served
from nornir_etcd.engine.command import Command, Locks
from nornir_etcd.engine.preflight import Preflight
from nornir_etcd.engine.situation import Situation
from nornir_etcd.model.facts import Fact
from nornir_etcd.model.unfinished import ROLLOUTS, SHORT_STOPS
from nornir_etcd.observe.ca_copies import observe_ca_copies
from nornir_etcd.plan import guards
from nornir_etcd.plan.certificates.expired_ca import CaCopies, expired_cas
from nornir_etcd.plan.certificates.sharing import import_first, with_export
from nornir_etcd.plan.data.backup import with_backup_first
from nornir_etcd.plan.desired import Attended, Renewal
from nornir_etcd.plan.instructions.deployment import certificate_instructions
from nornir_etcd.plan.key_sources import backup_first
from nornir_etcd.plan.planner import Planner
from nornir_etcd.plan.renewal import plan_renewal
from nornir_etcd.runbooks.commands.backed_up_key import read_key_if_renewing
from nornir_etcd.runbooks.commands.other_tools import read_backups_if_unmanaged
from nornir_etcd.runbooks.commands.shared_cas import read_shared_cas


def certs_renew_command(renewal: Renewal) -> Command:
    """Return the `Command` that describes `certs renew` with these arguments."""
    same_options = "" if renewal.within is None else f" --within {renewal.within}"
    if renewal.force:
        same_options += " --force"
    return Command(
        implies={"accept_downtime": True},  # Its only restarts have a confirmation of their own.
        inputs=(renewal, Attended()),
        reads=(read_backups_if_unmanaged, read_copies_of_expired_cas, read_shared_cas, read_key_if_renewing),
        plans=Planner(
            needs=Fact.GATE,
            independent_of=SHORT_STOPS | ROLLOUTS,  # Other work may need its certificates.
            refuses=(guards.other_files, *guards.UNCLEAR_CLUSTER),
            decides=partial(import_first, partial(backup_first, plan_renewal)),
            completes=(with_backup_first, with_export),
            changes_cluster=False,  # It may get the newer CAs. Without them, its planner refuses.
            for_some_hosts="certs renew --hosts {}" + same_options,
            rounds=8,  # The key is fetched, an expired CA is signed again and installed, and all restart.
        ),
        preflight=Preflight(access=None),  # If etcd denies access, new certificates may be the remedy.
        locks=Locks(respects_hold=False),
        checks=(served.check, authorities.check),
        instead=certificate_instructions,
    )


def read_copies_of_expired_cas(situation: Situation) -> Situation:
    """Add `CaCopies` to the inputs if a CA has expired."""
    if expired := expired_cas(situation.state, situation.content, situation.desired.now):
        return situation.with_inputs(CaCopies(observe_ca_copies(situation.nr, situation.cluster, expired)))
    return situation
