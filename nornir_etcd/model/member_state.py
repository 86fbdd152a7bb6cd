"""The state of one member, derived from an observation of its host and its etcd."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property

from nornir_etcd.deployment.files.pod import Mount
from nornir_etcd.deployment.files.service import release_of
from nornir_etcd.etcd.answers import MemberInfo, MemberStatus
from nornir_etcd.etcd.durations import seconds_to_read
from nornir_etcd.etcd.flags import is_on
from nornir_etcd.etcd.numbers import MAX_INT64, quota_in
from nornir_etcd.etcd.urls import CLIENT_PORT, PEER_PORT
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.definition import FirstStart, first_start_of, hidden_flags_reason, starts_alike
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.host_paths import host_flags, known_mounts, with_host_paths
from nornir_etcd.model.observation import DataDirectory, EndpointObservation, HostDetails, HostObservation
from nornir_etcd.model.paths import Layout, layout
from nornir_etcd.model.selinux import denial_fault
from nornir_etcd.unknown import Maybe, Unknown

KUBELET_DELAY_SECONDS = 60.0
"""The seconds after a manifest has changed during which the kubelet may still restart the member.

This is over three times the 7 to 17 s that a kubelet takes (observed with 1.36). The wait needs a limit, because a
manifest that was only touched never leads to a new Pod.
"""

SAME_PUSH_SECONDS = 60.0
"""The maximum seconds between the mtimes of a definition and its saved predecessor if one push has written both."""
STABLE_AFTER_SECONDS = 10.0
"""A restarted container that has run for this many seconds no longer counts as crashing. The kubelet waits for the same
time before the second restart."""

NOT_QUERIED = EndpointObservation()
"""The observation of a member that was not queried."""


@dataclass(frozen=True, kw_only=True)
class MemberState(Member):
    """A member in the inventory, with its observed state and that of its host. Times are by the host's clock."""

    host: HostObservation
    endpoint: EndpointObservation = NOT_QUERIED
    entry: MemberInfo | None = None  # the member's entry in etcd's member list, found by its exact peer URL
    # the ID of a cluster that a restore has replaced, if this host still runs it or has its data
    replaced_cluster: int = 0

    @classmethod
    def of(cls, member: Member, host: HostObservation) -> MemberState:
        """Return a member's state if only its host was read, and not etcd."""
        return cls(**vars(member), host=host)

    @cached_property
    def paths(self) -> Layout:
        """The paths of the member's files on its host."""
        return layout(self.settings).with_certificates(self.host.certificates)

    @property
    def definition(self) -> str | None:
        """The text of the member's manifest or unit; None if there is none, or it could not be read."""
        return self.host.texts.get(self.paths.definition)

    @property
    def active_definition(self) -> str | None:
        """The definition that starts etcd now, even if the member has yet to be moved to its expected deploy mode.

        In the middle of a move, neither mode may have its file in place. Then this is the definition that was replaced.
        """
        paths = self.paths
        host = self.host
        replaced = next((mode_paths.former for mode_paths in (paths.other, paths) if host.has(mode_paths.moving)), "")
        # While a restore has stopped the member, a file of the other mode may be that of another cluster on the host.
        other = paths.other_mode_definition if self.has_other_definition or not host.has(paths.stopped) else ""
        return next((host.texts[path] for path in (paths.definition, other, replaced) if path in host.texts), None)

    @property
    def last_definition(self) -> str | None:
        """The definition that starts etcd or, if a run has moved it aside to stop the member, the one that did."""
        paths = self.paths
        kept = (self.host.texts.get(path) for path in (paths.stopped, paths.other.stopped, paths.taken_out))
        return self.active_definition or next(filter(None, kept), None)

    def before_stop(self) -> MemberState:
        """Return the member as it was before a restore or recovery moved its definition aside."""
        host = self.host
        path = self.paths.definition
        kept = self.paths.stopped
        if not self.lacks_definition or not host.has(kept) or kept not in host.texts:
            return self
        files = {**host.files, path: host.files[kept]}
        return replace(self, host=replace(host, files=files, texts={**host.texts, path: host.texts[kept]}))

    @property
    def key_owner(self) -> str:
        """The user who must be able to read the member's private keys.

        During a move, that is the service's user, because a static Pod runs as root and can read the keys anyway.
        """
        return self.settings.etcd_user if self.is_moving else self.paths.user

    @property
    def starting_file(self) -> str:
        """The path of the manifest or unit that starts etcd now. Before a move, it is that of the other deploy mode."""
        return self.paths.definition if self.has_definition else self.paths.other_mode_definition

    @property
    def is_moving(self) -> bool:
        """Whether the member has yet to be moved from the other deploy mode, or such a move was interrupted."""
        return self.move_has_begun or (self.has_data and self.lacks_definition and self.active_definition is not None)

    @property
    def move_has_begun(self) -> bool:
        """Whether a change of deploy mode has begun on the host, and the member has not answered since."""
        return self.host.has(self.paths.moving) or self.host.has(self.paths.other.moving)

    @property
    def has_other_definition(self) -> bool:
        """Whether the manifest or unit of the other deploy mode starts etcd on this member's data.

        If that file names other data, or hides its flags, it may belong to another cluster on the same host.
        """
        other = self.host.texts.get(self.paths.other_mode_definition)
        if other is None or self.has_other_data(other):
            return False
        return self.move_has_begun or _data_directory(other) == self.paths.data

    @property
    def possible_definitions(self) -> tuple[str, ...]:
        """The paths at which a manifest or unit could start etcd on the member's data, in either deploy mode."""
        paths = self.paths
        is_of_other_cluster = self.host.has(paths.other_mode_definition) and not self.has_other_definition
        return (paths.definition,) if is_of_other_cluster else (paths.definition, paths.other_mode_definition)

    @property
    def starts_twice(self) -> bool:
        """Whether both a manifest and a unit start etcd on the member's data, although no move is in progress."""
        return self.has_definition and not self.is_moving and self.has_other_definition

    def has_other_data(self, former: str) -> bool:
        """Whether the previous definition `former` names another data directory, because the data has since moved."""
        return _data_directory(former) not in {None, self.paths.data}

    @cached_property
    def flags(self) -> Maybe[dict[str, str]]:
        """The member's effective etcd flags, by name without dashes, with paths on the host: see `host_flags`.

        If another tool or a script has started etcd, the flags are read from the running process instead of its files.
        """
        process = self.host.process
        is_ours = not self.paths.foreign and not self.hidden_by
        if process is None or is_ours or self.is_moving:
            return self.written_flags
        if isinstance(process.flags, Unknown):
            return process.flags
        return with_host_paths(process.flags, self.mounts)

    @property
    def running_flags(self) -> Maybe[Mapping[str, str]]:
        """The flags with which etcd was started: those of its process, or else of a definition that has not changed."""
        if self.host.process is not None:
            return self.host.process.flags
        if self.hidden_by:
            return self.host.error or Unknown(self.hidden_by)
        if self.is_older_than_definition:
            return Unknown(f"{self.paths.definition} has changed since etcd started")
        return self.written_flags

    @property
    def quota(self) -> Maybe[int]:
        """The bytes at which the member rejects writes; negative if it has no quota.

        Only etcd 3.6 and later report the quota in their status, and the metrics may not have been read. The
        inventory is no source, because its value may be a default, or not rolled out yet.
        """
        if self.status is not None and self.status.db_size_quota:
            return self.status.db_size_quota
        metrics = self.endpoint.metrics
        reported = metrics if isinstance(metrics, Unknown) else metrics.quota
        quota = quota_in(self.running_flags) if isinstance(reported, Unknown) else reported
        # A metric is a float, which rounds the highest quota up to a number that etcd does not accept.
        return reported if isinstance(quota, Unknown) else min(quota, MAX_INT64)

    @cached_property
    def mounts(self) -> tuple[Mount, ...]:
        """The mounts through which etcd sees the host's files; empty if they are unknown."""
        return known_mounts(self.active_definition or "", self.host.process.mounts if self.host.process else ())

    @cached_property
    def written_flags(self) -> Maybe[dict[str, str]]:
        """The flags in the member's files, which etcd gets at its next start. They have the format of `flags`."""
        if self.host.error is not None:
            return self.host.error
        if not self.deploy_mode.can_start:
            return Unknown(f"no etcd on its ports has {self.paths.database} open")
        if self.active_definition is None:
            return Unknown(f"{self.paths.definition}: not there, or not readable")
        try:
            return host_flags(self.active_definition)
        except ValueError as error:
            return Unknown(f"{self.starting_file if self.is_moving else self.paths.definition}: {error}")

    @cached_property
    def hidden_by(self) -> str:
        """The reason why the member's files do not show its flags, such as a wrapper script; empty if they do."""
        if not self.deploy_mode.can_start:
            return f"etcd is started by {self.deploy_mode.starter}"
        return hidden_flags_reason(self.active_definition or "")

    def flag(self, name: str) -> str:
        """Return the effective value of an etcd flag; empty if it is not set, or the flags are unknown."""
        return "" if isinstance(self.flags, Unknown) else self.flags.get(name, "")

    def has_switch(self, name: str) -> bool:
        """Whether a boolean etcd flag is known to be on."""
        return not isinstance(self.flags, Unknown) and is_on(self.flags, name)

    def written_flag(self, name: str) -> str:
        """Return a flag's value in the member's files, or its effective value if the files do not show the flags."""
        return self.flag(name) if isinstance(self.written_flags, Unknown) else self.written_flags.get(name, "")

    @property
    def previous_definition(self) -> str | None:
        """The member's previous definition, as saved on its host; None if there is none, or it could not be read."""
        return self.host.texts.get(self.paths.former)

    @property
    def has_definition(self) -> bool:
        """Whether the host has a manifest or unit for etcd."""
        return self.host.has(self.paths.definition)

    @property
    def lacks_definition(self) -> bool:
        """Whether it is certain that the host has no manifest or unit for etcd."""
        return self.host.lacks(self.paths.definition)

    @property
    def is_stopped(self) -> bool:
        """Whether a restore or recovery has moved the member's definition aside, in either deploy mode."""
        is_in_other_mode = self.lacks_definition and self.host.has(self.paths.other.stopped)
        return self.host.has(self.paths.stopped) or is_in_other_mode

    @property
    def has_manifest_outside(self) -> bool:
        """Whether a restart or a defragmentation has left a manifest outside the kubelet's folder, to put it back."""
        return self.deploy_mode.is_run_by_kubelet and self.host.has(self.paths.taken_out)

    @property
    def is_taken_out(self) -> bool:
        """Whether a restart has moved the manifest out of the kubelet's folder, and has not put it back.

        This is false if a restore or a move explains the missing manifest.
        """
        is_explained = self.is_stopped or self.is_moving
        return self.lacks_definition and self.has_data and self.has_manifest_outside and not is_explained

    @property
    def definition_mtime(self) -> float:
        """The modification time of the manifest or unit, in seconds since the epoch; 0 if there is none."""
        return self.host.files[self.paths.definition].mtime if self.has_definition else 0.0

    @property
    def data(self) -> Maybe[DataDirectory]:
        """The content of the data directory, or why it is unknown."""
        return self.host.error or self.host.data

    @property
    def has_data(self) -> bool:
        """Whether the data directory has a member's data, from any cluster."""
        return not isinstance(self.host.data, Unknown) and self.host.data.state == "member"

    @property
    def has_replacing_data(self) -> bool:
        """Whether the member's data is that of an unfinished restore or recovery, which still keeps the old data."""
        return not isinstance(self.host.data, Unknown) and self.host.data.is_replacing

    @property
    def is_prepared(self) -> bool:
        """Whether the data directory is prepared for a first start. Only a bootstrap does that."""
        return not isinstance(self.host.data, Unknown) and self.host.data.state == "guard"

    @property
    def status(self) -> MemberStatus | None:
        """The status that etcd reports, or None if it is unknown."""
        return known_status(self.endpoint)

    @property
    def database_bytes(self) -> int:
        """The size of the database that etcd reports, or 0 if it is unknown."""
        return self.status.db_size if self.status else 0

    @property
    def maintenance_seconds(self) -> int:
        """The time limit for compacting or defragmenting the member's database."""
        return self.settings.etcd_maintenance_timeout + seconds_to_read(self.database_bytes)

    @property
    def host_details(self) -> HostDetails:
        """The facts about the host beyond etcd's own files. A fact that was not read is `Unknown`."""
        if not isinstance(self.host.host_details, Unknown):
            return self.host.host_details
        unread = self.host.error or self.host.host_details
        return HostDetails(unread, unread, unread, unread, unread, unread, unread, unread, unread)

    @property
    def kept_first_start(self) -> FirstStart | None:
        """The --initial-cluster flags with which the member first started. A new definition keeps them.

        None if there is no data, so the first start is still to come, or if the manifest is not for this member.
        """
        return (
            first_start_of(self.active_definition, self)
            if self.active_definition is not None and self.has_data
            else None
        )

    @property
    def is_marked(self) -> bool:
        """Whether the endpoints of the host's API server have yet to follow a change of members."""
        return self.host.has(self.paths.apiserver_mark)

    @property
    def is_surely_down(self) -> bool:
        """Whether it is certain that the member serves nobody: its host shows that nothing listens on etcd's ports.

        A failed connection from the controller is not enough: a firewall may block only the controller, or the
        inventory may have a wrong address. A member that keeps crashing listens for a moment each time. A member that
        serves again after a power failure looks the same if the controller cannot ask it, but it may know a leader.
        """
        host = self.host
        if host.error is not None:
            return False
        if isinstance(host.listeners, Unknown):
            return host.is_idle
        may_serve = self.endpoint.blind is not None or (self.status is not None and bool(self.status.leader))
        return not host.listens_on(CLIENT_PORT, PEER_PORT) or (self.has_just_crashed and not may_serve)

    @property
    def has_just_crashed(self) -> bool:
        """Whether the kubelet has only just restarted the newest container, so it may crash again."""
        container = self.host.container
        clock = self.host.clock
        if container is None or not container.attempt or not clock:  # The clock is 0 if it could not be read.
            return False
        return clock - container.created_ns / 1e9 < STABLE_AFTER_SECONDS

    @property
    def is_older_than_definition(self) -> bool:
        """Whether the running container is older than the definition. It may be the same Pod: see `is_overdue`."""
        container = self.host.container
        return container is not None and container.running and 0 < container.created_ns / 1e9 < self.definition_mtime

    @property
    def is_restarting(self) -> bool:
        """Whether the kubelet may not have had enough time to act on a changed manifest.

        If a run was interrupted right after it wrote the manifest, this is the only sign of it. systemd does not act on
        a changed unit: see `awaits_start`.
        """
        is_recent = self.host.clock - self.definition_mtime < KUBELET_DELAY_SECONDS
        return self.deploy_mode.is_run_by_kubelet and self.is_older_than_definition and is_recent

    @property
    def was_replaced(self) -> bool:
        """Whether the current definition was written together with the saved copy of the previous definition.

        One push writes both files, the copy first, and the copy stays after the member has started. If the definition
        was touched later, their times differ.
        """
        previous = self.paths.former
        if not self.host.has(previous) or not self.has_definition:
            return False
        return abs(self.definition_mtime - self.host.files[previous].mtime) <= SAME_PUSH_SECONDS

    @property
    def selinux_fault(self) -> Fault | None:
        """What SELinux has denied since the last attempt to start the member, if its etcd does not run."""
        if not self.host.is_idle or not self.has_definition:
            return None
        container = self.host.container
        began = max(container.created_ns / 1e9 if container else 0.0, self.definition_mtime)
        return denial_fault(self.host.denials, began, self.paths)

    @property
    def is_overdue(self) -> bool:
        """Whether etcd still runs with the previous definition, because it has not restarted since that was replaced.

        This is false if the file was only touched or reformatted, because that starts no new container.
        """
        container = self.host.container
        previous = self.host.files.get(self.paths.former)
        if container is None or not container.running or previous is None or not self.has_definition:
            return False
        replaced = self.definition_mtime if self.was_replaced else previous.mtime
        is_other = not starts_alike(self.previous_definition or "", self.definition or "")
        return is_other and 0 < container.created_ns / 1e9 < replaced

    @property
    def other_release(self) -> str:
        """The release that the member's service still runs, if its binary was replaced on disk; otherwise empty."""
        container = self.host.container
        on_disk = release_of(self.definition or "")
        is_running = container is not None and container.running and self.deploy_mode.uses_host_binaries
        running = container.image.rpartition(":")[2] if container is not None and is_running else ""
        return running if on_disk and on_disk != running else ""

    @property
    def awaits_start(self) -> bool:
        """Whether the member's service needs a start or restart: it is stopped, or its unit or binary has changed.

        This is always false for a static Pod, which the kubelet starts by itself.
        """
        if self.deploy_mode.is_run_by_kubelet or not self.has_definition or isinstance(self.host.containers, Unknown):
            return False
        container = self.host.container
        has_ended = container is None or container.state == "CONTAINER_EXITED"
        return has_ended or self.is_overdue or bool(self.other_release)


def in_other_deploy_mode[M: Member](member: M) -> M:
    """Return a copy of a member with the other deploy mode: a service instead of a static Pod, or the reverse."""
    return replace(
        member, settings=member.settings.model_copy(update={"etcd_deploy_mode": member.deploy_mode.other_mode})
    )


def _data_directory(definition: str) -> str | None:
    """Return the data directory in a definition; None if it has none that can be read."""
    try:
        return host_flags(definition).get("data-dir")
    except ValueError:
        return None


def known_status(endpoint: EndpointObservation) -> MemberStatus | None:
    """Return the endpoint's status, or None if it is unknown."""
    return None if isinstance(endpoint.status, Unknown) else endpoint.status
