"""Decides whether the file systems with a member's files are mounted now, and would be mounted after a reboot.

A mount comes back if fstab or a unit asks for it (systemd.mount(5)). It also comes back if something other than systemd
made it early in the last boot: an initrd, ostree, or the manager of a host that is a container. systemd records the
time of each mount, so no list of such programs is needed.
"""

import posixpath
import re
import shlex
from collections.abc import Iterator

from nornir_etcd.deployment.files.pod import to_host_path
from nornir_etcd.deployment.files.process import FILE_FLAGS
from nornir_etcd.model.fault import Fault
from nornir_etcd.model.machine import FSTAB, Boot, Disks, DiskUnit, MountedFileSystem, MountEntry
from nornir_etcd.model.member_state import MemberState
from nornir_etcd.unknown import Maybe, Unknown

IN_MEMORY = ("tmpfs", "ramfs")
_BIND = frozenset({"bind", "rbind"})
_OPTIONAL_MOUNT_OPTIONS = frozenset({"noauto", "nofail", "_netdev", "x-systemd.automount"})
"""The fstab options with which local-fs.target does not require the device."""
_MULTI_DEVICE_TYPES = ("btrfs", "bcachefs")
_LINKS_OF_UDEV = "/dev/disk"
_SKIPPED_PATHS = r"^/((proc|sys|dev|snap)/|run/[^m])|/(pods|plugins|overlay2|containers)/"
"""The pattern of paths whose mounts observe/scripts/boot.sh skips, because a host may have thousands of them."""


def mount_faults(member: MemberState, boot: Boot) -> Iterator[Maybe[Fault | None]]:
    """Yield faults for mounts that would be missing after a reboot, would hide a member's files, or block the boot."""
    disks = boot.disks
    for path, noun in _with_sources(_needed_paths(member, boot), disks).items():
        above = _mounts_above(path, disks)
        if noun == "its WAL" and above and above[-1].type in IN_MEMORY:
            yield Fault(f"its WAL in {path} is on {above[-1].type}, and is lost at boot", "put the WAL on a disk")
        for mount in above:
            if (
                mount.path != "/"
                and not _is_bound_to_itself(mount, disks)
                and not _is_mounted_by_service(mount, member)
            ):
                yield _remount_fault(mount, boot, f"{noun} is on the mount {mount.path}")
        for entry in _unmounted_above(path, disks) if member.has_data else ():
            if _is_mounted_at_boot(entry, boot) and entry.source not in disks.missing and entry.source != entry.path:
                problem = f"{entry.origin} mounts {entry.source} on {entry.path} at boot, which would hide {noun}"
                yield Fault(problem, f"{_removal_advice(entry)}, or move the files to that disk while etcd is stopped")
    yield from _emergency_mode_faults(boot)


def _needed_paths(member: MemberState, boot: Boot) -> dict[str, str]:
    """Return the paths that a member needs, each with a description. A symlink and its target are both needed."""
    paths = member.paths
    disks = boot.disks
    nouns = {
        "its data": [paths.data, paths.guard, paths.database],
        "its WAL": [disks.wal, member.flag("wal-dir"), _wal_of_container(member), f"{paths.guard}/wal"],
        "its program": [disks.program],
        f"its {member.deploy_mode.noun}": [paths.definition] if member.has_definition else [],
        **{f"its --{flag}": [member.flag(flag)] for flag in FILE_FLAGS},
        "the kubelet's configuration": [boot.kubelet.config] if boot.kubelet else [],
        "its image": [boot.runtime.root] if boot.runtime else [],
    }
    needed: dict[str, str] = {}
    for noun, places in nouns.items():
        for path in filter(posixpath.isabs, places):
            needed.setdefault(disks.real.get(path, path), noun)
            needed.setdefault(path, noun)
    return needed


def _wal_of_container(member: MemberState) -> str:
    """Return the host path of a container's --wal-dir, with all symlinks resolved; empty if there is none."""
    process = member.host.process
    if process is None or isinstance(process.flags, Unknown) or not process.flags.get("wal-dir"):
        return ""
    return to_host_path(process.mounts, process.flags["wal-dir"])


