"""The function that carries out each action, with what it needs, what proves it and what undoes it.

Functions for steps on the controller get the step's `Work`, the others also a task: on the step's own host, or on
the host of a voter if the step changes the membership.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime, timezone
from typing import Any, NamedTuple, TypeVar

from nornir.core.inventory import Host
from nornir.core.task import Result, Task

from nornir_etcd.apply.apiserver.configure import place_apiserver_files, replace_etcd_servers, write_apiserver_manifest
from nornir_etcd.apply.apiserver.end import restarting
from nornir_etcd.apply.certificates import issue
from nornir_etcd.apply.certificates.existing import place_renewed, renew_existing
from nornir_etcd.apply.certificates.place import place_files
from nornir_etcd.apply.data import maintenance, recovery, restore
from nornir_etcd.apply.data.backup import save_backup
from nornir_etcd.apply.data.restore_data import fetch_backup, restore_cas, restore_snapshot
from nornir_etcd.apply.deployment.await_member import await_learner, await_member, await_restart, pull_image
from nornir_etcd.apply.deployment.move import move_back, move_member
from nornir_etcd.apply.deployment.take_out import put_manifest_back
from nornir_etcd.apply.deployment.write import roll_back_member, write_manifest
from nornir_etcd.apply.kubeadm_config import update_kubeadm_config, update_kubeadm_servers
from nornir_etcd.apply.members import change
from nornir_etcd.apply.members.clear import clear_member
from nornir_etcd.apply.members.keep_urls import keep_listed_urls, keep_urls
from nornir_etcd.apply.members.leader import make_leader, move_leader
from nornir_etcd.apply.upgrade.member import await_version, enable_downgrade, upgrade_member
from nornir_etcd.exceptions import StepFailed
from nornir_etcd.model.cluster import Cluster
from nornir_etcd.model.manifest import FirstStart
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.observation import ClusterObservation
from nornir_etcd.model.own_urls import peer_urls_in
from nornir_etcd.model.state import cluster_state, initial_cluster, joining_start, live_list
from nornir_etcd.observe.host import observe_host
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.space import nospace_alarms
from nornir_etcd.plan.desired import Desired, Restoration
from nornir_etcd.plan.step import Step
from nornir_etcd.rehearsal.upgrade import rehearse_upgrade
from nornir_etcd.signers.store import store_of

_Function = TypeVar("_Function", bound=Callable[..., Any])

FUNCTIONS: dict[Action, Callable[..., Any]] = {}
"""The function for each action."""
CONDITIONS: dict[Action, dict[str, str]] = {}
"""The precondition, proof and undo of each action, by the fields of `StepReport`."""


class Work(NamedTuple):
    """The input of a step."""

    step: Step
    desired: Desired
    observation: ClusterObservation  # known state of hosts and members
    hosts: Mapping[str, Host]  # the hosts of the cluster that this run may read
    purge: bool  # delete data directories instead of renaming them
    tell: Callable[[int, int], None]  # reports transferred bytes and their total

    @property
    def cluster(self) -> Cluster:
        """The expected cluster."""
        return self.desired.cluster

    @property
    def manifest(self) -> str:
        """The text that the plan has shown for the member."""
        return self.desired.manifests[self.step.host]

    @property
    def peer_urls(self) -> str:
        """The peer URLs in that text, separated by commas. etcd joins only if the member list has exactly these."""
        return ",".join(peer_urls_in(self.manifest, self.cluster.member(self.step.host)))

    @property
    def restoration(self) -> Restoration:
        """The data to restore, for steps that need it."""
        if self.desired.restoration is None:
            raise StepFailed("the restore", expected="a backup", found="none")
        return self.desired.restoration


def carries_out(*actions: Action, needs: str, proof: str, undo: str) -> Callable[[_Function], _Function]:
    """Register a function for these actions, with the texts that reports show about them."""

    def register(function: _Function) -> _Function:
        FUNCTIONS.update(dict.fromkeys(actions, function))
        CONDITIONS.update({action: {"precondition": needs, "proof": proof, "undo": undo} for action in actions})
        return function

    return register


@carries_out(
    Action.MAKE_CA,
    Action.MAKE_ETCD_CA,
    needs="the controller's folder and every host are without a CA",
    proof="the CA is read again and matches its key",
    undo="remove the CA from the controller's folder before it is used",
)
def _make_first_ca(work: Work) -> None:
    """Create the CA of a cluster that has none, for the whole cluster or for etcd alone."""
    make = issue.make_ca if work.step.action is Action.MAKE_CA else issue.make_etcd_ca
    make(work.cluster)


@carries_out(
    Action.ADD_CA,
    needs="every member answers and runs with the CA that is there",
    proof="the new CA is read again and matches its key",
    undo="take the new CA out of trust.json, and run `nornir-etcd deploy`",
)
def _add_ca(work: Work) -> None:
    """Begin a CA rotation: also trust a new CA, which belongs to etcd alone."""
    issue.make_etcd_ca(work.cluster)


@carries_out(
    Action.SWITCH_SIGNER,
    needs="every member answers and runs with both CAs; every client trusts both",
    proof="the folder names the CA that signs",
    undo="name the former CA as the one that signs in trust.json, and run `nornir-etcd deploy`",
)
def _switch_signer(work: Work) -> None:
    """Sign with the new CA of a rotation."""
    store_of(work.cluster).switch_signer(now=datetime.now(tz=timezone.utc))


@carries_out(
    Action.RETIRE_CA,
    needs="every member serves a certificate of the new CA; every client has one",
    proof="the folder names the CAs that are trusted",
    undo="name both CAs as trusted in trust.json, and run `nornir-etcd deploy`",
)
def _retire_ca(work: Work) -> None:
    """End a CA rotation: the old CA is no longer trusted. Its files stay."""
    store_of(work.cluster).retire_former()


@carries_out(
    Action.ISSUE_CLIENT,
    needs="the CA and its key are available",
    proof="the certificate is read again, matches its key and is signed by the CA",
    undo="none needed: nothing is served until it is placed on a host",
)
def _issue_client(work: Work) -> None:
    """Issue the controller's client certificate."""
    issue.issue_client(work.cluster)


