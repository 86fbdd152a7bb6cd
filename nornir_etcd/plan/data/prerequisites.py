"""Decides whether the hosts have what a restore or recovery needs: etcd's programs, space, and folders to swap.

Both commands stop the whole cluster, so nothing may turn out to be missing after that. What a host lacks either becomes
a step before the first stop, or refuses the plan.

A service needs no registry as long as one host has the programs of the release. For example, only a survives, and b was
installed again: b gets copies of the binaries of a.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from nornir_etcd.deployment.runtimes import Runtime, runtime
from nornir_etcd.etcd.versions import Version, parse_version
from nornir_etcd.model.cluster import Member
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.model.refusal import Refusal
from nornir_etcd.model.state import ClusterState
from nornir_etcd.plan.actions import Action
from nornir_etcd.plan.data.leftovers import RESERVE_BYTES, room_remedy
from nornir_etcd.plan.data.restore_transfer import LOG_BYTES
from nornir_etcd.plan.data.sizes import mib
from nornir_etcd.plan.deployment.images import pull_steps
from nornir_etcd.plan.step import Step
from nornir_etcd.plan.stop_start.base import tools_of
from nornir_etcd.unknown import Maybe, Unknown


class Program(NamedTuple):
    """One of etcd's programs that runs on a host. In an image, its path is its name, and it has no size."""

    name: str
    release: Version
    path: str
    size: int = 0


class HostPrerequisites(NamedTuple):
    """What one host has for a restore or recovery.

    Attributes:
        machine: the host's architecture, as `uname -m` prints it.
        programs: a service's programs of any release, or the tool in a static Pod's image. The unit's own come first.
        docker_image: the image that has the programs, if a service runs etcd with Docker; otherwise empty.
        failure: why a tool of the image does not run; empty if all that were tried do.
        data_bytes: the size of the database, the raft snapshots and the WAL together.
        database_bytes: the size of the database.
        copies: the size of each copy of the data that an earlier recovery has made, by its folder's name.
        fixed_by: `link` or `mount` if that keeps the folder `member` from being renamed; otherwise empty.
    """

    machine: str = ""
    programs: tuple[Program, ...] = ()
    docker_image: str = ""
    failure: str = ""
    data_bytes: int = 0
    database_bytes: int = 0
    copies: Mapping[str, int] = {}
    fixed_by: str = ""

    def programs_of(self, release: Version) -> dict[str, Program]:
        """Return the first program of each name that has this release."""
        return {program.name: program for program in reversed(self.programs) if program.release == release}


class Commands(NamedTuple):
    """The paths or names by which a host runs etcd, and the tool that restores a snapshot. Both are in `image`."""

    runtime: Runtime
    image: str
    server: str
    tool: str


def usual_commands(member: Member) -> Commands:
    """Return the names of the programs in a complete release."""
    return Commands(member.deploy_mode.runtime, member.settings.etcd_image, "etcd", tools_of(_release(member))[0])


class Prerequisites(NamedTuple):
    """What the hosts have for a restore or recovery, by name. Only the observation counts for a host that is absent."""

    hosts: Mapping[str, Maybe[HostPrerequisites]] = {}

    def of(self, member: Member) -> HostPrerequisites:
        """Return what a member's host has; nothing if that is not known."""
        host = self.hosts.get(member.name, HostPrerequisites())
        return HostPrerequisites() if isinstance(host, Unknown) else host

    def commands(self, member: Member) -> Commands:
        """Return how a member's host runs the programs. One that it has yet to get will have its usual name."""
        usual = usual_commands(member)
        server = self.of(member).programs_of(_release(member)).get(usual.server)
        tool = self._tool(member, _release(member))
        if image := self.of(member).docker_image:
            usual = usual._replace(runtime=runtime("docker"), image=image)
        return usual._replace(server=server.path if server else usual.server, tool=tool.path if tool else usual.tool)

    def host_with_programs(self, member: Member, members: Sequence[Member]) -> str:
        """Return the host from which a service gets its programs; empty for etcd_programs or the registry."""
        if not member.deploy_mode.uses_host_binaries or member.settings.etcd_programs:
            return ""
        release = _release(member)
        with_binaries = (other for other in members if not self.of(other).docker_image)
        alike = (other for other in with_binaries if self.of(other).machine == self.of(member).machine)
        complete = (other for other in alike if "etcd" in self.of(other).programs_of(release))
        return next((other.name for other in complete if self._tool(other, release)), "")

    def missing_programs(self, member: Member, *, needs_server: bool) -> list[str]:
        """Return the names of the programs that the host of a service is known to lack."""
        if not member.deploy_mode.uses_host_binaries or not isinstance(self.hosts.get(member.name), HostPrerequisites):
            return []
        usual = usual_commands(member)
        missing = [] if self._tool(member, _release(member)) else [usual.tool]
        if needs_server and usual.server not in self.of(member).programs_of(_release(member)):
            missing.insert(0, usual.server)
        return missing

    def _tool(self, member: Member, release: Version) -> Program | None:
        programs = self.of(member).programs_of(release)
        if not member.deploy_mode.uses_host_binaries:  # The tool belongs to the image, whatever its tag claims.
            programs = {program.name: program for program in self.of(member).programs}
        return next((programs[name] for name in tools_of(release) if name in programs), None)


