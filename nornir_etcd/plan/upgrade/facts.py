"""Describes a version change: its kind, its path over several minor versions, and the relevant cluster state.

etcd upgrades one minor version at a time (https://etcd.io/docs/v3.6/upgrades/upgrading-etcd/). Before the next minor
version joins the cluster, all members need a minimum patch release of the old one.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from nornir_etcd.etcd import versions
from nornir_etcd.etcd.answers import MemberStatus
from nornir_etcd.etcd.versions import Version, parse_version, version_or_none
from nornir_etcd.model.definition import command_flags, hidden_flags_reason
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.deployment.releases import reported_release
from nornir_etcd.unknown import NOT_READ, Maybe, Unknown

ReleaseSeries = tuple[int, int]
"""A release series, such as (3, 5)."""

Kind = Literal["none", "patch", "minor", "downgrade-patch", "downgrade-minor", "rollback", "unclear"]
"""The kind of a version change.

"rollback" undoes an unfinished upgrade to the next minor version. Unlike "downgrade-minor", it does not need `downgrade
enable`. "unclear" means that no version is known, or that the versions are too far apart for one cluster.
"""


@dataclass(frozen=True)
class UpgradeFacts:
    """The cluster state that the upgrade rules need besides the members' versions. Mappings are by host name."""

    expected_flags: Mapping[str, Mapping[str, str]]  # the flags of each new definition that is not running yet
    auth: Maybe[bool] = NOT_READ  # whether authentication by user and role is on
    cluster_version: Maybe[Version] = NOT_READ  # etcdcluster in /version: the minor version of the cluster's protocol
    downgrade: Maybe[Version | None] = NOT_READ  # the enabled downgrade; reported by 3.6 and later
    storage: Mapping[str, Maybe[Version]] = field(default_factory=dict)  # storageVersion; reported by 3.6 and later
    # the flags in each member's current definition
    present_flags: Mapping[str, Maybe[Mapping[str, str]]] = field(default_factory=dict)
    v2_clean: Mapping[str, Maybe[bool]] = field(default_factory=dict)  # whether `etcdutl check v2store` found nothing


class VersionChange(NamedTuple):
    """The version change to evaluate."""

    running: Mapping[str, Version]  # the version of each member that reports it
    unread: Mapping[str, Unknown]  # the members whose version is unknown, with the reason
    expected: Version
    facts: UpgradeFacts
    available: tuple[Version, ...]  # the available releases, for example from images on the hosts

    @property
    def minors(self) -> list[ReleaseSeries]:
        """The members' minor versions, lowest first."""
        return sorted({version.series for version in self.running.values()})

    @property
    def kind(self) -> Kind:
        """The type of change: between minor versions or within one, up, down, or a rollback."""
        # etcd members can only run together if their minor versions are neighbours.
        if not self.running or self.minors[-1] > (self.minors[0][0], self.minors[0][1] + 1):
            return "unclear"
        if self.minors[0] < self.expected.series:
            return "minor"
        if self.minors[-1] > self.expected.series:
            begun = self.expected.series in self.minors and not isinstance(self.facts.downgrade, Version)
            return "rollback" if begun else "downgrade-minor"
        if not self._unchanged:
            return "none"
        return "downgrade-patch" if max(self._unchanged) > self.expected else "patch"

    @property
    def origin(self) -> Version | None:
        """The version that the change starts from. If members differ, it is the farthest from the expected release."""
        if not self._unchanged or self.kind == "unclear":
            return None
        return min(self._unchanged) if self.kind in ("minor", "patch") else max(self._unchanged)

    @property
    def _unchanged(self) -> list[Version]:
        return [version for version in self.running.values() if version != self.expected]

    @property
    def crossed_series(self) -> list[ReleaseSeries]:
        """The higher release series of each boundary that the change crosses: 3.5 and 3.6 for 3.4 to 3.6."""
        all_series = [*self.minors, self.expected.series]
        return [series for series in versions.SUPPORTED if min(all_series) < series <= max(all_series)]

    @property
    def stages(self) -> tuple[Version, ...]:
        """The path from the origin to the expected release, including both; empty if there is none."""
        if self.kind == "unclear":
            return ()
        origin = self.origin or self.expected
        # A rollback needs no path that etcd supports: some members still run the old minor version.
        if self.kind == "rollback":
            return origin, self.expected
        return upgrade_path(origin, self.expected, self.available)

    @property
    def reports_downgrade(self) -> bool:
        """Whether a member runs a minor version that reports downgrades."""
        return bool(self.minors) and self.minors[-1] in versions.DOWNGRADES

    @property
    def members_losing_v2(self) -> list[str]:
        """The members that change to a release that does not start with data of the v2 API."""
        if self.kind != "minor" or versions.WITHOUT_V2 not in self.crossed_series:
            return []
        return [name for name, version in self.running.items() if version.series < versions.WITHOUT_V2]

    def by_version(self, names: Iterable[str]) -> dict[Version, str]:
        """Return the members' names, grouped by their version and joined with commas."""
        members: dict[Version, list[str]] = defaultdict(list)
        for name in names:
            members[self.running[name]].append(name)
        return {version: ", ".join(names) for version, names in members.items()}


