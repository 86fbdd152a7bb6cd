"""Keeps track of the backup that ends a CA rotation.

Until it is saved, the rotation is unfinished. Otherwise, repeating the command after a failed backup would replace the
CA once more, with confirmations that only held for the last one.
"""

from contextlib import suppress
from dataclasses import replace

from nornir_etcd.apply.data.host_files import saves_ca_keys
from nornir_etcd.engine.key_advice import read_backups_with_keys
from nornir_etcd.engine.situation import ClusterProgress, Situation
from nornir_etcd.model.backup_keys import has_ca_key
from nornir_etcd.model.backup_manifest import NO_KEY
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.saved_cas import used_cas
from nornir_etcd.report.model import StepStatus
from nornir_etcd.signers.store import store_of

_PROBLEM = "the CA was replaced, but no backup was saved with its new key"
_REMEDY = "then run `nornir-etcd backup create`"


def is_backup_due(situation: Situation) -> bool:
    """Return whether the last rotation has saved no backup, and no other command has saved one for it since."""
    cluster = situation.cluster
    if not situation.content.awaits_backup or not saves_ca_keys(cluster.members[0].settings):
        return False
    manifests = read_backups_with_keys(situation) or ()
    cas = used_cas(situation.state)
    return not any(cas and manifest.cas == cas and has_ca_key(manifest, cas[0]) for manifest in manifests)


def conclude_backup(progress: ClusterProgress) -> ClusterProgress:
    """Record that the backup has the new key, or fail with a line that says that it does not."""
    applied = progress.applied
    for index, step in enumerate(applied.steps):
        if step.action != Action.SAVE_BACKUP:
            continue
        error = step.error if step.status is StepStatus.FAILED else ""
        if applied.backup and NO_KEY in applied.backup.lacks:
            error = "there is no key to encrypt it for; run `nornir-etcd init . --yes`, which creates one"
        if error:
            failure = {"status": StepStatus.FAILED, "error": f"{_PROBLEM}: {error}; {_REMEDY}"}
            applied.steps[index] = step.model_copy(update=failure)
        elif step.status is StepStatus.DONE:
            with suppress(OSError):  # The next run finds the backup in the store.
                store_of(progress.situation.cluster).end_rotation()
    refusals = (
        replace(refusal, problem=f"{_PROBLEM}: {refusal.problem}").with_remedy(_REMEDY)
        if refusal.code == "backup.store"
        else refusal
        for refusal in progress.plan.refusals
    )
    return replace(progress, plan=progress.plan._replace(refusals=tuple(refusals)))
