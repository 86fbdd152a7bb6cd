"""Checks that a host has what a plan needs: the right time, tools, a runtime, the image, space and write access."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from nornir_etcd.checks.kinds import (
    HOST,
    Check,
    Checks,
    Finding,
    MemberState,
    answering_hosts,
    started_hosts,
    starting_plans,
    written_hosts,
)
from nornir_etcd.model.observation import MAX_CLOCK_OFFSET_SECONDS, ClockOffset
from nornir_etcd.pki.authority import BACKDATE
from nornir_etcd.plan.data.leftovers import RESERVE_BYTES, room_remedy
from nornir_etcd.plan.deployment import images
from nornir_etcd.plan.space import expected_quota, roomy_quota
from nornir_etcd.report.figures import DAY
from nornir_etcd.unknown import Maybe, Unknown

MIB = 1024 * 1024
MIN_FREE_INODES = 100
"""The number of free inodes below which a file system counts as full. A change or a start of etcd needs fewer."""

CLOCK_RULE = "https://github.com/etcd-io/etcd/blob/v3.5.16/server/etcdserver/api/rafthttp/probing_status.go"
SPACE_SETTINGS = ("etcd_free_data_bytes", "etcd_free_config_bytes", "etcd_quota_backend_bytes")

_RUNTIMES_BY_SOCKET = {"docker": "docker", "containerd": "containerd", "crio": "cri-o"}
"""Runtimes, by a part of the name of the kubelet's socket (up to 1.23, this could be dockershim.sock)."""


check = Checks()


@check.member("preflight.clock", HOST, "critical", only=answering_hosts, rule=CLOCK_RULE)
def check_clock(check: Check, member: MemberState) -> Iterator[Finding]:
    """Is the host's clock within a second of the controller's and the other members'?

    If all hosts differ from the controller and agree with each other, the controller's clock is wrong.

    Severity: warning in `host.clock`. In `preflight.clock` it is critical if the plan changes a host, unless only the
    controller's clock is wrong and is less than 150 s ahead or less than a day behind.

    Cause: The time service of the host or of the controller does not run, or cannot reach its servers. On a slow
    connection the clocks cannot be compared closely enough, and the finding is unknown.

    Remedy: Synchronise the clock that the finding names with NTP (chrony, systemd-timesyncd), and wait until it is
    correct.
    """
    readings = {host.name: host.host_details.offset for host in check.state.members}
    offsets = {name: offset for name, offset in readings.items() if not isinstance(offset, Unknown)}
    if member.name not in offsets or not _is_controller_wrong(offsets.values()):
        yield _compare_clock(check, member)
        return
    yield check.ok("the clock agrees with the other members'")
    if member.name == next(iter(offsets)):
        yield _controller_clock_finding(replace(check, subject=check.state.name), offsets[member.name])


def _is_controller_wrong(offsets: Collection[ClockOffset]) -> bool:
    """Return whether the clocks of several hosts differ from the controller's, and agree with each other."""
    apart = max(offset.low for offset in offsets) - min(offset.high for offset in offsets)
    return len(offsets) > 1 and all(map(_exceeds_limit, offsets)) and apart <= MAX_CLOCK_OFFSET_SECONDS


def _controller_clock_finding(check: Check, offset: ClockOffset) -> Finding:
    """Return the finding about a wrong clock on the controller.

    That clock dates new certificates, which the hosts must not see as expired or not yet valid.

    Args:
        check: the running check, with the cluster as its subject.
        offset: how far the hosts' clocks are ahead of the controller's.
    """
    is_ahead = offset.high < 0
    fault = f"this machine's clock is {offset.least:.1f} s {'ahead of' if is_ahead else 'behind'} all hosts"
    is_safe = offset.least < (BACKDATE.total_seconds() / 2 if is_ahead else DAY)
    report = check.critical if check.facts.concern.written and not is_safe else check.warning
    return report(
        fault, "synchronise this machine with NTP (chrony, systemd-timesyncd): it sets the dates of certificates"
    )


