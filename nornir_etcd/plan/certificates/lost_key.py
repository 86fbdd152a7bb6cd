"""Plans the way to a new CA if the key of the present one is lost.

A rotation needs no signature of the former CA: members keep their certificates until the new CA signs, and the
controller connects with a host's certificate until then. So this module only gives the controller's folder the CAs
that the hosts trust, and adds the new one. `ca_rotation` continues from there.

Nothing shows whether a key is lost, or only missing from this copy of the workspace. So the operator must confirm it.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from nornir_etcd.model.state import ClusterState
from nornir_etcd.pki.certificate import describe
from nornir_etcd.pki.store_content import Pair, StoreContent
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.certificates.ca_rotation import incomplete_phase_refusals
from nornir_etcd.plan.certificates.choice import describe_next_ca
from nornir_etcd.plan.certificates.installed import hosts_cas_with_keys
from nornir_etcd.plan.certificates.sharing import Sharing
from nornir_etcd.plan.step import Plan, Step
from nornir_etcd.unknown import Unknown


class LostKey(NamedTuple):
    """The input of a rotation that begins without the key of the present CA.

    Attributes:
        cas: the CAs that the hosts trust, with the keys that are at hand, such as that of the cluster's CA.
        is_fetched: whether the controller's folder has yet to get them.
        notes: what the operator should know before the CA is replaced.
    """

    cas: StoreContent
    is_fetched: bool
    notes: tuple[str, ...]


def find_lost_key(
    state: ClusterState, store: StoreContent, stored: StoreContent, sharing: Sharing | None, ways: Iterable[str]
) -> LostKey:
    """Return what is left to begin a rotation from.

    Args:
        state: the cluster's state.
        store: the controller's CAs, completed with those of the hosts.
        stored: the controller's folder as it is.
        sharing: the team's shared file, if the workspace has that setting.
        ways: how to get the key from each place that still has it.
    """
    notes = [f"the key may not be lost: {way}" for way in ways]
    if sharing and sharing.file and isinstance(sharing.keys, Unknown):
        notes.append(f"{sharing.path} is written again without its present keys, which only Git's history then has")
    if not store.is_borrowed:
        return LostKey(store, is_fetched=False, notes=tuple(notes))
    cas = hosts_cas_with_keys(store, state.members, [*_shared_cas(sharing), stored])
    return LostKey(cas, is_fetched=True, notes=tuple(notes))


def _shared_cas(sharing: Sharing | None) -> Iterator[StoreContent]:
    """Yield the CAs of the shared file with their keys, if this machine can decrypt these."""
    if sharing and sharing.file and not isinstance(sharing.keys, Unknown):
        shared = sharing.file.content(sharing.path)
        cas = {name: Pair(pair.certificate, sharing.keys.get(name)) for name, pair in shared.authorities.items()}
        yield shared._replace(ca=cas.pop(shared.trust.signer), other_authorities=cas)


def plan_new_ca(lost: LostKey, state: ClusterState) -> Plan:
    """Plan the first phase of a rotation without the key of the present CA."""
    if refusals := incomplete_phase_refusals(state):
        return Plan(refusals=tuple(refusals))
    store = lost.cas
    fetch = Step("", Action.FETCH_CAS, f"{store.directory} gets the certificates of the CAs that the hosts trust")
    if not store.lacks_newest_key:  # The folder has the key, and was only behind the hosts' phase.
        return Plan(((fetch,),), notes=("the rotation is planned after that",), again=True)
    lost_ca = describe(store.split_ca(store.trust.trusted[-1])[0]).subject
    new_ca = describe_next_ca(state.members[0].settings, store)
    add = Step("", Action.ADD_CA, f"phase 1 of 3: make {new_ca}, and trust it beside '{lost_ca}', whose key is lost")
    later = "next, every host gets both CAs and the members restart in turn; phases 2 and 3 are planned after that"
    waves = ((fetch,), (add,)) if lost.is_fetched else ((add,),)
    return Plan(waves, notes=(later,), again=True).noting([add], lost.notes)
