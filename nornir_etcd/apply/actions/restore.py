"""The actions for backups, restores and recoveries."""

import time
from collections.abc import Callable
from dataclasses import replace
from itertools import takewhile

from nornir.core.task import Result, Task

from nornir_etcd.apply.actions.deployment import start_member
from nornir_etcd.apply.actions.work import StepWork, carries_out
from nornir_etcd.apply.data import recovery, restore
from nornir_etcd.apply.data.apiserver_keys import add_keys
from nornir_etcd.apply.data.backup import save_backup
from nornir_etcd.apply.data.restore_ca import adopt_ca
from nornir_etcd.apply.data.restore_data import restore_snapshot
from nornir_etcd.apply.data.unpacked import UnpackedData
from nornir_etcd.apply.deployment.await_member import await_member
from nornir_etcd.apply.kubeadm_config import update_kubeadm_encryption
from nornir_etcd.apply.members.keep_urls import keep_urls
from nornir_etcd.etcd_client.route import use_own_files
from nornir_etcd.exceptions import CommandFailed, CommandMissing, StepFailed, one_line
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import cluster_state, initial_cluster
from nornir_etcd.observe.host import observe_host
from nornir_etcd.observe.snapshots import Digests
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.backup import BackupOptions
from nornir_etcd.plan.data.disks import Recovery
from nornir_etcd.plan.data.exchange import UnmovedHosts
from nornir_etcd.plan.data.prerequisites import Commands, Prerequisites
from nornir_etcd.plan.data.restoration import Restoration
from nornir_etcd.plan.data.saved_cas import SavedCas
from nornir_etcd.signers.replacement import replace_cas
from nornir_etcd.signers.store import store_of

LEADER_STOP_DELAY_SECONDS = 1.0
"""Seconds by which the leader stops after its followers. This only saves time: any order is safe.

A stopping leader hands over to a follower that is still connected. If that one is stopping too, the leader waits for
etcd's request timeout, 7 s by default (TransferLeadership in server/etcdserver/server.go).
"""
START_GAP_SECONDS = 0.5
"""Seconds between the starts of two members. This only saves time too.

A starting member opens its peer port, but serves it only after it has asked its peers for their hashes. Two members
that start together so wait for each other, for the same 7 s (InitialCheck in server/etcdserver/corrupt.go).
"""


def _commands(work: StepWork) -> Commands:
    return work.desired.get(Prerequisites, default=Prerequisites()).commands(work.member)


def _stagger_start(task: Task, work: StepWork) -> None:
    """Wait for `START_GAP_SECONDS` for each member that comes before the host's."""
    earlier = takewhile(lambda member: member.name != task.host.name, work.cluster.members)
    time.sleep(START_GAP_SECONDS * len(list(earlier)))


@carries_out(
    Action.SAVE_BACKUP,
    needs="a quorum answers, and the store can be written",
    proof="the database is complete by its own SHA-256, and the store has the whole backup",
    undo="none needed: nothing is changed on the hosts",
)
def _save_backup(task: Task, work: StepWork) -> Result:
    """Save a backup of the cluster."""
    accept = work.desired.get(BackupOptions, default=BackupOptions()).accept_new_line
    saved = save_backup(
        task,
        work.cluster,
        work.observation,
        hosts=work.hosts,
        tell=work.report_progress,
        accept_new_line=accept,
        compared=work.desired.find(Digests),
    )
    work.outcome.notes = saved.result.lines
    work.outcome.backup = saved.result.report
    return saved


@carries_out(
    Action.FETCH_BACKUP,
    needs="the store has the backup, and the private key is there if it is encrypted",
    proof="all files match their SHA-256, and the database matches its own",
    undo="none needed: the store is not changed, and the copy is removed at the end",
)
def _fetch_backup(work: StepWork) -> None:
    """Fetch a backup from the store, unless this run has already read it."""

    def begin(total: int) -> Callable[[int], None]:
        return lambda done: work.report_progress(done, total)

    if manifest := work.restoration.manifest:
        work.desired.get(UnpackedData).read_backup(work.cluster.members[0].settings, manifest, begin)


@carries_out(
    Action.RESTORE_CAS,
    needs="the controller's folder lacks the cluster's CA or its key, and a backup has them",
    proof="the CAs are read again",
    undo="move any former files back from the folder former-TIME in the controller's folder",
)
def _restore_cas(work: StepWork) -> None:
    """Put the cluster's CAs from a backup into the controller's folder."""
    store = store_of(work.cluster)
    note = replace_cas(store.directory, store.ca_files(work.desired.get(SavedCas).content))
    work.outcome.notes = (note,) if note else ()