@carries_out(
    Action.ISSUE_CERTIFICATE,
    Action.ISSUE_APISERVER,
    needs="the CA and its key are available",
    proof="the certificate is read again, matches its key and is signed by the CA",
    undo="none needed: nothing is served until it is placed on a host",
)
def _issue(task: Task, work: Work) -> Result:
    """Issue the certificates of a host's member, or the client certificate of its API server."""
    if work.step.action is Action.ISSUE_APISERVER:
        return issue.issue_apiserver(task, work.cluster, renewal=work.desired.renewal)
    if work.cluster.managed:
        return issue.issue_certificate(task, work.cluster, renewal=work.desired.renewal)
    return renew_existing(task, work.cluster, work.observation, work.desired.renewal)


@carries_out(
    Action.SAVE_BACKUP,
    needs="a quorum answers, and the store can be written",
    proof="the database is complete by its own SHA-256, and the store has the whole backup",
    undo="none needed: nothing is changed on the hosts",
)
def _save_backup(task: Task, work: Work) -> Result:
    """Save a backup of the cluster."""
    accept = work.desired.accept_new_line
    return save_backup(task, work.cluster, work.observation, hosts=work.hosts, tell=work.tell, accept_new_line=accept)


@carries_out(
    Action.PULL_IMAGE,
    needs="the runtime answers",
    proof="the runtime lists the image",
    undo="none needed: an image that is not used does nothing",
)
def _pull_image(task: Task, work: Work) -> Result:
    """Pull the expected image."""
    return pull_image(task, work.cluster)