def _with_sources(needed: dict[str, str], disks: Disks) -> dict[str, str]:
    """Return the needed paths, plus the source folders and image files of the fstab entries that provide them."""
    needed = dict(needed)
    for entry in reversed(disks.fstab):  # An fstab line comes after the line that provides its source.
        noun = next((noun for path, noun in needed.items() if _is_below(path, entry.path)), "")
        if noun and entry.source in disks.real and not entry.source.startswith("/dev/"):
            needed.setdefault(disks.real[entry.source], noun)
    return needed


def _is_below(path: str, folder: str) -> bool:
    return bool(folder) and f"{path}/".startswith(f"{folder.rstrip('/')}/")


def _mounts_above(path: str, disks: Disks) -> list[MountedFileSystem]:
    """Return the mounts that contain a path, outermost first. If two share a mount point, the later mount counts."""
    by_path = {mount.path: mount for mount in disks.mounted if _is_below(path, mount.path) and mount.type != "autofs"}
    return [by_path[place] for place in sorted(by_path)]


def _is_bound_to_itself(mount: MountedFileSystem, disks: Disks) -> bool:
    """Whether a folder is bind-mounted onto itself, so that nothing is lost without the mount.

    The kubelet and Docker make such a mount of their own folders, to change the propagation of mounts below them.
    """
    for parent in _mounts_above(posixpath.dirname(mount.path), disks)[-1:]:
        covered = posixpath.join(parent.root, posixpath.relpath(mount.path, parent.path))
        return (parent.device, covered) == (mount.device, mount.root)
    return False


def _configured_mounts(disks: Disks) -> list[MountEntry]:
    """Return the mounts that fstab or mount units configure, whether or not they are mounted at boot."""
    units = [unit.entry for unit in disks.units.values() if unit.name.endswith(".mount") and _has_own_file(unit)]
    return [*units, *(entry for entry in disks.fstab if entry.type != "swap")]


def _unmounted_above(path: str, disks: Disks) -> list[MountEntry]:
    """Return the configured mounts that would cover a path, but are not mounted now."""
    above = _mounts_above(path, disks)
    if not above or disks.real.get(path, path) != path or re.search(_SKIPPED_PATHS, path):
        return []
    return [
        entry
        for entry in _configured_mounts(disks)
        if _is_below(path, entry.path) and len(entry.path) > len(above[-1].path)
    ]


def unit_name(path: str, kind: str) -> str:
    """Return the name of the unit for a path, as `systemd-escape --path` does."""
    octets = path.strip("/").encode(errors="replace")
    escaped = re.sub(rb"^\.|[^\w:./]", lambda match: b"\\x%02x" % match[0][0], octets)
    return f"{escaped.decode().replace('/', '-')}.{kind}"


def is_masked(name: str, disks: Disks) -> bool:
    """Whether a systemd unit is masked permanently, and not just until the next boot."""
    return name in disks.units and disks.units[name].state == "masked"


def _has_own_file(unit: DiskUnit) -> bool:
    return unit.state not in {"", "transient", "masked", "bad"} and not unit.is_from_fstab


def starts_at_boot(unit: DiskUnit | None, boot: Boot) -> bool:
    """Whether a unit with its own unit file starts at boot. Units generated from fstab do not count."""
    if unit is None or not _has_own_file(unit):
        return False
    # systemd also lists links that were removed, so a target only counts for a unit that cannot be enabled.
    is_in_target = unit.state in {"static", "generated"} and any(name.endswith(".target") for name in unit.wanted_by)
    return unit.state == "enabled" or is_in_target or _is_wanted_by_service(unit, boot)


def _is_wanted_by_service(unit: DiskUnit, boot: Boot) -> bool:
    """Whether one of the member's services pulls a unit in, or another service did so during the last boot."""
    services = {name for name in unit.wanted_by if name.endswith(".service")}
    if services and unit.was_started and _came_before(unit, "multi-user.target", boot.disks):
        return True
    return any(starter.unit in services for starter in boot.starters or ())


def _came_before(unit: DiskUnit, target: str, disks: Disks) -> bool:
    """Whether a unit became active before a systemd target. This is also true if the target is not reached yet."""
    reached = disks.units[target].active_since if target in disks.units else 0
    return not reached or unit.active_since <= reached