@carries_out(
    Action.ADOPT_CA,
    needs="another tool has built the cluster, and all its hosts have a CA for etcd that the controller lacks",
    proof="the members accept the controller when the next steps are planned",
    undo="move the files back from the folder former-TIME in the controller's folder",
)
def _adopt_ca(task: Task, work: StepWork) -> Result:
    """Put the CA of the host's etcd and a client certificate into the controller's folder. No host is changed.

    The CA's key is copied only if the controller had that of the former CA.
    """
    stored = store_of(work.cluster).read()
    had_key = stored.ca.key is not None if stored.known else bool(work.restoration.cas)
    adopted = adopt_ca(task, work.cluster, work.member, copies_key=had_key)
    work.outcome.notes = tuple(filter(None, [adopted.result]))
    for host in work.hosts.values():
        use_own_files(host, work.cluster.member(host.name))
    return adopted


@carries_out(
    Action.RESTORE_DATA,
    needs="the host has the image and enough space",
    proof="etcd's tool has restored the snapshot into a new folder",
    undo="none needed: nothing uses the folder yet, and the next restore removes it",
)
def _restore_data(task: Task, work: StepWork) -> Result:
    """Restore the snapshot in a new folder, beside the present data."""
    members = initial_cluster(cluster_state(work.cluster, work.observation).members)
    database = work.desired.get(UnpackedData).database
    if database is None:
        raise StepFailed("the backup was not fetched", remedy="run the same command again")
    commands = _commands(work)
    return restore_snapshot(task, work.cluster, work.restoration, database, work.report_progress, members, commands)


@carries_out(
    Action.STOP_APISERVER,
    needs="the restored data is on every host",
    proof="no container of the API server runs",
    undo="move its manifest back, which is kept in the folder above",
)
def _stop_apiserver(task: Task, work: StepWork) -> Result:
    """Stop the host's API server."""
    return restore.stop_apiserver(task, cluster_state(work.cluster, work.observation))


@carries_out(
    Action.STOP_MEMBER,
    needs="the API servers on all hosts are stopped",
    proof="no etcd runs, and no process has the data open",
    undo="move its manifest or unit back, which is kept in the folder above",
)
def _stop_member(task: Task, work: StepWork) -> Result:
    """Stop the host's member. If the other deploy mode can start it too, that manifest or unit is archived."""
    # A host of an adopted cluster joins with a copy of another member's definition. That needs the same deploy mode.
    # A retirement keeps the definition too, and may be continued by a run that can no longer read it.
    is_needed = work.desired.find(UnmovedHosts) is not None or work.cluster.is_retiring
    keep_urls(task, work.member, always=work.member.paths.foreign and is_needed)
    state = cluster_state(work.cluster, work.observation)
    if state.leader == task.host.name and len(state.members) > 1:
        time.sleep(LEADER_STOP_DELAY_SECONDS)
    return restore.stop_member(task, work.member)


@carries_out(
    Action.REPLACE_DATA,
    needs="no member of the cluster runs or can start, and no process has the data open",
    proof="the restored data is in its place, and the old data beside it",
    undo="move the old data back; nothing is deleted",
)
def _replace_data(task: Task, work: StepWork) -> Result:
    """Put the restored data in place of the present data, which is kept beside it."""
    return restore.replace_data(task, work.member, work.restoration.token)


@carries_out(
    Action.START_RESTORED_MEMBER,
    needs="the restored data is in its place on every host",
    proof="a new etcd process runs, and the member answers a linearizable read",
    undo="stop all members and move the old data back, unless a client has written",
)
def _start_restored_member(task: Task, work: StepWork) -> Result:
    """Start a member on its restored data, and wait until it answers a linearizable read.

    A member that another tool has set up starts with its previous definition. Alarms of the previous cluster's members
    are disarmed.
    """
    cluster = work.cluster
    host = observe_host(task, work.cluster).result
    observation = replace(work.observation, hosts={**work.observation.hosts, host.host: host})
    member = MemberState.of(cluster.member(task.host.name), host)
    if work.desired.find(Recovery) is None:  # A recovery starts only one member.
        _stagger_start(task, work)
    if not member.paths.foreign or not member.host.has(member.paths.stopped):
        started = start_member(task, work._replace(observation=observation))
    else:
        started = task.run(task=restore.start_as_before, cluster=cluster)[0]
        # If an interrupted run has put the manifest back already, the kubelet starts no other container.
        restarted = started.changed or not member.deploy_mode.is_run_by_kubelet
        task.run(task=await_member, cluster=cluster, observation=observation, restarted=restarted)
    task.run(task=restore.disarm_alarms_of_former_members, cluster=cluster)
    return Result(task.host, changed=True, diff=started.diff)


