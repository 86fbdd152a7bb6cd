"""The input of a cluster's checks."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.etcd.answers import MemberStatus
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.model.unfinished import Unfinished
from nornir_etcd.plan.unfinished import unfinished_work
from nornir_etcd.report.model import AuthorityReport
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from nornir_etcd.model.encryption import EncryptionState
    from nornir_etcd.model.lineage import NewestBackups
    from nornir_etcd.model.night import NightRecord
    from nornir_etcd.model.running import RunningChange


class Concern(NamedTuple):
    """The hosts that a plan changes, by name."""

    written: frozenset[str] = frozenset()  # The hosts on which the plan writes files, including all in `started`.
    started: frozenset[str] = frozenset()  # The hosts on which the plan prepares or starts a member, or waits for it.
    joining: frozenset[str] = frozenset()  # The hosts in `started` that need free space for the leader's database.


@dataclass(frozen=True)
class ClusterFacts:
    """Everything that checks may look at: a cluster's observed state, and what the controller knows about it."""

    state: ClusterState
    issued: Mapping[str, bytes]  # PEM of the certificate that each host should have: its own, or a renewed one
    now: datetime  # the controller's time
    definitions: Mapping[str, str] = field(default_factory=dict)  # as deploy would write them, by host name
    authority: AuthorityReport | None = None  # the CAs in the controller's folder; None if there are none
    client: bytes | None = None  # PEM of the controller's client certificate for etcd
    concern: Concern = field(default_factory=Concern)  # the planned changes (preflight)
    backups: Maybe[NewestBackups] | None = None  # the newest backups in the store; None if the store was not read
    night: NightRecord | None = None  # the last run of `nightly`; None if none is known
    running: RunningChange | None = None  # the change that another run is making now, if that was read
    uneditable: Mapping[str, Fault] = field(default_factory=dict)  # why deploy cannot edit a definition, by host name
    left_out: Collection[str] = ()  # codes of the checks that do not run, because their facts were not read
    is_maintained: bool = False  # whether this run has just done all the maintenance that it can
    has_selection: bool = False  # whether the user has named the checks to run
    encryption: EncryptionState | None = None  # None if it was not read, or no API server on the hosts uses the cluster
    borrowed: str = ""  # HOST:PATH of the client certificate, if it was read from a host
    outdated: Refusal | None = None  # set if the controller's CAs are behind those of the hosts
    has_ca_key: bool = False  # whether the controller has the key of the CA that signs

    @cached_property
    def statuses(self) -> dict[str, MemberStatus]:
        """The status of each member that answered, by name, in inventory order."""
        return {member.name: member.status for member in self.state.members if member.status is not None}

    @cached_property
    def unfinished(self) -> tuple[Unfinished, ...]:
        """The work that commands have begun on the cluster, and have not finished."""
        return unfinished_work(self.state, self.authority.phase if self.authority else "settled")

    @cached_property
    def last_start(self) -> float:
        """The seconds since the most recent start of a member, among the members that report their start time."""
        scrapes = [member.endpoint.metrics for member in self.state.members]
        starts = [scrape.started_at for scrape in scrapes if not isinstance(scrape, Unknown)]
        latest = max((start for start in starts if not isinstance(start, Unknown)), default=0)
        return self.state.observation.taken_at - latest
