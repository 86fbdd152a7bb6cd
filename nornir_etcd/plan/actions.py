"""The actions that a plan can contain, and what each of them changes.

apply/actions/ has the function for each action, with its prerequisites, its verification and its rollback. To add an
action, add a name here and a function there.
"""

from __future__ import annotations

from enum import Enum
from typing import Literal

Touches = Literal["controller", "etcd", "membership", "nothing", "image", "files", "manifest", "data", "running"]
"""The kind of thing that an action changes.

- controller: the controller's folder, or the backup store.
- etcd: the leadership or a downgrade, by an RPC to the member itself; or Kubernetes objects.
- membership: the member list, by an RPC to another member.
- nothing: the action only waits for a member.
- image: an image on a host, or a copy of the data.
- files: the certificates on a host, or the API server there.
- manifest: the member's manifest, which restarts the member.
- data: the member's data, which is renamed or rewritten while the member is stopped.
- running: the database, the alarms or the role of a member that keeps running, by an RPC.

For a systemd service, "manifest" means its unit, "container" one run of the service, and "image" the binaries of a
release.
"""

Disturbance = Literal["restart", "offline", "pause", "readdress", "wipe", "remove", "hand-over", "take-over", "machine"]
"""A way of disturbing a member, which the gate must allow first.

- restart: the member stops and starts again.
- offline: the member stays stopped during work on its data, and then starts with an unchanged definition.
- pause: the member does not answer for a while.
- readdress: the peers cannot reach the member until it runs at its new address.
- wipe: the member stops, and its data directory is renamed.
- remove: the member leaves the member list.
- hand-over: the leader transfers the leadership to any other voter.
- take-over: a chosen member becomes the leader.
- machine: the member's whole machine stops. No action does this.
"""

Effect = Disturbance | Literal["none", "replace-cluster"]
"""The effect of an action on a serving member.

"replace-cluster" marks the actions of a restore or recovery. These commands stop all members, and ask the operator for
a confirmation instead of asking the gate.
"""