def _is_mounted_at_boot(entry: MountEntry, boot: Boot) -> bool:
    units = boot.disks.units
    name = unit_name(entry.path, "mount")
    if is_masked(name, boot.disks):
        return False
    if starts_at_boot(units.get(unit_name(entry.path, "automount")), boot):
        return True
    if entry.origin != FSTAB:
        return starts_at_boot(units[entry.origin], boot)
    if "noauto" not in entry.options or any(option.startswith("x-systemd.") for option in entry.options):
        return True
    return name in units and _is_wanted_by_service(units[name], boot)


def _is_mounted_by_service(mount: MountedFileSystem, member: MemberState) -> bool:
    """Whether the member's unit mounts this file system itself, with mount(8) in ExecStartPre."""
    lines = re.findall(r"(?m)^ExecStartPre=.*\bmount (.*)", member.definition or "")
    return any(mount.path in re.split(r"[\s\"';]", line) for line in lines)


def _remount_fault(mount: MountedFileSystem, boot: Boot, subject: str) -> Maybe[Fault | None]:
    """Return a fault if a current mount would be missing after a reboot. `subject` begins the message."""
    disks = boot.disks
    name = unit_name(mount.path, "mount")
    unit = disks.units.get(name)
    entries = [entry for entry in _configured_mounts(disks) if entry.path == mount.path]
    is_by_others = unit is not None and not unit.was_started
    is_early = unit is not None and is_by_others and _came_before(unit, "basic.target", disks)
    if entry := next((entry for entry in entries if _is_mounted_at_boot(entry, boot)), None):
        # For a unit that is active, systemd shows the source that is mounted, not the one in its file.
        return None if is_early or entry.origin != FSTAB else _source_fault(entry, mount, disks, subject)
    # ZFS keeps its mount points in the pool. Without systemd, nothing shows who has made a mount.
    if is_early or (mount.type == "zfs" and is_by_others and not entries) or boot.starters is None:
        return None
    if unit is None:
        return Unknown(f"{subject}, which systemd does not list")
    if is_by_others and _came_before(unit, "multi-user.target", disks):
        return Unknown(f"{subject}, which a program made during the last boot, and not {FSTAB} or a mount unit")
    return _why_not_mounted(unit, entries).within(f"{subject}, which does not return at boot")


def _why_not_mounted(unit: DiskUnit, entries: list[MountEntry]) -> Fault:
    name = shlex.quote(unit.name)
    if unit.state == "masked":
        return Fault(f"{unit.name} is masked", f"run `systemctl unmask {name}` on the host")
    if not entries:
        remedy = f"add it to {FSTAB}; `findmnt {shlex.quote(unit.entry.path)}` on the host shows what is mounted"
        return Fault(f"it has no line in {FSTAB} and no mount unit", remedy)
    if entries[0].origin == FSTAB:
        return Fault(f"its line in {FSTAB} has noauto", "remove that option")
    remedy = f"run `systemctl enable {name}` on the host"
    if unit.state == "static":
        remedy = f"give it WantedBy=local-fs.target, and {remedy}"
    return Fault(f"{unit.name} is not enabled", remedy)


def _source_fault(entry: MountEntry, mount: MountedFileSystem, disks: Disks, subject: str) -> Maybe[Fault | None]:
    """Return a fault if an fstab line names a different source than the source that is mounted."""
    problem = f"{subject}, for which {FSTAB} names {entry.source}"
    remedy = f"correct that line; `findmnt -o +UUID {shlex.quote(mount.path)}` on the host shows what is mounted"
    if entry.source.startswith(_LINKS_OF_UDEV) and _LINKS_OF_UDEV in disks.missing:
        return Unknown(f"{problem}, and the host has no {_LINKS_OF_UDEV} to look it up")
    if _is_missing(entry, disks):
        return Fault(f"{problem}, which does not exist", remedy)
    return (
        Fault(f"{problem}, which is not what is mounted now", remedy) if _is_other_source(entry, mount, disks) else None
    )