@carries_out(
    Action.PLACE_FILES,
    Action.PREPARE_MEMBER,
    needs="the host has no other CA",
    proof="the files are read again and are those of the controller's folder; a member that runs serves them",
    undo="place the former files again; etcd reads leaf files at every handshake",
)
def _place(task: Task, work: Work) -> Result:
    """Copy certificates to the host, to the paths of the tool that built the cluster.

    For a first start, also prepare the data directory.
    """
    first_start = work.step.action in {Action.PREPARE_MEMBER, Action.START_LEARNER}
    place = place_files if work.cluster.managed else place_renewed
    return place(task, work.cluster, work.observation, first_start=first_start)


@carries_out(
    Action.PLACE_APISERVER_FILES,
    needs="the host runs an API server",
    proof="the files are read again and are those of the controller's folder",
    undo="place the former files again; an API server reads its certificate at every connection",
)
def _place_apiserver_files(task: Task, work: Work) -> Result:
    """Copy the API server's client certificate to the host."""
    return place_apiserver_files(task, work.cluster, work.observation)


@carries_out(
    Action.REPLACE_APISERVER,
    Action.REPLACE_ETCD_SERVERS,
    needs="what its new flags name is there: files that are mounted, and members that are live voters",
    proof="a new container runs, and reports that it is ready, if it can be asked",
    undo="write the former manifest again, which is kept in the folder above",
)
def _replace_apiserver(task: Task, work: Work) -> Result:
    """Replace the API server's manifest: its certificate files, or the etcd endpoints in it."""
    if work.step.action is Action.REPLACE_APISERVER:
        return write_apiserver_manifest(task, work.cluster)
    return replace_etcd_servers(task, work.cluster, work.observation, all_members=work.desired.all_members)


@carries_out(
    Action.UPDATE_KUBEADM_SERVERS,
    needs="the members in the inventory are live voters",
    proof="the API server has accepted the ConfigMap",
    undo="remove etcd-servers from apiServer.extraArgs in the ConfigMap kubeadm-config",
)
def _update_kubeadm_servers(task: Task, work: Work) -> Result:
    """Write the members into the ConfigMap kubeadm-config, as the endpoints of API servers."""
    return update_kubeadm_servers(task, work.cluster)


@carries_out(
    Action.START_MEMBER,
    needs="its data directory is this member's or prepared for its first start, and it serves no clients",
    proof="a new container runs, and the member answers a linearizable read",
    undo="put the former manifest back; after a first start, remove it: the data stay as they are",
)
def _start_member(task: Task, work: Work, first_start: FirstStart | None = None, *, take_out: bool = False) -> Result:
    """Write the manifest if it differs, and wait until the member answers, then in a new container.

    A member that joins a cluster first starts as a learner.
    """
    cluster, observation = work.cluster, work.observation
    text = {"first_start": first_start, "planned": work.manifest}
    written = task.run(task=write_manifest, cluster=cluster, observation=observation, take_out=take_out, **text)[0]
    wait = await_learner if first_start else await_member
    task.run(task=wait, cluster=cluster, observation=observation, restarted=written.changed)
    return Result(task.host, changed=written.changed, diff=written.diff)


@carries_out(
    Action.REPLACE_MANIFEST,
    needs="a fresh observation shows that the voters that stay are a quorum",
    proof="a new container runs, and the member answers a linearizable read",
    undo="write the former manifest again (its text is the diff's other side)",
)
def _replace_manifest(task: Task, work: Work) -> Result:
    """Restart the member with another manifest."""
    with restarting(task, work.cluster, work.observation) as take_out:
        return _start_member(task, work, take_out=take_out)


@carries_out(
    Action.PUT_MANIFEST_BACK,
    needs="the host has the member's data and no manifest",
    proof="the member answers a linearizable read; without a quorum, a container of it is there",
    undo="write the former manifest again, which is kept in the folder above",
)
def _put_manifest_back(task: Task, work: Work) -> Result:
    """Finish a restart that had taken the manifest out."""
    return put_manifest_back(task, work.cluster, work.observation)