def _compare_clock(check: Check, member: MemberState) -> Finding:
    """Compare a host's clock with the controller's and the other members'.

    The offset between two clocks is known only as a range. The clock is wrong if the whole range is beyond the limit,
    and right if the whole range is within it. Other members' clocks count unless they are wrong themselves. A wrong
    clock is critical before a change, and otherwise a warning.
    """
    offset = check.require(member.host_details.offset, "the clock was not read", "check that `date` works on the host")
    check = check.showing(seconds_ahead_at_least=f"{offset.low:.3f}", seconds_ahead_at_most=f"{offset.high:.3f}")
    apart = [
        f"{difference.least:.1f} s {'ahead of' if difference.low > 0 else 'behind'} {clock}"
        for clock, difference in _offsets_to_other_clocks(check, member, offset)
        if _exceeds_limit(difference)
    ]
    if apart:
        check = check.measuring("offset of the clock")
        report = check.critical if check.facts.concern.written else check.warning
        remedy = "synchronise it with NTP (chrony, systemd-timesyncd) and wait until it is correct"
        return report(f"the clock is {', '.join(apart)}, expected within {MAX_CLOCK_OFFSET_SECONDS:g} s", remedy)
    if offset.most > MAX_CLOCK_OFFSET_SECONDS:
        fault = f"the clock could not be compared with the controller's to within {MAX_CLOCK_OFFSET_SECONDS:g} s"
        remedy = "run again when the connection is faster, or compare the clocks by hand"
        check = check.measuring("offset of the clock")
        return check.unknown(f"{fault}: it is between {offset.low:.1f} and {offset.high:.1f} s ahead", remedy)
    return check.ok(f"the clock is within {MAX_CLOCK_OFFSET_SECONDS:g} s of the controller's and the other members'")


def _offsets_to_other_clocks(
    check: Check, member: MemberState, offset: ClockOffset
) -> Iterator[tuple[str, ClockOffset]]:
    """Yield the name of each clock to compare with, and how far the member's clock may be ahead of it."""
    yield "the controller's", offset
    for other in check.state.members:
        theirs = other.host_details.offset
        # If a clock differs from the controller's, comparing it with the other members adds nothing.
        if (
            other != member
            and not isinstance(theirs, Unknown)
            and not _exceeds_limit(theirs)
            and not _exceeds_limit(offset)
        ):
            yield f"{other.name}'s", ClockOffset(offset.low - theirs.high, offset.high - theirs.low)


def _exceeds_limit(offset: ClockOffset) -> bool:
    return offset.least > MAX_CLOCK_OFFSET_SECONDS


@check.member("preflight.tools", HOST, "critical", only=written_hosts)
def _check_tools(check: Check, member: MemberState) -> Finding:
    """Does the host have every command that the plan needs?

    Cause: The host has a minimal installation, or a command is not in root's PATH.

    Remedy: Install the commands that the finding lists.
    """
    missing = member.host_details.missing_tools
    missing = check.require(missing, "the search for the needed commands failed", "look at the host's shell")
    if missing:
        names = ", ".join(missing)
        return check.critical(f"commands are missing: {names}", f"install {names} in a folder of root's PATH")
    return check.ok("every command is there")


@check.member("preflight.runtime", HOST, "critical", only=started_hosts)
def _check_runtime(check: Check, member: MemberState) -> Finding:
    """Does the container runtime answer, and is it the expected one?

    Cause: The runtime is not installed or not started, or `container_runtime` names another one than the kubelet uses.

    Remedy: Install and start the runtime, or set `container_runtime` to the one that the host runs.
    """
    details = member.host_details
    expected = member.deploy_mode.runtime.name
    command = f"`{member.deploy_mode.runtime.version_command}`"
    sockets = "" if isinstance(details.sockets, Unknown) else ", ".join(details.sockets)
    check = check.showing(sockets=sockets or "none", expected=expected)
    for kubelet in (
        () if not member.deploy_mode.is_run_by_kubelet or isinstance(details.kubelets, Unknown) else details.kubelets
    ):
        used = _runtime_for_socket(kubelet.runtime)
        if kubelet.verdict == "same" and used not in {"", expected}:
            fault = f"the kubelet runs its Pods with {used} ({kubelet.runtime}), but container_runtime is {expected}"
            return check.critical(fault, "set container_runtime to what the kubelet uses", found=used)
    if isinstance(details.runtime, Unknown):
        sockets_note = f" (the host has only {sockets})" if sockets and expected not in sockets else ""
        remedy = f"install and start {expected}, and check that {command} answers on the host"
        return check.critical(f"{expected} does not answer{sockets_note}: {details.runtime.reason}", remedy)
    if details.runtime is None:
        container = member.host.container
        if not member.is_moving and (container is None or not container.running):
            remedy = "find out which runtime runs it, and set container_runtime to that"
            return check.unknown(f"an etcd runs that {expected} does not list, so the runtime was not checked", remedy)
        return check.ok(f"{expected} {'answers' if member.is_moving else 'runs this member'}")
    if details.runtime != expected:
        remedy = f"set container_runtime to what the host runs, or check why {command} reports another runtime"
        fault = f"another container runtime answers: expected {expected}, found {details.runtime}"
        return check.critical(fault, remedy, found=details.runtime)
    return check.ok(f"{expected} answers")


