"""The names of all actions of a plan, and what each changes.

apply/actions/ has the function for each action, with what it needs, what proves it and what undoes it. To add an
action, add a name here and a function there.
"""

from __future__ import annotations

from enum import Enum
from typing import Literal

Touches = Literal["controller", "etcd", "membership", "nothing", "image", "files", "manifest", "data", "running"]
"""What an action changes. controller: the controller's folder, or the store of backups. etcd: the leader or a
downgrade, by an RPC to the member itself, or objects of Kubernetes. membership: the member list, by an RPC to another
member. nothing: it only waits for a member. image: an image on a host, or a copy of data. files: certificates on a
host, or the API server there. manifest: restarts a member. data: stops a member, and renames or rewrites its data.
running: the database, the alarms or the role of a member that keeps running, by an RPC.

For a service, a manifest is its unit, a container is a run of the service, and an image is a release's programs."""

Disturbance = Literal["restart", "offline", "pause", "readdress", "wipe", "remove", "hand-over", "take-over", "machine"]
"""What the gate is asked about. restart: a member stops and starts again. offline: the same, but it stays stopped
for work on its data, and then starts as it was. pause: it does not answer for a while.
readdress: its peers lose it until it runs at its new address. wipe: it stops, and its data is renamed. remove: it
leaves the member list. hand-over: the leader gives its role to any other voter. take-over: a chosen member leads.
machine: its whole machine stops, which no action does."""

Effect = Disturbance | Literal["none", "replace-cluster"]
"""What an action does to a member that serves. replace-cluster: it is part of a restore or a recovery, which stop all
members after a confirmation of their own."""