@carries_out(
    Action.MOVE_MEMBER,
    needs="a fresh observation shows that the voters that stay are a quorum",
    proof="the former form is stopped, a run of the new one has started, and the member answers a linearizable read",
    undo="`move-back` does it: the file that started the member is kept in the folder above until it answers",
)
def _move_member(task: Task, work: Work) -> Result:
    """Move the member to another form of deployment, on its own data."""
    return move_member(task, work.cluster, work.observation, work.manifest)


@carries_out(
    Action.MOVE_BACK,
    needs="the member does not answer in its new form",
    proof="a run of the former form has started, and the member answers a linearizable read",
    undo="run the same command again",
)
def _move_back(task: Task, work: Work) -> Result:
    """Move the member to the form of deployment that it had before a move that failed."""
    return move_back(task, work.cluster)


@carries_out(
    Action.AWAIT_MEMBER,
    needs="the manifest is there",
    proof="the member answers a linearizable read",
    undo="none needed: nothing is changed",
)
def _await_member(task: Task, work: Work) -> Result:
    """Wait until the member answers."""
    return await_member(task, work.cluster, work.observation)


@carries_out(
    Action.AWAIT_RESTART,
    needs="the manifest is there",
    proof="a new container runs, and the member answers a linearizable read",
    undo="none needed: nothing is changed",
)
def _await_restart(task: Task, work: Work) -> Result:
    """Wait for a member whose manifest was already changed."""
    return await_restart(task, work.cluster, work.observation)


@carries_out(
    Action.MOVE_LEADER,
    needs="another voter has caught up",
    proof="another member leads",
    undo="none needed: any member may lead",
)
def _move_leader(task: Task, work: Work) -> Result:
    """Move leadership to another member."""
    return move_leader(task, work.cluster, work.observation, member_id=work.step.member_id)


@carries_out(
    Action.REHEARSE_UPGRADE,
    Action.REHEARSE_AGAIN,
    needs="the member answers, and its host has the image and space for a copy of its data",
    proof="the new release runs on the copy, without a network, and has applied all committed entries",
    undo="none needed: the data itself is only read, and the copy is removed",
)
def _rehearse_upgrade(task: Task, work: Work) -> Result:
    """Start the new release on a copy of the member's data."""
    return rehearse_upgrade(task, work.cluster, work.observation, planned=work.manifest)


@carries_out(
    Action.UPGRADE_MEMBER,
    needs="a fresh observation shows that the voters that stay are a quorum",
    proof="a container of the expected image runs, and the member answers a linearizable read as that release",
    undo="write the former manifest again (its text is the diff's other side)",
)
def _upgrade_member(task: Task, work: Work) -> Result:
    """Restart the member with another release."""
    return upgrade_member(task, work.cluster, work.observation, planned=work.manifest)


@carries_out(
    Action.FINISH_UPGRADE,
    needs="the manifest is the expected one",
    proof="a container of the expected image runs, and the member answers a linearizable read as that release",
    undo="write the former manifest again, which is kept beside it",
)
def _finish_upgrade(task: Task, work: Work) -> Result:
    """Wait for the new release of a member whose manifest was already changed."""
    return await_version(task, work.cluster, work.observation)


@carries_out(
    Action.ROLL_BACK_MEMBER,
    needs="the cluster still speaks the former release's protocol, and has the member where it was",
    proof="a container of the former manifest runs, and the member answers a linearizable read",
    undo="run the same command again",
)
def _roll_back_member(task: Task, work: Work) -> Result:
    """Restart the member with its previous manifest."""
    return roll_back_member(task, work.cluster, work.observation)


@carries_out(
    Action.ENABLE_DOWNGRADE,
    needs="etcd validates it",
    proof="the member reports a storage version that the expected release can read",
    undo="cancel it, as long as no member has gone back: etcdctl downgrade cancel",
)
def _enable_downgrade(task: Task, work: Work) -> Result:
    """Prepare the cluster for an older minor version."""
    return enable_downgrade(task, work.cluster)