class Action(str, Enum):
    """The action of a step: its name in plans and reports, what it changes, and its effect on a member.

    Actions on the controller are listed in the order in which they run.
    """

    touches: Touches
    effect: Effect

    def __new__(cls, name: str, touches: Touches, effect: Effect) -> Action:  # noqa: PYI034 - Self needs Python 3.11
        """Create an enum member whose value is the name, with `touches` and `effect` as attributes."""
        action = str.__new__(cls, name)
        action._value_ = name
        action.touches = touches
        action.effect = effect
        return action

    __str__ = str.__str__

    @property
    def starts(self) -> bool:
        """Whether the action starts a member or waits for a member."""
        return self.touches in {"manifest", "nothing"}

    @property
    def changes(self) -> bool:
        """Whether the action changes a host, etcd or the controller's files. Waits, backups and rehearsals do not."""
        only_reads = {Action.SAVE_BACKUP, Action.FETCH_BACKUP, Action.REHEARSE_UPGRADE, Action.REHEARSE_AGAIN}
        return self.touches != "nothing" and self not in only_reads

    @property
    def disturbance(self) -> Disturbance | None:
        """The disturbance that the gate must allow before this action; None if the action needs no permission."""
        return None if self.effect == "none" or self.effect == "replace-cluster" else self.effect  # noqa: PLR1714 - for mypy

    MAKE_CA = "make-ca", "controller", "none"
    MAKE_ETCD_CA = "make-etcd-ca", "controller", "none"
    ADD_CA = "add-ca", "controller", "none"  # A CA rotation starts to trust a new CA that only etcd uses.
    SWITCH_SIGNER = "switch-signer", "controller", "none"  # A CA rotation starts to sign with the new CA.
    RETIRE_CA = "retire-ca", "controller", "none"  # A CA rotation stops trusting the old CA.
    ISSUE_CLIENT = "issue-client", "controller", "none"
    ISSUE_CERTIFICATE = "issue-certificate", "controller", "none"
    ISSUE_APISERVER = "issue-apiserver", "controller", "none"  # Issues the client certificate of a host's API server.
    SAVE_BACKUP = "save-backup", "controller", "none"
    PULL_IMAGE = "pull-image", "image", "none"
    PLACE_FILES = "place-files", "files", "none"
    PREPARE_MEMBER = "prepare-member", "files", "none"  # Places files, and the data directory for a first start.
    PLACE_APISERVER_FILES = "place-apiserver-files", "files", "none"
    REPLACE_APISERVER = "replace-apiserver", "files", "none"  # Replaces the API server's manifest.
    REPLACE_ETCD_SERVERS = "replace-etcd-servers", "files", "none"  # Edits the endpoints in the API server's manifest.
    UPDATE_KUBEADM_SERVERS = "update-kubeadm-servers", "etcd", "none"  # Edits the endpoints in kubeadm's ConfigMap.
    START_MEMBER = "start-member", "manifest", "restart"
    REPLACE_MANIFEST = "replace-manifest", "manifest", "restart"
    PUT_MANIFEST_BACK = "put-manifest-back", "manifest", "none"  # An interrupted restart had moved the manifest out.
    MOVE_MEMBER = "move-member", "manifest", "restart"  # Switches to another deploy mode, and keeps the data.
    MOVE_BACK = "move-back", "manifest", "restart"  # Returns to the previous deploy mode after a failed move.
    AWAIT_MEMBER = "await-member", "nothing", "none"
    AWAIT_RESTART = "await-restart", "nothing", "none"  # Waits for a member whose manifest was already changed.
    MOVE_LEADER = "move-leader", "etcd", "hand-over"
    REHEARSE_UPGRADE = "rehearse-upgrade", "image", "none"  # Runs on a temporary copy of the member's data.
    REHEARSE_AGAIN = "rehearse-again", "image", "none"  # Repeats the rehearsal at the member's turn.
    UPGRADE_MEMBER = "upgrade-member", "manifest", "restart"
    FINISH_UPGRADE = "finish-upgrade", "nothing", "none"  # Waits for a member whose manifest was already changed.
    ROLL_BACK_MEMBER = "roll-back-member", "manifest", "restart"
    ENABLE_DOWNGRADE = "enable-downgrade", "etcd", "none"
    UPDATE_KUBEADM_CONFIG = "update-kubeadm-config", "etcd", "none"  # Edits the image tag in kubeadm's ConfigMap.
    UPDATE_KUBEADM_METRICS = "update-kubeadm-metrics", "etcd", "none"  # Edits the ConfigMap's metrics address.
    ADD_LEARNER = "add-learner", "membership", "none"
    START_LEARNER = "start-learner", "manifest", "none"
    PROMOTE_MEMBER = "promote-member", "membership", "none"
    REMOVE_MEMBER = "remove-member", "membership", "remove"
    CLEAR_MEMBER = "clear-member", "data", "wipe"  # Removes static Pod and certificates, and renames the data.
    SET_DATA_ASIDE = "set-data-aside", "data", "wipe"  # Removes the static Pod, and renames the data directory.
    UPDATE_PEER_URL = "update-peer-url", "membership", "readdress"
    READDRESS_MEMBER = "readdress-member", "manifest", "readdress"  # Writes files and manifest for a new address.
    FETCH_BACKUP = "fetch-backup", "controller", "none"
    RESTORE_CAS = "restore-cas", "controller", "none"  # Restores the CAs from the fetched backup.
    RESTORE_DATA = "restore-data", "image", "none"  # Restores into a new folder, beside the current data.
    STOP_APISERVER = "stop-apiserver", "files", "none"
    STOP_MEMBER = "stop-member", "data", "replace-cluster"
    REPLACE_DATA = "replace-data", "data", "replace-cluster"
    # Starts the member as part of the restored cluster.
    START_RESTORED_MEMBER = "start-restored-member", "manifest", "replace-cluster"
    COMPARE_DATA = "compare-data", "nothing", "none"
    START_APISERVER = "start-apiserver", "files", "none"
    KEEP_FORMER_DATA = "keep-former-data", "data", "none"
    REBUILD_DATA = "rebuild-data", "image", "none"  # Rebuilds from a member's own disk after a loss of quorum.
    WRITE_AGAIN = "write-again", "etcd", "none"  # Repeats a lost cluster's writes that may not have been committed.
    # Returns data, manifests and API server to their state before a failed restore.
    PUT_BACK = "put-back", "data", "replace-cluster"
    DISARM_ALARM = "disarm-alarm", "membership", "none"  # Disarms the alarms of removed members.
    COMPACT = "compact", "running", "none"
    DEFRAGMENT = "defragment", "running", "pause"
    DEFRAGMENT_OFFLINE = "defragment-offline", "data", "offline"  # Some releases can damage data if they stay online.
    # Starts a member that DEFRAGMENT_OFFLINE left stopped.
    FINISH_DEFRAGMENTATION = "finish-defragmentation", "data", "none"
    DISARM_NOSPACE = "disarm-nospace", "running", "none"
    MAKE_LEADER = "make-leader", "running", "take-over"  # The step names the new leader; MOVE_LEADER names the old.
    CREATE_OBJECTS = "create-objects", "etcd", "none"  # Recreates deleted objects through the API server.
    WRITE_OBJECTS = "write-objects", "controller", "none"  # Writes deleted objects to files.


DEFRAGMENTS = (Action.DEFRAGMENT, Action.DEFRAGMENT_OFFLINE)
