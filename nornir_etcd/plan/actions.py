"""The names of all actions of a plan, and what each changes. Pure: no I/O.

apply/actions.py has the function for each action, with what it needs, what proves it and what undoes it. To add an
action, add a name here and a function there.
"""

from __future__ import annotations

from enum import Enum
from typing import Literal

Touches = Literal["controller", "etcd", "membership", "nothing", "image", "files", "manifest", "data", "running"]
"""What an action changes. controller: the controller's folder, or the store of backups. etcd: the leader or a
downgrade, by an RPC to the member itself, or kubeadm's configuration. membership: the member list, by an RPC to another
member. nothing: it only waits for a member. image: an image on a host, or a copy of data. files: certificates on a
host, or the API server there. manifest: restarts a member. data: stops a member and renames its data directory.
running: the database, the alarms or the role of a member that keeps running, by an RPC.

For a service, a manifest is its unit, a container is a run of the service, and an image is a release's programs."""


class Action(str, Enum):
    """An action, by its name in plans and reports, with what it touches.

    Actions on the controller are listed in the order in which they run.
    """

    touches: Touches

    def __new__(cls, name: str, touches: Touches) -> Action:  # noqa: PYI034 - typing has Self from Python 3.11 on
        """Create the action's name, with what it touches as an attribute."""
        action = str.__new__(cls, name)
        action._value_ = name
        action.touches = touches
        return action

    __str__ = str.__str__

    @property
    def starts(self) -> bool:
        """Whether it starts a member, or waits for one."""
        return self.touches in {"manifest", "nothing"}

    MAKE_CA = "make-ca", "controller"
    MAKE_ETCD_CA = "make-etcd-ca", "controller"
    ADD_CA = "add-ca", "controller"  # a CA rotation: also trust a new CA, which belongs to etcd alone
    SWITCH_SIGNER = "switch-signer", "controller"  # a CA rotation: the new CA signs
    RETIRE_CA = "retire-ca", "controller"  # a CA rotation: the old CA is no longer trusted
    ISSUE_CLIENT = "issue-client", "controller"
    ISSUE_CERTIFICATE = "issue-certificate", "controller"
    ISSUE_APISERVER = "issue-apiserver", "controller"  # the client certificate for the API server on a host
    SAVE_BACKUP = "save-backup", "controller"
    PULL_IMAGE = "pull-image", "image"
    PLACE_FILES = "place-files", "files"
    PREPARE_MEMBER = "prepare-member", "files"  # also the data directory for a first start
    PLACE_APISERVER_FILES = "place-apiserver-files", "files"
    REPLACE_APISERVER = "replace-apiserver", "files"  # the API server's manifest
    REPLACE_ETCD_SERVERS = "replace-etcd-servers", "files"  # the etcd endpoints in that manifest
    UPDATE_KUBEADM_SERVERS = "update-kubeadm-servers", "etcd"  # the same in the ConfigMap kubeadm-config
    START_MEMBER = "start-member", "manifest"
    REPLACE_MANIFEST = "replace-manifest", "manifest"
    PUT_MANIFEST_BACK = "put-manifest-back", "manifest"  # after a restart that had taken it out was interrupted
    MOVE_MEMBER = "move-member", "manifest"  # to another form of deployment, on its own data
    MOVE_BACK = "move-back", "manifest"  # to the form of deployment that it had before a move that failed
    AWAIT_MEMBER = "await-member", "nothing"
    AWAIT_RESTART = "await-restart", "nothing"  # of a member whose manifest was already changed
    MOVE_LEADER = "move-leader", "etcd"
    REHEARSE_UPGRADE = "rehearse-upgrade", "image"  # on a copy of the member's data, which is removed again
    REHEARSE_AGAIN = "rehearse-again", "image"  # when it is the member's turn
    UPGRADE_MEMBER = "upgrade-member", "manifest"
    FINISH_UPGRADE = "finish-upgrade", "nothing"  # of a member whose manifest was already changed
    ROLL_BACK_MEMBER = "roll-back-member", "manifest"
    ENABLE_DOWNGRADE = "enable-downgrade", "etcd"
    UPDATE_KUBEADM_CONFIG = "update-kubeadm-config", "etcd"  # the image tag in the ConfigMap kubeadm-config
    ADD_LEARNER = "add-learner", "membership"
    START_LEARNER = "start-learner", "manifest"
    PROMOTE_MEMBER = "promote-member", "membership"
    REMOVE_MEMBER = "remove-member", "membership"
    CLEAR_MEMBER = "clear-member", "data"  # removes static Pod and certificates, renames the data directory
    SET_DATA_ASIDE = "set-data-aside", "data"  # removes the static Pod, renames the data directory
    UPDATE_PEER_URL = "update-peer-url", "membership"
    READDRESS_MEMBER = "readdress-member", "manifest"  # files and manifest for a new address
    FETCH_BACKUP = "fetch-backup", "controller"
    RESTORE_CAS = "restore-cas", "controller"  # of the fetched backup
    RESTORE_DATA = "restore-data", "image"  # in a new folder, beside the present data
    STOP_APISERVER = "stop-apiserver", "files"
    STOP_MEMBER = "stop-member", "data"
    REPLACE_DATA = "replace-data", "data"
    START_RESTORED_MEMBER = "start-restored-member", "manifest"  # in its restored cluster
    COMPARE_DATA = "compare-data", "nothing"
    START_APISERVER = "start-apiserver", "files"
    KEEP_FORMER_DATA = "keep-former-data", "data"
    REBUILD_DATA = "rebuild-data", "image"  # from a member's own disk, after the quorum was lost
    WRITE_AGAIN = "write-again", "etcd"  # of a lost cluster, which were not known to be committed
    PUT_BACK = "put-back", "data"  # data, manifests and API server as they were before a restore that failed
    DISARM_ALARM = "disarm-alarm", "membership"  # the alarms of removed members
    COMPACT = "compact", "running"
    DEFRAGMENT = "defragment", "running"
    DISARM_NOSPACE = "disarm-nospace", "running"
    MAKE_LEADER = "make-leader", "running"  # its host takes over; with move-leader, its host hands over
