"""Finds out before a restore which keys and CAs the backup has, and which of them the cluster lacks."""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from nornir_etcd.apply.data.apiserver_keys import check_script, read_key_files
from nornir_etcd.apply.data.keyring import find_identities, locked_text
from nornir_etcd.apply.data.unpacked import UnpackedData
from nornir_etcd.apply.deployment.writable import unwritable_refusals
from nornir_etcd.backups.catalogue import read_test_restore_result
from nornir_etcd.backups.encrypted_values import count_encryption
from nornir_etcd.backups.store import backup_store
from nornir_etcd.engine.progress import progress_callback
from nornir_etcd.engine.situation import Situation
from nornir_etcd.etcd.encryption_counts import EncryptionCount
from nornir_etcd.exceptions import BackupError, one_line
from nornir_etcd.model.key_files import KeyFiles, saved_keys
from nornir_etcd.model.later_writes import REPLACED_SINCE
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.pki.store_content import CA_CERTIFICATES
from nornir_etcd.plan.data.progress import is_continued
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.data.restore_apiservers import with_key_plan
from nornir_etcd.plan.data.restore_ca import has_no_certificates, hosts_with_other_ca, lacks_signing_key
from nornir_etcd.plan.data.restore_notes import is_continuing
from nornir_etcd.runbooks.commands.key_search import KeySearch
from nornir_etcd.runbooks.commands.restore_cas import with_cas
from nornir_etcd.unknown import Unknown

_NO_CA = Unknown("the controller lacked the cluster's CA")


def with_keys(situation: Situation, restoration: Restoration) -> Restoration:
    """Return the restoration with the backup's CAs, the keys that API servers get, and what remains missing.

    Raises:
        BackupError: the plan depends on the files in the backup, which cannot be read. An unfinished restore continues.
        StepFailed: the run was interrupted.
    """
    state = situation.state
    is_confirmed = is_continued(state, restoration.token)
    hosts = [
        member.name
        for member in state.members
        if member.host.error is None and (member.host.apiserver or member.host.has(member.paths.apiserver_stopped))
    ]
    manifest = restoration.manifest
    # An earlier release's manifest does not name the CA, which the hosts are about to get.
    is_unnamed = manifest is not None and manifest.ca_keys is None and has_no_certificates(state)
    needs_cas = lacks_signing_key(state, situation.content) or is_unnamed
    needs_files = bool(hosts or needs_cas) and state.cluster.has_mutual_tls
    if restoration.controller_refusal:  # The backup cannot be read. If a host lacks its data, the plan is refused.
        return restoration._replace(uncounted=restoration.controller_refusal.reason if hosts else "")
    if is_confirmed and not needs_files:  # etcd may be down until the restore continues.
        return restoration
    data = situation.desired.get(UnpackedData)
    counts: tuple[EncryptionCount, ...] = ()
    identities = find_identities(situation.nr, situation.cluster, manifest) if manifest and needs_files else []
    if isinstance(identities, Unknown):  # A lost key must not cost more than a backup without these files.
        restoration = restoration._replace(key_warnings=(f"{restoration.name}: {locked_text(identities)}",))
        identities = []
    try:
        counts = _read_data(situation, restoration, identities, needs_files=needs_files)
    except (BackupError, OSError) as error:
        if needs_files and not is_confirmed and data.database is None:
            raise
        restoration = restoration._replace(uncounted=one_line(error))
    search = KeySearch(situation, manifest)
    restoration = with_cas(situation, restoration, search)
    saved_cas = [pem for name, pem in data.files.controller.items() if name.endswith(CA_CERTIFICATES)]
    # A cluster that was built again may have the old one's ID, and its keys cannot be compared without its CA.
    if hosts_with_other_ca(state, known_cas := situation.content.known or restoration.cas or saved_cas):
        restoration = restoration._replace(history=REPLACED_SINCE if known_cas else _NO_CA)
    answers = run_on_hosts(situation.nr, read_key_files, hosts=hosts, cluster=situation.cluster)
    files = {host: answer for host, answer in answers.items() if isinstance(answer, KeyFiles)}
    saved = saved_keys(data.files.hosts, state.members[0].paths)
    planned = with_key_plan(restoration, state, counts, saved, files)
    may_lack_keys = planned.losses != restoration.losses or not is_continuing(state, restoration)
    if files and saved.config is None and may_lack_keys and (other := search.find_apiserver_keys()):
        source, saved = other
        warning = f"{restoration.name} lacks the API servers' keys, so those of backup {source.backup.id} are used"
        restoration = restoration._replace(key_warnings=(*restoration.key_warnings, warning))
        planned = with_key_plan(restoration, state, counts, saved, files)
    data.apiserver_keys = saved
    restoration = planned
    scripts = {host: check_script(files[host], added, saved) for host, added in restoration.key_additions.items()}
    return restoration._replace(key_refusals=tuple(unwritable_refusals(situation.nr, scripts)))


def _read_data(
    situation: Situation, restoration: Restoration, identities: Sequence[Any], *, needs_files: bool
) -> tuple[EncryptionCount, ...]:
    """Return how the values are encrypted, as the backup's test restore has counted, or else by reading all data.

    With `needs_files`, the backup is unpacked in either case. The restore uses this copy too.
    """
    cluster = situation.cluster
    settings = cluster.members[0].settings
    begin = partial(progress_callback, situation.announce, cluster.name, interrupted=situation.run.interrupted)
    data = situation.desired.get(UnpackedData)
    counts = None
    if manifest := restoration.manifest:
        with suppress(BackupError):
            restore_result = read_test_restore_result(backup_store(settings), manifest.backup)
            counts = restore_result.encryption if restore_result else None
        if needs_files or counts is None:
            data.read_backup(settings, manifest, begin, identities)
    if counts is None and data.database:
        return count_encryption(data.database.snapshot, begin(restoration.size))
    return counts or ()