def _is_missing(entry: MountEntry, disks: Disks) -> bool:
    """Whether a mount's source certainly does not exist. Labels that udev would escape cannot be checked."""
    is_plain = re.fullmatch(r"/dev/disk/[\w-]+/[\w#+.:=@-]+|(?!/dev/disk/)[^:]*", entry.source)
    return entry.source in disks.missing and bool(is_plain)


def _is_other_source(entry: MountEntry, mount: MountedFileSystem, disks: Disks) -> bool:
    source = disks.real.get(entry.source, "")
    if entry.type in IN_MEMORY:
        return mount.type not in IN_MEMORY
    if entry.options & _BIND:
        above = _mounts_above(source, disks)
        if not source or not above or _is_below(source, mount.path) or re.search(_SKIPPED_PATHS, source):
            return False
        root = posixpath.normpath(posixpath.join(above[-1].root, source[len(above[-1].path) :].lstrip("/")))
        return (above[-1].device, root) != (mount.device, mount.root)
    if mount.type in _MULTI_DEVICE_TYPES:
        subvolumes = [option.removeprefix("subvol=") for option in entry.options if option.startswith("subvol=")]
        return any(subvolume.strip("/") != mount.root.strip("/") for subvolume in subvolumes)
    is_comparable = source.startswith("/dev/") and disks.missing.isdisjoint((entry.source, mount.source))
    return is_comparable and (source != disks.real.get(mount.source, source) or mount.root != "/")


def _emergency_mode_faults(boot: Boot) -> Iterator[Fault]:
    """Yield a fault for each missing fstab device that would send the boot into emergency mode.

    In a container, systemd skips such lines.
    """
    disks = boot.disks
    if not disks.units or _LINKS_OF_UDEV in disks.missing:
        return
    for entry in disks.fstab:
        is_required = entry.type != "swap" and entry.path != "/" and not entry.options & _OPTIONAL_MOUNT_OPTIONS
        is_gone = entry.source.startswith("/dev/") and _is_missing(entry, disks)
        if is_required and is_gone and _is_mounted_at_boot(entry, boot):
            problem = f"{FSTAB} names {entry.source} for {entry.path}, which does not exist"
            yield Fault(f"the boot would end in emergency mode: {problem}", "correct that line, or add nofail to it")


def _removal_advice(entry: MountEntry) -> str:
    return f"remove its line from {FSTAB}" if entry.origin == FSTAB else f"remove {entry.origin}"


def unmounted_data(member: MemberState) -> Fault | None:
    """Return a fault if a member has no data and its data disk is evidently not mounted; otherwise None."""
    boot = member.host.boot
    if isinstance(boot, Unknown) or member.has_data or member.status is not None:
        return None
    data = member.paths.data
    real = boot.disks.real.get(data, data)
    for entry in _unmounted_above(f"{real}/member/wal", boot.disks):
        command = ["mount", entry.path] if entry.origin == FSTAB else ["systemctl", "start", entry.origin]
        problem = (
            f"{data} has no data, and {entry.path} is not mounted, although {entry.origin} names {entry.source} for it"
        )
        otherwise = f"only if that disk is gone for good, replace it or {_removal_advice(entry)}"
        return Fault(problem, f"run `{shlex.join(command)}` on the host, then `nornir-etcd deploy`; {otherwise}")
    if data in boot.disks.missing and member.host.has(data):
        remedy = "if that is on a disk that is not mounted, mount it; otherwise create the folder"
        return Fault(f"{data} is a link to {real}, which does not exist", remedy)
    return None


def may_be_unmounted(member: MemberState) -> bool:
    """Whether missing data may be on a disk that somebody had mounted by hand, which leaves no trace after a boot."""
    boot = member.host.boot
    if isinstance(boot, Unknown) or not boot.disks.mounted:
        return False
    data = boot.disks.real.get(member.paths.data, member.paths.data)
    return all(mount.path != data for mount in boot.disks.mounted)


def with_mount_advice(member: MemberState, remedy: str) -> str:
    """Return a remedy that gives up a member's data, preceded by the advice to look for an unmounted disk if needed."""
    if not may_be_unmounted(member):
        return remedy
    return f"if the data is on a disk that is not mounted, mount it and start etcd; otherwise {remedy}"
