"""The expected state of a cluster, and what the operator has confirmed. Pure: no I/O."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import TYPE_CHECKING, Literal, NamedTuple

if TYPE_CHECKING:
    from nornir_etcd.backups.manifest import Manifest
    from nornir_etcd.model.cluster import Cluster
    from nornir_etcd.model.fault import Fault
    from nornir_etcd.offline.base import StartReading
    from nornir_etcd.settings import Settings
    from nornir_etcd.unknown import Maybe

Difference = Literal[
    "certificates",
    "manifests",
    "authority",
    "version",
    "members",
    "data",
    "backup",
    "quorum",
    "apiservers",
    "space",
    "leader",
]

Rehearsal = Literal["first", "only", "skip"]
"""Whether an upgrade starts the new release on copies of the members' data first, does nothing else, or does not."""


class Renewal(NamedTuple):
    """Which certificates to renew early.

    Attributes:
        within: renew those with fewer full days left; if None, etcd_renew_days applies.
        force: renew all.
    """

    within: int | None = None
    force: bool = False

    def days(self, settings: Settings) -> int:
        """Return below how many full days left a certificate is renewed."""
        return settings.etcd_renew_days if self.within is None else self.within


AS_DUE = Renewal()
"""Renew only certificates that are due."""


class Rotation(NamedTuple):
    """What the operator has confirmed for a CA rotation.

    Attributes:
        clients_trust_new: all clients trust the new CA.
        clients_use_new: all clients have certificates from the new CA.
        force: replace even a new CA.
    """

    clients_trust_new: bool = False
    clients_use_new: bool = False
    force: bool = False


UNSAID = Rotation()
"""Nothing was confirmed."""


BUMP = 1_000_000_000
"""How far the revision of a restored cluster is raised at least, so that it is above all that clients have seen.

Enough for a backup that is a week old, at 1500 writes a second."""


class Restoration(NamedTuple):
    """The data to restore.

    Attributes:
        name: a short description, such as `backup 20260102T030405Z`.
        token: of the restored cluster. It is unique for each restore, so that no former member joins it. It also says
            how often the revision is raised by `BUMP`, because all members must have the same one.
        size: of the database in bytes.
        sha256: of the snapshot.
        manifest: of the backup; None for a snapshot without one.
        file: the snapshot on the controller; empty if it is in a backup.
        newest: highest revision in the cluster's backups. The cluster may have continued from an earlier restore.
        checksum: whether the file ends with its SHA-256. The database of a data directory does not.
    """

    name: str
    token: str
    size: int
    sha256: str
    manifest: Manifest | None = None
    file: str = ""
    newest: int = 0
    checksum: bool = True

    @property
    def bump(self) -> int:
        """By how much the revision is raised."""
        return int(self.token.split("-")[2]) * BUMP


class Recovery(NamedTuple):
    """What the operator has said about a cluster that has lost its quorum.

    Attributes:
        lost: hosts whose disk is gone for good, or must not be used.
        write_again: write again what is not known to be committed.
    """

    lost: frozenset[str] = frozenset()
    write_again: bool = False


class Desired(NamedTuple):
    """The expected state of a cluster, and the limits for a run."""

    cluster: Cluster
    manifests: Mapping[str, str]  # text by host name
    scope: frozenset[str]  # the hosts that may change; the plan always covers the whole cluster
    allowed: frozenset[Difference]  # the types of differences that the runbook may change
    now: datetime  # current time on the controller
    accept_downtime: bool = False
    renewal: Renewal = AS_DUE
    rotation: Rotation = UNSAID
    backups: tuple[datetime, ...] = ()  # times of the cluster's backups in their store
    kubeadm_config: Maybe[str] | None = None  # kubeadm's configuration, if this run may change it
    update_apiserver: bool = False  # whether to update the endpoints of API servers
    restoration: Restoration | None = None  # the data to restore
    recovery: Recovery = Recovery()  # what the operator has said about lost members
    accept_new_line: bool = False  # whether a backup closes the breaks in the line of the backups
    given_up: frozenset[str] = frozenset()  # hexadecimal IDs of members whose join has failed, and that are removed
    names_version: bool = False  # whether the operator has named the release for this run, which may then be older
    all_members: bool = False  # whether the operator has asked for this run that API servers get all members
    keeps_servers_in_kubeadm: bool = False  # whether kubeadm's configuration gets them too
    uneditable: Mapping[str, Fault] = {}  # why a host cannot get the expected text; `manifests` has its present one
    rehearsal: Rehearsal = "first"
    leaders: Mapping[str, str] = {}  # why a host should lead its cluster, by its name
    is_compacted_by_clients: bool = False  # as the API servers of Kubernetes do it; only read if it matters
    accept_restart: bool = False  # older releases are also stopped to defragment without the alarm NOSPACE
    starts: Mapping[str, Maybe[StartReading]] = {}  # by host; only read for members that maintenance would stop