def _runtime_for_socket(endpoint: str) -> str:
    """Return the runtime for an endpoint, from its socket's name; empty if the name does not show it."""
    socket = endpoint.rpartition("/")[2]
    return next((name for word, name in _RUNTIMES_BY_SOCKET.items() if word in socket), "")


@check.cluster("preflight.image", HOST, "critical", only=starting_plans)
def _check_image(check: Check) -> Finding:
    """Do all hosts that have the image have the same one, and does the registry have it for the others?

    The plan pulls it on the other hosts, and then compares again. This includes the hosts of members that the plan does
    not start. If only the runtime can find out whether the registry has it, the pull will show it.

    Cause: The registry does not have the tag, or the tag was moved to another image after some hosts pulled it.

    Remedy: Correct `etcd_version`, `registry` or `registry_project`, or upload the image with
    `nornir-etcd images push`. If the hosts differ, pull the image again on the one that is wrong.
    """
    started = check.facts.concern.started
    present = images.image_digests(check.state)
    check = check.showing(**{name: images.short_digest(digests) for name, digests in present.items()})
    if differing := images.image_difference(present):
        return check.critical(f"the image is not the same on all hosts: {differing}", images.image_remedy(present))
    members = [member for member in check.state.members if member.name in started]
    if missing := [member for member in members if member.host_details.pullable is False]:
        tags = ", ".join(dict.fromkeys(member.settings.etcd_image for member in missing))
        fault = f"the registry does not have {tags}, which {', '.join(member.name for member in missing)} must pull"
        remedy = "check the name and tag of the image, or push it with `nornir-etcd images push`"
        return check.critical(fault, remedy)
    if unread := sorted(member.name for member in members if isinstance(member.host_details.digests, Unknown)):
        return check.unknown(f"the images of {', '.join(unread)} could not be listed", "check that the runtime answers")
    lacking = sorted(started - present.keys())
    pulls = f"; {', '.join(lacking)} will pull it" if lacking else ""
    return check.ok(f"the image is the same on every host that has it{pulls}")


@check.member("preflight.writable", HOST, "critical", only=written_hosts)
def _check_writable(check: Check, member: MemberState) -> Finding:
    """Are etcd's folders writable, and can the user of its service reach them?

    Cause: The file system is mounted read-only, often after a disk error, or the folder is immutable. Or a folder above
    is closed to other users, as on a hardened host.

    Remedy: Look for disk errors with `dmesg`, and mount the file system read-write. If `lsattr -d` shows that the
    folder is immutable, run `chattr -i` on it. Open a closed folder with `chmod o+x`, or choose folders outside of it.
    """
    closed = " ".join(member.host_details.closed)
    # A unit can give its user more rights than the host shows. A member with data has run here, so it may have them.
    definition = check.facts.definitions.get(member.name, member.definition or "")
    may_have_rights = member.has_data or "SupplementaryGroups=" in definition
    if closed and member.name in check.facts.concern.started and not may_have_rights:
        remedy = f"on {member.name}, run `chmod o+x {closed}`, or set ca_dir and etcd_data_dir to folders outside"
        return check.critical(f"the user {member.paths.user} cannot enter {closed}, so etcd would not start", remedy)
    volumes = check.require(member.host_details.volumes, "the file systems could not be read", "run `df` on the host")
    paths = member.paths
    expected = paths.volumes if member.name in check.facts.concern.started else (paths.ca_dir,)
    check = check.showing(**{path: volumes[path].mount for path in expected})
    if refused := [path for path in expected if not volumes[path].writable]:
        mounts = ", ".join(dict.fromkeys(volumes[path].mount for path in refused))
        remedy = f"find out with `mount` and `dmesg` why {mounts} is read-only, and mount it for writing"
        remedy += "; if `lsattr -d` shows that it is immutable, run `chattr -i`"
        return check.critical(f"not writable: {', '.join(refused)}", remedy)
    return check.ok("every folder is writable")


