"""The actions that a plan can contain, with what a planner must know of each: what it changes, and whom it disturbs.

An action's function in apply/actions/ says what it does, needs and proves, and how it is undone.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Literal, Self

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
- running: the database, the alarms or the role of a member, by an RPC; or only its process, which restarts.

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

"replace-cluster" marks the actions of a restore, recovery or retirement. These stop all members, and ask the operator
for a confirmation instead of asking the gate.
"""


class Action(StrEnum):
    """The action of a step: its name in plans and reports, what it changes, and its effect on a member.

    Actions on the controller are listed in the order in which they run.
    """

    touches: Touches
    effect: Effect
    changes: bool
    """Whether the action changes a host, etcd or the controller's files. Waits, backups and rehearsals do not."""

    def __new__(cls, name: str, touches: Touches, effect: Effect, mark: Literal["", "only copies"] = "") -> Self:
        """Create an enum member whose value is the name, with the rest of its row as attributes."""
        action = str.__new__(cls, name)
        action._value_ = name
        action.touches = touches
        action.effect = effect
        action.changes = touches != "nothing" and mark != "only copies"
        return action

    __str__ = str.__str__

    @property
    def starts(self) -> bool:
        """Whether the action starts a member or waits for a member."""
        return self.touches in {"manifest", "nothing"}

    @property
    def disturbance(self) -> Disturbance | None:
        """The disturbance that the gate must allow before this action; None if the action needs no permission."""
        return None if self.effect == "none" or self.effect == "replace-cluster" else self.effect  # noqa: PLR1714 - for mypy

    IMPORT_CAS = "import-cas", "controller", "none"
    FETCH_CAS = "fetch-cas", "controller", "none"
    MAKE_CA = "make-ca", "controller", "none"
    MAKE_ETCD_CA = "make-etcd-ca", "controller", "none"
    ADD_CA = "add-ca", "controller", "none"
    SWITCH_SIGNER = "switch-signer", "controller", "none"
    RETIRE_CA = "retire-ca", "controller", "none"
    RENEW_CA = "renew-ca", "controller", "none"
    EXPORT_CAS = "export-cas", "controller", "none"
    ISSUE_CLIENT = "issue-client", "controller", "none"
    ISSUE_CERTIFICATE = "issue-certificate", "controller", "none"
    ISSUE_APISERVER = "issue-apiserver", "controller", "none"
    SAVE_BACKUP = "save-backup", "controller", "none", "only copies"
    SAVE_LAST_BACKUP = "save-last-backup", "controller", "none", "only copies"
    PULL_IMAGE = "pull-image", "image", "none"
    PLACE_FILES = "place-files", "files", "none"
    PREPARE_MEMBER = "prepare-member", "files", "none"
    PLACE_APISERVER_FILES = "place-apiserver-files", "files", "none"
    REPLACE_APISERVER = "replace-apiserver", "files", "none"
    RESTART_APISERVER = "restart-apiserver", "files", "none"
    REPLACE_ETCD_SERVERS = "replace-etcd-servers", "files", "none"
    MARK_APISERVER = "mark-apiserver", "files", "none"
    UNMARK_APISERVER = "unmark-apiserver", "files", "none"
    UPDATE_KUBEADM_SERVERS = "update-kubeadm-servers", "etcd", "none"
    START_MEMBER = "start-member", "manifest", "restart"
    REPLACE_MANIFEST = "replace-manifest", "manifest", "restart"
    RESTART_MEMBER = "restart-member", "running", "restart"
    PUT_MANIFEST_BACK = "put-manifest-back", "manifest", "none"
    MOVE_MEMBER = "move-member", "manifest", "restart"
    MOVE_BACK = "move-back", "manifest", "restart"
    AWAIT_MEMBER = "await-member", "nothing", "none"
    AWAIT_RESTART = "await-restart", "nothing", "none"
    MOVE_LEADER = "move-leader", "etcd", "hand-over"
    REHEARSE_UPGRADE = "rehearse-upgrade", "image", "none", "only copies"
    REHEARSE_AGAIN = "rehearse-again", "image", "none", "only copies"
    UPGRADE_MEMBER = "upgrade-member", "manifest", "restart"
    FINISH_UPGRADE = "finish-upgrade", "nothing", "none"
    ROLL_BACK_MEMBER = "roll-back-member", "manifest", "restart"
    ENABLE_DOWNGRADE = "enable-downgrade", "etcd", "none"
    UPDATE_KUBEADM_CONFIG = "update-kubeadm-config", "etcd", "none"
    UPDATE_KUBEADM_METRICS = "update-kubeadm-metrics", "etcd", "none"
    ADD_LEARNER = "add-learner", "membership", "none"
    START_LEARNER = "start-learner", "manifest", "none"
    PROMOTE_MEMBER = "promote-member", "membership", "none"
    REMOVE_MEMBER = "remove-member", "membership", "remove"
    CLEAR_MEMBER = "clear-member", "data", "wipe"
    RETIRE_MEMBER = "retire-member", "data", "replace-cluster"
    SET_DATA_ASIDE = "set-data-aside", "data", "wipe"
    UPDATE_PEER_URL = "update-peer-url", "membership", "readdress"
    READDRESS_MEMBER = "readdress-member", "manifest", "readdress"
    FETCH_BACKUP = "fetch-backup", "controller", "none", "only copies"
    RESTORE_CAS = "restore-cas", "controller", "none"
    ADOPT_CA = "adopt-ca", "controller", "none"
    RESTORE_DATA = "restore-data", "image", "none"
    STOP_APISERVER = "stop-apiserver", "files", "none"
    STOP_MEMBER = "stop-member", "data", "replace-cluster"
    REPLACE_DATA = "replace-data", "data", "replace-cluster"
    START_RESTORED_MEMBER = "start-restored-member", "manifest", "replace-cluster"
    COMPARE_DATA = "compare-data", "nothing", "none"
    ADD_KEYS = "add-keys", "files", "none"
    START_APISERVER = "start-apiserver", "files", "none"
    UPDATE_KUBEADM_KEYS = "update-kubeadm-keys", "etcd", "none"
    KEEP_FORMER_DATA = "keep-former-data", "data", "none"
    REBUILD_DATA = "rebuild-data", "image", "none"
    WRITE_AGAIN = "write-again", "etcd", "none"
    SETTLE_DATA = "settle-data", "data", "none"
    RETURN_DATA = "return-data", "data", "replace-cluster"
    PUT_BACK = "put-back", "data", "replace-cluster"
    DISARM_ALARM = "disarm-alarm", "membership", "none"
    COMPACT = "compact", "running", "none"
    DEFRAGMENT = "defragment", "running", "pause"
    DEFRAGMENT_OFFLINE = "defragment-offline", "data", "offline"  # Some releases can damage data if they stay online.
    FINISH_DEFRAGMENTATION = "finish-defragmentation", "data", "none"
    DISARM_NOSPACE = "disarm-nospace", "running", "none"
    MAKE_LEADER = "make-leader", "running", "take-over"  # The step names the new leader; MOVE_LEADER names the old.
    CREATE_OBJECTS = "create-objects", "etcd", "none"
    WRITE_OBJECTS = "write-objects", "controller", "none"


DEFRAGMENTS = (Action.DEFRAGMENT, Action.DEFRAGMENT_OFFLINE)