@carries_out(
    Action.UPDATE_KUBEADM_CONFIG,
    needs="every member runs the new version",
    proof="the API server has accepted the ConfigMap",
    undo="set etcd.local.imageTag in the ConfigMap kubeadm-config to its former value, or remove it",
)
def _update_kubeadm_config(task: Task, work: Work) -> Result:
    """Write the new image tag into the ConfigMap kubeadm-config."""
    return update_kubeadm_config(task, work.cluster)


@carries_out(
    Action.ADD_LEARNER,
    needs="the live list has no learner, and the host's data directory is absent or empty",
    proof="the live list has it as a learner",
    undo="remove the learner; it has no vote",
)
def _add_learner(task: Task, work: Work) -> Result:
    """Add a learner to the member list."""
    return change.add_learner(task, work.cluster, peer_url=work.peer_urls)


@carries_out(
    Action.START_LEARNER,
    needs="the live list has it as a learner, and its data directory is its own or prepared for it",
    proof="a container runs, and the learner answers and knows the leader",
    undo="remove the learner; it has no vote",
)
def _start_learner(task: Task, work: Work) -> Result:
    """Start the member that the live member list has as a learner. Wait until it answers and knows the leader.

    Its manifest names the members in the observation, which must be up to date.
    """
    member, live = work.cluster.member(task.host.name), live_list(work.observation)
    first_start = joining_start(member, live) if live else None
    if first_start is None:
        urls = sorted(url for info in live.members for url in info.peer_urls) if live else []
        raise StepFailed(
            "the learner was not started",
            host=member.name,
            expected=f"{member.peer_url} in the member list",
            found=", ".join(urls) or "no list",
            remedy="run the same command again",
        )
    if not MemberState.of(member, work.observation.hosts[member.name]).has_data:
        task.run(task=_place, work=work)
    return _start_member(task, work, first_start)


@carries_out(
    Action.PROMOTE_MEMBER,
    needs="the learner has started and has caught up with the leader",
    proof="the live list has it as a voter",
    undo="remove the member",
)
def _promote_member(task: Task, work: Work) -> Result:
    """Make a learner a voter."""
    return change.promote_member(task, work.cluster, member_id=work.step.member_id)


@carries_out(
    Action.REMOVE_MEMBER,
    needs="the members that stay are a quorum; leadership is elsewhere",
    proof="its ID is not in the live list",
    undo="add a member on an empty data directory; the removed ID never comes back",
)
def _remove_member(task: Task, work: Work) -> Result:
    """Remove a member from the member list."""
    return change.remove_member(task, work.cluster, member_id=work.step.member_id)


@carries_out(
    Action.CLEAR_MEMBER,
    needs="the live list does not have it",
    proof="no container of etcd runs; manifest, certificates and data directory are gone from their places",
    undo="the data directory is kept beside it under another name; the rest is written again",
)
def _clear_member(task: Task, work: Work) -> Result:
    """Remove static Pod and certificates, and rename the data directory."""
    return clear_member(task, work.cluster, work.observation, certificates=True, purge=work.purge)


@carries_out(
    Action.SET_DATA_ASIDE,
    needs="the other members are a quorum",
    proof="no container of etcd runs, and the data directory is gone from its place",
    undo="the data directory is kept beside it under another name",
)
def _set_data_aside(task: Task, work: Work) -> Result:
    """Remove the static Pod, and rename the data directory."""
    keep_listed_urls(task, cluster_state(work.cluster, work.observation))
    return clear_member(task, work.cluster, work.observation, purge=work.purge)


@carries_out(
    Action.UPDATE_PEER_URL,
    needs="the other members are a quorum; leadership is elsewhere",
    proof="the live list has the new peer URL",
    undo="update it to the former peer URL",
)
def _update_peer_url(task: Task, work: Work) -> Result:
    """Change the peer URL of a member in the member list."""
    return change.update_peer_url(task, work.cluster, member_id=work.step.member_id, peer_url=work.peer_urls)


@carries_out(
    Action.READDRESS_MEMBER,
    needs="the live list has the new peer URL",
    proof="a new container runs, and the member answers a linearizable read",
    undo="write the former manifest again",
)
def _readdress_member(task: Task, work: Work) -> Result:
    """Write files and manifest for the address in the member list, and wait until the member answers."""
    task.run(task=_place, work=work)
    return _start_member(task, work)