class Action(str, Enum):
    """An action, by its name in plans and reports, with what it touches and what it does to a member.

    Actions on the controller are listed in the order in which they run.
    """

    touches: Touches
    effect: Effect

    def __new__(cls, name: str, touches: Touches, effect: Effect) -> Action:  # noqa: PYI034 - Self needs Python 3.11
        """Create the action's name, with the rest of its row as attributes."""
        action = str.__new__(cls, name)
        action._value_ = name
        action.touches = touches
        action.effect = effect
        return action

    __str__ = str.__str__

    @property
    def starts(self) -> bool:
        """Whether it starts a member, or waits for one."""
        return self.touches in {"manifest", "nothing"}

    @property
    def changes(self) -> bool:
        """Whether it changes a host, etcd or the controller's files. Waiting, backups and rehearsals do not."""
        only_reads = {Action.SAVE_BACKUP, Action.FETCH_BACKUP, Action.REHEARSE_UPGRADE, Action.REHEARSE_AGAIN}
        return self.touches != "nothing" and self not in only_reads

    @property
    def disturbance(self) -> Disturbance | None:
        """What the gate is asked before it; None if it does not ask."""
        return None if self.effect == "none" or self.effect == "replace-cluster" else self.effect  # noqa: PLR1714 - for mypy

    MAKE_CA = "make-ca", "controller", "none"
    MAKE_ETCD_CA = "make-etcd-ca", "controller", "none"
    ADD_CA = "add-ca", "controller", "none"  # a CA rotation: also trust a new CA, which belongs to etcd alone
    SWITCH_SIGNER = "switch-signer", "controller", "none"  # a CA rotation: the new CA signs
    RETIRE_CA = "retire-ca", "controller", "none"  # a CA rotation: the old CA is no longer trusted
    ISSUE_CLIENT = "issue-client", "controller", "none"
    ISSUE_CERTIFICATE = "issue-certificate", "controller", "none"
    ISSUE_APISERVER = "issue-apiserver", "controller", "none"  # the client certificate for the API server on a host
    SAVE_BACKUP = "save-backup", "controller", "none"
    PULL_IMAGE = "pull-image", "image", "none"
    PLACE_FILES = "place-files", "files", "none"
    PREPARE_MEMBER = "prepare-member", "files", "none"  # also the data directory for a first start
    PLACE_APISERVER_FILES = "place-apiserver-files", "files", "none"
    REPLACE_APISERVER = "replace-apiserver", "files", "none"  # the API server's manifest
    REPLACE_ETCD_SERVERS = "replace-etcd-servers", "files", "none"  # the etcd endpoints in that manifest
    UPDATE_KUBEADM_SERVERS = "update-kubeadm-servers", "etcd", "none"  # the same in the ConfigMap kubeadm-config
    START_MEMBER = "start-member", "manifest", "restart"
    REPLACE_MANIFEST = "replace-manifest", "manifest", "restart"
    PUT_MANIFEST_BACK = "put-manifest-back", "manifest", "none"  # after a restart that had taken it out was interrupted
    MOVE_MEMBER = "move-member", "manifest", "restart"  # to another form of deployment, on its own data
    MOVE_BACK = "move-back", "manifest", "restart"  # to the form of deployment that it had before a move that failed
    AWAIT_MEMBER = "await-member", "nothing", "none"
    AWAIT_RESTART = "await-restart", "nothing", "none"  # of a member whose manifest was already changed
    MOVE_LEADER = "move-leader", "etcd", "hand-over"
    REHEARSE_UPGRADE = "rehearse-upgrade", "image", "none"  # on a copy of the member's data, which is removed again
    REHEARSE_AGAIN = "rehearse-again", "image", "none"  # when it is the member's turn
    UPGRADE_MEMBER = "upgrade-member", "manifest", "restart"
    FINISH_UPGRADE = "finish-upgrade", "nothing", "none"  # of a member whose manifest was already changed
    ROLL_BACK_MEMBER = "roll-back-member", "manifest", "restart"
    ENABLE_DOWNGRADE = "enable-downgrade", "etcd", "none"
    UPDATE_KUBEADM_CONFIG = "update-kubeadm-config", "etcd", "none"  # the image tag in the ConfigMap kubeadm-config
    UPDATE_KUBEADM_METRICS = "update-kubeadm-metrics", "etcd", "none"  # the address of the metrics in that ConfigMap
    ADD_LEARNER = "add-learner", "membership", "none"
    START_LEARNER = "start-learner", "manifest", "none"
    PROMOTE_MEMBER = "promote-member", "membership", "none"
    REMOVE_MEMBER = "remove-member", "membership", "remove"
    CLEAR_MEMBER = "clear-member", "data", "wipe"  # removes static Pod and certificates, renames the data directory
    SET_DATA_ASIDE = "set-data-aside", "data", "wipe"  # removes the static Pod, renames the data directory
    UPDATE_PEER_URL = "update-peer-url", "membership", "readdress"
    READDRESS_MEMBER = "readdress-member", "manifest", "readdress"  # files and manifest for a new address
    FETCH_BACKUP = "fetch-backup", "controller", "none"
    RESTORE_CAS = "restore-cas", "controller", "none"  # of the fetched backup
    RESTORE_DATA = "restore-data", "image", "none"  # in a new folder, beside the present data
    STOP_APISERVER = "stop-apiserver", "files", "none"
    STOP_MEMBER = "stop-member", "data", "replace-cluster"
    REPLACE_DATA = "replace-data", "data", "replace-cluster"
    START_RESTORED_MEMBER = "start-restored-member", "manifest", "replace-cluster"  # in its restored cluster
    COMPARE_DATA = "compare-data", "nothing", "none"
    START_APISERVER = "start-apiserver", "files", "none"
    KEEP_FORMER_DATA = "keep-former-data", "data", "none"
    REBUILD_DATA = "rebuild-data", "image", "none"  # from a member's own disk, after the quorum was lost
    WRITE_AGAIN = "write-again", "etcd", "none"  # of a lost cluster, which were not known to be committed
    PUT_BACK = (
        "put-back",
        "data",
        "replace-cluster",
    )  # data, manifests and API server as they were before a restore that failed
    DISARM_ALARM = "disarm-alarm", "membership", "none"  # the alarms of removed members
    COMPACT = "compact", "running", "none"
    DEFRAGMENT = "defragment", "running", "pause"
    DEFRAGMENT_OFFLINE = "defragment-offline", "data", "offline"  # for releases that can damage data while they run
    FINISH_DEFRAGMENTATION = "finish-defragmentation", "data", "none"  # starts a member that such a step has stopped
    DISARM_NOSPACE = "disarm-nospace", "running", "none"
    MAKE_LEADER = "make-leader", "running", "take-over"  # its host takes over; with move-leader, its host hands over
    CREATE_OBJECTS = "create-objects", "etcd", "none"  # deleted ones, through the API server
    WRITE_OBJECTS = "write-objects", "controller", "none"  # deleted ones, as files


DEFRAGMENTS = (Action.DEFRAGMENT, Action.DEFRAGMENT_OFFLINE)
