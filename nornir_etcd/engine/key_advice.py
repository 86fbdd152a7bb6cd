"""Looks for the key of etcd's CA, if a refusal or a finding needs it and this copy of the workspace lacks it."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from nornir_etcd.checks.certificates.served import RENEW
from nornir_etcd.engine.backup_ages import start_reading_backups
from nornir_etcd.engine.situation import Situation
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.model.backup_keys import has_ca_key
from nornir_etcd.model.backup_manifest import BackupManifest, Ca
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.lineage import NewestBackups
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.pki.shared_cas import load_shared_file
from nornir_etcd.plan.certificates.installed import MOVE_ASIDE
from nornir_etcd.plan.data.saved_cas import may_take_keys, names_by_key
from nornir_etcd.plan.key_sources import (
    MISSING_KEY_CODES,
    KeySources,
    ca_without_key,
    key_on_hosts,
    key_remedy,
    new_ca_advice,
)
from nornir_etcd.report.model import Finding
from nornir_etcd.signers.store import shared_path, store_of
from nornir_etcd.unknown import Unknown
from nornir_etcd.util import textfile

_CONTINUE = "run `nornir-etcd certs rotate-ca`, which continues to the new CA"


def read_key_sources(situation: Situation) -> KeySources:
    """Return the places that have the key which the controller lacks. Nothing is decrypted for that."""
    ca = ca_without_key(situation.state, situation.content)
    if ca is None:
        return KeySources()
    cluster = situation.cluster
    stored = store_of(cluster).read()
    name = names_by_key(stored).get(ca.key_id)
    manifests = read_backups_with_keys(situation)
    usable = (manifests or ()) if may_take_keys(situation.state) else ()
    return KeySources(
        ca,
        is_in_folder=name is not None and stored.authorities[name].key is not None,
        shared=_shared_file_with_key(cluster, ca),
        on_host=key_on_hosts(ca, situation.state),
        backup=next((manifest for manifest in usable if has_ca_key(manifest, ca)), None),
        has_read_backups=manifests is not None,
    )


def read_backups_with_keys(situation: Situation) -> tuple[BackupManifest, ...] | None:
    """Return the newest backups that have the key of a CA; None if the store cannot be searched."""
    backups = situation.backups
    if backups is None or (isinstance(backups, NewestBackups) and backups.with_keys is None):
        backups = start_reading_backups(situation.cluster, situation.run.stores, finds_keys=True)()
    if not isinstance(backups, NewestBackups) or isinstance(backups.with_keys, Unknown):
        return None
    return backups.with_keys or ()


def _shared_file_with_key(cluster: Cluster, ca: Ca) -> Path | None:
    if path := shared_path(cluster):
        with suppress(NornirEtcdError):  # The commands that need the file report that it is damaged.
            file = load_shared_file(textfile.read(path), path)
            if names_by_key(file.content(path)).get(ca.key_id) in file.with_keys:
                return path
    return None


def _remedy(situation: Situation) -> str:
    """Return how the controller can sign again; empty if it has the key, or the usual advice holds."""
    state = situation.state
    if situation.content.awaits_new_ca:
        return _CONTINUE
    sources = read_key_sources(situation)
    # In another tool's cluster, that tool renews the certificates with the key on the hosts.
    may_be_on_host = sources.on_host or any(member.host.error for member in state.members)
    if sources.ca is None or (not state.cluster.managed and may_be_on_host):
        return ""
    remedy = key_remedy(sources, state)
    return f"{remedy}; {MOVE_ASIDE}" if situation.content.outdated else remedy


def refusal_with_key_advice(refusal: Refusal, situation: Situation) -> Refusal:
    """Return a refusal for a missing key with the places that have the key, and the way to a new CA."""
    if refusal.code not in MISSING_KEY_CODES:
        return refusal
    return replace(refusal, remedy=_remedy(situation) or refusal.remedy)


def findings_with_key_advice(findings: Sequence[Finding], situation: Situation) -> list[Finding]:
    """Return the findings with that same advice, if their own cannot be followed without the key."""
    remedy = _remedy(situation) if any(map(_needs_key, findings)) else ""
    if not remedy:
        return list(findings)

    def advised(finding: Finding) -> Finding:
        text = f"this copy of the workspace cannot sign: {remedy}"
        if finding.code == "backup.keys" and not situation.content.awaits_new_ca:
            text = "; ".join((finding.remedy, *new_ca_advice("only if the key is lost", situation.state)))
        return finding.model_copy(update={"remedy": text})

    return [advised(finding) if _needs_key(finding) else finding for finding in findings]


def _needs_key(finding: Finding) -> bool:
    return finding.remedy == RENEW or (bool(finding.remedy) and finding.code in {"ca.outdated", "backup.keys"})
