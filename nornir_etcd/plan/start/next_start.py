"""Works out the definition, flags and files of a member's next start, for comparison with its last start."""

from __future__ import annotations

import posixpath
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from nornir_etcd.deployment.files import unit
from nornir_etcd.deployment.files.invocation import Invocation, files_read_at_start, pod_invocation, service_invocation
from nornir_etcd.deployment.files.pod import Mount, to_host_path
from nornir_etcd.model.definition import command_flags
from nornir_etcd.model.host_paths import known_mounts
from nornir_etcd.unknown import Maybe, Unknown

if TYPE_CHECKING:
    from nornir_etcd.model.member_state import MemberState
    from nornir_etcd.model.start import LastStart


class NamedFile(NamedTuple):
    """A file that etcd reads when it starts.

    Attributes:
        path: its path on the host or, if it has none there, in the container.
        stamped_as: the path under which `LastStart.stamps` has it.
    """

    path: str
    stamped_as: str


@dataclass(frozen=True)
class NextStart:
    """The next start of a running member.

    Attributes:
        member: the member.
        last: what its process was started from.
        planned: the definition that a step writes before the start; empty if the files stay as they are.
    """

    member: MemberState
    last: LastStart
    planned: str = ""

    @cached_property
    def definition(self) -> str:
        """The manifest or unit of the next start. A planned unit keeps the environment files of existing drop-ins."""
        present = self.member.definition or ""
        if not (self.planned and unit.has_parts(present)):
            return self.planned or present
        *files, binary = unit.parts(self.planned).items()
        merged = unit.join_parts(dict([*files, *unit.parts(present).items(), *files]))
        try:
            kept = [(path, unit.parts(merged)[path]) for path in unit.environment_files(merged)]
        except ValueError:
            return self.planned
        return unit.join_parts(dict([*files, *kept, binary]))

    @cached_property
    def changed_sources(self) -> list[str]:
        """The manifest, units, drop-ins, scripts and environment files that have changed since the last start."""
        last = self.last
        sources = [self.member.paths.definition, *(last.rows.all("source") if self.member.deploy_mode.unit else ())]
        # `systemctl set-property` has applied these files to the running process.
        sources = [path for path in dict.fromkeys(sources) if "/system.control/" not in path]
        changed = [path for path in sources if last.has_changed(path)]
        # With a readable definition, the flags show whether a missing file was there before.
        if isinstance(self.parsed_invocation, ValueError):
            changed += self.removed_sources
        return [path for path in changed if path not in map(posixpath.dirname, changed)]

    @property
    def removed_sources(self) -> list[str]:
        """The missing files of a service that may have been there at its last start: their folder has changed."""
        sources = self.last.rows.all("source") if self.member.deploy_mode.unit else ()
        return [path for path in sources if self.last.lacks(path) and self.last.has_changed(posixpath.dirname(path))]

    @cached_property
    def parsed_invocation(self) -> Invocation | ValueError:
        """The invocation of etcd as parsed from the definition, or the error if it cannot be parsed."""
        member = self.member
        fields = {
            "status.podIP": member.address,
            "status.hostIP": member.address,
            "spec.nodeName": member.host.hostname,
        }
        try:
            if member.deploy_mode.is_run_by_kubelet:
                return pod_invocation(self.definition, self.last.invocation, fields)
            return service_invocation(self.definition)
        except ValueError as error:
            return error

    @cached_property
    def invocation(self) -> Maybe[Invocation]:
        """The invocation of etcd at the next start. An unchanged wrapper script is assumed to repeat the last one."""
        if not isinstance(self.parsed_invocation, ValueError):
            return self.parsed_invocation
        if self.planned or self.changed_sources:
            return Unknown(str(self.parsed_invocation))
        return self.last.invocation

    @cached_property
    def flags(self) -> dict[str, str]:
        """The flags of the next start, with paths as etcd sees them; empty if they are not known."""
        try:
            return command_flags(self.definition) if isinstance(self.invocation, Unknown) else self.invocation.flags()
        except ValueError:
            return {}

    @cached_property
    def running_flags(self) -> dict[str, str]:
        """The flags that the process has; none if they came from a configuration file that has changed since."""
        path = self.last.invocation.config_path
        try:
            return {} if path and self.last.has_changed(self.file(path).stamped_as) else self.last.invocation.flags()
        except ValueError:
            return {}

    def changes_flag(self, flag: str) -> bool:
        """Whether a flag may have a different value after the next start; false if the next flags are not known."""
        return bool(self.flags) and (not self.running_flags or self.flags.get(flag) != self.running_flags.get(flag))

    @cached_property
    def mounts(self) -> tuple[Mount, ...]:
        """The mounts through which etcd would see the host's files."""
        return known_mounts(self.definition, self.member.mounts)

    @cached_property
    def files(self) -> list[NamedFile]:
        """The certificates, keys and configuration file that etcd would read."""
        invocation = self.last.invocation if isinstance(self.invocation, Unknown) else self.invocation
        paths = files_read_at_start(self.flags or {"config-file": invocation.config_path})
        return [self.file(invocation.full_path(path)) for path in paths]

    def file(self, path: str) -> NamedFile:
        """Return the file that etcd would open at `path`.

        A running container keeps a mounted file or folder even if the host has replaced it, so the host's path is
        preferred. A service may have mounts of its own, so there the path under /proc/PID/root is preferred.
        """
        host_path = to_host_path(self.mounts, path)
        proc_path = f"/proc/{self.last.pid}/root{path}"
        candidates = (host_path, proc_path) if self.last.is_contained else (proc_path, host_path)
        return NamedFile(
            host_path or path, next((candidate for candidate in candidates if candidate in self.last.stamps), "")
        )

    @property
    def binary(self) -> str:
        """The path of the etcd binary that would start; empty if it is in an image, or not known."""
        is_in_image = self.member.deploy_mode.is_run_by_kubelet or (self.last.is_contained and not self.planned)
        return "" if is_in_image or isinstance(self.invocation, Unknown) else self.invocation.words[0]
