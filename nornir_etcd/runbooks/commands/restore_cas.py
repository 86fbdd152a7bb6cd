"""Finds out before a restore where the CA of the cluster's clients is, so that they can connect afterwards."""

from collections.abc import Sequence

from nornir_etcd.apply.data.unpacked import UnpackedData
from nornir_etcd.engine.situation import Situation
from nornir_etcd.model.backup_manifest import Ca
from nornir_etcd.model.fault import Fault
from nornir_etcd.pki.store_content import Pair, StoreContent
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.data.restore_ca import has_no_certificates, lacks_signing_key
from nornir_etcd.plan.data.saved_cas import cas_in_file, may_take_keys, names_by_key, used_cas
from nornir_etcd.runbooks.commands.key_search import KeySearch
from nornir_etcd.util.escape import printable

_LOCKED_OUT = "so all clients of etcd would be locked out until they have new certificates"


def with_cas(situation: Situation, restoration: Restoration, search: KeySearch) -> Restoration:
    """Return the restoration with the CAs that the controller gets, or with why the cluster would get another CA."""
    state = situation.state
    if not state.cluster.has_mutual_tls:
        return restoration
    if not state.cluster.managed:
        return _for_adopted_hosts(situation, restoration, search)
    if has_no_certificates(state):
        return _for_empty_hosts(situation, restoration, search)
    return _for_hosts_with_ca(situation, restoration, search)


def _for_adopted_hosts(situation: Situation, restoration: Restoration, search: KeySearch) -> Restoration:
    """Give a controller without CAs those of the backup's time. If the hosts have others now, `ca_step` takes these."""
    manifest = restoration.manifest or search.reference
    if situation.content.known or not may_take_keys(situation.state) or manifest is None:
        return restoration
    used = search.used_cas(manifest) or used_cas(situation.state)
    return _taking(situation, restoration, search, situation.content, used) or restoration


def _for_hosts_with_ca(situation: Situation, restoration: Restoration, search: KeySearch) -> Restoration:
    """Find the keys of the hosts' CA, which stays, whichever CA the backup was saved under."""
    folder = situation.content
    if lacks_signing_key(situation.state, folder):
        taken = _taking(situation, restoration, search, folder, used_cas(situation.state))
        return taken or _warning(restoration, *search.problems[:1])
    manifest = restoration.manifest
    before = manifest.cas if manifest and manifest.cluster == situation.cluster.name else ()
    if before and before[0].key_id not in names_by_key(folder):
        change = f"etcd keeps its present CA, but {restoration.name} was saved under {_name(before[0])}"
        return _warning(restoration, f"{change}: clients from that time need new certificates")
    return restoration


def _for_empty_hosts(situation: Situation, restoration: Restoration, search: KeySearch) -> Restoration:
    """Find the CA for hosts that have none. Only the backups show which one the clients trust."""
    folder = situation.content
    if (reference := search.reference) is None:
        # A new copy of another cluster is meant to have its own CA.
        may_have_clients = restoration.manifest is None and not folder.known
        lack = f"the snapshot has no CA, and neither has {folder.directory}, {_LOCKED_OUT}"
        return _warning(restoration, lack) if may_have_clients else restoration
    used = search.used_cas(reference)
    latest = search.latest_cas() or used
    if folder.known and (not latest or latest[0].key_id in names_by_key(folder)):
        if folder.ca.key is not None:
            return restoration
        taken = _taking(situation, restoration, search, folder, cas_in_file(folder.ca.certificate or b""))
        return taken or _warning(restoration, *search.problems[:1])
    return _from_backups(situation, restoration, search, used, latest)


def _from_backups(
    situation: Situation, restoration: Restoration, search: KeySearch, used: Sequence[Ca], latest: Sequence[Ca]
) -> Restoration:
    """Find the CAs for a controller whose folder is empty, or behind the cluster, or has a CA of its own.

    `used` are the CAs at the time of the backup, and `latest` those of the lineage's end.
    """
    folder = situation.content
    taken = _taking(situation, restoration, search, StoreContent(folder.directory, Pair(), {}, Pair()), used or latest)
    if taken is None:
        warnings = tuple(warning for warning in restoration.key_warnings if warning not in search.problems)
        return restoration._replace(new_ca=_new_ca(folder, latest, search.problems), key_warnings=warnings)
    if not latest and taken.cas_from != restoration.name:
        return _warning(taken, f"{restoration.name} does not record its CA, so etcd gets that of {taken.cas_from}")
    if latest and latest[0] not in {ca for pem in taken.cas for ca in cas_in_file(pem)}:
        change = f"etcd gets the CA of {taken.cas_from}, because the key of {_name(latest[0])}, its last, was not found"
        return taken._replace(new_ca=Fault(f"{change}, {_LOCKED_OUT}", _copy_remedy(folder)))
    return taken


def _taking(
    situation: Situation, restoration: Restoration, search: KeySearch, present: StoreContent, used: Sequence[Ca]
) -> Restoration | None:
    """Return the restoration with the CAs from a backup; None if none has them, or they would displace another CA."""
    saved = search.find_cas(present, used)
    if saved is None or names_by_key(situation.content).keys() - names_by_key(saved.content).keys():
        return None
    situation.desired.get(UnpackedData).cas = saved
    return restoration._replace(cas=tuple(saved.content.known), cas_from=saved.source)


def _new_ca(folder: StoreContent, used: Sequence[Ca], problems: Sequence[str]) -> Fault:
    ca = _name(used[0]) if used else "the cluster's CA"
    if folder.known:
        remedy = f"to get the former CA from the backups, move {folder.directory} aside"
        return Fault(f"{folder.directory} does not have {ca}, which the cluster used, {_LOCKED_OUT}", remedy)
    remedy = _copy_remedy(folder)
    if problems:
        return Fault(f"the key of {ca} was not found, {_LOCKED_OUT}; {problems[0]}", f"or else {remedy}")
    return Fault(f"no backup has the key of {ca}, {_LOCKED_OUT}", remedy)


def _copy_remedy(folder: StoreContent) -> str:
    return f"copy {folder.directory} from a workspace that has the key"


def _name(ca: Ca) -> str:
    return f"the CA '{printable(ca.subject)}'"


def _warning(restoration: Restoration, *warnings: str) -> Restoration:
    return restoration._replace(key_warnings=tuple(dict.fromkeys((*restoration.key_warnings, *warnings))))
