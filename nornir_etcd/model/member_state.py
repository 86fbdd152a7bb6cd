"""The state of one member, derived from an observation of its host and its etcd."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cached_property
from typing import TypeVar

from nornir_etcd.deployment.files.pod import Mount
from nornir_etcd.deployment.files.service import release_of
from nornir_etcd.etcd.answers import MemberInfo, MemberStatus
from nornir_etcd.etcd.flags import is_on
from nornir_etcd.etcd.urls import CLIENT_PORT, PEER_PORT
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.definition import FirstStart, first_start_of, hidden_by, starts_alike
from nornir_etcd.model.host_paths import host_flags, known_mounts, with_host_paths
from nornir_etcd.model.observation import DataDirectory, EndpointObservation, HostDetails, HostObservation
from nornir_etcd.model.paths import Layout, layout
from nornir_etcd.unknown import Maybe, Unknown

KUBELET_DELAY = 60.0
"""Seconds after a manifest has changed during which the kubelet may still stop the member for it: over three times the
7 to 17 s that a kubelet takes (observed with 1.36). If the file was only touched, there is no new Pod, so the wait must
end."""

KEPT_WITHIN = 60.0
"""Maximum seconds between the two files of one push: the previous manifest, and the one that replaced it."""
STAYS = 10.0
"""A restarted container that has run for this many seconds no longer counts as crashing. The kubelet waits for the same
time before the second restart."""

NOT_QUERIED = EndpointObservation()
"""The observation of a member that was not queried."""


@dataclass(frozen=True, kw_only=True)
class MemberState(Member):
    """A member in the inventory, with its observed state and that of its host. Times are by the host's clock."""

    host: HostObservation
    endpoint: EndpointObservation = NOT_QUERIED
    entry: MemberInfo | None = None  # in the live list, by exact peer URL: see `_entry`
    replaced_cluster: int = 0  # its ID, if it runs on the host again, or whose data is there

    @classmethod
    def of(cls, member: Member, host: HostObservation) -> MemberState:
        """Return a member's state if only its host was read, and not etcd."""
        return cls(**vars(member), host=host)

    @cached_property
    def paths(self) -> Layout:
        """The paths of its files on the host."""
        return layout(self.settings).with_certificates(self.host.certificates)

    @property
    def definition(self) -> str | None:
        """Its manifest or unit on the host, as text; None if there is none, or it could not be read."""
        return self.host.texts.get(self.paths.definition)

    @property
    def present(self) -> str | None:
        """The text with which etcd is started now, also if the member is yet to be moved to its expected form.

        While it is moved, neither form may have a file in its place. Then the text that was replaced counts.
        """
        paths = self.paths
        host = self.host
        begun = next((form.former for form in (paths.other, paths) if host.has(form.moving)), "")
        return next(
            (host.texts[path] for path in (paths.definition, paths.elsewhere, begun) if path in host.texts), None
        )

    @property
    def key_owner(self) -> str:
        """The user who must be able to read its keys. Root in a static Pod reads those of all users."""
        return self.settings.etcd_user if self.is_moving else self.paths.user

    @property
    def starting_file(self) -> str:
        """The path of the file with this text."""
        return self.paths.definition if self.has_definition else self.paths.elsewhere

    @property
    def is_moving(self) -> bool:
        """Whether etcd is yet to be moved from the other form of deployment, or a move was interrupted."""
        paths = self.paths
        host = self.host
        begun = host.has(paths.moving) or host.has(paths.other.moving)
        return begun or (self.has_data and self.lacks_definition and self.present is not None)

    @property
    def starts_twice(self) -> bool:
        """Whether the other form of deployment also has a file that starts etcd on this data, outside a move."""
        other = self.host.texts.get(self.paths.elsewhere, "")
        return self.has_definition and not self.is_moving and _data_directory(other) == self.paths.data

    def has_other_data(self, former: str) -> bool:
        """Whether a former manifest starts etcd on other data, because the member's data was moved since then."""
        return _data_directory(former) not in {None, self.paths.data}

    @cached_property
    def flags(self) -> Maybe[dict[str, str]]:
        """The flags that etcd has, by name without dashes, with the host's paths: see `host_flags`.

        If others have started it, they are those of its process, whatever lies between it and its files.
        """
        process = self.host.process
        is_ours = not self.paths.foreign and not self.hidden_by
        if process is None or is_ours or self.is_moving:
            return self.written_flags
        if isinstance(process.flags, Unknown):
            return process.flags
        return with_host_paths(process.flags, self.mounts)

    @cached_property
    def mounts(self) -> tuple[Mount, ...]:
        """What etcd sees of its host; nothing if that is unknown."""
        return known_mounts(self.present or "", self.host.process.mounts if self.host.process else ())

    @cached_property
    def written_flags(self) -> Maybe[dict[str, str]]:
        """The flags that etcd gets at its next start, in the same way: those in its files."""
        if self.host.error is not None:
            return self.host.error
        if not self.form.can_start:
            return Unknown(f"no etcd on its ports has {self.paths.database} open")
        if self.present is None:
            return Unknown(f"{self.paths.definition}: not there, or not readable")
        try:
            return host_flags(self.present)
        except ValueError as error:
            return Unknown(f"{self.starting_file if self.is_moving else self.paths.definition}: {error}")

    @cached_property
    def hidden_by(self) -> str:
        """Why only its process shows its flags, such as a script that starts it; empty if its files do."""
        if not self.form.can_start:
            return f"etcd is started by {self.form.starter}"
        return hidden_by(self.present or "")

    def flag(self, name: str) -> str:
        """Return the value of one of `flags`; empty if it has none or is unknown."""
        return "" if isinstance(self.flags, Unknown) else self.flags.get(name, "")

    def has_switch(self, name: str) -> bool:
        """Whether one of `flags` is a switch that is on."""
        return not isinstance(self.flags, Unknown) and is_on(self.flags, name)

    def written_flag(self, name: str) -> str:
        """Return the value of one of `written_flags`, or of `flags` if its files do not show them."""
        return self.flag(name) if isinstance(self.written_flags, Unknown) else self.written_flags.get(name, "")

    @property
    def former_definition(self) -> str | None:
        """The definition before the current one; None if none is kept, or it could not be read."""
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
    def is_taken_out(self) -> bool:
        """Whether a restart has taken its manifest out, and not put it back. A restore or a move takes precedence."""
        is_stopped = self.host.has(self.paths.stopped) or self.is_moving or not self.form.is_watched
        return self.lacks_definition and self.has_data and self.host.has(self.paths.taken_out) and not is_stopped

    @property
    def written(self) -> float:
        """When the manifest was written, in seconds since the epoch; 0 if there is none."""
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
    def is_prepared(self) -> bool:
        """Whether the data directory is prepared for a first start. Only a bootstrap does that."""
        return not isinstance(self.host.data, Unknown) and self.host.data.state == "guard"

    @property
    def status(self) -> MemberStatus | None:
        """The status that etcd reports, or None if it is unknown."""
        return known_status(self.endpoint)

    @property
    def host_details(self) -> HostDetails:
        """What was read about the host besides etcd's own files. Parts that were not read are unknown."""
        if not isinstance(self.host.host_details, Unknown):
            return self.host.host_details
        unread = self.host.error or self.host.host_details
        return HostDetails(unread, unread, unread, unread, unread, unread, unread, unread, unread)

    @property
    def kept_first_start(self) -> FirstStart | None:
        """The manifest's values for a first start that has already happened. They stay unchanged.

        None if there is no data, so the first start is still to come, or if the manifest is not for this member.
        """
        return first_start_of(self.present, self) if self.present is not None and self.has_data else None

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
        if container is None or not container.attempt or not clock:  # 0: the host's clock could not be read
            return False
        return clock - container.created_ns / 1e9 < STAYS

    @property
    def is_older_than_definition(self) -> bool:
        """Whether the running container is older than the definition. It may be the same Pod: see `is_overdue`."""
        container = self.host.container
        return container is not None and container.running and 0 < container.created_ns / 1e9 < self.written

    @property
    def is_restarting(self) -> bool:
        """Whether the kubelet may not have had enough time to act on a changed manifest.

        If a run was interrupted right after it wrote the manifest, this is the only sign of it. systemd does not act on
        a changed unit: see `awaits_start`.
        """
        is_recent = self.host.clock - self.written < KUBELET_DELAY
        return self.form.is_watched and self.is_older_than_definition and is_recent

    @property
    def was_replaced(self) -> bool:
        """Whether the manifest has replaced the previous manifest that is kept.

        One push writes both, the previous one first. The previous one stays after the member has started. If the
        manifest was touched later, its time differs.
        """
        former = self.paths.former
        if not self.host.has(former) or not self.has_definition:
            return False
        return abs(self.written - self.host.files[former].mtime) <= KEPT_WITHIN

    @property
    def is_overdue(self) -> bool:
        """Whether the running container is from before the manifest was replaced, so it does not run the new one.

        A file that was only touched since then, or that has only another text, starts no other container.
        """
        container = self.host.container
        former = self.host.files.get(self.paths.former)
        if container is None or not container.running or former is None or not self.has_definition:
            return False
        replaced = self.written if self.was_replaced else former.mtime
        is_other = not starts_alike(self.former_definition or "", self.definition or "")
        return is_other and 0 < container.created_ns / 1e9 < replaced

    @property
    def other_release(self) -> str:
        """The release that its service still runs, if another one has replaced it on disk; otherwise empty."""
        container = self.host.container
        on_disk = release_of(self.definition or "")
        is_running = container is not None and container.running and self.form.has_programs
        running = container.image.rpartition(":")[2] if container is not None and is_running else ""
        return running if on_disk and on_disk != running else ""

    @property
    def awaits_start(self) -> bool:
        """Whether its service has to be started: it is stopped, or its unit or program was changed since.

        A kubelet does that by itself.
        """
        if self.form.is_watched or not self.has_definition or isinstance(self.host.containers, Unknown):
            return False
        container = self.host.container
        has_ended = container is None or container.state == "CONTAINER_EXITED"
        return has_ended or self.is_overdue or bool(self.other_release)

    # Earlier names, which users' checks may have.
    manifest = definition
    former_manifest = former_definition
    has_manifest = has_definition
    lacks_manifest = lacks_definition
    is_older_than_manifest = is_older_than_definition


_M = TypeVar("_M", bound=Member)


def in_other_form(member: _M) -> _M:
    """Return a member as if it was expected in the other form of deployment: a service, or a static Pod."""
    return replace(member, settings=member.settings.model_copy(update={"etcd_deploy_mode": member.form.other_mode}))


def _data_directory(definition: str) -> str | None:
    """Return the data directory in a definition; None if it has none that can be read."""
    try:
        return host_flags(definition).get("data-dir")
    except ValueError:
        return None


def known_status(endpoint: EndpointObservation) -> MemberStatus | None:
    """Return the endpoint's status, or None if it is unknown."""
    return None if isinstance(endpoint.status, Unknown) else endpoint.status
