"""Plans to bring the CAs from a team's shared file into the controller's folder, or the other way.

The side with the newer CAs wins. If the two do not agree, the hosts decide: a side that is behind them never wins.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.certificate import describe
from nornir_etcd.pki.shared_cas import SharedFile
from nornir_etcd.pki.store_content import StoreContent
from nornir_etcd.pki.trust import creation_order
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.certificates.installed import with_installed
from nornir_etcd.plan.desired import DesiredState
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.unknown import Maybe, Unknown

_CHANGE_CAS = {
    Action.MAKE_CA,
    Action.MAKE_ETCD_CA,
    Action.ADD_CA,
    Action.SWITCH_SIGNER,
    Action.RETIRE_CA,
    Action.RENEW_CA,
}
_PHASES = ("trust-both", "new-leaves", "settled")
"""The phases in the order in which they follow a new CA."""


@dataclass(frozen=True)
class Sharing:
    """The input of a command in a workspace that shares its CAs.

    Attributes:
        path: the shared file.
        file: its content; None if it does not exist yet.
        recipients: the public keys that are to read it.
        own: the controller's CAs, completed with those of the hosts.
        keys: the file's private keys, by the name of their CA; unknown if this machine cannot decrypt them.
        skipped: a note for each line of the public keys' file that cannot be used.
    """

    path: Path
    file: SharedFile | None
    recipients: tuple[str, ...]
    own: StoreContent
    keys: Maybe[Mapping[str, bytes]] = field(repr=False)
    skipped: tuple[str, ...] = ()


def import_first(
    decides: Callable[[DesiredState, ClusterState, StoreContent], Plan],
    desired: DesiredState,
    state: ClusterState,
    store: StoreContent,
) -> Plan:
    """Plan to take the shared CAs if they are newer than the controller's. Otherwise, plan with `decides`."""
    sharing = desired.find(Sharing)
    if sharing is None or not _is_file_ahead(sharing, state, desired.now):
        return decides(desired, state, store)
    if isinstance(sharing.keys, Unknown):
        planned = decides(desired, state, store)
        return planned._replace(notes=(*planned.notes, sharing.keys.reason))
    step = Step("", Action.IMPORT_CAS, f"{sharing.path} has CAs or keys that {store.directory} lacks")
    return Plan(((step,),), notes=("the certificates are planned after that",), again=True)


def with_export(planned: Plan, desired: DesiredState, state: ClusterState) -> Plan:
    """Add a step that writes the shared file, if it is outdated or the plan changes a CA."""
    sharing = desired.find(Sharing)
    if sharing is None or sharing.own.is_borrowed or _is_file_ahead(sharing, state, desired.now):
        return planned
    changing = [index for index, wave in enumerate(planned.waves) if any(step.action in _CHANGE_CAS for step in wave)]
    reason = "the CAs change" if changing else _export_reason(sharing)
    if not reason:
        return planned
    step = Step("", Action.EXPORT_CAS, f"{sharing.path}: {reason}")
    position = max(changing, default=-1) + 1
    waves = (*planned.waves[:position], (step,), *planned.waves[position:])
    horizon = None if planned.horizon is None else planned.horizon + (position <= planned.horizon)
    return planned._replace(waves=waves, horizon=horizon)


def _export_reason(sharing: Sharing) -> str:
    """Return why the file needs the controller's CAs, which are not older; empty if it does not."""
    file = sharing.file
    own = sharing.own
    if not _with_keys(own):
        return ""
    if file is None:
        return "it is missing"
    if _cas(file.content(sharing.path)) != _cas(own) or _with_keys(own) - set(file.with_keys):
        return f"{own.directory} has newer CAs or keys"
    return "the public keys in backup.pub have changed" if set(file.recipients) != set(sharing.recipients) else ""


def _is_file_ahead(sharing: Sharing, state: ClusterState, now: datetime) -> bool:
    """Whether the shared file has something that the controller needs: newer CAs, or more of their keys."""
    if sharing.file is None:
        return False
    own = sharing.own
    shared = sharing.file.content(sharing.path)
    if with_installed(shared, state.members, now).outdated:
        return False
    if own.is_borrowed or not own.ca.certificate:
        return True
    if _cas(shared) == _cas(own):
        return bool(set(sharing.file.with_keys) - _with_keys(own))
    return _newness(shared) > _newness(own)


def _cas(store: StoreContent) -> object:
    """Return what two copies have in common if they sign and trust alike."""
    return store.trust, store.trusted_with_issuers


def _with_keys(store: StoreContent) -> set[str]:
    return {name for name, pair in store.authorities.items() if pair.certificate and pair.key}


def _newness(store: StoreContent) -> tuple[tuple[bool, str], int, datetime]:
    """Return a key that grows with each step of a rotation, and when an expired CA is signed again."""
    trust = store.trust
    return (
        creation_order(trust.trusted[-1]),
        _PHASES.index(trust.phase),
        describe(store.ca.certificate or b"").not_after,
    )