@check.member("preflight.space", HOST, "critical", only=written_hosts, settings=SPACE_SETTINGS)
def _check_space(check: Check, member: MemberState) -> Finding:
    """Is there enough space for the new files, and for the database to grow?

    Severity: critical if a folder has less free space than its setting, or fewer than 100 free inodes, or if a joining
    member has no space for the cluster's database; warning if the database cannot grow to its quota.

    Cause: Logs, images or old data directories fill the file system, or it is too small for the quota.

    Remedy: Free up space or enlarge the file system. If only the room to grow is missing, you can lower
    `etcd_quota_backend_bytes` instead.
    """
    paths = member.paths
    settings = member.settings
    expected = {paths.ca_dir: settings.etcd_free_config_bytes}
    if member.name in check.facts.concern.started:
        expected |= {paths.staging: settings.etcd_free_config_bytes, paths.data: settings.etcd_free_data_bytes}
    check, short = short_of_space(check, member, expected)
    if short:
        remedy = "free up space on that disk; etcd_free_data_bytes and etcd_free_config_bytes set the minimum"
        check = check.measuring(f"space in {', '.join(short)}")
        return check.critical(f"too little space: {', '.join(short.values())}", space_remedy(member, short, remedy))
    if paths.data not in expected:
        return check.ok("there is enough space")
    if member.name in check.facts.concern.joining:
        needed = check.state.database_bytes + min(RESERVE_BYTES, settings.etcd_free_data_bytes)
        _, short = short_of_space(check, member, {paths.data: needed})
        if short:
            fault = f"too little space for the cluster's database: {short[paths.data]}"
            remedy = room_remedy(member, "free up space on that disk, or enlarge it")
            return check.measuring(f"space in {paths.data}").critical(fault, remedy)
    return evaluate_growth(check, member, expected_quota(member, check.state))


def short_of_space(check: Check, member: MemberState, expected: Mapping[str, int]) -> tuple[Check, dict[str, str]]:
    """Return the check with the free space as evidence, and a description of each folder that has too little.

    `expected` has the required free bytes, by folder.
    """
    volumes = check.require(member.host_details.volumes, "the free space could not be read", "run `df` on the host")
    free = {path: volumes[path].free // MIB for path in expected}
    short = {
        path: f"{path} (expected {min_bytes // MIB} MiB free, found {free[path]} MiB)"
        for path, min_bytes in expected.items()
        if volumes[path].free < min_bytes
    }
    for path in expected:
        if (inodes := volumes[path].inodes) is not None and inodes < MIN_FREE_INODES:
            short[path] = f"{path} (expected {MIN_FREE_INODES} free inodes, found {inodes})"
    return check.showing(**{path: f"{number} MiB free" for path, number in free.items()}), short


def space_remedy(member: MemberState, short: Collection[str], otherwise: str) -> str:
    """Return the remedy for folders that have too little space.

    Deleting etcd's leftover files is only advised if one of the folders is on the data directory's file system.
    """
    volumes = member.host_details.volumes
    if isinstance(volumes, Unknown) or all(volumes[path].mount != volumes[member.paths.data].mount for path in short):
        return otherwise
    return room_remedy(member, otherwise)


def evaluate_growth(check: Check, member: MemberState, quota: Maybe[int]) -> Finding:
    """Evaluate whether the database has space to grow to its quota, in bytes."""
    if isinstance(quota, Unknown):
        return check.ok("there is enough space for now; the quota to which the database may grow is not known")
    path = member.paths.data
    free = check.require(member.host_details.volumes)[path].free
    growth = max(0, quota - (member.status.db_size if member.status else 0))
    if (lacking := growth + member.settings.etcd_free_data_bytes - free) > 0:
        fault = f"{path} has {free // MIB} MiB free, and the database may grow by {growth // MIB} MiB to its quota"
        remedy = "enlarge the file system"
        fitting = (quota - lacking) // MIB * MIB
        if fitting >= roomy_quota(check.state.database_bytes):
            remedy += f", or lower etcd_quota_backend_bytes to {fitting}"
        remedy = room_remedy(member, remedy, lacking)
        return check.measuring(f"space to grow in {path}").warning(fault, remedy)
    return check.ok("there is enough space")