@carries_out(
    Action.FETCH_BACKUP,
    needs="the store has the backup, and the private key is there if it is encrypted",
    proof="all files match their SHA-256, and the database matches its own",
    undo="none needed: the store is not changed, and the copy is removed at the end",
)
def _fetch_backup(work: Work) -> None:
    """Fetch a backup from the store."""
    fetch_backup(work.cluster, work.restoration, work.tell)


@carries_out(
    Action.RESTORE_CAS,
    needs="the controller's folder has no CA, and the backup has those of the cluster",
    proof="the CAs are read again",
    undo="none needed: nothing was replaced",
)
def _restore_cas(work: Work) -> None:
    """Put the CAs of the fetched backup into the controller's folder."""
    restore_cas(work.cluster)


@carries_out(
    Action.RESTORE_DATA,
    needs="the host has the image and enough space",
    proof="etcd's tool has restored the snapshot into a new folder",
    undo="none needed: nothing uses the folder yet, and the next restore removes it",
)
def _restore_data(task: Task, work: Work) -> Result:
    """Restore the snapshot in a new folder, beside the present data."""
    members = initial_cluster(cluster_state(work.cluster, work.observation).members)
    return restore_snapshot(task, work.cluster, work.restoration, work.tell, members)


@carries_out(
    Action.STOP_APISERVER,
    needs="the restored data is on every host",
    proof="no container of the API server runs",
    undo="move its manifest back, which is kept in the folder above",
)
def _stop_apiserver(task: Task, work: Work) -> Result:
    """Stop the host's API server."""
    return restore.stop_apiserver(task, work.cluster)


@carries_out(
    Action.STOP_MEMBER,
    needs="the API servers on all hosts are stopped",
    proof="no container of etcd runs",
    undo="move its manifest back, which is kept in the folder above",
)
def _stop_member(task: Task, work: Work) -> Result:
    """Stop the host's member."""
    keep_urls(task, MemberState.of(work.cluster.member(task.host.name), work.observation.hosts[task.host.name]))
    return restore.stop_member(task, work.cluster)


@carries_out(
    Action.REPLACE_DATA,
    needs="no member of the cluster runs",
    proof="the restored data is in its place, and the former data beside it",
    undo="move the former data back; nothing is deleted",
)
def _replace_data(task: Task, work: Work) -> Result:
    """Put the restored data in place of the present data."""
    return restore.replace_data(task, work.cluster, work.restoration.token)


@carries_out(
    Action.START_RESTORED_MEMBER,
    needs="the restored data is in its place on every host",
    proof="a new container runs, and the member answers a linearizable read",
    undo="stop all members and move the former data back",
)
def _start_restored_member(task: Task, work: Work) -> Result:
    """Start a member with restored data, and wait until it answers. What others have built starts as before.

    The alarms of its former cluster are disarmed.
    """
    cluster, host = work.cluster, observe_host(task, work.cluster).result
    observation = replace(work.observation, hosts={**work.observation.hosts, host.host: host})
    member = MemberState.of(cluster.member(task.host.name), host)
    if not member.paths.foreign or not member.host.has(member.paths.stopped):
        started = _start_member(task, work._replace(observation=observation))
    else:
        started = task.run(task=restore.start_as_before, cluster=cluster)[0]
        task.run(task=await_member, cluster=cluster, observation=observation, restarted=True)
    task.run(task=restore.disarm_alarms_of_former_members, cluster=cluster)
    return Result(task.host, changed=True, diff=started.diff)


@carries_out(
    Action.COMPARE_DATA,
    needs="the member answers",
    proof="revision and number of keys are those of the backup",
    undo="stop all members and move the former data back",
)
def _compare_data(task: Task, work: Work) -> Result:
    """Compare the restored member with the backup."""
    return restore.compare_data(task, work.cluster, work.restoration)


