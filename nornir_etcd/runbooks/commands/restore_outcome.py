"""Reports what a restore would discard, or has discarded.

The lost writes are counted after the restore, from the old data that the hosts keep. So the count includes the last
write before the members stopped, and adds nothing to the downtime.
"""

import re
from contextlib import suppress
from dataclasses import replace

from nornir_etcd.apply.data.lineage import read_key_sample
from nornir_etcd.engine.situation import ClusterProgress, Situation
from nornir_etcd.etcd_client.route import etcd_client
from nornir_etcd.exceptions import NornirEtcdError
from nornir_etcd.model.backup_manifest import BackupManifest
from nornir_etcd.model.ids import hexadecimal
from nornir_etcd.model.later_writes import REPLACED_SINCE
from nornir_etcd.model.lineage import BackupHistory, samples_contradict
from nornir_etcd.observe.old_data import read_old_data
from nornir_etcd.observe.parallel import run_on_hosts
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.data.restore_notes import loss_note, notes_afterwards, only_retired_data, retired_writes_note
from nornir_etcd.report.model import StepStatus
from nornir_etcd.unknown import Maybe


def history_unless_reset(situation: Situation, backup: BackupManifest, history: BackupHistory) -> Maybe[BackupHistory]:
    """Return the history, unless the cluster's keys show a reset that has kept its ID, as another tool may make one."""
    state = situation.state
    member = next(iter(state.on(state.healthy)), None)
    if member is None or backup.line is None or hexadecimal(state.cluster_id) != backup.cluster_id:
        return history
    with suppress(NornirEtcdError):  # A restore does not need the right to read keys.
        client = etcd_client(situation.nr.inventory.hosts[member.name], situation.nr.config, member)
        sample = read_key_sample(client, revision=0, timeout=member.settings.etcd_timeout)
        if samples_contradict(backup.line.sample, backup.revision, sample):
            return REPLACED_SINCE
    return history


def with_restore_outcome(progress: ClusterProgress) -> ClusterProgress:
    """Return the progress with the notes that fit its outcome: a forecast in a dry run, or the result of a restore."""
    situation = progress.situation
    planned = progress.plan
    if situation.run.dry_run:  # A dry run asks no question, so it shows the question's text as a note.
        confirmations = situation.run.options.confirmations
        refused = [confirmations.refusal(consent) for consent in planned.consents if consent.kind in {"loss", "new-ca"}]
        texts = [consent.text for consent in planned.consents if consent.kind == "restore"]
        texts += [f"the restore would be refused: {refusal.remedy}" for refusal in refused if refusal]
        return replace(progress, notes=(*progress.notes, *texts))
    last_steps = [step for step in progress.applied.steps if step.action == Action.KEEP_FORMER_DATA]
    is_finished = {step.status for step in last_steps} == {StepStatus.DONE}
    restoration = situation.desired.find(Restoration)
    before = progress.first_state
    if not is_finished or restoration is None or before is None:
        return progress
    # The diff of a step has the new path of each folder that it has moved: see restore.sh.
    folders = {step.host: path for step in last_steps for path in re.findall(r"(?m)^\+ (/.+)$", step.diff)}
    retired = only_retired_data(before)
    folders = retired or folders
    old = {}
    if restoration.manifest is not None:
        after = restoration.manifest.revision
        old = run_on_hosts(
            situation.nr, read_old_data, hosts=folders, cluster=situation.cluster, folders=folders, after=after
        )
    later_writes = retired_writes_note if retired else loss_note
    notes = (later_writes(before, restoration, old), *notes_afterwards(situation.desired, before, restoration))
    return replace(progress, plan=planned._replace(notes=notes))