def _release(member: Member) -> Version:
    return parse_version(member.settings.etcd_version)


def program_steps(
    state: ClusterState,
    prerequisites: Prerequisites,
    *,
    starting: Sequence[MemberState],
    restoring: Sequence[MemberState],
    replays: bool = False,
) -> tuple[Step, ...]:
    """Return the steps that give hosts the image or the programs that they lack.

    Args:
        state: the cluster's state.
        prerequisites: what the hosts have.
        starting: the members that will start.
        restoring: those among them whose hosts run the tool that restores a snapshot.
        replays: whether these hosts also run etcd on a copy of their data.
    """
    hosts = frozenset(member.name for member in starting if not _starts_hidden_binary(member, prerequisites))
    reasons = {step.host: step.reason for step in pull_steps(state, hosts)}
    for member in restoring:
        if missing := prerequisites.missing_programs(member, needs_server=replays):
            reasons.setdefault(member.name, f"the host has no {' and no '.join(missing)} of {_release(member)}")
    planned = []
    for member in state.on(reasons):
        reason = reasons[member.name]
        if origin := prerequisites.host_with_programs(member, state.members):
            reason = f"to copy the programs of etcd {_release(member)} from {origin}"
        planned.append(Step(member.name, Action.PULL_IMAGE, reason))
    return tuple(planned)


def _starts_hidden_binary(member: MemberState, prerequisites: Prerequisites) -> bool:
    """Whether a script starts an adopted service, so that only its host shows that it has etcd of the release."""
    is_hidden = member.paths.foreign and bool(member.before_stop().hidden_by)
    return is_hidden and "etcd" in prerequisites.of(member).programs_of(_release(member))


def swap_refusals(member: MemberState, prerequisites: Prerequisites) -> Iterator[Refusal]:
    """Yield why a host could not restore a snapshot, or could not put the result in place of its data."""
    host = prerequisites.hosts.get(member.name, HostPrerequisites())
    if isinstance(host, Unknown):
        problem = f"it is unknown whether etcd's programs run there: {host.reason.removeprefix(f'{member.name}: ')}"
        yield Refusal("restore.programs", member.name, problem, remedy="run the same command again")
        return
    if host.failure and not host.programs and not member.deploy_mode.uses_host_binaries:
        problem = f"{usual_commands(member).tool} of {member.settings.etcd_image} does not run: {host.failure}"
        remedy = f"check that {member.settings.container_runtime} can run that image outside of a Pod"
        yield Refusal("restore.programs", member.name, problem, remedy=remedy)
    folder = member.paths.guard
    if host.fixed_by == "link":
        problem = f"{folder} is a link and cannot be replaced"
        yield Refusal("data.elsewhere", member.name, problem, remedy="put the folder itself there")
    elif host.fixed_by:
        problem = f"{folder} is a separate file system and cannot be replaced"
        yield Refusal("data.elsewhere", member.name, problem, remedy="mount it at the folder above")


def rebuild_space_refusals(member: MemberState, prerequisites: Prerequisites, token: str) -> Iterator[Refusal]:
    """Yield a refusal if a host has no space for a copy of its data, and for the new data beside that."""
    host = prerequisites.of(member)
    copied = sum(size for name, size in host.copies.items() if name.removesuffix(".part") == f".replay-{token}")
    needed = host.data_bytes + max(host.data_bytes, host.database_bytes + LOG_BYTES) - copied
    return _space_refusals(member, needed, "for a copy of the data and the rebuilt data")


def join_space_refusals(member: MemberState, database_bytes: int) -> Iterator[Refusal]:
    """Yield a refusal if a host that will join has no space for the cluster's database."""
    needed = database_bytes + min(RESERVE_BYTES, member.settings.etcd_free_data_bytes)
    return _space_refusals(member, needed, "for the cluster's database")


def _space_refusals(member: MemberState, needed: int, purpose: str) -> Iterator[Refusal]:
    volumes = member.host_details.volumes
    path = member.paths.data
    if isinstance(volumes, Unknown) or path not in volumes or volumes[path].free >= needed:
        return
    free = volumes[path].free
    problem = f"{path}: {mib(free)} free, {mib(needed)} are needed {purpose}"
    yield Refusal("restore.space", member.name, problem, remedy=room_remedy(member, "make room", needed - free))
