"""Advises how to get the key of etcd's CA, if this copy of the workspace lacks it. Refusals and findings both use it.

A place is only named if it is known to have this very key. Another copy of the workspace cannot be seen from here, so
that advice is conditional. A new CA comes last, because all clients then need new certificates.
"""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from nornir_etcd.model.backup_manifest import BackupManifest, Ca
from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.expired_ca import cas_in
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.plan.certificates.ca_rotation import MANUAL_ROTATION_URL
from nornir_etcd.plan.certificates.installed import how_to_get_ca
from nornir_etcd.plan.data.saved_cas import SavedCas, identify, restore_cas_step, used_cas
from nornir_etcd.plan.deployment.ansible_role import is_deployed_by_role
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Plan
from nornir_etcd.settings import Settings

MISSING_KEY_CODES = frozenset({"ca.missing", "ca.no_key", "ca.cannot_sign", "ca.outdated"})
"""The codes of the refusals for which the controller may lack the key."""


class KeySources(NamedTuple):
    """The places that have the key of a CA.

    Attributes:
        ca: the CA.
        is_in_folder: whether the controller's folder has it, but with an earlier phase of a rotation than the hosts.
        shared: the team's shared file, if it has the key.
        on_host: HOST:PATH of a key beside the CA's certificate; empty if none is known.
        backup: the newest backup that has the key.
        has_read_backups: whether the store was searched.
    """

    ca: Ca | None = None
    is_in_folder: bool = False
    shared: Path | None = None
    on_host: str = ""
    backup: BackupManifest | None = None
    has_read_backups: bool = True


def ca_without_key(state: ClusterState, store: StoreContent) -> Ca | None:
    """Return the CA whose key the controller needs to go on signing; None if it has it, or no host has a CA."""
    used = used_cas(state)
    if not used or not state.cluster.declared:
        return None
    if not state.cluster.managed:
        return used[0] if store.ca.key is None else None
    newest = cas_in([store.split_ca(store.trust.trusted[-1])[0]]) if store.lacks_newest_key else []
    return identify(newest[0]) if newest else None


def backup_first(
    decides: Callable[[DesiredState, ClusterState, StoreContent], Plan],
    desired: DesiredState,
    state: ClusterState,
    store: StoreContent,
) -> Plan:
    """Plan to take the missing key from a backup, if one was found. Otherwise, plan with `decides`."""
    saved = desired.find(SavedCas)
    if saved is None or ca_without_key(state, store) is None:
        return decides(desired, state, store)
    return Plan(((restore_cas_step(saved.source),),), notes=("the certificates are planned after that",), again=True)


def key_on_hosts(ca: Ca, state: ClusterState) -> str:
    """Return HOST:PATH of a key file that lies beside the CA's certificate; empty if no host is known to have one."""
    for member in state.members:
        paths = member.paths
        for certificate, key in (*paths.ca_keys.items(), *((paths.ca, key) for key in paths.general_ca_keys)):
            first = cas_in([member.host.texts.get(certificate, "").encode()])[:1]
            if member.host.has(key) and ca in map(identify, first):
                return f"{member.name}:{key}"
    return ""


def ways_to_fetch(sources: KeySources, settings: Settings) -> Iterator[str]:
    """Yield how to get the key from each place that has it."""
    folder = settings.generate_certs_dir
    if sources.is_in_folder:
        return
    if sources.shared:
        yield f"{sources.shared} has it: {how_to_get_ca(settings)}"
    if sources.on_host:
        yield f"copy {sources.on_host} and the CA's certificate beside it into {folder} (modes 0700 and 0600)"
    if sources.backup:
        key = "it needs certs/backup.key, or etcd_backup_identity with another key that decrypts that backup"
        yield f"backup {sources.backup.backup.id} has it, and `nornir-etcd certs` takes it once it has to sign ({key})"


def key_remedy(sources: KeySources, state: ClusterState) -> str:
    """Return where to get the key, and then the way to a new CA."""
    settings = state.members[0].settings
    ways = list(ways_to_fetch(sources, settings))
    if ways:
        return "; ".join((*ways, *new_ca_advice("only if the key cannot be recovered", state)))
    if not sources.has_read_backups:
        ways.append("a backup may have the key, but the store could not be searched")
    elif not sources.is_in_folder:
        ways.append("no backup has the key")
    if settings.etcd_shared_ca_dir:
        ways.append(f"if a colleague has shared it since, {how_to_get_ca(settings)}")
    else:
        ways.append(f"if another copy of the workspace can sign, copy its folder {settings.generate_certs_dir} here")
    if not state.cluster.managed:
        ways.append("if another tool keeps the key, renew the certificates with that tool")
    return "; ".join((*ways, *new_ca_advice("only if the key is lost", state)))


def new_ca_advice(condition: str, state: ClusterState) -> Iterator[str]:
    """Yield how the cluster gets a new CA, if it can."""
    if not state.cluster.managed or any(map(is_deployed_by_role, state.members)):
        yield f"{condition}, replace the CA by hand: {MANUAL_ROTATION_URL}"
    elif state.phase == "live":
        unset = "remove etcd_ca from the inventory, and " if state.members[0].settings.etcd_ca == "cluster" else ""
        command = "`nornir-etcd certs rotate-ca --accept-new-ca`"
        if len(state.members) == 1:
            command = "`nornir-etcd certs rotate-ca --accept-new-ca --accept-downtime`"
        yield f"{condition}, {unset}give etcd a new CA with {command}"