@carries_out(
    Action.COMPARE_DATA,
    needs="the member answers",
    proof="revision and number of keys are those of the backup",
    undo="stop all members and move the old data back, unless a client has written",
)
def _compare_data(task: Task, work: StepWork) -> Result:
    """Check that the restored member has the backup's revision and number of keys."""
    return restore.compare_data(task, work.cluster, work.restoration)


@carries_out(
    Action.ADD_KEYS,
    needs="the API server is stopped, and the backup has keys that it lacks",
    proof="the files have all their former keys, and the new ones behind them",
    undo="remove the added keys from the end of these files, and restart the API server",
)
def _add_keys(task: Task, work: StepWork) -> Result:
    """Give the host's API server the backup's keys that decrypt the restored data, and those that check its tokens."""
    saved = work.desired.get(UnpackedData).apiserver_keys
    return add_keys(task, work.cluster, work.restoration.key_additions[task.host.name], saved)


@carries_out(
    Action.START_APISERVER,
    needs="every member has the data of the backup",
    proof="a new container runs, and reports that it is ready, if it can be asked",
    undo="none needed: the API server is as before",
)
def _start_apiserver(task: Task, work: StepWork) -> Result:
    """Start the host's API server again."""
    restoration = work.desired.find(Restoration)
    return restore.start_apiserver(task, work.cluster, has_losses=bool(restoration and restoration.losses))


@carries_out(
    Action.UPDATE_KUBEADM_KEYS,
    needs="the API servers use the EncryptionConfiguration that a restore has written",
    proof="the API server has accepted the ConfigMap; otherwise a note says what to set",
    undo="change encryption-provider-config in apiServer.extraArgs in the ConfigMap kubeadm-config",
)
def _update_kubeadm_keys(task: Task, work: StepWork) -> Result:
    """Name the API servers' EncryptionConfiguration in the ConfigMap kubeadm-config, so that upgrades keep its flag."""
    path = work.restoration.kubeadm_key_file
    try:
        return update_kubeadm_encryption(task, work.cluster, path)
    except (CommandFailed, CommandMissing, StepFailed) as error:  # It must not keep the restore from finishing.
        remedy = f"before `kubeadm upgrade`, set encryption-provider-config to {path} in its apiServer.extraArgs"
        work.outcome.notes = (f"the ConfigMap kubeadm-config was not updated ({one_line(error)}): {remedy}",)
        return Result(task.host)


@carries_out(
    Action.KEEP_FORMER_DATA,
    needs="the restore is complete",
    proof="the old data has a name that etcd ignores",
    undo="none needed: delete the old data when nobody needs it",
)
def _keep_former_data(task: Task, work: StepWork) -> Result:
    """Rename the data from before the restore to the name under which it is kept."""
    return restore.keep_former_data(task, work.cluster)


@carries_out(
    Action.REBUILD_DATA,
    needs="no member runs; the host has the image, and space for two copies",
    proof="a copy has all committed entries of the log, and etcd's tool has restored it into a new folder",
    undo="none needed: the data itself is only read",
)
def _rebuild_data(task: Task, work: StepWork) -> Result:
    """Restore data from a member's own disk, after the quorum was lost."""
    return recovery.rebuild_data(task, work.cluster, work.observation, _commands(work))


@carries_out(
    Action.WRITE_AGAIN,
    needs="the new cluster answers",
    proof="each write is in the new cluster, or its key has changed since",
    undo="none needed: a key that has changed since is left as it is",
)
def _write_again(task: Task, work: StepWork) -> Result:
    """Repeat the writes of a lost cluster that were not known to be committed, unless their keys have changed since."""
    written = recovery.write_lost_writes(task, work.cluster, work.observation)
    work.outcome.notes = tuple(written.result)
    return written


@carries_out(
    Action.SETTLE_DATA,
    needs="an unfinished restore or recovery has started its members",
    proof="the data that it has replaced has a name that etcd ignores",
    undo="none needed: nothing is deleted",
)
def _settle_data(task: Task, work: StepWork) -> Result:
    """Keep the data of an unfinished restore or recovery as the data to which the next one would be rolled back."""
    return restore.settle_data(task, work.member)


@carries_out(
    Action.RETURN_DATA,
    needs="no client has written to the restored data, and nothing uses it or can start on it",
    proof="the old data is in its place",
    undo="restore again",
)
def _return_data(task: Task, work: StepWork) -> Result:
    """Put the data from before a restore or recovery back in its place."""
    return restore.return_data(task, work.member)


@carries_out(
    Action.PUT_BACK,
    needs="every host has its old data",
    proof="manifests and units are those from before the restore",
    undo="run the same command again",
)
def _put_back(task: Task, work: StepWork) -> Result:
    """Start the member and the API server that a restore or recovery has stopped, as they were."""
    _stagger_start(task, work)
    return restore.put_back(task, work.cluster)
