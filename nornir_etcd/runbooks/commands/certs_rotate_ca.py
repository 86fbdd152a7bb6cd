"""Describes `certs rotate-ca` to the engine."""

from functools import partial

from nornir_etcd.checks.certificates import authorities, served
from nornir_etcd.engine.command import Command
from nornir_etcd.engine.key_advice import read_key_sources
from nornir_etcd.engine.preflight import Preflight, check_ready_to_start
from nornir_etcd.engine.situation import Situation
from nornir_etcd.model.unfinished import SHORT_STOPS
from nornir_etcd.observe.clients import observe_clients
from nornir_etcd.plan import guards
from nornir_etcd.plan.apiserver.endpoints import EndpointOptions
from nornir_etcd.plan.apiserver.planner import KubeadmConfig
from nornir_etcd.plan.certificates.ca_rotation import RotationOptions, RotationSeen, is_rotating, with_backup_note
from nornir_etcd.plan.certificates.lost_key import find_lost_key
from nornir_etcd.plan.certificates.sharing import Sharing, import_first, with_export
from nornir_etcd.plan.data.backup import with_backup_first
from nornir_etcd.plan.key_sources import backup_first, ways_to_fetch
from nornir_etcd.plan.members.planner import Removal
from nornir_etcd.plan.planner import Planner
from nornir_etcd.plan.renewal import plan_rotation
from nornir_etcd.runbooks.commands.backed_up_key import read_backed_up_key
from nornir_etcd.runbooks.commands.other_tools import read_backups_if_unmanaged
from nornir_etcd.runbooks.commands.rotation_backup import conclude_backup, is_backup_due
from nornir_etcd.runbooks.commands.shared_cas import read_shared_cas
from nornir_etcd.signers.store import store_of


def certs_rotate_ca_command(rotation: RotationOptions) -> Command:
    """Return the `Command` that describes `certs rotate-ca` with these arguments."""
    return Command(
        inputs=(rotation, EndpointOptions(), KubeadmConfig(), Removal()),
        reads=(read_backups_if_unmanaged, remember_rotation, read_clients_if_rotating, read_shared_cas, read_lost_key),
        plans=Planner(
            continues={*SHORT_STOPS, "rotation"},
            independent_of={"apiservers"},
            refuses=(guards.uneditable_settings, *guards.UNCLEAR_CLUSTER),
            decides=partial(import_first if rotation.accept_new_ca else backup_first, plan_rotation),
            completes=(guards.with_other_tool_notes, with_backup_first, with_export, with_backup_note),
            changes_cluster=not rotation.accept_new_ca,  # An outdated copy then takes the hosts' CAs.
            rounds=14,  # Each of the three phases changes certificates, members and API servers.
        ),
        preflight=Preflight(checks=(check_ready_to_start,)),
        checks=(served.check, authorities.check),
        concludes=conclude_backup,
    )


def read_clients_if_rotating(situation: Situation) -> Situation:
    """Add `ConnectedClients` to the inputs if the rotation may pause for them."""
    if situation.content.trust.phase == "settled" or situation.desired.get(RotationOptions).is_confirmed:
        return situation
    return situation.with_inputs(observe_clients(situation.nr, situation.state))


def read_lost_key(situation: Situation) -> Situation:
    """If the CA's key is missing, look for it in the backups, or add `LostKey` if the operator accepts a new CA."""
    desired = situation.desired
    if not situation.content.lacks_newest_key or not situation.cluster.managed:
        return situation
    if not desired.get(RotationOptions).accept_new_ca:
        return read_backed_up_key(situation)
    stored = store_of(situation.cluster).read()
    ways = ways_to_fetch(read_key_sources(situation), situation.cluster.members[0].settings)
    return situation.with_inputs(find_lost_key(situation.state, situation.content, stored, desired.find(Sharing), ways))


def remember_rotation(situation: Situation) -> Situation:
    """Add `RotationSeen` to the inputs if a rotation is in progress. The run keeps its inputs to its end."""
    if is_rotating(situation.state, situation.content) or is_backup_due(situation):
        return situation.with_inputs(RotationSeen())
    return situation