@carries_out(
    Action.START_APISERVER,
    needs="every member has the data of the backup",
    proof="a new container runs, and reports that it is ready, if it can be asked",
    undo="none needed: the API server is as before",
)
def _start_apiserver(task: Task, work: Work) -> Result:
    """Start the host's API server again."""
    return restore.start_apiserver(task, work.cluster)


@carries_out(
    Action.KEEP_FORMER_DATA,
    needs="the restore is complete",
    proof="the former data has a name that etcd ignores",
    undo="none needed: delete the former data when nobody needs it",
)
def _keep_former_data(task: Task, work: Work) -> Result:
    """Give the former data its final name."""
    return restore.keep_former_data(task, work.cluster)


@carries_out(
    Action.REBUILD_DATA,
    needs="no member runs; the host has the image, and space for two copies",
    proof="a copy has all committed entries of the log, and etcd's tool has restored it into a new folder",
    undo="none needed: the data itself is only read",
)
def _rebuild_data(task: Task, work: Work) -> Result:
    """Restore data from a member's own disk, after the quorum was lost."""
    return recovery.rebuild_data(task, work.cluster, work.observation)


@carries_out(
    Action.WRITE_AGAIN,
    needs="the new cluster answers",
    proof="each write is in the new cluster, or its key has changed since",
    undo="none needed: a key that has changed since is left as it is",
)
def _write_again(task: Task, work: Work) -> Result:
    """Repeat writes of a lost cluster that were not known to be committed."""
    return recovery.write_lost_writes(task, work.cluster, work.observation)


@carries_out(
    Action.PUT_BACK,
    needs="no member of the cluster runs",
    proof="data and manifests are those from before the restore",
    undo="run the same command again",
)
def _put_back(task: Task, work: Work) -> Result:
    """Put data, manifests and API server back as they were before a restore that failed."""
    return restore.put_back(task, work.cluster)


@carries_out(
    Action.DISARM_ALARM,
    needs="no member of the live list is known to be corrupt",
    proof="etcd no longer reports the alarm",
    undo="none needed: a member that is corrupt raises its own",
)
def _disarm_alarm(task: Task, work: Work) -> Result:
    """Disarm the alarms of removed members."""
    if work.step.member_id:
        return restore.disarm_alarms_of_former_members(task, work.cluster)
    return change.disarm_corrupt_alarm(task, work.cluster, member_id=0)


@carries_out(
    Action.COMPACT,
    needs="every member is healthy and has the same data, and a backup was saved",
    proof="the member has removed the former revisions",
    undo="none: only the backup has the former revisions",
)
def _compact(task: Task, work: Work) -> Result:
    """Drop former revisions."""
    return maintenance.compact(task, work.cluster.member(task.host.name), work.step.revision)


@carries_out(
    Action.DEFRAGMENT,
    needs="every member is healthy and has the same data; the release is safe, and the disk has space for a new file",
    proof="the member answers a linearizable read again",
    undo="none needed: the data is the same",
)
def _defragment(task: Task, work: Work) -> Result:
    """Release the free space in a member's database."""
    member = cluster_state(work.cluster, work.observation).member(task.host.name)
    return maintenance.defragment(task, member, work.step.revision, divert=work.step.diverts)


@carries_out(
    Action.DISARM_NOSPACE,
    needs="every member is healthy, and no database is full",
    proof="etcd has confirmed it",
    undo="none needed: a member whose database is full raises the alarm again",
)
def _disarm_nospace(task: Task, work: Work) -> Result:
    """Let the cluster accept writes again."""
    alarms = nospace_alarms(cluster_state(work.cluster, work.observation))
    return maintenance.disarm_nospace(task, work.cluster.member(task.host.name), alarms)


@carries_out(
    Action.MAKE_LEADER,
    needs="the member is a healthy voter, and the leader answers",
    proof="the member reports that it leads",
    undo="none needed: any member may lead",
)
def _make_leader(task: Task, work: Work) -> Result:
    """Transfer leadership to the member."""
    return make_leader(task, cluster_state(work.cluster, work.observation), work.hosts)