def upgrade_path(from_: Version, to: Version, available: Iterable[Version] = ()) -> tuple[Version, ...]:
    """Return the releases from the current to the expected one, including both; empty if there is no path.

    Each stage is a separate upgrade. For each minor version in between, it selects the newest `available` release
    that can run beside the next minor version and has no known serious bug. If there is none, it selects the newest
    release of that minor version (versions.NEWEST). If the current release cannot run beside the next minor version, it
    is first upgraded within its own.

    There is no path down if etcd does not support it (versions.DOWNGRADES).
    `policy.evaluate_change` checks whether the last release is a good one.

    Args:
        from_: the current release.
        to: the expected release.
        available: available releases, for example from images on the hosts.
    """
    if from_.series not in versions.SUPPORTED or to.series not in versions.SUPPORTED:
        return ()
    # For each step between minor versions, the lower one: its members run beside those of the next one.
    lower = [
        series for series in versions.SUPPORTED if min(from_.series, to.series) <= series < max(from_.series, to.series)
    ]
    if from_.series > to.series:
        if any((major, minor + 1) not in versions.DOWNGRADES for major, minor in lower):
            return ()
        lower = [series for series in reversed(lower) if series != to.series]
    stages = [from_]
    for series in lower:
        if series != stages[-1].series or versions.missed_floors(stages[-1]):
            fit = [version for version in available if version.series == series and not versions.missed_floors(version)]
            fit = [version for version in fit if versions.find_bad_release(version) is None]
            stages.append(max(fit or [version for version in versions.NEWEST if version.series == series]))
    return (*stages, to) if stages[-1] != to else tuple(stages)


def path_text(stages: Sequence[Version]) -> str:
    """Return a path as text, such as `3.4.23 -> 3.5.33 -> 3.6.14`."""
    return " -> ".join(map(str, stages))


def facts(state: ClusterState, definitions: Mapping[str, str]) -> UpgradeFacts:
    """Return the known facts about a cluster besides its members' versions.

    Values of the whole cluster come from the members that report them. These must agree.

    Args:
        state: the state from a deep observation, which has the cluster's version and authentication.
        definitions: text of each member's new manifest by host name, as returned by `render`.
    """
    endpoints = [(member.name, member.endpoint) for member in state.members]
    reported = {
        name: reported_release(name, "cluster version", endpoint.cluster_version) for name, endpoint in endpoints
    }
    already_running = {member.name for member in state.members if _already_runs(member, definitions.get(member.name))}
    # A member that nornir-etcd cannot start has an empty definition.
    untried = {
        name: definition for name, definition in definitions.items() if definition and name not in already_running
    }
    return UpgradeFacts(
        expected_flags={
            name: command_flags(definition)
            for name, definition in untried.items()
            if not hidden_flags_reason(definition)
        },
        auth=_agreed_value({name: endpoint.auth for name, endpoint in endpoints}),
        cluster_version=_agreed_value(reported),
        downgrade=_agreed_value({name: _enabled_downgrade(name, endpoint.status) for name, endpoint in endpoints}),
        storage={name: _storage_version(name, endpoint.status) for name, endpoint in endpoints},
        present_flags={member.name: member.written_flags for member in state.members},
        v2_clean=state.observation.v2_clean,
    )


def _already_runs(member: MemberState, definition: str | None) -> bool:
    """Whether a member already runs the expected release with this definition.

    Its flags then need no check. They might fail the check, because etcd ignores unknown environment variables.
    """
    running = version_or_none(member.status.version) if member.status else None
    is_expected = running == parse_version(member.settings.etcd_version)
    return is_expected and definition == member.definition and not member.awaits_start


def _agreed_value[T](reports: Mapping[str, Maybe[T]]) -> Maybe[T]:
    """Return the value that members report for their cluster; unknown, with a reason, if none does or they differ."""
    readable = {name: value for name, value in reports.items() if not isinstance(value, Unknown)}
    if len(set(readable.values())) > 1:
        words: dict[object, str] = {True: "on", False: "off", None: "none"}
        lines = (f"{name} reports {words.get(value, value)}" for name, value in readable.items())
        return Unknown(f"members differ: {', '.join(lines)}")
    return next(iter((readable or reports).values()), NOT_READ)


def _enabled_downgrade(name: str, status: Maybe[MemberStatus]) -> Maybe[Version | None]:
    """Return the enabled downgrade that a member reports; None if there is none."""
    if isinstance(status, Unknown):
        return status
    version = version_or_none(status.version)
    if version is None or version.series < versions.DOWNGRADES[0]:
        return Unknown(f"{name}: {status.version[:40]!r} does not report downgrades; 3.6 and later do")
    return reported_release(name, "downgrade", status.downgrade) if status.downgrade else None


def _storage_version(name: str, status: Maybe[MemberStatus]) -> Maybe[Version]:
    if isinstance(status, Unknown):
        return status
    if not status.storage_version:
        return Unknown(f"{name}: does not report its storage version; 3.6 and later do")
    return reported_release(name, "storage version", status.storage_version)
